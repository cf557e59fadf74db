# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_eventual_world
  SOURCES key_history.cc map_leader.cc random_run.cc world.cc ../store_medium.cc
          ${PROJECT_SOURCE_DIR}/kvnode/server/eventual/eventual_summary.cc
  DEPS metaring_controller metaring_log metaring_placement metaring_sim metaring_state
       metaring_store)

# The test runs a second compilation of the driver, in which bugs can be planted
# (kvnode/base/plant.h). Analysis and sanitizers use the ordinary one.
set(driver metaring_eventual)
if(NOT METARING_ANALYSIS_ONLY AND NOT METARING_SANITIZE)
  set(driver)
  foreach(folder quorum eventual)
    metaring_planted(${folder} metaring_base)
    list(APPEND driver metaring_planted_${folder})
  endforeach()
endif()

metaring_test(eventual_sim_test ONE_THREAD
  SOURCES history_test.cc plants_test.cc random_test.cc repair_test.cc
          scrub_test.cc requests_test.cc
          lost_replicas_test.cc rollback_test.cc clocks_test.cc
  DEPS metaring_eventual_world ${driver}
  LABEL sim)
if(METARING_ANALYSIS_ONLY OR METARING_SANITIZE)
  return()
endif()
target_compile_definitions(eventual_sim_test PRIVATE METARING_PLANTS)
add_test(NAME soak_eventual_sim COMMAND eventual_sim_test --gtest_also_run_disabled_tests
         --gtest_filter=*Random*)
set_tests_properties(soak_eventual_sim PROPERTIES LABELS soak TIMEOUT 1800 PROCESSORS 2
                     ENVIRONMENT METARING_SECONDS=120)
