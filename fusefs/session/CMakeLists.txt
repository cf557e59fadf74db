# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_fs_session
  SOURCES evictions.cc leased_kv.cc others.cc volume_session.cc writer.cc
  DEPS metaring_fs_ops metaring_fs_meta metaring_fiber metaring_base)
