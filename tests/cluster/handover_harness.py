# SPDX-License-Identifier: Apache-2.0
"""What the tests of upgrades and restarts of a mount share."""

import json
import os
import signal

from harness import FUSEFS, Mount, run, wait_until
from lock_harness import LockTest
from mount_harness import ClusterMount


def status_of(mount):
    return json.loads(run(FUSEFS, 'status', '-o', 'json', mount.path))


def upgrade(mount):
    before = status_of(mount)['pid']
    run(FUSEFS, 'upgrade', mount.path)
    assert status_of(mount)['pid'] != before


def crash(mount, pid=None):
    """Returns when the next daemon serves."""
    before = mount.said().count('is served again')
    os.kill(pid or status_of(mount)['pid'], signal.SIGKILL)
    wait_until(lambda: mount.said().count('is served again') > before, 'the mount is served')


class HandoverTest(LockTest):
    def unstarted(self, kind, options=''):
        """`kind` is "cluster" or "embedded", and may end in ",writeback". The program is a link."""
        path = self.directory / f'{self.name}-{kind.replace(",", "-")}'
        options = ','.join(filter(None, [*kind.split(',')[1:], options]))
        if kind.startswith('cluster'):
            mount = ClusterMount(self.nodes[0], path, options=options,
                                 endpoints=self.cluster.endpoints)
        else:
            mount = Mount(f'{path}.data', path, options)
        mount.program = path.with_suffix('.program')
        mount.program.symlink_to(FUSEFS)
        self.addCleanup(mount.destroy)
        return mount

    def for_each_kind(self, body, options='',
                      kinds=('cluster', 'cluster,writeback', 'embedded', 'embedded,writeback')):
        """Calls `body(mount, empty directory)`."""
        for kind in kinds:
            with self.subTest(kind):
                mount = self.unstarted(kind, options).start()
                top = mount.path / mount.path.name
                top.mkdir()
                try:
                    body(mount, top)
                except BaseException:
                    print(mount.said()[-3000:])
                    raise
                mount.end()
                mount.check()
