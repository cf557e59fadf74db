# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_fs_service
  SOURCES file_methods.cc import_method.cc open_volumes.cc watch_method.cc
  DEPS metaring_fs_path metaring_wire_files metaring_base)
