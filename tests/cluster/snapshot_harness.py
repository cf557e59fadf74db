# SPDX-License-Identifier: Apache-2.0
"""What the tests of snapshots share."""

import hashlib
import os
import random
import stat

from admin_harness import AdminTest
from mount_harness import ClusterMount


def picture(top):
    """All that a copy must keep, by relative path."""
    found, first_names = {}, {}
    for path in [top, *sorted(top.rglob('*'))]:
        name, info = str(path.relative_to(top)), path.lstat()
        content = os.readlink(path) if path.is_symlink() else info.st_rdev
        if stat.S_ISREG(info.st_mode):
            content = hashlib.sha1(path.read_bytes()).hexdigest()
        xattrs = {each: os.getxattr(path, each, follow_symlinks=False)
                  for each in os.listxattr(path, follow_symlinks=False)}
        found[name] = (info.st_mode, info.st_uid, info.st_gid, info.st_mtime_ns, content, xattrs,
                       first_names.setdefault(info.st_ino, name))
    return found


def make_tree(top):
    (top / 'sub/empty').mkdir(parents=True)
    for size in (0, 100, 70_000, 5_000_000):
        (top / f'sub/{size}').write_bytes(random.Random(size).randbytes(size))
    with open(top / 'sparse', 'wb') as file:
        os.pwrite(file.fileno(), b'island', 9 << 20)
        file.truncate(20 << 20)
    (top / 'Zürich\n\udcff').write_text('odd name')
    (top / 'symlink').symlink_to('sub/100')
    os.link(top / 'sub/100', top / 'link')
    os.link(top / 'sub/5000000', top / 'large-link')
    os.mkfifo(top / 'fifo')
    for name in ('sub', 'sub/70000', 'sub/5000000'):
        os.setxattr(top / name, 'user.small', b'red')
        os.setxattr(top / name, 'user.large', b'x' * 5000)
        if os.geteuid() == 0:
            os.chown(top / name, 1234, 5678)
        os.chmod(top / name, 0o6751)
        os.utime(top / name, ns=(5, 1_000_000_007))


class SnapshotTest(AdminTest):
    def mount_with(self, name, options='', volume='vol'):
        mount = ClusterMount(self.nodes[0], self.directory / name, volume=volume, options=options,
                             endpoints=self.cluster.endpoints)
        self.addCleanup(mount.destroy)
        return mount.start()

    def snap(self, name, keyspace='vol'):
        self.kvctl('snapshot', 'create', keyspace, name)

    def names(self, keyspace='vol'):
        return [each['name'] for each in self.kvctl_json('snapshot', 'list', keyspace)]

    def is_erased(self, keyspace='vol'):
        self.kvctl('snapshot', 'list', keyspace)
        return 'still hold space' not in self.said

    def assert_refused(self, text, *command, status=1):
        self.kvctl(*command, status=status)
        self.assertIn(text, self.said)
