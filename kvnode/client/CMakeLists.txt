# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_client_config
  SOURCES config/client_config.cc config/toml_file.cc
  DEPS metaring_base metaring_client toml11::toml11)
metaring_library(metaring_client
  SOURCES compression.cc decoding_kv.cc keyspace_info.cc keyspaces.cc scan_pages.cc
          discovery/endpoint.cc discovery/node_finder.cc discovery/node_list.cc
          embedded/commit_queue.cc embedded/embedded.cc embedded/embedded_kv.cc
          remote/eventual_kv.cc remote/hedged_reads.cc eventual/read_session.cc
          eventual/session_read.cc eventual/write_clock.cc
          remote/frozen_kv.cc remote/map_fetcher.cc remote/node_set.cc remote/read_cache.cc
          remote/remote_admin.cc remote/remote_call.cc remote/remote_cluster.cc
          remote/claimed_kv.cc remote/lease_link.cc remote/lease_session.cc wire/wire_lease.cc
          remote/certificate_files.cc remote/remote_checkpoints.cc remote/remote_repair.cc
          remote/remote_kv.cc remote/request_ids.cc remote/retry.cc remote/router.cc
          remote/slot_multi_get.cc remote/slot_reads.cc remote/slot_scan.cc remote/typed_call.cc
          wire/wire.cc wire/wire_admin.cc wire/wire_map.cc wire/wire_status.cc
          wire/wire_eventual.cc wire/wire_recovery.cc
          wire/wire_history.cc embedded/embedded_history.cc
          remote/remote_watch.cc wire/wire_watch.cc embedded/salvage.cc staging.cc
          remote/remote_snapshots.cc remote/seed_check.cc
  DEPS metaring_base metaring_fiber metaring_rpc metaring_log metaring_store metaring_state
       metaring_placement metaring_wire metaring_lease metaring_wire_lease
       metaring_wire_history metaring_wire_snapshot
       metaring_watch metaring_wire_watch)

add_subdirectory(metaring)
add_subdirectory(examples)
