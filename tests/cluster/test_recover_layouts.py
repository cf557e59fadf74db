# SPDX-License-Identifier: Apache-2.0
"""kvctl cluster recover with survivors that lag, lack the cluster map, or missed an alter."""

from admin_harness import GROUP
from harness import main, wait_until
from test_recover import RecoverTest, losses


class Layouts(RecoverTest):
    def test_the_most_advanced_survivor_wins(self):
        self.start(5, ring_size=8)
        wide = self.create('wide', '--replicas', 5)
        self.await_voters(5)
        self.lose(4)
        for number in range(40):
            wide.put(f'key-{number}', f'value-{number}')
        self.kvctl('keyspace', 'create', 'late', '--replicas', 5)
        self.lose(3)
        # With two nodes down, these writes prove that node 5 has everything before them.
        for number in range(40):
            wide.put(f'key-{number}', f'value-{number}')
        self.lose(1, 2)
        self.nodes[3].start()
        self.assertEqual(losses(self.recover('1,2,3', '--yes')),
                         {'wide': 'recent_writes', 'late': 'recent_writes'})
        self.assert_keys('wide', 40)
        self.await_voters(2)
        self.await_status()

    def test_no_survivor_has_a_replica_of_the_map(self):
        self.start(6, ring_size=8)
        self.create('all', '--replicas', 6, '--write-ack', 'all_in_sync', keys=30)
        self.assertNotIn(0, [each[GROUP] for each in self.reports(self.nodes[5])])
        self.lose(1, 2, 3, 4, 5)
        self.recover('1,2,3,4,5', '--yes')
        self.assert_keys('all', 30)
        self.create('new', keys=5)

    def test_the_survivor_missed_an_alter(self):
        self.start(ring_size=8)
        self.create('ks', '--write-ack', 'all_in_sync', keys=30)
        self.lose(3)
        self.kvctl('keyspace', 'alter', 'ks', '--replicas', 4)
        first = self.nodes[0]
        wait_until(lambda: sum(each[GROUP] >> 16 == 256 for each in self.reports(first)) == 8,
                   'every slot is split')
        self.lose(1, 2)
        self.nodes[2].start()
        self.assertNotEqual(losses(self.recover('1,2', '--yes')), {'ks': 'none'})
        self.assert_keys('ks', 30)
        self.alter('ks', 2)
        self.assert_keys('ks', 30)

    def test_the_survivor_has_split_but_lacks_the_map_of_the_alter(self):
        self.start(6, ring_size=8)
        self.create('all', '--replicas', 6, '--write-ack', 'all_in_sync', keys=30)
        last = self.nodes[5]  # has no replica of the map, only the file
        old_map = (last.directory / 'data/MAP').read_bytes()
        self.kvctl('keyspace', 'alter', 'all', '--replicas', 7)
        wait_until(lambda: sum(each[GROUP] >> 16 == 256 for each in self.reports(last)) == 8,
                   'every slot is split')
        self.lose(1, 2, 3, 4, 5, 6)
        (last.directory / 'data/MAP').write_bytes(old_map)
        last.start()
        self.recover('1,2,3,4,5', '--yes')
        self.assert_keys('all', 30)

    def test_the_survivor_knows_of_an_alter_but_has_not_split(self):
        self.start(ring_size=8)
        self.create('ks', '--replicas', 2, keys=40)
        self.lose(3)
        # The slots that node 3 shares cannot split, because they have no majority.
        self.kvctl('keyspace', 'alter', 'ks', '--replicas', 3)
        self.recover('3', '--yes')
        self.assert_keys('ks', 40)
        self.alter('ks', 3)
        self.await_voters(2)


if __name__ == '__main__':
    main()
