# SPDX-License-Identifier: Apache-2.0
metaring_test(state_test ONE_THREAD
  SOURCES checkpoint_test.cc command_codec_test.cc layout_test.cc log_time_test.cc machine_test.cc
          outcomes_test.cc read_test.cc txn_model_test.cc txn_steps_test.cc history_test.cc
          staging_test.cc
          snapshot_list_test.cc
  DEPS metaring_state metaring_store)
