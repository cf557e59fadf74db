# SPDX-License-Identifier: Apache-2.0
#
# A volume of a kvnode, mounted over TLS. As harness.py has it: at its end each test unmounts
# cleanly, and the volume is checked.
"""Mounts of cluster volumes for tests."""

import errno

from harness import FUSEFS, Mount, run, wait_until
from node_harness import NodeTest


class ClusterMount(Mount):
    """A volume of a node, at one mountpoint. `endpoints`: those of its cluster, not of it alone."""

    def __init__(self, node, path, volume='vol', client='root', options='', endpoints=None):
        self.node, self.volume, self.endpoints = node, volume, endpoints
        node.context(client)  # makes the certificate
        pki = node.pki
        self.identity = f'ca={pki}/ca.crt,cert={pki}/{client}.crt,key={pki}/{client}.key'
        chosen = f'{self.identity},{options}' if options else self.identity
        super().__init__(f'{path}.none', path, chosen)

    @property
    def source(self):
        return f'{self.endpoints or self.node.address}/{self.volume}'

    def check(self, *arguments, status=0):
        return run(FUSEFS, 'check', '-o', self.identity, *arguments, self.source, status=status)


def patiently(action, *arguments):
    """Repeats an action on a mount with a short op_timeout while it fails with ETIMEDOUT, which
    means that nothing was changed. EIO is never retried, because it can report lost writes."""
    returned = []

    def is_done():
        try:
            returned.append(action(*arguments))
            return True
        except OSError as error:
            if error.errno != errno.ETIMEDOUT:
                raise
            return False
    wait_until(is_done, 'it is done in time')
    return returned[0]


class MountTest(NodeTest):
    def setUp(self):
        super().setUp()
        self.kvnode = self.node()
        self.kvnode.configure(listen=self.kvnode.own_ports())
        self.kvnode.start()

    def unmounted_cluster(self, name='mnt', **arguments):
        mount = ClusterMount(self.kvnode, self.directory / name, **arguments)
        self.mounts.append(mount)
        self.addCleanup(mount.destroy)
        return mount

    def mounted(self, name='mnt', **arguments):
        return self.unmounted_cluster(name, **arguments).start()

    def tearDown(self):
        super().tearDown()
        if self.failed() or not self.kvnode.process:
            return
        for mount in {mount.volume: mount for mount in self.mounts}.values():
            mount.check()
