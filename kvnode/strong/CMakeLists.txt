# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_strong
  SOURCES apply.cc disk_watch.cc engine.cc engine_round.cc lifecycle.cc log_shape.cc membership.cc
          recovery.cc replication.cc truncation.cc
          group/entries.cc group/group_data.cc group/group_record.cc group/log_stage.cc
          group/outbox.cc group/peer_message.cc group/peer_pace.cc group/read_table.cc
          group/record_codec.cc group/renewal.cc group/shared.cc group/stop.cc
          integrity/digest.cc integrity/divergence.cc integrity/replica_reader.cc
          integrity/rollback.cc integrity/scrubber.cc integrity/stored_copies.cc
          reads/leader_waits.cc reads/reads.cc reads/support_driver.cc
          snapshot/snapshot_copy.cc snapshot/snapshot_format.cc snapshot/snapshot_receive.cc
          snapshot/snapshot_send.cc
          force.cc group/history.cc group/split.cc group/split_record.cc
          group/restored_tails.cc
  DEPS metaring_raft metaring_log metaring_store metaring_state metaring_base)
