# SPDX-License-Identifier: Apache-2.0
"""Clients send three nodes more than they can serve. The surplus waits or is answered BUSY, and the
nodes keep hearing each other: no peer is lost and no election is held."""

import collections
import concurrent.futures
import os

from cluster_harness import Cluster, metaring
from harness import ClusterTest, main, needs_root, run, wait_until
from kv_wire import BUSY, I32, I64, UNAVAILABLE, frame
from network import Network, enter_own_network

DONE = 0
VERSION = I32(3)
READ_INDEX = I32(2)
# A slow machine can pause a node for a whole lease. The faults tested here show in every flood.
ATTEMPTS = 3


def put_all(keyspace, keys):
    ops = [{1: I32(1), 2: key, 3: b'v'} for key in keys]
    return 'transact', {1: {1: keyspace}, 3: ops}


class Flood(ClusterTest):
    def start(self, network=None, **options):
        self.cluster = Cluster(self, network=network, **options)
        self.client = self.enterContext(self.cluster.client())
        self.client.keyspace_create('ks')
        self.client.keyspace_create('whole', placement=metaring.Placement.WHOLE)

    def disturbances(self):
        found = []
        for node in self.cluster.nodes:
            with node.connect() as connection:
                found.append({'elections': connection.stats()['metaring_raft_campaigns_total'],
                              'lost peers': node.said().count('is unreachable')})
        return found

    def await_calm(self):
        """Leadership has stopped moving."""
        seen = collections.deque(maxlen=20)

        def is_calm():
            seen.append(self.cluster.is_whole() and self.disturbances())
            return seen[0] and seen.count(seen[0]) == seen.maxlen
        wait_until(is_calm, 'the cluster is calm')

    def send(self, batches):
        """Every node gets each batch of (method, request) at once, on a connection of its own."""
        def pipeline(node, batch):
            with node.connect() as connection:
                connection.call('hello', {})  # a forwarding node would retry after BUSY
                connection.send(batch[1])
                results = (connection.receive()[2] for _ in range(batch[0]))
                return [result[1][1] if 1 in result else DONE for result in results]
        encoded = [(len(batch), b''.join(frame(method, {1: request}, number)
                                         for number, (method, request) in enumerate(batch)))
                   for batch in batches]
        jobs = [(node, batch) for node in self.cluster.nodes for batch in encoded]
        with concurrent.futures.ThreadPoolExecutor(len(jobs)) as pool:
            return collections.Counter(code for codes in pool.map(pipeline, *zip(*jobs))
                                       for code in codes)

    def survives(self, batches):
        for _ in range(ATTEMPTS):
            self.await_calm()
            before = self.disturbances()
            codes = self.send(batches)
            self.await_calm()
            after = self.disturbances()
            print(dict(codes), before, after, flush=True)
            if after == before:
                break
        self.assertEqual(after, before)
        self.assertGreater(codes[DONE], 0)
        # UNAVAILABLE redirects a request that reached a follower.
        self.assertLessEqual(set(codes), {DONE, BUSY, UNAVAILABLE})
        return codes

    def test_cross_slot_transactions(self):
        """Their steps must not use up the requests that a peer's connection may have in flight."""
        self.start(limits={'requests_per_connection_max': 64})
        self.survives([[put_all('ks', [f'{client}-{number}-{key}' for key in range(8)])
                        for number in range(60)] for client in range(6)])

    def test_too_many_cross_slot_transactions_are_answered_busy(self):
        self.start()
        codes = self.survives([[put_all('ks', [f'{number}-{key}' for key in range(24)])
                                for number in range(1000)]])
        self.assertGreater(codes[BUSY], 0)
        self.assertTrue(self.client.transact('ks', metaring.Transaction().put('a', '').put('b', '')
                                             .put('c', '')))

    def test_transactions_that_take_long_to_apply(self):
        """Each is a few bytes that make every replica read a large value many times."""
        self.start()
        version = self.client.put('whole', 'large', os.urandom(60_000))
        method, request = put_all('whole', ['small'])
        request[2] = [{1: VERSION, 2: 'large', 3: I64(version)}] * 200
        self.survives([[(method, request)] * 500] * 2)

    def test_reads_of_large_values(self):
        """They are confirmed together, and then all go on at once."""
        self.start()
        self.client.put('whole', 'large', os.urandom(250_000))
        request = {1: {1: 'whole', 4: READ_INDEX}, 2: 'large'}
        self.survives([[('get', request)] * 1000] * 3)

    @needs_root
    def test_writes_that_fill_the_network(self):
        """Replication queues for seconds, and heartbeats must not wait behind it."""
        network = Network(self, 3)
        self.start(network)
        for host in network.hosts:
            host.run('tc', 'qdisc', 'add', 'dev', 'eth0', 'root', 'tbf', 'rate', '40mbit',
                     'burst', '64kb', 'latency', '30ms')
        value = os.urandom(200_000)
        self.survives([[('put', {1: {1: 'whole'}, 2: f'key-{number}', 3: value})
                        for number in range(40)]])


if __name__ == '__main__':
    enter_own_network()
    if 'METARING_OWN_NETWORK' in os.environ:
        run('ip', 'link', 'set', 'lo', 'up')
    main()
