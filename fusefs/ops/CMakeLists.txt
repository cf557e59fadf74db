# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_fs_ops
  SOURCES append_ids.cc
          attributes.cc block_allocation.cc block_merge.cc content.cc fallocate.cc get_attr.cc
    get_xattr.cc leftovers.cc link.cc list_xattr.cc lookup.cc lookup_parent.cc
    import.cc import_names.cc import_plan.cc sessions.cc
    make.cc posix_acl.cc read_blocks.cc read_dir.cc reclaim_orphans.cc removal.cc remove_xattr.cc
    rename.cc retry.cc rmdir.cc seek_content.cc set_attr.cc set_xattr.cc space.cc
    store_atimes.cc stored.cc sweep_leftovers.cc sweep_volume.cc unlink.cc walk.cc
    write_back.cc write_fence.cc xattr_set.cc file_version.cc quota_rules.cc
  DEPS metaring_fs_meta metaring_fiber metaring_base)
