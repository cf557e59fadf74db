# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_quorum
  SOURCES record.cc tally.cc version_vector.cc
  DEPS metaring_base)
