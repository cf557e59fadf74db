# SPDX-License-Identifier: Apache-2.0
metaring_test(placement_test ONE_THREAD
  SOURCES allocation_test.cc balance_test.cc cluster_map_test.cc fair_share_test.cc
          ring_test.cc slot_test.cc
          dedicated_class_test.cc fence_test.cc
  DEPS metaring_placement)
