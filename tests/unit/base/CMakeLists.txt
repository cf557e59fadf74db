# SPDX-License-Identifier: Apache-2.0
metaring_test(base_test
  SOURCES board_test.cc bytes_test.cc clock_test.cc ids_test.cc logging_test.cc mutex_test.cc
          posix_disk_test.cc random_test.cc result_test.cc user_input_test.cc
          per_thread_test.cc wake_batch_test.cc
          lru_map_test.cc copy_bytes_test.cc
  DEPS metaring_base)
