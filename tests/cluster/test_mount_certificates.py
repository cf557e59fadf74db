# SPDX-License-Identifier: Apache-2.0
"""A running mount and its certificate files."""

import shutil

from harness import main
from mount_harness import MountTest

WRITE = 2


class Certificates(MountTest):
    def restart_node(self):
        self.kvnode.stop()
        self.kvnode.start()

    def test_a_new_connection_uses_the_replaced_files(self):
        self.mounted('creator').end()
        with self.kvnode.connect() as admin:
            admin.grant('old', 'vol', WRITE)
            admin.grant('new', 'vol', WRITE)
        mount = self.mounted(client='old')
        (mount.path / 'before').write_text('one')
        self.kvnode.context('new')
        for suffix in ('crt', 'key'):
            (self.kvnode.pki / f'new.{suffix}').replace(self.kvnode.pki / f'old.{suffix}')
        self.restart_node()
        with self.kvnode.connect() as admin:
            admin.grant('old', 'vol', None)
        (mount.path / 'after').write_text('two')
        mount.remount()
        self.assertEqual((mount.path / 'after').read_text(), 'two')

    def test_a_mount_that_covers_its_files_reconnects(self):
        mount = self.unmounted_cluster()
        shutil.copytree(self.kvnode.pki, mount.path / 'pki')
        (self.directory / 'link').symlink_to(mount.path / 'pki')
        mount.start(mount.options.replace(str(self.kvnode.pki), str(self.directory / 'link')))
        self.restart_node()
        (mount.path / 'after').mkdir()
        self.assertEqual([each.name for each in mount.path.iterdir()], ['after'])


if __name__ == '__main__':
    main()
