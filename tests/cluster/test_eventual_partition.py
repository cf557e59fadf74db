# SPDX-License-Identifier: Apache-2.0
"""Eventual keyspaces across a network partition (root only)."""

from eventual_harness import ALL, ONE, VALUES, VERSION, EventualTest, records, target
from harness import main, needs_root
from network import Network, enter_own_network


@needs_root
class Partition(EventualTest):
    def test_both_sides_of_a_partition_write_and_agree_afterwards(self):
        network = Network(self, 3)
        self.start(network=network)
        self.create('lww')
        self.create('siblings', '--conflict', 'siblings')
        self.write(1, 'lww', {b'deleted': b'old'}, ALL)
        network.isolate(self.node(3).host)
        most, lone = records('most', 5), records('lone', 5)
        self.write(1, 'lww', {**most, b'both': b'first'})
        self.write(3, 'lww', {**lone, b'both': b'last', b'deleted': None}, ONE)
        self.write(1, 'siblings', {b'both': b'most'})
        self.write(3, 'siblings', {b'both': b'lone'}, ONE)
        self.assertNotIn(b'lone/0', self.read(1, 'lww'))
        self.assertNotIn(VERSION, self.copies(3, 'lww', b'most/0')[3])

        network.heal()
        self.await_agreement(2, 'lww', [*most, *lone, b'both', b'deleted'])
        self.await_agreement(2, 'siblings', [b'both'])
        for number in (1, 2, 3):
            self.assertEqual(self.read(number, 'lww', ONE), {**most, **lone, b'both': b'last'})
        self.assertGreaterEqual(self.copies(2, 'siblings', b'both')[2][VALUES], 2)
        with self.node(2).connect() as client:
            record = client.call('get', {1: target('siblings', ONE), 2: 'both'})[1]
        self.assertEqual({record[1], *(other[1] for other in record[100])}, {b'most', b'lone'})


if __name__ == '__main__':
    enter_own_network()
    main()
