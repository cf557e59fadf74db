# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_sim
  SOURCES sim_content.cc sim_disk.cc
  DEPS metaring_base)

# metaring_planted(FOLDER DEPENDENCY...): metaring_planted_FOLDER, a second compilation of that
# folder's library in which bugs can be planted (kvnode/base/plant.h).
function(metaring_planted folder)
  set(name metaring_planted_${folder})
  get_target_property(sources metaring_${folder} SOURCES)
  get_target_property(directory metaring_${folder} SOURCE_DIR)
  get_target_property(batch_size metaring_${folder} UNITY_BUILD_BATCH_SIZE)
  list(TRANSFORM sources PREPEND ${directory}/)
  add_library(${name} OBJECT ${sources})
  set_target_properties(${name} PROPERTIES UNITY_BUILD_BATCH_SIZE ${batch_size})
  target_link_libraries(${name} PRIVATE ${ARGN})
  target_compile_definitions(${name} PRIVATE METARING_PLANTS)
  metaring_precompile(${name})
endfunction()

add_subdirectory(eventual)

metaring_library(metaring_linearizable
  SOURCES history.cc linearizable.cc list_order.cc order_search.cc
  DEPS metaring_base nlohmann_json::nlohmann_json)

metaring_binary(check_history SOURCES check_history.cc DEPS metaring_linearizable)

metaring_test(linearizable_test ONE_THREAD
  SOURCES linearizable_test.cc list_order_test.cc
  DEPS metaring_linearizable)

metaring_library(metaring_sim_cluster
  SOURCES sim_cluster.cc sim_network.cc sim_node.cc sim_store.cc store_medium.cc virtual_time.cc
          node_image.cc
  DEPS metaring_sim metaring_strong)

metaring_library(metaring_simulation
  SOURCES faults.cc invariants.cc key_load.cc sim_client.cc sim_kv.cc sim_mount.cc sim_read.cc
          sim_server.cc simulation.cc tree_load.cc tree_order.cc txn_client.cc txn_load.cc
          sim_poll_link.cc watch_load.cc watch_replayer.cc
          churn.cc sim_members.cc history_load.cc
          lease_client.cc lease_load.cc lease_outage.cc sim_lease_kv.cc sim_lease_link.cc
          writeback_jobs.cc writeback_judge.cc writeback_load.cc writeback_mount.cc
          mount_ledger.cc mount_load.cc mount_process.cc mount_program.cc sim_kernel.cc
          released_mount.cc forced_recovery.cc old_copies.cc snapshot_load.cc
  DEPS metaring_sim_cluster metaring_linearizable metaring_replicated metaring_fs_check
       metaring_fs_session metaring_fs_writeback metaring_fs_vfs metaring_fs_model_tree
       metaring_ctl_store)

metaring_binary(simulate SOURCES simulate.cc DEPS metaring_simulation)

metaring_test(sim_test ONE_THREAD
  SOURCES sim_test.cc tree_order_test.cc
  DEPS metaring_simulation
  LABEL sim)

metaring_test(thousand_nodes_test ONE_THREAD
  SOURCES thousand_nodes_test.cc
  DEPS metaring_simulation
  LABEL sim)

# CI always runs the same seeds, so that what fails there fails everywhere. The deep checks run
# every load with fresh seeds. ThreadSanitizer sees the fibers, and LMDB's flusher thread.
if(NOT METARING_ANALYSIS_ONLY)
  set(seeds_keys 250)
  set(seeds_transactions 100)
  set(seeds_history 24)
  set(seeds_churn-history 4)
  set(seeds_files 150)
  set(seeds_churn-keys 50)
  set(seeds_churn-transactions 20)
  set(seeds_watches 20)
  set(seeds_churn-watches 4)
  set(seeds_snapshots 20)
  set(seeds_incident-snapshots 4)
  set(seeds_leases 40)
  set(seeds_churn-leases 4)
  set(seeds_writeback 12)
  set(seeds_mounts 12)
  set(seeds_incident-transactions 20)
  set(seeds_incident-watches 4)
  foreach(load history churn-history watches churn-watches writeback mounts
               keys transactions files churn-keys churn-transactions leases churn-leases
               incident-transactions incident-watches snapshots incident-snapshots)
    if(METARING_SANITIZE)
      set(seeds_${load} 20)
    endif()
    add_test(NAME simulate_${load} COMMAND simulate ${load} 1 ${seeds_${load}})
    set_tests_properties(simulate_${load} PROPERTIES LABELS sim TIMEOUT 1200 PROCESSORS 2)
  endforeach()
  # An abandoned lock that no write meets must not hold up snapshots.
  add_test(NAME simulate_abandoned_lock COMMAND simulate snapshots 1464269169 1)
  # In a healthy cluster, an abandoned lock must not make a flushing client lose its lease.
  add_test(NAME simulate_abandoned_lock_of_block COMMAND simulate churn-leases 1580565218 1)
  # Nor must it make a mount's write time out.
  add_test(NAME simulate_abandoned_lock_of_mount COMMAND simulate mounts 702500045 1)
  set_tests_properties(simulate_abandoned_lock simulate_abandoned_lock_of_block
                       simulate_abandoned_lock_of_mount PROPERTIES LABELS sim TIMEOUT 1200)
  # Seeds above 500 run with the scrub, which must never take a group for diverged.
  add_test(NAME simulate_scrub COMMAND simulate keys 501 20)
  set_tests_properties(simulate_scrub PROPERTIES LABELS sim TIMEOUT 1200)
endif()
if(NOT METARING_ANALYSIS_ONLY AND NOT METARING_SANITIZE)
  add_test(NAME soak_thousand_nodes COMMAND thousand_nodes_test --gtest_also_run_disabled_tests
           --gtest_filter=*AThousandNodesHealJoinAndDrain)
  set_tests_properties(soak_thousand_nodes PROPERTIES LABELS soak TIMEOUT 3600 PROCESSORS 2)
endif()

# The engine, transactions and what is below them, and what mounts owe each other, once more, with
# the places where bugs can be planted (kvnode/base/plant.h). In each folder's own target, as names
# are unique in those, and as objects, which come before all libraries: nothing of these is taken
# from those without plants. Analysis and sanitizers have seen these sources already.
if(METARING_ANALYSIS_ONLY OR METARING_SANITIZE)
  return()
endif()
set(planted)
foreach(folder watch strong txn state raft store log fs_session fs_writeback fs_vfs controller
               lease)
  metaring_planted(${folder} metaring_base metaring_wire_node PkgConfig::LMDB)
  list(APPEND planted metaring_planted_${folder})
endforeach()

metaring_test(plants_test
  SOURCES plants_test.cc value_plants_test.cc old_copy_plants_test.cc ../unit/strong/cluster.cc
  DEPS ${planted} metaring_simulation
  LABEL sim)
target_compile_definitions(plants_test PRIVATE METARING_PLANTS)

# With the C library's allocator, malloc and free lead a simulation's profile.
foreach(program simulate sim_test thousand_nodes_test plants_test)
  metaring_use_tcmalloc(${program})
endforeach()
