# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_state
  SOURCES checkpoint.cc codec.cc command_codec.cc contradiction.cc layout.cc locks.cc log_time.cc
          logged_values.cc machine.cc outcomes.cc read.cc txn_steps.cc lease_session.cc
          history_read.cc history_rows.cc history_write.cc key_history.cc write.cc
          change_list.cc change_recorder.cc staging.cc checkpoint_write.cc kept_index.cc
          snapshot_list.cc
  DEPS metaring_base PkgConfig::ZSTD)
