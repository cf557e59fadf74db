# SPDX-License-Identifier: Apache-2.0
"""Transactions with keys all over a cluster of three nodes: kvctl and Python, while nodes die."""

import json
import os
import signal
import sys
import time

from harness import ROOT, ClusterTest, Worker, main
from test_kvctl_cluster import Kvctl

sys.path.insert(0, os.environ.get('METARING_PYTHON', str(ROOT / 'build/release/python')))
# pylint: disable=wrong-import-position
import metaring  # noqa: E402
from metaring import Transaction  # noqa: E402

ACCOUNTS = [f'account/{number}' for number in range(16)]
BALANCE = 100


class Transactions(Kvctl, ClusterTest):
    def setUp(self):
        super().setUp()
        self.dev = self.directory / 'dev'
        self.admin = ('--config', self.dev / 'kvctl.toml')
        self.nodes = self.up()
        self.addCleanup(self.kvctl, 'dev', 'down', '--dir', self.dev)
        self.kvctl('keyspace', 'create', 'bank', *self.admin)

    def up(self):
        return self.kvctl_json('dev', 'up', '--dir', self.dev, '--nodes', '3')['nodes']

    def client(self):
        client = metaring.Client(config=str(self.dev / 'kvctl.toml'), timeout=120)
        self.addCleanup(client.close)
        return client.keyspace('bank')

    def txn(self, status=0, **wanted):
        given = json.dumps(wanted).encode()
        return json.loads(self.kvctl('txn', 'bank', *self.admin, given=given, status=status))

    def test_kvctl_txn(self):
        puts = [{'put': [key, 'v']} for key in ACCOUNTS]
        absent = [{'absent': key} for key in ACCOUNTS]
        self.assertTrue(self.txn(compares=absent, then=puts)['succeeded'])
        reply = self.txn(status=1, compares=[{'exists': ACCOUNTS[0]}, {'absent': ACCOUNTS[9]}],
                         then=[{'delete': key} for key in ACCOUNTS],
                         **{'else': [ACCOUNTS[3], 'none']})
        self.assertEqual(reply['failed_compare'], 1)
        self.assertEqual([each and each['value'] for each in reply['reads']], ['v', None])
        self.assertEqual(self.kvctl('scan', 'bank', 'account/', *self.admin).count(b'\n'),
                         len(ACCOUNTS))

    def test_a_bank_while_nodes_die(self):
        bank = self.client()
        opened = Transaction()
        for account in ACCOUNTS:
            opened.add(account, BALANCE)
        self.assertTrue(bank.transact(opened))
        moves = []

        def work(worker):
            keyspace = self.client()

            def move(turn):
                start, end = (turn * 7 + worker) % 16, (turn * 3 + worker * 5 + 1) % 16
                keyspace.transact(Transaction().add(ACCOUNTS[start], -1).add(ACCOUNTS[end], 1))
                moves.append((start, end))
            return Worker(self, f'worker {worker}', move)

        workers = [work(worker) for worker in range(4)]
        for node in self.nodes:
            enough = len(moves) + 80
            while len(moves) < enough:
                for worker in workers:
                    worker.goes_on()
            os.kill(node['pid'], signal.SIGKILL)
            for worker in workers:
                worker.goes_on()
            self.up()
        for worker in workers:
            worker.join()
        expected = [BALANCE] * len(ACCOUNTS)
        for start, end in moves:
            expected[start] -= 1
            expected[end] += 1
        self.assertEqual([int.from_bytes(bank.get(account), 'little', signed=True)
                          for account in ACCOUNTS], expected)

    def check_that_a_distant_client_wins(self, other_keys):
        near, distant = self.client(), self.client()
        near.put('counter', '0')
        wins = []

        def increment(keyspace, latency):
            record = keyspace.get_record('counter')
            time.sleep(latency)  # the injected network delay; it waits for no condition
            transaction = Transaction().require_version('counter', record.version)
            for key in ['counter', *other_keys]:
                transaction.put(key, str(int(record.value) + 1))
            has_won = bool(keyspace.transact(transaction))
            wins.append(has_won)
            return has_won

        worker = Worker(self, 'the near client', lambda _: increment(near, 0))
        for _ in range(3):
            worker.goes_on()
            self.assertTrue(any(increment(distant, 0.2) for _ in range(15)))
        worker.join()
        for key in ['counter', *other_keys]:
            self.assertEqual(int(near.get(key)), sum(wins))

    def test_a_distant_client_gets_its_turn_at_a_busy_key(self):
        self.check_that_a_distant_client_wins([])
        self.check_that_a_distant_client_wins(ACCOUNTS[:2])

    def test_a_lost_compare_and_swap_is_not_prepared_in_other_slots(self):
        bank = self.client()
        old = bank.put('counter', '0')
        bank.put('counter', '1')
        before = bank.put(ACCOUNTS[0], 'kept')
        attempts = 30
        for _ in range(attempts):
            self.assertFalse(bank.transact(Transaction().require_version('counter', old)
                                           .put('counter', '2').put(ACCOUNTS[0], 'lost')))
        self.assertEqual((bank.get('counter'), bank.get(ACCOUNTS[0])), (b'1', b'kept'))
        # A version counts the entries in the log of its slot.
        self.assertLess(bank.put(ACCOUNTS[0], 'next') - before, attempts)

    def test_compares_that_cannot_both_hold(self):
        with self.assertRaisesRegex(metaring.InvalidArgument, 'compares 0 and 2 .* both hold'):
            self.client().transact(
                Transaction().require_absent('a').require_absent('b').require_version('a', 1))


if __name__ == '__main__':
    main()
