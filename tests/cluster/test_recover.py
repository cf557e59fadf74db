# SPDX-License-Identifier: Apache-2.0
"""kvctl cluster recover on real nodes, after a majority of them was killed."""

import itertools
import os
import subprocess

from admin_harness import AdminTest, balances_after
from harness import COMMAND_SECONDS, Worker, main, wait_until
from node_harness import KVCTL, Kvnode


class RecoverTest(AdminTest):
    def recover(self, lost, *options, **more):
        return self.kvctl_json('cluster', 'recover', '--lost', lost, *options, **more)

    def lose(self, *ids):
        for number in ids:
            self.nodes[number - 1].kill()

    def add_node(self):
        number = len(self.nodes) + 1
        node = Kvnode(self.directory / f'node-{number}', f'node-{number}', pki=self.nodes[0].pki)
        self.addCleanup(node.kill)
        self.nodes.append(node)
        self.cluster.configure(number - 1, **node.own_ports())
        self.kvctl('cluster', 'add', node.start().node_address)


def losses(report):
    return {each['name']: each['loss'] for each in report['keyspaces']}


class Recover(RecoverTest):
    def test_one_in_sync_survivor_has_every_acknowledged_write(self):
        self.start()
        self.create('bank', '--write-ack', 'all_in_sync')
        self.create('plain', keys=30)
        self.await_voters(3)
        log = self.keyspace('bank', timeout=3)
        writer = Worker(self, 'writer', lambda number: log.put(f'key-{number}', f'value-{number}'))
        workers, moves = self.transfers('bank', workers=4, timeout=3)
        for worker in (writer, *workers):
            worker.goes_on()
        self.lose(1, 2)
        for worker in (writer, *workers):
            worker.end()

        report = self.recover('1,2', '--yes')
        self.assertEqual(losses(report), {'bank': 'none_if_in_sync', 'plain': 'recent_writes'})
        self.assertTrue(report['recovered'])
        self.assert_keys('bank', writer.done)
        self.assert_keys('plain', 30)
        # Each worker may have had one transfer in flight, which is applied whole or not at all.
        balances = self.balances('bank')
        self.assertEqual(sum(balances), 0)
        self.assertLessEqual(sum(abs(found - acknowledged) for found, acknowledged
                                 in zip(balances, balances_after(moves))), 2 * len(workers))
        self.assertEqual(self.recover('1,2', '--yes')['transactions_resolved'], 0)
        self.kvctl('backup', '--keyspace', 'bank', self.directory / 'bank.backup')

        self.add_node()
        self.add_node()
        self.await_voters(3)
        self.await_status()
        self.lose(3)
        self.assert_keys('bank', writer.done)

    def recover_without_knowing_a_fourth_node(self, version):
        self.start(ring_size=8, version=version)
        self.kvctl('keyspace', 'create', 'ks')
        self.await_voters(3)
        self.lose(1)
        self.add_node()
        self.lose(2, 3, 4)
        self.nodes[0].start()
        self.recover('2,3', '--yes')

    def test_lost_nodes_stay_out_although_the_survivor_has_missed_an_addition(self):
        self.recover_without_knowing_a_fourth_node(version=None)
        lost = self.nodes[1]
        self.assertIn('was removed from the cluster', lost.refuse(status=70))
        self.assertIn('set a new node.id', lost.refuse())

    def test_a_survivor_of_version_1_is_no_old_copy_after_an_upgrade(self):
        self.recover_without_knowing_a_fourth_node(version=1)
        self.kvctl('cluster', 'upgrade', '--yes')
        unknown = self.nodes[3].start()
        wait_until(lambda: 'node=2 from=suspect to=dead' in unknown.said(), 'seconds have passed')
        self.assertIsNone(self.nodes[0].process.poll())
        self.kvctl('put', 'ks', 'key', 'value', '-e', self.nodes[0].address)

    def test_an_interrupted_run_is_completed_and_the_lost_nodes_stay_out(self):
        self.start()
        mount = self.mounted()
        for number in range(20):
            (mount.path / f'file-{number}').write_text(str(number))
        self.create('single', '--replicas', 1, keys=60)
        mount.end()
        mount.start()
        self.alter('vol', 3)
        self.await_removed_replicas()
        self.lose(2, 3)
        with subprocess.Popen([KVCTL, 'cluster', 'recover', '--lost', '2,3', '--yes'], text=True,
                              env={**os.environ, **self.environment},
                              stdout=subprocess.PIPE) as run:
            said = ''.join(itertools.takewhile(lambda line: 'no leader' not in line, run.stdout))
            run.kill()
            run.wait(COMMAND_SECONDS)
        self.assertIn('ALL DATA IS LOST', said)
        self.nodes[0].kill()
        self.nodes[0].start()

        self.assertNotIn('none', losses(self.recover('2,3', '--yes')).values())
        self.assertEqual(set(losses(self.recover('2,3', '--yes')).values()), {'unknown'})
        single = self.keyspace('single')
        self.assertIn(len(list(single.scan())), range(1, 60))
        for number in range(60):
            single.put(f'key-{number}', f'value-{number}')
        (mount.path / 'new').write_text('after')
        self.assertEqual(len(os.listdir(mount.path)), 21)

        for node in self.nodes[1:]:
            node.start()
        for node in self.nodes[1:]:
            node.await_said('was removed')
        self.assert_keys('single', 60)
        self.assertEqual((mount.path / 'new').read_text(), 'after')


if __name__ == '__main__':
    main()
