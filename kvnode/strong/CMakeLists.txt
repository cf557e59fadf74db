# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_strong
  SOURCES apply.cc disk_watch.cc engine.cc engine_round.cc entries.cc group_data.cc group_record.cc
          leader_waits.cc lifecycle.cc log_shape.cc log_stage.cc membership.cc outbox.cc
          peer_message.cc peer_pace.cc read_table.cc reads.cc record_codec.cc recovery.cc renewal.cc
          replication.cc shared.cc snapshot_copy.cc snapshot_format.cc snapshot_receive.cc
          snapshot_send.cc support_driver.cc truncation.cc
  DEPS metaring_raft metaring_log metaring_store metaring_state metaring_base)
