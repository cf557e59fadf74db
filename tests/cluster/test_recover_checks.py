# SPDX-License-Identifier: Apache-2.0
"""What kvctl cluster recover refuses, and how it treats prepared transactions and version 1."""

from cluster_harness import metaring
from harness import Worker, main, wait_until
from test_recover import RecoverTest, losses

REPLICAS, APPLIED = 2, 6  # fields of SlotStatusReply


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

    def test_the_report_says_that_eventual_keyspaces_can_lose_old_writes(self):
        self.start()
        self.create('ks', '--mode', 'eventual')
        self.await_status()
        self.lose(3)
        self.assertIn(b'any age', self.kvctl('cluster', 'recover', '--lost', '3', '--dry-run'))

    def test_a_removal_that_would_leave_too_few_nodes_is_cancelled(self):
        self.start()
        self.create('ks', keys=10)
        self.await_voters(3)
        self.lose(3)
        self.kvctl('cluster', 'remove', 2, '--force', '--yes')
        report = self.kvctl('cluster', 'recover', '--lost', '3', '--dry-run')
        self.assertIn(b'The removal of node 2 is cancelled', report)

    def test_a_transaction_whose_coordinator_is_lost_is_aborted(self):
        self.start()
        keyspace = self.create('ks', '--replicas', 1)
        with self.nodes[0].connect() as first:
            def slot(key):
                return first.call('slot_status', {1: {1: 'ks'}, 2: key})
            key_on = {slot(f'key-{number}')[REPLICAS][0]: f'key-{number}' for number in range(40)}
            keyspace.put(key_on[1], 'old')
            applied = slot(key_on[1])[APPLIED]
            # Node 2 coordinates, node 1 prepares, and node 3 keeps the decision waiting.
            self.nodes[2].freeze()
            transaction = metaring.Transaction()
            for node in (2, 1, 3):
                transaction.put(key_on[node], 'new')
            impatient = self.keyspace('ks', timeout=5)
            worker = Worker(self, 'transaction', lambda _: impatient.transact(transaction))
            wait_until(lambda: slot(key_on[1])[APPLIED] > applied, 'node 1 has prepared')
        self.lose(2, 3)
        worker.end()
        resolved = self.recover('2,3', '--yes')['transactions_resolved']
        # On a slow machine the node's own sweep comes first.
        self.assertTrue(resolved or 'resolved 1 of 1' in self.nodes[0].said())
        self.assertEqual(keyspace.multi_get([key_on[1], key_on[2]]), [b'old', None])
        self.assertTrue(keyspace.transact(transaction))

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
