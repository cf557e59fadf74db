# SPDX-License-Identifier: Apache-2.0
metaring_test(store_model_test SOURCES model_test.cc DEPS metaring_store)
metaring_test(store_long_key_test SOURCES long_key_test.cc DEPS metaring_store)
metaring_test(store_file_copy_test SOURCES file_copy_test.cc DEPS metaring_store)
metaring_test(store_directory_test SOURCES directory_test.cc DEPS metaring_store)
metaring_test(store_lmdb_store_test
  SOURCES lmdb_store_test.cc
  DEPS metaring_store PkgConfig::LMDB)
metaring_test(store_disk_full_test SOURCES disk_full_test.cc DEPS metaring_store)
metaring_test(store_crash_test
  SOURCES crash_test.cc faulty_disk.cc
  DEPS metaring_store ${CMAKE_DL_LIBS})
metaring_test(store_value_files_test SOURCES value_files_test.cc DEPS metaring_store metaring_log)
metaring_test(store_value_crash_test
  SOURCES value_crash_test.cc faulty_disk.cc
  DEPS metaring_store metaring_log ${CMAKE_DL_LIBS})
metaring_test(store_key_index_test SOURCES key_index_test.cc DEPS metaring_store)

# qemu-user keeps a record of every page that was ever mapped, which makes each fork slower. A fixed
# address space makes it reuse them.
if(CMAKE_CROSSCOMPILING_EMULATOR)
  set_tests_properties(store_crash_test store_value_crash_test
                       PROPERTIES ENVIRONMENT QEMU_RESERVED_VA=4G)
endif()
