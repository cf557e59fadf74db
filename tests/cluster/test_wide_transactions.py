# SPDX-License-Identifier: Apache-2.0
"""Transactions over 128 slots, and what those that wait for a dead node do to the others."""

from cluster_harness import Cluster, metaring
from harness import ClusterTest, main, wait_until
from kv_wire import BUSY, I32, frame

from metaring.ring import Ring
from metaring.retry import Repeatable
from metaring.wire.kv import ttypes

RING_SIZE = 192
PUT = I32(1)


def transaction(keys):
    return {1: {1: 'ks', 3: I32(60_000)}, 3: [{1: PUT, 2: key, 3: b'v'} for key in keys]}


class WideTransactions(ClusterTest):
    def test_128_slots_commit_and_a_dead_slot_blocks_only_its_own_transactions(self):
        cluster = Cluster(self, ring_size=RING_SIZE)
        client = cluster.client()
        self.addCleanup(client.close)
        client.keyspace_create('ks', replicas=1)
        ring = Ring(client.call('cluster_map', ttypes.ClusterMapRequest(), Repeatable.ALWAYS, None))
        keys_in = {}
        for number in range(20_000):
            key = b'%d' % number
            keys_in.setdefault(ring.slot_of(ring.keyspaces['ks'], key), []).append(key)

        wide = metaring.Transaction()
        keys = [keys_in[slot][-1] for slot in range(128)]
        for key in keys:
            wide.require_absent(key).put(key, key)
        self.assertTrue(client.transact('ks', wide).succeeded)
        self.assertEqual(client.multi_get('ks', keys), keys)

        def placed():
            statuses = [cluster.status(node) for node in cluster.nodes]
            return (sum(status[4] for status in statuses) == RING_SIZE + 1
                    and not any(status[5] or status.get(30) for status in statuses))
        wait_until(placed, 'every slot is on its node')
        slots_of = {node: [slot for slot in range(RING_SIZE) if ring.replicas_of(slot, 1) == [node]]
                    for node in (1, 2, 3)}
        # Node 1 coordinates. Only the last key of each stuck transaction is on node 3.
        healthy = (slots_of[1] + slots_of[2])[:63]
        cluster.nodes[2].kill()
        with cluster.nodes[0].connect() as stuck, cluster.nodes[0].connect() as other:
            for connection in (stuck, other):
                connection.call('hello', {})

            def ask(slots):
                other.send(frame('transact', {1: transaction(keys_in[slot][40] for slot in slots)}))
                return other.receive()[2]

            def dead_slot_is_crowded():
                error = ask([healthy[0], slots_of[3][0]]).get(1, {})
                return error.get(1) == BUSY and b'waiting for a leader of slot' in error[2]

            def commits_beside_stuck_ones():
                for number in range(32):  # they give up after some seconds
                    stuck.send(frame('transact', {1: transaction(
                        keys_in[slot][number] for slot in (*healthy, slots_of[3][0]))}))
                return dead_slot_is_crowded() and 0 in ask(healthy) and dead_slot_is_crowded()
            wait_until(commits_beside_stuck_ones, 'a healthy transaction commits')


if __name__ == '__main__':
    main()
