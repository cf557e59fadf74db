# SPDX-License-Identifier: Apache-2.0
if(METARING_SANITIZE)
  return()
endif()
add_subdirectory(nullfs)
metaring_binary(log_bench
  SOURCES log_bench.cc
  DEPS metaring_log metaring_sim)
metaring_binary(kv_bench
  SOURCES kv_bench.cc
  DEPS metaring_client metaring_ctl)
metaring_binary(ops_bench
  SOURCES ops_bench.cc
  DEPS metaring_fs_ops metaring_client metaring_ctl)
metaring_binary(rpc_echo
  SOURCES rpc_echo.cc
  DEPS metaring_rpc metaring_echo metaring_ctl)
metaring_binary(placement_report
  SOURCES placement_report.cc
  DEPS metaring_placement)
metaring_binary(watch_bench
  SOURCES watch_bench.cc
  DEPS metaring_api)
metaring_binary(lmdb_bench
  SOURCES lmdb_bench.cc
  DEPS metaring_base PkgConfig::LMDB CLI11::CLI11)
