# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_fs_check
  SOURCES check.cc printed_check.cc problems.cc survey.cc lost_content.cc volume_rebuild.cc
          duplicate_inodes.cc quota_admin.cc quota_problems.cc quota_tagging.cc
  DEPS metaring_fs_locks
       metaring_fs_session metaring_fs_ops metaring_client)
