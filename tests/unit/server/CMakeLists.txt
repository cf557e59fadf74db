# SPDX-License-Identifier: Apache-2.0
metaring_test(server_test
  SOURCES across_slots_test.cc alone_replicas.cc cluster_test.cc daemon_test.cc node_test.cc
          test_node.cc
          ../rpc/held_port.cc ../rpc/pki.cc ../rpc/raw_client.cc
          access/access_test.cc access/grants_test.cc
          api/expiry_test.cc api/front_test.cc api/name_table_test.cc api/read_pool_test.cc
          api/forwarded_scan_test.cc replicated/transaction_budget_test.cc
          config/config_test.cc
          member/cluster_claim_test.cc member/cluster_sight_test.cc member/node_identity_test.cc
          member/peer_finder_test.cc
          replicated/batch_view_test.cc replicated/checkpoints_test.cc
          replicated/engine_loop_test.cc replicated/keyspace_table_test.cc
          replicated/replicated_kv_test.cc replicated/timer_queue_test.cc
          status/operators_test.cc replicated/staging_gate_test.cc replicated/swap_queue_test.cc
  DEPS metaring_server metaring_sim metaring_echo)
if(TARGET server_test)
  target_compile_definitions(server_test PRIVATE METARING_SOURCE_DIR="${CMAKE_SOURCE_DIR}")
  # Three nodes that wait for each other's signs of life leave the processor to other tests.
  add_custom_target(server_cluster_test DEPENDS server_test)  # each test has a target of its name
  add_test(NAME server_cluster_test COMMAND server_test --gtest_filter=ClusterTest.*)
  set_tests_properties(server_cluster_test PROPERTIES LABELS unit TIMEOUT 1200 COST 100)
  set_tests_properties(server_test PROPERTIES ENVIRONMENT GTEST_FILTER=-ClusterTest.*)
endif()
