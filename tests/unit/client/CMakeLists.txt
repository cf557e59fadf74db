# SPDX-License-Identifier: Apache-2.0
metaring_test(client_test
  SOURCES embedded_crash_test.cc keyspaces_test.cc
          embedded/commit_queue_test.cc embedded/embedded_test.cc
          wire/wire_admin_test.cc wire/wire_status_test.cc wire/wire_test.cc staging_test.cc
  DEPS metaring_client metaring_sim)

metaring_library(metaring_test_node
  SOURCES faulty_proxy.cc test_cluster.cc test_node.cc
          ../rpc/held_port.cc ../rpc/pki.cc
  DEPS metaring_client metaring_rpc metaring_sim)
metaring_test(remote_client_test
  SOURCES remote_faults_test.cc remote_patience_test.cc routing_test.cc scan_pages_test.cc
          config/client_config_test.cc
          discovery/endpoint_test.cc discovery/node_list_test.cc
          remote/read_cache_test.cc remote/remote_admin_test.cc remote/remote_kv_test.cc
          remote/request_ids_test.cc remote/retry_test.cc remote/slot_reads_test.cc
  DEPS metaring_test_node metaring_client metaring_client_config)
metaring_test(library_test
  SOURCES metaring/metaring_test.cc metaring/volume_test.cc
  DEPS metaring_test_node metaring_fs_path metaring_api)
metaring_test(eventual_client_test
  SOURCES eventual_test.cc
  DEPS metaring_client)
