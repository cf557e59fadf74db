# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_fs_service
  SOURCES file_methods.cc open_volumes.cc
  DEPS metaring_fs_path metaring_wire_files metaring_base)
