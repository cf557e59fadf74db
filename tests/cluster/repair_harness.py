# SPDX-License-Identifier: Apache-2.0
"""A cluster with data, the operator's commands, and ways to damage a node's files."""

import json
import shutil
import struct
import subprocess

from cluster_harness import Cluster
from harness import COMMAND_SECONDS, ClusterTest, run, wait_until
from node_harness import KVCTL, Kvnode
from test_damage import find_all

PAGE_BYTES = 4096
LMDB_BRANCH_OR_LEAF = 0x03
KEYS = 200


def value_of(number, tag='value'):
    return f'{tag}-{number:05}-'.encode() + b'v' * 900


def data_of(node):
    return node.directory / 'data'


def copy_directory(node):
    """Takes a backup of a node that is stopped or frozen."""
    run('cp', '-a', '--sparse=always', data_of(node), node.directory / 'backup')


def restore_directory(node):
    shutil.rmtree(data_of(node))
    run('cp', '-a', '--sparse=always', node.directory / 'backup', data_of(node))


def zero_pages(node, pages):
    with open(data_of(node) / 'data.mdb', 'r+b') as file:
        for page in pages:
            file.seek(page * PAGE_BYTES)
            file.write(bytes(PAGE_BYTES))


def is_unused(file, offset):
    """Whether the offset is in the free space of a tree page, where LMDB leaves stale bytes."""
    page, within = divmod(offset, PAGE_BYTES)
    file.seek(page * PAGE_BYTES)
    number, flags, free_end = struct.unpack('<Q2xH2xH', file.read(16))
    return number == page and flags & LMDB_BRANCH_OR_LEAF and within < free_end


def pages_with(node, content):
    """The pages of data.mdb that hold `content`, old versions of them included."""
    path = data_of(node) / 'data.mdb'
    with open(path, 'rb') as file:
        return {offset // PAGE_BYTES for offset in find_all(path, content)
                if not is_unused(file, offset)}


def set_aside(node):
    """The files that the node has moved out of the way."""
    return sorted(path for path in (data_of(node) / 'damaged').rglob('*') if path.is_file())


class RepairTest(ClusterTest):
    def start_cluster(self, count=3, keyspace=None, **options):
        options['store'] = {'overlay_age_ms': 100, **options.get('store', {})}
        options.setdefault('commit_log', {'segment_bytes': '4M'})
        self.cluster = Cluster(self, count=count, ring_size=4, **options)
        self.nodes = self.cluster.nodes
        self.client = self.cluster.client()
        self.addCleanup(self.client.close)
        self.client.keyspace_create('ks', **(keyspace or {}))
        self.keyspace = self.client.keyspace('ks')
        self.await_healthy()

    def add_node(self):
        number = len(self.nodes) + 1
        node = Kvnode(self.directory / f'node-{number}', f'node-{number}', pki=self.nodes[0].pki)
        self.addCleanup(node.kill)
        self.nodes.append(node)
        self.cluster.configure(number - 1, **node.own_ports())
        self.kvctl('cluster', 'add', node.start().node_address)

    def put_all(self, tag='value', count=KEYS):
        for number in range(count):
            self.keyspace.put(f'key-{number}', value_of(number, tag))

    def assert_all(self, tag='value', count=KEYS):
        for number in range(count):
            self.assertEqual(self.keyspace.get(f'key-{number}'), value_of(number, tag))

    def await_flushed(self, node, content):
        wait_until(lambda: pages_with(node, content), 'the record is in data.mdb')

    def kvctl(self, *arguments, status=0):
        """The finished process; `status` None accepts any exit status."""
        pki = self.nodes[0].pki
        command = [KVCTL, *arguments, '-e', self.cluster.endpoints, '--ca', pki / 'ca.crt',
                   '--cert', pki / 'root.crt', '--key', pki / 'root.key']
        done = subprocess.run([str(word) for word in command], text=True, capture_output=True,
                              stdin=subprocess.DEVNULL, check=False, timeout=COMMAND_SECONDS)
        if status is not None:
            self.assertEqual(done.returncode, status, done.stdout + done.stderr)
        return done

    def report(self, *arguments, status=0):
        return json.loads(self.kvctl(*arguments, '--output', 'json', status=status).stdout)

    def findings(self, severity='problem'):
        """The checks of `kvctl doctor` that report something, about this cluster."""
        return {finding['check'] for finding in self.report('doctor', status=None)['findings']
                if finding['severity'] == severity and finding['check'] != 'mount'}

    def counter(self, node, name):
        with node.connect() as client:
            return client.call('stats', {})[1][name.encode()]

    def is_healthy(self):
        if self.kvctl('status', status=None).returncode != 0:
            return False
        return len(self.nodes) != 3 or self.cluster.classes != 1 or self.cluster.is_whole()

    def await_healthy(self):
        wait_until(self.is_healthy, 'kvctl status reports no problem')

    def await_verified(self):
        wait_until(lambda: self.kvctl('cluster', 'verify', status=None).returncode == 0,
                   'all replicas are equal')

    def assert_survives_loss_of_another(self, node, tag='value'):
        """The group needs `node` for its majority, so that node must have caught up."""
        other = next(each for each in self.nodes if each is not node)
        other.kill()
        self.assert_all(tag)
        self.put_all('after', count=20)
        self.assert_all('after', count=20)
