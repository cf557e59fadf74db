# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_fs_writeback
  SOURCES batch_queue.cc buffer.cc buffer_read.cc buffer_through.cc buffer_write.cc buffered_kv.cc
          committer.cc footprint.cc leased_store.cc overlay.cc ownership.cc place_image.cc replay.cc
          step.cc staged_run.cc replay_quotas.cc
  DEPS metaring_fs_session metaring_fs_ops metaring_fs_meta metaring_fiber metaring_base)
