# SPDX-License-Identifier: Apache-2.0
# One CMakeLists.txt a folder; a folder that is not there yet is skipped.
foreach(folder unit/base unit/fiber unit/rpc unit/metrics unit/http unit/log unit/raft
        unit/store unit/state unit/txn unit/lease unit/watch unit/strong unit/placement
        unit/quorum unit/cluster unit/client
        unit/client/python unit/findings unit/server unit/ctl unit/fusefs sim fuzz cluster bench
        deep lint)
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/CMakeLists.txt)
    add_subdirectory(${folder})
  endif()
endforeach()
