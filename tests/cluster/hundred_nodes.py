#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A cluster of `kvctl dev up` grows from 3 to 100 nodes, loses a rack, heals, and shrinks to 5.

A mount and writers run throughout, and none of their calls may fail. METARING_NODES sets another
size, which must be a multiple of ten.
"""

import json
import os
import signal
import subprocess
import time

from cluster_harness import metaring
from harness import FUSEFS, ClusterTest, Mount, Worker, main, run, wait_until
from node_harness import KVCTL

NODES = int(os.environ.get('METARING_NODES', '100'))
RACKS = 10
RING_SIZE = 256
STEP_SECONDS = 1200
# The writers must leave the two processors of a small machine to the nodes.
PAUSE_SECONDS = 0.05
# While data moves there, a node gets a fiftieth of a processor.
CALL_SECONDS = 120


class DevMount(Mount):
    def __init__(self, config, path):
        super().__init__(f'{path}.none', path, f'config={config},op_timeout={CALL_SECONDS}')

    @property
    def source(self):
        return '/vol'

    def check(self, *arguments, status=0):
        return run(FUSEFS, 'check', '-o', self.options, *arguments, self.source, status=status)


class HundredNodes(ClusterTest):
    def setUp(self):
        super().setUp()
        self.home = self.directory / 'cluster'
        self.config = self.home / 'kvctl.toml'
        self.addCleanup(run, KVCTL, 'dev', 'down', '--dir', self.home, status=None)
        self.began = time.monotonic()
        self.workers = []
        self.written = {}
        self.longest = {}  # turn of each writer since the last step, in seconds

    def tearDown(self):
        if self.failed():
            for log in sorted(self.home.glob('node-?/kvnode.log')):
                print(f'--- {log}\n{log.read_text()[-3000:]}', flush=True)
        super().tearDown()

    def command(self, *words):
        done = subprocess.run([KVCTL, *map(str, words)], capture_output=True, text=True,
                              timeout=STEP_SECONDS, check=False)
        self.assertEqual(done.returncode, 0, f'{words}: {done.stdout[-3000:]}{done.stderr[-3000:]}')
        return done.stdout

    def kvctl(self, *words):
        return self.command(*words, '--config', self.config)

    def dev_up(self, count):
        return json.loads(self.command('dev', 'up', '--dir', self.home, '--nodes', count, '--racks',
                                       RACKS, '--ring-size', RING_SIZE, '-o', 'json'))['nodes']

    def reached(self, step):
        for worker in self.workers:
            worker.goes_on()
        turns = ', '.join(
            f'{each.name} {each.done} (longest {self.longest.pop(each.name, 0):.1f} s)'
            for each in self.workers)
        print(f'{time.monotonic() - self.began:6.0f} s  {step}; turns: {turns}', flush=True)

    def start_writer(self, name, write, read):
        """Each turn writes a new item, and reads an earlier one."""
        written = self.written[name] = {}

        def turn(number):
            began = time.monotonic()
            written[f'item-{number}'] = value = f'{name} {number} '.encode() * (1 + number % 40)
            write(f'item-{number}', value)
            earlier = f'item-{number * 7919 % 10007 % (number + 1)}'
            self.assertEqual(read(earlier), written[earlier])
            self.longest[name] = max(self.longest.get(name, 0), time.monotonic() - began)
            time.sleep(PAUSE_SECONDS)
        self.workers.append(Worker(self, name, turn))

    def start_keyspace_writer(self, name):
        client = metaring.Client(config=self.config, timeout=CALL_SECONDS)
        self.addCleanup(client.close)
        keyspace = client.keyspace(name)
        self.start_writer(name, keyspace.put, keyspace.get)

    def start_mount_writer(self):
        mount = DevMount(self.config, self.directory / 'mnt')
        self.mounts.append(mount)
        self.addCleanup(mount.destroy)
        root = mount.start().path

        def write(name, value):
            (root / name).mkdir()
            (root / name / 'file').write_bytes(value)
        self.start_writer('vol', write, lambda name: (root / name / 'file').read_bytes())
        return mount

    def await_out(self, count):
        def out():
            said = subprocess.run([KVCTL, 'status', '-o', 'json', '--config', self.config],
                                  capture_output=True, timeout=STEP_SECONDS, check=False).stdout
            return sum(node['out'] for node in json.loads(said or '{"nodes": []}')['nodes'])
        end = time.monotonic() + STEP_SECONDS
        while out() < count:
            self.assertLess(time.monotonic(), end, 'the dead nodes are not marked out')
            time.sleep(5)

    def assert_short(self, *words):
        said = run(KVCTL, *words, '--config', self.config, status=None)
        self.assertLess(len(said.splitlines()), 60, said)
        return said

    def remove(self, nodes):
        ids = [node['name'].partition('-')[2] for node in nodes]
        self.kvctl('cluster', 'remove', *ids, '--yes', '--force')
        self.kvctl('cluster', 'wait')

    def assert_nothing_lost(self, mount):
        mount.remount()
        self.assertEqual({path.name: (path / 'file').read_bytes() for path in mount.path.iterdir()},
                         self.written['vol'])
        mount.end()
        mount.check()
        with metaring.Client(config=self.config) as client:
            for name in 'strong', 'everywhere':
                self.assertEqual({item.key.decode(): item.value
                                  for item in client.keyspace(name).scan()}, self.written[name])

    def test_it_grows_heals_and_shrinks_under_load(self):
        self.dev_up(3)
        self.kvctl('cluster', 'set', 'heal-after', '30s')
        self.kvctl('volume', 'create', 'vol')
        self.kvctl('keyspace', 'create', 'strong')
        self.kvctl('keyspace', 'create', 'everywhere', '--mode', 'eventual')
        mount = self.start_mount_writer()
        self.start_keyspace_writer('strong')
        self.start_keyspace_writer('everywhere')
        self.reached('3 nodes')

        nodes = self.dev_up(NODES)
        self.reached('all nodes are added')
        self.kvctl('cluster', 'wait')
        self.reached('they have their replicas')
        self.kvctl('keyspace', 'alter', 'everywhere', '--replicas', NODES, '--wait')
        self.kvctl('volume', 'create', 'late')
        self.reached('the eventual keyspace is on every node')
        # A node that shares a busy processor with fifty others can miss the command's timeout.
        wait_until(lambda: f'{NODES} of {NODES} are up' in self.assert_short('status'),
                   'all nodes answer')

        rack = [node for node in nodes if node['rack'] == 'rack-2']
        for node in rack:
            os.kill(node['pid'], signal.SIGKILL)
        for words in ('status',), ('doctor',), ('top', '--batch', '--count', 1):
            self.assert_short(*words)
        self.await_out(len(rack))
        self.remove(rack)
        self.reached('a rack is lost and healed')

        kept = [node for node in nodes if node not in rack][:5]
        self.remove(node for node in nodes if node not in rack and node not in kept)
        self.reached('5 nodes')
        for worker in self.workers:
            worker.join()
        self.assertEqual(len(json.loads(self.kvctl('status', '-o', 'json'))['nodes']), 5)
        self.assert_nothing_lost(mount)


if __name__ == '__main__':
    main()
