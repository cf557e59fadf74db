# SPDX-License-Identifier: Apache-2.0
metaring_test(fs_path_test ONE_THREAD
  SOURCES files_test.cc import_test.cc crash_test.cc
  DEPS metaring_fs_check metaring_fs_service metaring_fs_test_volume)
