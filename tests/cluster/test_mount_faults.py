# SPDX-License-Identifier: Apache-2.0
"""People work on two mounts of one volume while its nodes die one after the other."""

import errno
import itertools
import os
import random
import time

import manifest
import test_crash
from harness import IS_ROOT, READY_SECONDS, Worker, main, run, started, wait_until
from mount_cluster_harness import ThreeNodesTest
from mount_harness import patiently
from network import enter_own_network
from rounds import SOAK_SECONDS, rounds
from test_mount_waits import is_blocked

# No operation may take longer than op_timeout, by far; only to tell waiting from hanging.
OPERATION_SECONDS = 60
# The minimum duration of a fault of one node, and of the loss of two.
FAULT_SECONDS = 10 if SOAK_SECONDS else 0
OUTAGE_SECONDS = 6 * FAULT_SECONDS


class Fuzzer:
    """Changes a tree at random, by renames above all. Nobody else touches it and each change is
    legal, so an error is of a retry that did something twice, or of an operation whose op_timeout
    has passed."""

    def __init__(self, root):
        seed = os.environ.get('METARING_SEED', str(random.randrange(10**9)))
        print(f'{root.name}: METARING_SEED={seed}', flush=True)
        seed += root.name
        self.root, self.model, self.chance = root, manifest.Model(), random.Random(seed)
        self.longest = 0.0
        root.mkdir()

    def step(self, number):
        wanted = ('rename', 'exchange') if number % 2 and len(self.model.nodes) > 2 else None
        change = None
        while change is None or (wanted and change['do'] not in wanted):
            change = manifest.choose(self.model, self.chance)
        if len(self.model.nodes) > 200:
            change = {'do': 'remove', 'path': max(self.model.nodes, key=len)}
        begun = time.monotonic()
        if change['do'] == 'mkdir':
            # What is made in the volume's root has a slot of its own.
            made = self.root.with_suffix('.new')
            made.mkdir(0o755)
            made.rename(self.root / change['path'])
        else:
            manifest.perform(self.root, change)
        self.longest = max(self.longest, time.monotonic() - begun)
        self.model.apply(change)


class Faults(ThreeNodesTest):
    on_hosts = IS_ROOT

    def setUp(self):
        super().setUp()
        self.source = self.directory / 'source'
        for number in range(60):
            directory = self.source / str(number % 5)
            directory.mkdir(parents=True, exist_ok=True)
            (directory / f'f{number}').write_bytes(os.urandom(number * 331))
        self.tar = self.directory / 'source.tar'
        run('tar', '-C', self.source, '-cf', self.tar, '.')

    # --- what people do ---

    def untar(self, number):
        target = self.one.path / f'tar-{number % 3}'
        run('rm', '-rf', target)
        target.mkdir()
        run('tar', '-C', target, '-xf', self.tar)
        run('diff', '-r', self.source, target)

    def copy(self, number):
        target = self.two.path / f'rsync-{number % 3}'
        run('rsync', '-aHAX', '--delete', f'{self.source}/', target)
        self.assertEqual(run('rsync', '-aHAXi', f'{self.source}/', target), '')

    def commit(self, number):
        repository = self.two.path / 'repository'
        git = ['git', '-C', repository, '-c', 'user.name=n', '-c', 'user.email=e@x']
        if not number:
            run('git', 'init', '-q', repository)
        (repository / 'file').write_text(f'{number}\n')
        run(*git, 'add', '.')
        run(*git, 'commit', '-q', '-m', str(number))

    def rename(self, number):
        """One file goes round over directories and mounts; nobody else touches it, so every error
        would be of a retry that did something twice."""
        mount = (self.one, self.two)[number // 8 % 2]
        names = ['ring/a/f', 'ring/b/f', 'ring/a/g', 'ring/c/f']
        if not number:
            for name in 'abc':
                (mount.path / 'ring' / name).mkdir(parents=True)
            (mount.path / names[0]).write_text('round and round')
        begun = time.monotonic()
        os.rename(mount.path / names[number % 4], mount.path / names[(number + 1) % 4])
        self.assertLess(time.monotonic() - begun, OPERATION_SECONDS)

    # --- what happens ---

    def faults_of(self, node):
        """Each as what brings it about and what ends it."""
        faults = [(node.kill, node.start), (node.freeze, node.thaw)]
        if self.network:
            faults += [(lambda: self.network.isolate(node.host), self.network.heal),
                       (lambda: self.network.unplug(node.host), self.network.heal)]
        return faults

    def test_nodes_die_in_turn(self):
        fuzzers = [Fuzzer(mount.path / f'fuzz-{mount.path.name}') for mount in self.mounts]
        workers = [Worker(self, task.__name__, task)
                   for task in (self.untar, self.copy, self.commit, self.rename,
                                *(fuzzer.step for fuzzer in fuzzers))]
        for number in rounds(4, share=1 / 2):
            faults = self.faults_of(self.nodes[number % len(self.nodes)])
            fail, heal = faults[number % len(faults)]
            end = time.monotonic() + FAULT_SECONDS
            fail()
            for worker in workers:
                worker.goes_on()
            wait_until(lambda end=end: time.monotonic() >= end, 'the fault has lasted')
            heal()
            self.cluster.await_whole()
        for worker in workers:
            worker.join()
        print(*(f'{worker.name} {worker.done},' for worker in workers),
              f'the longest step {max(fuzzer.longest for fuzzer in fuzzers):.1f} s', flush=True)
        witness = self.mounted('witness').path  # has nothing in its memory
        for copy in (*witness.glob('tar-*'), *witness.glob('rsync-*')):
            run('diff', '-r', self.source, copy)
        for fuzzer in fuzzers:
            self.assertEqual(manifest.actual_tree(witness / fuzzer.root.name),
                             manifest.describe(fuzzer.model))
        run('git', '-C', self.one.path / 'repository', 'fsck', '--strict')
        ring = self.one.path / 'ring'
        files = [path for path in ring.rglob('*') if path.is_file()]
        self.assertEqual([path.read_text() for path in files], ['round and round'])
        self.assertIn('is clean', self.one.check())

    def test_without_a_majority_callers_get_their_error_and_it_heals(self):
        mount = self.one
        (mount.path / 'before').write_text('x')
        mount.remount(mount.options + ',op_timeout=4,attr_timeout=0,entry_timeout=0')
        self.two.remount(self.two.options + ',hard')
        self.assertEqual(patiently((mount.path / 'before').read_text), 'x')
        for node in self.nodes[1:]:
            node.kill()
        end = time.monotonic() + OUTAGE_SECONDS
        for number in itertools.takewhile(lambda number: number < 2 or time.monotonic() < end,
                                          itertools.count()):
            begun = time.monotonic()
            with self.assertRaises(OSError) as caught:
                (mount.path / ('before', 'new')[number % 2]).write_text('y' * 10_000)
            self.assertIn(caught.exception.errno, (errno.ETIMEDOUT, errno.EIO))
            self.assertLess(time.monotonic() - begun, OPERATION_SECONDS)
        with started('mkdir', self.two.path / 'never') as caller:
            wait_until(lambda: is_blocked(caller.pid), 'mkdir waits')
            caller.kill()
            caller.wait(READY_SECONDS)
        for node in self.nodes[1:]:
            node.start()
        self.cluster.await_whole()
        patiently((mount.path / 'after').write_text, 'z')
        self.assertEqual((self.two.path / 'after').read_text(), 'z')

    def test_any_node_of_the_list_will_do(self):
        (self.one.path / 'f').write_text('x')
        for node in self.nodes:
            alone = self.mounted(f'from-{node.name}', node.address)
            self.assertEqual((alone.path / 'f').read_text(), 'x')
        alone.remount(alone.options + ',read_mode=read_index')
        self.assertEqual((alone.path / 'f').read_text(), 'x')
        for number, (fail, heal) in enumerate(self.faults_of(self.nodes[0])):
            fail()
            (self.mounted(f'without-{number}').path / f'd{number}').mkdir()
            heal()
            self.cluster.await_whole()


class Crash(ThreeNodesTest, test_crash.Crash):
    """kill -9 of one mount again and again, while the other sweeps what it leaves."""

    on_hosts = IS_ROOT
    options = 'lease=2'
    rounds_min = 4
    soak_share = 1 / 4

    def victim(self):
        return self.one


if __name__ == '__main__':
    enter_own_network()
    main()
