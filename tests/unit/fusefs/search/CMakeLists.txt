# SPDX-License-Identifier: Apache-2.0
metaring_test(fs_search_test ONE_THREAD
  SOURCES filter_test.cc search_test.cc
  DEPS metaring_fs_search metaring_fs_test_volume)
