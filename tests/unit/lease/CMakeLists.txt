# SPDX-License-Identifier: Apache-2.0
metaring_test(lease_test ONE_THREAD
  SOURCES access_test.cc direct_cluster.cc failover_test.cc memory_test.cc protocol_test.cc
          space_grants_test.cc
  DEPS metaring_lease metaring_store)
if(TARGET lease_test AND NOT METARING_SANITIZE)
  add_test(NAME soak_lease_memory COMMAND lease_test --gtest_also_run_disabled_tests
           --gtest_filter=*AMillionFiles*)
  set_tests_properties(soak_lease_memory PROPERTIES LABELS soak TIMEOUT 1800 PROCESSORS 2)
endif()
