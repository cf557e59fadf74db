# SPDX-License-Identifier: Apache-2.0
"""Two nodes cannot reach each other for good, while every slot keeps a majority (root only).
Clients reach all nodes. Cross-slot transactions must go on whichever nodes lead their slots."""

import itertools

from cluster_harness import LEADERS, Cluster, metaring
from harness import ClusterTest, Worker, main, needs_root, wait_until
from network import Network, enter_own_network

ACCOUNTS = [f'account/{number}' for number in range(24)]
# Enough for a cut to be noticed on a slow machine. A transaction that cannot reach a slot fails.
TIMEOUT_SECONDS = 30


@needs_root
class LastingCut(ClusterTest):
    def start(self, count):
        self.network = Network(self, count)
        self.cluster = Cluster(self, count, network=self.network)
        self.client = self.cluster.client(timeout=TIMEOUT_SECONDS)
        self.addCleanup(self.client.close)
        self.client.keyspace_create('bank')
        self.bank = self.client.keyspace('bank')
        self.balances = dict.fromkeys(ACCOUNTS, 0)
        self.move_around()
        self.first, self.second = self.cluster.nodes[:2]
        wait_until(lambda: min(self.slots_led(self.first), self.slots_led(self.second)) >= 2,
                   'both ends of the cut lead slots')

    def slots_led(self, node):
        return self.cluster.status(node)[LEADERS]

    def cut(self, both_ways=True):
        self.network.cut_one_way(self.first.host, self.second.host)
        if both_ways:
            self.network.cut_one_way(self.second.host, self.first.host)

    def move_around(self):
        """Each account is the first key, and so the coordinator, of a transaction with all."""
        for payer in ACCOUNTS:
            transaction = metaring.Transaction().add(payer, 1 - len(ACCOUNTS))
            self.balances[payer] += 1 - len(ACCOUNTS)
            for payee in ACCOUNTS:
                if payee != payer:
                    transaction.add(payee, 1)
                    self.balances[payee] += 1
            self.assertTrue(self.bank.transact(transaction))

    def check_balances(self):
        found = {account: int.from_bytes(self.bank.get(account), 'little', signed=True)
                 for account in ACCOUNTS}
        self.assertEqual(found, self.balances)

    def check_cut_lasts(self):
        """Had leadership left one end, nothing would have had to cross the cut."""
        self.assertGreater(self.slots_led(self.first), 0)
        self.assertGreater(self.slots_led(self.second), 0)

    def test_three_nodes(self):
        self.start(3)
        self.cut()
        self.move_around()
        self.check_balances()
        # A failed compare reads its else keys from their leaders.
        for account in ACCOUNTS:
            refused = metaring.Transaction().require_absent(account).put('never', 'x')
            for other in ACCOUNTS:
                refused.else_read(other)
            reply = self.bank.transact(refused)
            self.assertFalse(reply)
            self.assertEqual(len(reply.reads), len(ACCOUNTS))
        with self.bank.checkpoint() as checkpoint:
            self.assertEqual(len(list(checkpoint.scan('account/'))), len(ACCOUNTS))
        self.check_cut_lasts()
        self.network.heal()
        self.move_around()
        self.check_balances()

    def test_five_nodes_and_one_direction(self):
        """With five nodes, the coordinator has no replica of some of the slots."""
        self.start(5)
        self.cut(both_ways=False)
        self.move_around()
        self.check_balances()
        self.check_cut_lasts()

    def test_conflicts_and_a_coordinator_that_dies(self):
        """Locks are cleared across the cut, also those that a killed node left behind."""
        self.start(3)
        self.cut()
        pairs = list(itertools.permutations(ACCOUNTS, 2))

        def mover(number):
            def move(turn):
                payer, payee = pairs[(turn * 37 + number * 101) % len(pairs)]
                self.bank.transact(metaring.Transaction().add(payer, -1).add(payee, 1)
                                   .put('last', payer))
                moves.append((payer, payee))
            return Worker(self, f'mover {number}', move)

        def go_on():
            for _ in range(5):
                for worker in workers:
                    worker.goes_on()

        moves = []
        workers = [mover(number) for number in range(4)]
        go_on()
        self.first.kill()
        self.first.start()
        go_on()
        for worker in workers:
            worker.join()
        for payer, payee in moves:
            self.balances[payer] -= 1
            self.balances[payee] += 1
        self.check_balances()


if __name__ == '__main__':
    enter_own_network()
    main()
