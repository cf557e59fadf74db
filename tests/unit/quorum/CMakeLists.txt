# SPDX-License-Identifier: Apache-2.0
metaring_test(quorum_test ONE_THREAD
  SOURCES history_test.cc record_test.cc tally_test.cc
  DEPS metaring_quorum)
