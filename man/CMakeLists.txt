# SPDX-License-Identifier: Apache-2.0
# Each page with the program that it is of; what is of all of them with kvctl.
function(metaring_pages component)
  foreach(page ${ARGN})
    string(REGEX MATCH "[0-9]$" section ${page})
    install(FILES ${page} COMPONENT ${component} DESTINATION ${CMAKE_INSTALL_MANDIR}/man${section})
  endforeach()
endfunction()

metaring_pages(kvnode kvnode.8 kvnode.toml.5)
metaring_pages(fusefs fusefs.8 mount.metaring.8 umount.fuse.metaring.8)
metaring_pages(kvctl kvctl.1 kvctl-backup.1 kvctl-bench.1 kvctl-cert.1
  kvctl-checkpoint.1 kvctl-snapshot.1 kvctl-quota.1 kvctl-cluster.1
  kvctl-debug.1 kvctl-dev.1 kvctl-doctor.1 kvctl-fs.1 kvctl-grant.1 kvctl-keyspace.1 kvctl-kv.1
  kvctl-status.1 kvctl-top.1 kvctl-volume.1 kvctl.toml.5 metaring.7)
metaring_pages(python metaring-zookeeper.8)
metaring_pages(libmetaring libmetaring.3)
