# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_log
  SOURCES batch.cc durable_log.cc format.cc log.cc read_back.cc recovery.cc segment_files.cc
          segment_reader.cc shared_segments.cc waiters.cc mark.cc
  DEPS metaring_base)
