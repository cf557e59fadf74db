# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_base
  SOURCES bytes.cc check.cc clock.cc direct_writer.cc futex.cc input_file.cc logging.cc
          posix_disk.cc result.cc spare_memory.cc user_input.cc utf8.cc wake_batch.cc
          errno_table.cc per_thread.cc
  DEPS spdlog::spdlog PkgConfig::XXHASH Threads::Threads)
