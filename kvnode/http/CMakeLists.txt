# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_http
  SOURCES listener.cc message.cc
  DEPS metaring_rpc metaring_base PkgConfig::OPENSSL Threads::Threads)
target_link_libraries(metaring_http PRIVATE metaring_asio)
