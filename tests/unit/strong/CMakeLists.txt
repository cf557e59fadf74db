# SPDX-License-Identifier: Apache-2.0
metaring_test(strong_test ONE_THREAD
  SOURCES cluster.cc codec_test.cc damage_test.cc deferral_test.cc disk_watch_test.cc
          engine_test.cc membership_test.cc recovery_test.cc replaced_test.cc snapshot_test.cc
          stop_test.cc group/peer_pace_test.cc
          force_test.cc history_test.cc integrity_test.cc split_test.cc old_copy_test.cc
          sleep_test.cc stored_marks_test.cc
  DEPS metaring_sim_cluster)

# Replaces operator new, so it stands alone.
metaring_test(strong_memory_test ONE_THREAD
  SOURCES cluster.cc memory_test.cc
          ../base/live_bytes.cc
  DEPS metaring_sim_cluster)
