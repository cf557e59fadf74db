# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_state
  SOURCES checkpoint.cc codec.cc command_codec.cc contradiction.cc layout.cc locks.cc log_time.cc
          machine.cc outcomes.cc read.cc txn_steps.cc lease_session.cc
  DEPS metaring_base PkgConfig::ZSTD)
