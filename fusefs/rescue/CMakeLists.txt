# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_fs_rescue
  SOURCES daemon_lock.cc file_copy.cc manifest.cc recovery.cc rescue_directory.cc
  DEPS metaring_fs_meta metaring_base nlohmann_json::nlohmann_json)
