# SPDX-License-Identifier: Apache-2.0
"""A node that is shutting down does not hold up the rest of its cluster."""

import signal

import kv_wire
from cluster_harness import LEADERS, TIMEOUT_SECONDS
from harness import main, wait_until
from shared_cluster import SharedClusterTest

HOUR_MS = 3_600_000


class SlowDrain(SharedClusterTest):
    OPTIONS = {'process': {'drain_ms': HOUR_MS}, 'limits': {'write_ms': HOUR_MS}}

    def transfer(self, leader, key):
        """Asks `leader` to transfer the key's slot to node 1. False if it does not lead it."""
        try:
            with leader.connect() as client:
                client.call('transfer_leader', {1: {1: 'ks'}, 2: key, 3: kv_wire.I64(1)})
            return True
        except kv_wire.Refused:
            return False

    def test_all_slots_stay_writable_while_a_node_waits_for_a_client(self):
        node, *others = self.nodes
        wait_until(lambda: self.cluster.status(node)[LEADERS] > 2, 'the node leads its share')
        self.admin.put('ks', b'large', b'x' * 400_000)
        with node.connect() as stalled:
            # More replies than the sockets can hold. Only the first is read.
            stalled.send(kv_wire.frame('get', {1: {1: {1: 'ks'}, 2: 'large'}}) * 60)
            self.assertIn(0, stalled.receive()[2])

            node.send(signal.SIGTERM)
            node.await_said('stopping')
            client = self.client(','.join(other.address for other in others))
            for number in range(500):
                client.put('ks', b'key-%d' % number, b'value')

            # As if it had won an election.
            wait_until(lambda: any(self.transfer(other, 'key-0') for other in others),
                       'the node gets a leadership')
            for _ in range(100):
                client.put('ks', b'key-0', b'again')
            self.assertIsNone(node.process.poll(), 'the node did not wait for its client')

        self.assertEqual(node.process.wait(TIMEOUT_SECONDS), 0)
        node.start()
        wait_until(lambda: self.cluster.status(node)[LEADERS] > 2, 'the node leads again')


if __name__ == '__main__':
    main()
