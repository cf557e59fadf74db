# SPDX-License-Identifier: Apache-2.0
# What serves replicated keyspaces, without a node's threads and listeners: also the simulator's.
metaring_library(metaring_replicated
  SOURCES replicated/batch_view.cc replicated/checkpoints.cc replicated/group_reads.cc
          replicated/lease_gate.cc replicated/lease_mailboxes.cc replicated/lease_sessions.cc
          replicated/lease_tables.cc replicated/replicated_kv_leases.cc
          replicated/leftovers.cc replicated/replicated_kv.cc replicated/replicated_parts.cc
          replicated/settled_reads.cc replicated/slot_steps.cc replicated/transactions.cc
          replicated/transaction_budget.cc replicated/write_gate.cc
          replicated/expirer.cc replicated/replicated_kv_history.cc
          replicated/change_lists.cc replicated/watch_poll.cc replicated/watched_keyspaces.cc
          replicated/copy_budget.cc replicated/staging_gate.cc replicated/swap_queue.cc
          replicated/snapshots.cc replicated/snapshot_jobs.cc replicated/dropped_keyspace.cc
  DEPS metaring_watch metaring_cluster metaring_txn metaring_strong metaring_fiber metaring_base)

# The status page, in the binary.
set(PAGE_FILES index.html status.css status.js format.js load.js nodes.js ring.js volumes.js
               icon.svg)
list(TRANSFORM PAGE_FILES PREPEND ${CMAKE_CURRENT_SOURCE_DIR}/status/page/)
set(PAGE_CODE ${CMAKE_CURRENT_BINARY_DIR}/page_files.cc)
add_custom_command(OUTPUT ${PAGE_CODE}
  COMMAND ${CMAKE_COMMAND} "-DFILES=${PAGE_FILES}" -DOUTPUT=${PAGE_CODE}
          -P ${CMAKE_CURRENT_SOURCE_DIR}/status/embed.cmake
  DEPENDS ${PAGE_FILES} status/embed.cmake VERBATIM)
# It changes with every look at the page; what it would be compiled with takes long.
set_source_files_properties(${PAGE_CODE} PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)

metaring_library(metaring_server
  SOURCES daemon.cc node.cc node_files.cc node_search.cc ${PAGE_CODE}
          access/grants.cc
          api/admin_service.cc api/keyspace_drop.cc api/history_sweep.cc
          api/node_addition.cc api/counters.cc api/expiry.cc api/front.cc api/kv_service.cc
          api/node_service.cc api/read_pool.cc api/status_service.cc
          api/cluster_upgrade.cc api/readiness.cc open_files.cc
          api/lifecycle_service.cc api/lease_service.cc api/history_service.cc
          api/watch_service.cc
          api/cluster_client.cc api/data_check.cc api/forwarded_scan.cc api/forwarder.cc
          eventual/eventual_files.cc eventual/eventual_links.cc eventual/eventual_metrics.cc
          eventual/eventual_node.cc api/eventual_service.cc eventual/eventual_summary.cc
          eventual/log_threads.cc
          config/config.cc config/config_table.cc
          member/cluster_sight.cc member/map_keeper.cc member/member.cc member/member_found.cc
          member/member_tend.cc member/membership.cc member/node_identity.cc member/peer_finder.cc
          member/leader_map.cc member/replica_store.cc
          api/recovery_service.cc member/forced_recovery.cc member/keyspace_splits.cc
          api/repair_service.cc member/damaged_store.cc member/integrity_options.cc
          member/saved_replica.cc member/cluster_claim.cc
          replicated/engine_loop.cc replicated/keyspace_table.cc
          status/node_metrics.cc status/operators.cc status/status_findings.cc
          status/keyspace_list.cc status/status_page.cc api/snapshot_service.cc api/client_error.cc
          status/volume_cache.cc node_volumes.cc
  DEPS metaring_replicated metaring_cluster metaring_client metaring_fiber metaring_rpc
       metaring_eventual
       metaring_findings metaring_http metaring_metrics metaring_base metaring_wire
       metaring_wire_node nlohmann_json::nlohmann_json metaring_client_config PkgConfig::SYSTEMD
       metaring_wire_files metaring_fs_service metaring_fs_search)
# Only these sources see fusefs, which has a Node too.
set_source_files_properties(node_files.cc node_search.cc node_volumes.cc
  PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
target_compile_definitions(metaring_server PUBLIC METARING_VERSION="${PROJECT_VERSION}")
metaring_binary(kvnode INSTALL SOURCES main.cc DEPS metaring_server CLI11::CLI11)
metaring_use_tcmalloc(kvnode)
