# SPDX-License-Identifier: Apache-2.0
"""kvctl backup and restore on three nodes: while others write, while nodes die, interrupted."""

import concurrent.futures
import contextlib
import os
import resource
import signal
import subprocess
import sys
import threading

from harness import FUSEFS, ROOT, ClusterTest, Mount, main, run, wait_until
from node_harness import KVCTL
from test_kvctl_cluster import Kvctl
from tree import make_rich_tree, picture

sys.path.insert(0, os.environ.get('METARING_PYTHON', str(ROOT / 'build/release/python')))
# pylint: disable=wrong-import-position
import metaring  # noqa: E402
from metaring import Transaction  # noqa: E402

ACCOUNTS = [f'account/{number}' for number in range(16)]
BALANCE = 100


class DevMount(Mount):
    """A volume of a cluster of `kvctl dev`."""

    def __init__(self, config, path, volume):
        super().__init__(f'{path}.none', path, f'locks=local,config={config}')
        self.config, self.volume = config, volume

    @property
    def source(self):
        return f'/{self.volume}'

    def check(self, *arguments, status=0):
        return run(FUSEFS, 'check', '-o', f'config={self.config}', *arguments, self.source,
                   status=status)


class BackupTest(Kvctl, ClusterTest):
    def setUp(self):
        super().setUp()
        self.dev = self.directory / 'dev'
        self.file = self.directory / 'backup'
        self.nodes = self.up()
        self.addCleanup(self.kvctl, 'dev', 'down', '--dir', self.dev)
        self.environment = {'METARING_CONFIG': str(self.dev / 'kvctl.toml')}

    def up(self):
        return self.kvctl_json('dev', 'up', '--dir', self.dev, '--nodes', '3')['nodes']

    def keyspace(self, name):
        client = metaring.Client(config=str(self.dev / 'kvctl.toml'), timeout=120)
        self.addCleanup(client.close)
        return client.keyspace(name)

    def content(self, name):
        return {item.key: item.value for item in self.keyspace(name).scan()}

    def fill(self, name, value_bytes=1000, keys=4000):
        """So much that no pipe and no small file can have it, however it is packed."""
        self.kvctl('keyspace', 'create', name)
        keyspace = self.keyspace(name)
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            done = [pool.submit(keyspace.put, f'k{number:05}', os.urandom(value_bytes))
                    for number in range(keys)]
        for each in done:
            each.result()
        return self.content(name)


class Backup(BackupTest):
    def test_a_bank_that_is_open(self):
        self.kvctl('keyspace', 'create', 'bank')
        opened = Transaction()
        for account in ACCOUNTS:
            opened.add(account, BALANCE)
        self.keyspace('bank').transact(opened)
        failed, stop, answered = [], threading.Event(), []

        def work(worker):
            bank = self.keyspace('bank')
            turn = 0
            try:
                while not stop.is_set():
                    turn += 1
                    start, end = (turn * 7 + worker) % 16, (turn * 3 + worker * 5 + 1) % 16
                    bank.transact(Transaction().add(ACCOUNTS[start], -1).add(ACCOUNTS[end], 1))
                    bank.put(f'first/{worker}/{turn}', b'')
                    bank.put(f'second/{worker}/{turn}', b'')
                    answered.append(f'second/{worker}/{turn}')
            except metaring.Error as error:
                failed.append(error)

        workers = [threading.Thread(target=work, args=(worker,)) for worker in range(4)]
        for worker in workers:
            worker.start()
        before = []
        try:
            for number in range(3):
                before.append(list(answered))
                self.kvctl('backup', '--keyspace', 'bank', self.directory / f'bank-{number}')
        finally:
            stop.set()
            for worker in workers:
                worker.join()
        self.assertEqual(failed, [])
        for number in range(3):
            self.kvctl('restore', self.directory / f'bank-{number}', '--keyspace', f'copy-{number}')
            copy = self.content(f'copy-{number}')
            names = {key.decode() for key in copy}
            total = sum(int.from_bytes(copy[account.encode()], 'little', signed=True)
                        for account in ACCOUNTS)
            self.assertEqual(total, BALANCE * len(ACCOUNTS))
            self.assertLessEqual(set(before[number]), names)
            for name in names:
                if name.startswith('second/'):
                    self.assertIn(name.replace('second', 'first'), names)

    def test_interrupted_and_resumed(self):
        content = self.fill('ks')

        def small_files():  # a kill in the middle of a write
            resource.setrlimit(resource.RLIMIT_FSIZE, (1 << 20, 1 << 20))
            resource.setrlimit(resource.RLIMIT_CORE, (0, 0))

        environment = {**os.environ, **self.environment}
        killed = subprocess.run([KVCTL, 'backup', '--keyspace', 'ks', self.file], check=False,
                                env=environment, preexec_fn=small_files, timeout=120)
        self.assertEqual(killed.returncode, -signal.SIGXFSZ)
        self.kvctl('backup', 'verify', self.file, status=1)
        self.assertIn('not complete', self.said)
        self.kvctl('backup', '--keyspace', 'ks', self.file, status=1)
        self.assertIn('--resume', self.said)
        # What is written now is not in it.
        later = self.keyspace('ks')
        for number in range(0, 4000, 40):
            later.put(f'k{number:05}', b'later')
            later.put(f'later{number}', b'')
        self.kvctl('backup', '--keyspace', 'ks', self.file, '--resume')
        self.assertIn('"ks"', self.kvctl('backup', 'verify', self.file).decode())
        self.kvctl('restore', self.file, '--keyspace', 'copy')
        self.assertEqual(self.content('copy'), content)
        self.kvctl('restore', self.file, '--keyspace', 'copy', status=1)
        self.assertIn('exists', self.said)

    def test_a_restore_that_was_killed_goes_on(self):
        content = self.fill('ks')
        self.kvctl('backup', '--keyspace', 'ks', self.file)
        whole = self.file.read_bytes()
        restore = [KVCTL, 'restore', '-', '--keyspace', 'copy']
        with subprocess.Popen(restore, env={**os.environ, **self.environment},
                              stdin=subprocess.PIPE) as killed:
            killed.stdin.write(whole[:len(whole) // 2])
            killed.stdin.flush()
            wait_until(lambda: b'copy' in self.kvctl('keyspace', 'list')
                       and len(self.content('copy')) > 100, 'some of it is there')
            killed.kill()
        self.assertIn(b'unfinished', self.kvctl('keyspace', 'list'))
        self.kvctl('backup', '--keyspace', 'copy', self.directory / 'other', status=1)
        self.assertIn('is incomplete', self.said)
        self.kvctl('restore', self.file, '--keyspace', 'copy', status=1)
        self.assertIn('--resume, or remove it with `kvctl keyspace drop copy`', self.said)
        self.kvctl('restore', self.file, '--keyspace', 'copy', '--resume')
        self.assertEqual(self.content('copy'), content)
        self.assertNotIn(b'unfinished', self.kvctl('keyspace', 'list'))
        self.kvctl('restore', self.file, '--keyspace', 'copy', '--resume', status=1)
        self.assertIn('there is nothing to resume', self.said)

    def test_a_leader_dies(self):
        content = self.fill('ks')
        environment = {**os.environ, **self.environment}
        with subprocess.Popen([KVCTL, 'backup', '--keyspace', 'ks', '-'], env=environment,
                              stdout=subprocess.PIPE) as backup:
            begun = backup.stdout.read(100_000)  # it waits for its reader now
            os.kill(self.nodes[0]['pid'], signal.SIGKILL)
            self.file.write_bytes(begun + backup.stdout.read())
            self.assertEqual(backup.wait(timeout=120), 0)
        self.up()
        self.kvctl('restore', '-', '--keyspace', 'copy', given=self.file.read_bytes())
        self.assertEqual(self.content('copy'), content)

    def test_each_flipped_byte_is_found(self):
        self.kvctl('keyspace', 'create', 'ks')
        for number in range(20):
            self.kvctl('put', 'ks', f'key-{number}', 'value')
        self.kvctl('backup', '--keyspace', 'ks', self.file)
        whole = self.file.read_bytes()
        for at in range(0, len(whole), len(whole) // 40):
            damaged = bytearray(whole)
            damaged[at] ^= 0x10
            self.file.write_bytes(damaged)
            self.kvctl('backup', 'verify', self.file, status=1)
        self.kvctl('restore', self.file, '--keyspace', 'copy', status=1)
        self.assertNotIn(b'copy', self.kvctl('keyspace', 'list'))  # nothing half is left

    def test_a_client_who_may_read_may_save(self):
        self.kvctl('keyspace', 'create', 'ks')
        self.kvctl('put', 'ks', 'a', '1')
        pki = self.dev / 'pki'
        self.kvctl('cert', 'create-client', 'saver', '--dir', pki)
        saver = ('--cert', pki / 'saver.crt', '--key', pki / 'saver.key')
        self.kvctl('backup', '--keyspace', 'ks', self.file, *saver, status=1)
        self.kvctl('grant', 'set', 'saver', 'ks', 'read')
        self.kvctl('backup', '--keyspace', 'ks', self.file, *saver)

    def test_readers_cannot_take_the_checkpoints_of_a_backup(self):
        self.kvctl('keyspace', 'create', 'ks')
        pki = self.dev / 'pki'
        with contextlib.ExitStack() as held:
            for name in 'first', 'second':
                self.kvctl('cert', 'create-client', name, '--dir', pki)
                self.kvctl('grant', 'set', name, 'ks', 'read')
                reader = held.enter_context(metaring.Client(
                    config=str(self.dev / 'kvctl.toml'), timeout=120,
                    cert=str(pki / f'{name}.crt'), key=str(pki / f'{name}.key')))
                with self.assertRaisesRegex(metaring.TooBig, f'client "{name}" already has 2'):
                    for _ in range(3):
                        held.enter_context(contextlib.suppress(metaring.PermissionDenied))
                        snapshot = held.enter_context(reader.keyspace('ks').checkpoint())
            self.kvctl('backup', '--keyspace', 'ks', self.file)

            def await_clients(*names):
                wait_until(lambda: sorted(each['client'] or '' for each in self.kvctl_json(
                    'checkpoint', 'list')) == list(names), f'the checkpoints are of {names}')
            await_clients('first', 'first', 'second', 'second')
            self.kvctl('grant', 'remove', 'first', 'ks')
            await_clients('second', 'second')
            for line in self.kvctl('checkpoint', 'list', 'ks').decode().splitlines()[1:]:
                self.kvctl('checkpoint', 'drop', *line.split()[:2])
            await_clients()
            self.assertRaises(metaring.NotFound, snapshot.get, 'a')
        for wrong, status in ('123', 1), ('xyz', 2):
            self.kvctl('checkpoint', 'drop', 'ks', wrong, status=status)
            self.assertIn('kvctl checkpoint list', self.said)


class Volumes(BackupTest):
    def test_a_volume_that_is_written_to(self):
        config = self.dev / 'kvctl.toml'
        mount = DevMount(config, self.directory / 'mnt', 'home')
        self.mounts.append(mount)
        self.addCleanup(mount.destroy)
        mount.start()
        quiet = mount.path / 'quiet'
        quiet.mkdir()
        make_rich_tree(quiet)
        os.sync()
        seen = picture(quiet)
        stop = threading.Event()

        def work(worker):
            turn = 0
            while not stop.is_set():
                turn += 1
                folder = mount.path / f'busy-{worker}-{turn}'
                folder.mkdir()
                (folder / 'file').write_bytes(os.urandom(6000))
                os.rename(folder, mount.path / f'moved-{worker}-{turn}')
                if turn % 3 == 0:
                    os.unlink(mount.path / f'moved-{worker}-{turn}' / 'file')
                    os.rmdir(mount.path / f'moved-{worker}-{turn}')

        workers = [threading.Thread(target=work, args=(worker,)) for worker in range(3)]
        for worker in workers:
            worker.start()
        try:
            self.kvctl('backup', '--volume', 'home', self.file)
            self.kvctl('volume', 'copy', 'home', 'copied')
        finally:
            stop.set()
            for worker in workers:
                worker.join()
        self.kvctl('restore', self.file, '--volume', 'restored')
        directory = self.directory / 'store'
        self.kvctl('restore', self.file, '--volume', 'restored', '-e', f'embedded:{directory}')
        for name in ('restored', 'copied'):
            copy = DevMount(config, self.directory / name, name)
            copy.check()
            self.mounts.append(copy)
            self.addCleanup(copy.destroy)
            copy.start()
            self.assertEqual(picture(copy.path / 'quiet'), seen)
        run(FUSEFS, 'check', '-o', 'volume=restored', f'embedded:{directory}')

    def test_a_copy_counts_the_usage_that_a_client_had_not_settled(self):
        def unsettle(amount):
            """Moves bytes from the volume's counter back to that of its root directory."""
            self.keyspace('home').transact(
                Transaction().add('/~/0/s', -amount).add('/1/0/us', amount))

        def used(name, *options):
            return self.kvctl_json('volume', 'show', name, *options)['bytes_used']

        self.kvctl('volume', 'create', 'home')
        with metaring.Client(config=str(self.dev / 'kvctl.toml'), timeout=120) as client:
            client.volume('home').write_bytes('/file', bytes(1000))
        wait_until(lambda: used('home') == 1000, 'the node has settled the usage')
        self.kvctl('snapshot', 'create', 'home', 'settled')
        unsettle(700)
        self.kvctl('snapshot', 'create', 'home', 'unsettled')
        self.assertEqual(used('home'), 300)

        base, increment = self.directory / 'base', self.directory / 'increment'
        embedded = ('-e', f'embedded:{self.directory / "store"}')
        self.kvctl('backup', '--volume', 'home', self.file)
        self.kvctl('backup', '--volume', 'home', '--snapshot', 'settled', base)
        self.kvctl('backup', '--volume', 'home', '--snapshot', 'unsettled', '--since', 'settled',
                   increment)
        self.kvctl('restore', self.file, '--volume', 'restored')
        self.kvctl('restore', self.file, '--volume', 'restored', *embedded)
        self.kvctl('restore', base, increment, '--volume', 'chained')
        self.kvctl('volume', 'copy', 'home', 'copied')
        self.assertEqual([used('restored'), used('restored', *embedded), used('chained'),
                          used('copied')], [1000] * 4)

    def test_a_keyspace_that_is_no_volume_keeps_a_key_like_a_usage_counter(self):
        self.kvctl('keyspace', 'create', 'plain')
        self.keyspace('plain').transact(Transaction().add('/1/0/us', 700))
        self.kvctl('backup', '--keyspace', 'plain', self.file)
        self.kvctl('restore', self.file, '--keyspace', 'restored')
        self.assertEqual(self.content('restored'), self.content('plain'))


class Directory(Kvctl, ClusterTest):
    def test_a_volume_of_a_directory(self):
        mount = self.mount()
        make_rich_tree(mount.path)
        seen = picture(mount.path)
        mount.end()
        self.environment = {'METARING_ENDPOINTS': mount.source}
        file = self.directory / 'backup'
        self.kvctl('backup', '--volume', 'default', file)
        self.kvctl('restore', file, '--volume', 'again')
        again = self.mount('volume=again', data=mount.data)
        self.assertEqual(picture(again.path), seen)


if __name__ == '__main__':
    main()
