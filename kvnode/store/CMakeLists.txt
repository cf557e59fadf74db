# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_store
  SOURCES arena.cc data_file.cc directory.cc disk_reserve.cc file_copy.cc format.cc key_tree.cc
          lmdb_env.cc lmdb_store.cc logged_values.cc memory_store.cc merge_cursor.cc overlay.cc
          snapshot.cc value_files.cc value_format.cc value_reclaimer.cc value_table.cc
          value_writer.cc copy_audit.cc entry_writer.cc index_format.cc key_index.cc
  DEPS metaring_base PkgConfig::LMDB)
