# SPDX-License-Identifier: Apache-2.0
"""The runbooks for eventual slots whose replicas are gone: reads fail with the cause, `health`,
`status` and `doctor` say so, and the command that they name ends the incident."""

import contextlib
import os
import shutil
import subprocess

from eventual_harness import ALL, EVENTUAL, ONE, EventualTest, records, target, when_available
from harness import COMMAND_SECONDS, main, wait_until
from kv_wire import Refused
from node_harness import KVCTL

DAMAGED, REFILLING = 7, 4  # fields of NodeStatusReply and EventualStatus
SHORTER_THAN_A_POLL, LONGER_THAN_A_POLL = 1.5, 10  # seconds; kvctl tries a node for three


class Loss(EventualTest):
    def fill(self, keyspace, *options):
        self.create(keyspace, *options)
        written = records(keyspace, 30)
        self.write(1, keyspace, written, ALL)
        return written

    def wipe(self, number):
        self.node(number).stop()
        shutil.rmtree(self.node(number).directory / 'data')
        self.node(number).start()

    def await_advice(self, command):
        wait_until(lambda: any(command in finding['command']
                               for finding in self.kvctl_json('doctor')['findings']),
                   f'doctor advises {command}')

    def await_readable(self, readable):
        wait_until(lambda: self.kvctl_json('health', '--cluster').get('readable') == readable,
                   f'health says that readable is {readable}')

    def refusal_of_scan(self, keyspace):
        with self.node(1).connect() as client, self.assertRaises(Refused) as refused:
            client.call('scan', {1: target(keyspace, ONE)})
        return str(refused.exception)

    def test_a_wiped_sole_replica_is_closed_until_it_is_given_up(self):
        self.start()
        # A keyspace that is created after a disk was replaced has lost nothing.
        self.wipe(3)
        wait_until(lambda: not self.kvctl_json('status')['problems'], 'the node is rebuilt')
        single = self.fill('single', '--replicas', '1')
        paths = self.fill('paths')
        self.assertEqual(self.read(3, 'single'), single)
        kept = {key: value for key, value in single.items()
                if 2 not in self.copies(1, 'single', key)}

        self.wipe(2)
        self.cluster.add(self.node(2), give_up_old_directory=True)
        self.await_advice('--give-up-lost-slots')
        self.await_readable(False)
        wait_until(lambda: 'lost its data on node 2' in self.refusal_of_scan('single'),
                   'a scan names the cause')
        self.kvctl('backup', '--keyspace', 'single', self.node(1).directory / 'backup', status=1)
        self.kvctl('status', status=1)
        self.assertEqual(self.read(2, 'paths', ALL), paths)

        self.node(2).stop()
        self.node(2).start('--give-up-lost-slots')
        self.node(2).await_said('now serve the data that is left')
        self.await_readable(True)
        self.assertEqual(self.read(1, 'single'), kept)

    def test_cluster_wait_returns_only_when_a_wiped_node_is_rebuilt(self):
        self.start()
        paths = self.fill('paths')
        self.kvctl('keyspace', 'create', 'strong')
        self.kvctl('put', 'strong', 'key', 'value')
        # A wipe that begins before the last one is repaired loses the majority.
        for number in (3, 2, 1):
            self.wipe(number)
            self.assertNotIn('not checked', self.kvctl('cluster', 'wait'))
            with self.node(number).connect() as client:
                status = client.call('node_status', {})
            self.assertEqual((status[DAMAGED], status[EVENTUAL][REFILLING]), (0, 0))
        self.assertEqual(self.read(1, 'paths', ALL), paths)
        self.assertIn('value', self.kvctl('get', 'strong', 'key'))

        self.node(3).kill()
        self.assertIn('not checked, because they did not answer: 3', self.kvctl('cluster', 'wait'))

    def test_cluster_wait_does_not_vouch_for_a_wiped_node_that_is_down(self):
        self.start()
        self.fill('paths')
        self.assertEqual(self.kvctl_json('cluster', 'wait'), {'moving': 0, 'unchecked': []})
        self.node(3).kill()
        shutil.rmtree(self.node(3).directory / 'data')
        self.assertNotIn('All replicas are in place', self.kvctl('cluster', 'wait'))
        self.assertEqual(self.kvctl_json('cluster', 'wait'), {'moving': 0, 'unchecked': [3]})
        waiting = subprocess.Popen(
            [KVCTL, 'cluster', 'wait', '--all-nodes', *self.connection_options()],
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self.addCleanup(waiting.kill)
        self.assertIn(' left', waiting.stdout.readline())
        self.node(3).start()
        self.assertIn('All replicas are in place', waiting.communicate(timeout=COMMAND_SECONDS)[0])
        with self.node(3).connect() as client:
            status = client.call('node_status', {})
        self.assertEqual((status[DAMAGED], status[EVENTUAL][REFILLING]), (0, 0))

    def test_cluster_wait_tells_who_answers_at_the_address_of_a_wiped_node(self):
        self.start()
        self.kvctl('cluster', 'wait')
        node = self.node(3)
        config, peer_address = node.config.read_text(), node.node_address

        def restart_empty(old, new):
            node.kill()
            shutil.rmtree(node.directory / 'data', ignore_errors=True)
            self.assertIn(old, config)
            node.config.write_text(config.replace(old, new))
            node.start()
        others = [self.node(1), self.node(2)]
        restart_empty('start_alone = false', 'start_alone = true')
        self.assertIn('different clusters',
                      self.kvctl('cluster', 'wait', at=[node, *others], status=1))
        for alone in ('start_alone = true\nid = 3', 'start_alone = true\nid = 1'):
            restart_empty('start_alone = false\nring_size = 1\nid = 3', alone)
            self.assertIn('another cluster answers in place of node 3',
                          self.kvctl('cluster', 'wait', at=others, status=1))
        restart_empty('id = 3', 'id = 9')
        self.assertIn('did not answer: 3', self.kvctl('cluster', 'wait', at=others))

        # The others cannot readmit it at this port. A node that was seen empty must come back.
        restart_empty(peer_address, '127.0.0.1:0')
        waiting = subprocess.Popen([KVCTL, 'cluster', 'wait', *self.connection_options(others)],
                                   stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self.addCleanup(waiting.kill)
        self.assertIn(' left', waiting.stdout.readline())
        node.kill()
        self.assertRaises(subprocess.TimeoutExpired, waiting.wait, LONGER_THAN_A_POLL)
        node.config.write_text(config)
        node.start()
        self.assertIn('All replicas are in place', waiting.communicate(timeout=COMMAND_SECONDS)[0])

    def test_cluster_wait_goes_on_if_a_node_dies_while_it_is_refilled(self):
        self.start()
        self.create('large', '--placement', 'key')
        self.write(1, 'large', {f'key-{n}': os.urandom(200_000) for n in range(300)}, ALL)
        self.kvctl('cluster', 'set', 'move-rate', '1M')
        self.kvctl('cluster', 'wait')
        self.wipe(3)
        node = self.node(3)

        def refilling():
            with node.connect() as client:
                status = when_available(lambda: client.call('node_status', {}))
            return status.get(EVENTUAL, {}).get(REFILLING)
        wait_until(refilling, 'the node is being refilled')
        waiting = subprocess.Popen([KVCTL, 'cluster', 'wait', *self.connection_options()],
                                   stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self.addCleanup(waiting.kill)
        self.assertIn(' left', waiting.stdout.readline())
        node.kill()
        self.assertRaises(subprocess.TimeoutExpired, waiting.wait, 2 * LONGER_THAN_A_POLL)
        self.kvctl('cluster', 'set', 'move-rate', '64M')
        node.start()
        self.assertIn('All replicas are in place', waiting.communicate(timeout=COMMAND_SECONDS)[0])
        self.assertEqual(refilling(), 0)

    def test_cluster_wait_ends_while_settings_change_and_a_node_is_down(self):
        self.start()
        self.kvctl('cluster', 'wait')
        self.node(3).kill()
        waiting = subprocess.Popen([KVCTL, 'cluster', 'wait', *self.connection_options()],
                                   stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        self.addCleanup(waiting.kill)
        for rate in range(10, 50):
            self.kvctl('cluster', 'set', 'move-rate', f'{rate}M')
            with contextlib.suppress(subprocess.TimeoutExpired):
                waiting.wait(SHORTER_THAN_A_POLL)
                break
        self.assertEqual(waiting.poll(), 0)

    def test_recover_removes_nodes_that_only_eventual_slots_wait_for(self):
        self.start(5)
        paths = self.fill('paths')
        for number in (4, 5):
            self.node(number).kill()
        self.await_readable(False)
        self.await_advice('kvctl cluster recover --lost 4,5')
        report = self.kvctl_json('cluster', 'recover', '--lost', '4,5', '--yes')
        self.assertGreater(report['eventual_slots_stranded'], 0)
        self.assertEqual(report['keyspaces'][0]['loss'], 'recent_writes')
        self.kvctl('cluster', 'wait')
        self.await_readable(True)
        self.assertEqual(self.read(1, 'paths', ALL), paths)


if __name__ == '__main__':
    main()
