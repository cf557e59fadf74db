# SPDX-License-Identifier: Apache-2.0
foreach(folder meta ops events path search session writeback locks cache vfs rescue mount check)
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/CMakeLists.txt)
    add_subdirectory(${folder})
  endif()
endforeach()
