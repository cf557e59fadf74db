# SPDX-License-Identifier: Apache-2.0
"""What kvctl cluster recover refuses, and what it does at cluster version 1."""

from harness import main
from test_recover import RecoverTest, losses


class Checks(RecoverTest):
    def test_refusals_change_nothing(self):
        self.start()
        self.create('ks', keys=10)
        self.await_voters(3)
        recover = ('cluster', 'recover', '--lost')
        for lost in ('', '2,', 'two', '0', '-1', '9'):
            self.kvctl(*recover, lost, '--yes', status=2)
        self.lose(3)
        self.kvctl(*recover, '2,3', '--yes', status=1)
        self.assertRegex(self.said, r'node 2 \(.*\) is not lost')
        self.assertEqual(losses(self.recover('3', '--dry-run')), {'ks': 'none'})
        self.kvctl(*recover, '3', '--yes', status=1)
        self.assertIn('nothing to recover', self.said)
        self.lose(2)
        self.kvctl(*recover, '3', '--yes', status=1)
        self.assertRegex(self.said, r'node 2 \(.*\) does not answer')
        self.assertNotIn(b'no loss', self.kvctl(*recover, '2,3', '--dry-run'))
        self.kvctl(*recover, '2,3', status=2)
        self.assertIn('--yes', self.said)
        self.nodes[1].start()
        self.nodes[2].start()
        self.assert_keys('ks', 10)
        self.await_status()

    def test_a_cluster_at_version_1(self):
        self.start(ring_size=8, version=1)
        self.kvctl('keyspace', 'create', 'ks', '--write-ack', 'all_in_sync')
        self.await_voters(3)
        keyspace = self.keyspace('ks')
        for number in range(30):
            keyspace.put(f'key-{number}', f'value-{number}')
        self.kvctl('keyspace', 'alter', 'ks', '--replicas', 1, status=1)
        self.assertIn('kvctl cluster upgrade', self.said)
        self.lose(1, 3)
        self.recover('1,3', '--yes')
        self.assert_keys('ks', 30)
        self.kvctl('cluster', 'upgrade', '--yes')


if __name__ == '__main__':
    main()
