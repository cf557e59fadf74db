# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_fs_search
  SOURCES filter.cc frontier.cc remote_search.cc scan.cc search.cc search_wire.cc searcher.cc
          permissions.cc
  DEPS metaring_fs_ops metaring_client metaring_wire_files metaring_base)
