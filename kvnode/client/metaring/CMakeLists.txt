# SPDX-License-Identifier: Apache-2.0
# The parts of libmetaring that need no filesystem; fusefs/path has the rest, and the library.
metaring_library(metaring_api
  SOURCES client.cc eventual.cc history.cc keyspace.cc transaction.cc watch.cc snapshot.cc
  DEPS metaring_client metaring_client_config metaring_base)
# <metaring/...>
target_include_directories(metaring_api PUBLIC ${CMAKE_SOURCE_DIR}/kvnode/client)
