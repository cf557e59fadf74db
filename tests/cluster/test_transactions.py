# SPDX-License-Identifier: Apache-2.0
"""Transactions with keys all over a cluster of three nodes: kvctl and Python, while nodes die."""

import json
import os
import signal
import sys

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

    def test_compares_that_cannot_both_hold(self):
        with self.assertRaisesRegex(metaring.InvalidArgument, 'compares 0 and 2 .* both hold'):
            self.client().transact(
                Transaction().require_absent('a').require_absent('b').require_version('a', 1))


if __name__ == '__main__':
    main()
