# SPDX-License-Identifier: Apache-2.0
"""`fusefs check` of a volume of three nodes while two mounts change it, and its repair."""

import errno
import os
import threading

from harness import FUSEFS, main, run, wait_until
from mount_cluster_harness import ThreeNodesTest
from node_harness import KVCTL

CHECKS = 5


class LiveCheck(ThreeNodesTest):
    def kvctl(self, *arguments):
        pki = self.nodes[0].pki
        return run(KVCTL, *arguments, '--ca', f'{pki}/ca.crt', '--cert', f'{pki}/root.crt',
                   '--key', f'{pki}/root.key', '-e', self.cluster.endpoints)

    def change(self, root, stop, rounds):
        """Files and directories come, move between directories and go."""
        while not stop.is_set():
            directory = root / f'round{rounds[0] % 7}'
            (directory / 'inner').mkdir(parents=True)
            for number in range(5):
                (directory / f'f{number}').write_bytes(bytes(number * 3000))
            os.rename(directory / 'f1', directory / 'inner' / 'moved')
            os.link(directory / 'f2', directory / 'inner' / 'linked')
            os.rename(directory / 'inner', root / 'elsewhere')
            for name in os.listdir(root / 'elsewhere'):
                os.unlink(root / 'elsewhere' / name)
            (root / 'elsewhere').rmdir()
            for name in os.listdir(directory):
                os.unlink(directory / name)
            directory.rmdir()
            rounds[0] += 1

    def test_a_volume_that_never_rests_is_clean_at_every_moment(self):
        stop, counts, workers = threading.Event(), [], []
        for mount in (self.one, self.two):
            root = mount.path / mount.path.name
            root.mkdir()
            counts.append([0])
            workers.append(threading.Thread(target=self.change, args=(root, stop, counts[-1])))
        for worker in workers:
            worker.start()
        try:
            for _ in range(CHECKS):
                before = [count[0] for count in counts]
                self.assertIn('is clean', self.one.check())
                wait_until(lambda seen=before: all(count[0] > past for count, past
                                                   in zip(counts, seen)), 'changes go on')
        finally:
            stop.set()
            for worker in workers:
                worker.join()

    def test_progress_is_for_terminals(self):
        command = f'{FUSEFS} check -o {self.one.identity} {self.one.source}'
        self.assertIn('records read', run('script', '-qec', command, '/dev/null'))
        self.assertNotIn('records read', self.one.check())

    def test_what_is_damaged_is_mended_below_the_mounts(self):
        directory = self.one.path / 'directory'
        directory.mkdir()
        (directory / 'kept').write_text('kept')
        names = self.kvctl('scan', 'vol', '/1/0/e', '--keys-only').split()
        entry = next(name for name in names if name.endswith('directory'))
        self.kvctl('delete', 'vol', entry)
        self.assertIn('has no name', self.one.check(status=4))
        self.assertIn('(repaired)', self.one.check('--repair', status=1))
        self.assertIn('is clean', self.one.check())
        found = next(name for name in os.listdir(self.two.path) if name.startswith('lost+found.'))
        self.assertEqual((self.two.path / found / 'kept').read_text(), 'kept')

    def test_a_volume_survives_the_loss_of_slots(self) -> None:
        (self.one.path / 'kept').write_bytes(b'k' * 200_000)
        self.one.remount()
        earlier = set(self.kvctl('scan', 'vol', '/', '--keys-only').split())
        (self.one.path / 'hurt').write_bytes(b'h' * 200_000)
        self.one.end()
        for key in set(self.kvctl('scan', 'vol', '/', '--keys-only').split()) - earlier:
            if '/b0' in key:
                self.kvctl('delete', 'vol', key)
        self.assert_errno(errno.EIO, (self.two.path / 'hurt').read_bytes)
        self.two.end()
        for key in self.kvctl('scan', 'vol', '/~/0/', '--keys-only').split():
            self.kvctl('delete', 'vol', key)
        self.assertIn('--rebuild', self.one.check('--repair', status=8))
        self.assertIn('/hurt: ', self.one.check('--repair', '--rebuild', status=1))
        self.one.start()
        self.assertEqual((self.one.path / 'kept').read_bytes(), b'k' * 200_000)
        self.assertFalse((self.one.path / 'hurt').exists())


if __name__ == '__main__':
    main()
