# SPDX-License-Identifier: Apache-2.0
metaring_test(log_test
  SOURCES format_test.cc log_test.cc log_crash_test.cc log_damage_test.cc log_mend_test.cc
          log_segments_test.cc log_space_test.cc log_threads_test.cc read_back_test.cc mark_test.cc
  DEPS metaring_log metaring_sim)
