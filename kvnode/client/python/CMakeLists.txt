# SPDX-License-Identifier: Apache-2.0
# The importable package in build/<preset>/python: what thrift generates, and the sources beside it.
# PYTHONPATH=build/<preset>/python /usr/bin/python3 -c 'import metaring'
if(METARING_ANALYSIS_ONLY)
  return()
endif()

set(package ${CMAKE_BINARY_DIR}/python/metaring)
set(gen ${CMAKE_CURRENT_BINARY_DIR}/gen-py)
set(thrift ${CMAKE_SOURCE_DIR}/thrift)
file(GLOB sources CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR}/metaring
     metaring/*.py metaring/py.typed)

# A module that was deleted must not stay in a build directory, from where it would be installed.
file(GLOB copied RELATIVE ${package} ${package}/*.py)
foreach(copy ${copied})
  if(NOT copy IN_LIST sources)
    file(REMOVE ${package}/${copy})
  endif()
endforeach()

set(stamp ${CMAKE_CURRENT_BINARY_DIR}/wire.stamp)
add_custom_command(
  OUTPUT ${stamp}
  COMMAND ${CMAKE_COMMAND} -E rm -rf ${gen} ${package}/wire
  COMMAND ${CMAKE_COMMAND} -E make_directory ${gen}
  COMMAND ${THRIFT_COMPILER} --gen py -out ${gen} ${thrift}/kv.thrift
  COMMAND ${THRIFT_COMPILER} --gen py -out ${gen} ${thrift}/history.thrift
  COMMAND ${THRIFT_COMPILER} --gen py -out ${gen} ${thrift}/files.thrift
  COMMAND ${THRIFT_COMPILER} --gen py -out ${gen} ${thrift}/records.thrift
  COMMAND ${THRIFT_COMPILER} --gen py -out ${gen} ${thrift}/snapshot.thrift
  COMMAND ${THRIFT_COMPILER} --gen py -out ${gen} ${thrift}/watch.thrift
  COMMAND ${CMAKE_COMMAND} -E copy_directory ${gen}/metaring/wire ${package}/wire
  COMMAND ${CMAKE_COMMAND} -E touch ${stamp}
  DEPENDS ${thrift}/kv.thrift ${thrift}/files.thrift ${thrift}/records.thrift
          ${thrift}/history.thrift ${thrift}/snapshot.thrift ${thrift}/watch.thrift
  VERBATIM)
set(copies)
foreach(source ${sources})
  add_custom_command(
    OUTPUT ${package}/${source}
    COMMAND ${CMAKE_COMMAND} -E copy ${CMAKE_CURRENT_SOURCE_DIR}/metaring/${source}
            ${package}/${source}
    DEPENDS metaring/${source}
    VERBATIM)
  list(APPEND copies ${package}/${source})
endforeach()
# The tests run Python with -B. Without bytecode, each process would compile the package again.
set(bytecode ${CMAKE_CURRENT_BINARY_DIR}/bytecode.stamp)
add_custom_command(
  OUTPUT ${bytecode}
  COMMAND ${Python3_EXECUTABLE} -m compileall -f -q ${package}
  COMMAND ${CMAKE_COMMAND} -E touch ${bytecode}
  DEPENDS ${stamp} ${copies}
  VERBATIM)
add_custom_target(python_client ALL DEPENDS ${bytecode})

# Below the prefix: with /usr where Debian's interpreter looks. METADATA is where importlib.metadata
# and dpkg's tools read the version and the dependencies.
set(METARING_PYTHON_INSTALL_DIR lib/python3/dist-packages CACHE STRING
    "Where the Python package is installed, below the prefix")
configure_file(METADATA.in METADATA @ONLY)
install(DIRECTORY ${package} COMPONENT python DESTINATION ${METARING_PYTHON_INSTALL_DIR}
  PATTERN __pycache__ EXCLUDE)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/METADATA entry_points.txt COMPONENT python
  DESTINATION ${METARING_PYTHON_INSTALL_DIR}/metaring-${PROJECT_VERSION}.dist-info)
install(PROGRAMS metaring-zookeeper COMPONENT python DESTINATION ${CMAKE_INSTALL_BINDIR})
