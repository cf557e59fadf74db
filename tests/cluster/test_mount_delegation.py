# SPDX-License-Identifier: Apache-2.0
#
# A mount answers from its caches and takes no delegation. Changes of others are seen at once.
"""A mount that is alone, and those who come."""

import json
import os
import sys

from harness import ROOT, main, run, wait_until
from mount_harness import MountTest
from node_harness import KVCTL

sys.path.insert(0, os.environ.get('METARING_PYTHON', str(ROOT / 'build/release/python')))
import metaring  # noqa: E402  pylint: disable=wrong-import-position


class Delegation(MountTest):
    def kvctl(self, *arguments):
        pki = self.kvnode.pki
        return run(KVCTL, *arguments, '--ca', f'{pki}/ca.crt', '--cert', f'{pki}/root.crt',
                   '--key', f'{pki}/root.key', '-e', self.kvnode.address)

    def is_delegated(self):
        return json.loads(self.kvctl('volume', 'show', 'vol', '-o', 'json'))['delegated']

    def see_each_others_changes(self, mount, names, change, undo):
        """`change` and `undo` are somebody else's."""
        for name in names:
            path = mount.path / name
            self.assertFalse(path.exists())
            change(name)
            self.assertTrue(path.exists())
            self.assertIn(name, os.listdir(mount.path))
            undo(name)
            self.assertFalse(path.exists())
            self.assertNotIn(name, os.listdir(mount.path))

    def test_what_others_do_is_seen_at_once(self):
        one = self.mounted('one')
        self.assertFalse(self.is_delegated())
        (one.path / 'd').mkdir()
        names = [f'n{number}' for number in range(5)]
        for name in names:
            self.assertFalse((one.path / name).exists())
        two = self.mounted('two')
        self.assertFalse(self.is_delegated())
        self.see_each_others_changes(one, names, lambda name: (two.path / name).touch(),
                                     lambda name: (two.path / name).unlink())
        self.see_each_others_changes(two, names, lambda name: (one.path / name).mkdir(),
                                     lambda name: (one.path / name).rmdir())
        os.chmod(one.path / 'd', 0o700)
        self.assertEqual((two.path / 'd').stat().st_mode & 0o777, 0o700)
        two.end()
        self.assertEqual((one.path / 'd').stat().st_mode & 0o777, 0o700)
        one.end()

    def test_what_is_done_without_a_mount_is_seen_at_once(self):
        mount = self.mounted()
        self.see_each_others_changes(mount, ['a', 'b'],
                                     lambda name: self.kvctl('fs', 'mkdir', 'vol', f'/{name}'),
                                     lambda name: self.kvctl('fs', 'rm', 'vol', f'/{name}'))
        mount.end()
        # It has said that it ends, so nobody waits for it.
        self.assertFalse(self.is_delegated())

    def test_what_a_python_program_changes_is_seen_at_once(self):
        mount = self.mounted()
        (mount.path / 'f').touch()
        pki = self.kvnode.pki
        with metaring.Client(self.kvnode.address, ca=str(pki / 'ca.crt'),
                             cert=str(pki / 'root.crt'), key=str(pki / 'root.key')) as client:
            volume = client.volume('vol')
            for value in (b'red', b'blue'):
                volume.set_xattr('f', 'user.colour', value)
                self.assertEqual(os.getxattr(mount.path / 'f', 'user.colour'), value)
        mount.end()
        # The node is the writer, and deregisters when it is idle.
        wait_until(lambda: self.kvctl('scan', 'vol', '/~/0/w') == '', 'both have left')

    def test_a_mount_can_do_without(self):
        mount = self.mounted(options='delegation=off')
        (mount.path / 'f').touch()
        self.assertFalse(self.is_delegated())
        mount.end()


if __name__ == '__main__':
    main()
