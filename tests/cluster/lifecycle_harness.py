# SPDX-License-Identifier: Apache-2.0
"""Clusters whose nodes come and go, driven through kvctl as an operator would."""

import json

from cluster_harness import REPLICAS, Cluster
from harness import ClusterTest, Worker, run, wait_until
from node_harness import KVCTL, Kvnode


class LifecycleTest(ClusterTest):
    def start_cluster(self, count, **options):
        self.cluster = Cluster(self, count, **options)
        self.cluster.nodes[0].context('root')

    def node(self, number):
        return self.cluster.nodes[number - 1]

    def start_new_node(self, **sections):
        """A node with the next id that waits to be added."""
        nodes = self.cluster.nodes
        name = f'node-{len(nodes) + 1}'
        node = Kvnode(self.directory / name, name, pki=nodes[0].pki)
        self.addCleanup(node.kill)
        nodes.append(node)
        shared = self.cluster.options
        self.cluster.options = {**shared, **sections}
        self.cluster.configure(len(nodes) - 1, **node.own_ports())
        self.cluster.options = shared
        return node.start()

    def running(self):
        return [node for node in self.cluster.nodes
                if node.process and node.process.poll() is None]

    def connection_options(self, nodes=None):
        pki = self.node(1).pki
        endpoints = ','.join(node.address for node in nodes or self.running())
        return ['-e', endpoints, '--ca', pki / 'ca.crt', '--cert', pki / 'root.crt',
                '--key', pki / 'root.key']

    def kvctl(self, *arguments, status=0, at=None):
        return run(KVCTL, *arguments, *self.connection_options(at), status=status)

    def kvctl_json(self, *arguments):
        lines = self.kvctl(*arguments, '-o', 'json', status=None).splitlines()
        return json.loads(next(line for line in lines if line.startswith('{')))

    def states(self):
        """By id, as the first running node's map has them. Removed nodes are left out."""
        with self.running()[0].connect() as client:
            nodes = client.call('cluster_map', {})[4]
        names = {1: 'joining', 2: 'up', 3: 'leaving'}
        return {node[1]: 'out' if node.get(30) and node.get(7) != 3 else names[node.get(7, 2)]
                for node in nodes if node.get(7) != 4}

    def await_state(self, number, state):
        wait_until(lambda: self.states().get(number) == state, f'node {number} is {state}')

    def await_replicas(self, total):
        """The running nodes hold exactly so many replicas, those of the map included."""
        self.kvctl('cluster', 'wait')
        wait_until(lambda: sum(map(self.replicas_of, self.running())) == total,
                   f'there are {total} replicas')

    def replicas_of(self, node):
        return self.cluster.status(node)[REPLICAS]

    def fill(self, count=100, value_bytes=20, name='ks', **options):
        self.client = self.cluster.client()
        self.addCleanup(self.client.close)
        self.client.keyspace_create(name, **options)
        self.keyspace = self.client.keyspace(name)
        self.written = {}
        for number in range(count):
            self.put(f'key-{number}', str(number).encode().ljust(value_bytes, b'.'))

    def put(self, key, value):
        self.keyspace.put(key, value)
        self.written[key.encode()] = value

    def start_writer(self):
        """Its join raises the first error that the client saw."""
        def write(number):
            self.put(f'live-{number % 50}', str(number).encode())
            self.assertEqual(self.keyspace.get(f'live-{number % 50}'), str(number).encode())
        return Worker(self, 'writer', write)

    def assert_nothing_lost(self):
        self.assertEqual({item.key: item.value for item in self.keyspace.scan()}, self.written)
