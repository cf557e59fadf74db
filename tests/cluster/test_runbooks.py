# SPDX-License-Identifier: Apache-2.0
"""The commands of the node runbooks in docs/operations.md work as they are written."""

import json
import unittest

from cluster_harness import metaring
from harness import ROOT, ClusterTest, main, run, wait_until
from lifecycle_harness import LifecycleTest
from node_harness import KVCTL
from runbooks import incidents, kvctl_commands

# The test that causes each incident, takes its action and checks the outcome.
DRILLS = {
    'A node is down': 'healing.five_nodes_survive_three_deaths_in_a_row',
    'Healing is suspended': 'runbooks.healing_is_suspended',
    'Data does not move': 'node_removal.a_removal_can_be_cancelled_and_survives_restarts',
    'A node lost its disk': 'cluster_replaced.each_loses_its_directory_in_turn',
    'The only replica of a keyspace is lost':
        'cluster_replaced.what_it_had_alone_begins_empty_once_an_admin_has_given_it_up',
    'Eventual slots have lost their data':
        'eventual_loss.a_wiped_sole_replica_is_closed_until_it_is_given_up',
    'Eventual slots wait for nodes that are down':
        'eventual_loss.recover_removes_nodes_that_only_eventual_slots_wait_for',
    'A majority is down': 'cluster_faults.without_a_majority_nothing_is_done_and_then_it_goes_on',
    'A majority is lost permanently': 'runbooks.a_majority_is_lost_permanently',
    'A data directory was copied or rolled back': 'cluster_rollback.the_node_catches_up',
    'Replicas have diverged': 'cluster_rollback.the_runbook_keeps_the_minority',
    'Eventual replicas disagree':
        'eventual.a_lone_restarted_node_serves_and_its_hints_are_delivered',
    'Data on a node is damaged': 'cluster_pages.a_page_of_records_at_the_start',
    'A volume lost records': 'salvage.files_that_lost_content_lose_their_names',
    'A replica has stopped': 'upgrade.the_replica_stops_and_the_others_go_on',
    'A disk is slow or hangs': 'cluster_compact.status_and_doctor_name_it_although_nobody_writes',
    'A disk or quota is full': 'mount_full.deletes_make_room_again',
    'The network is partitioned or unstable': 'cluster_network.leaders_are_cut_off',
    'ZooKeeper is down': 'zookeeper.outages_and_an_empty_answer_leave_the_list_alone',
    'The cluster has outgrown its ring': 'ring_size.doctor_warns_when_the_ring_is_outgrown',
    'A mount hangs or is dead': 'doctor.a_mount_whose_process_is_gone',
    'A mount could not store changes': 'mount_rescue.a_conflict',
    'A stuck mount blocks other mounts': 'mount_locks.the_runbook_evicts_a_stuck_mount',
}


class Drills(unittest.TestCase):
    def test_each_incident_has_a_drill(self):
        self.assertCountEqual(incidents(), DRILLS)
        for drill in DRILLS.values():
            module, case = drill.split('.')
            source = (ROOT / f'tests/cluster/test_{module}.py').read_text()
            self.assertTrue(f'def test_{case}(' in source, drill)


class Runbooks(LifecycleTest):
    def follow(self, title, new_node=None):
        address = new_node.node_address if new_node else ''
        for command in kvctl_commands(title):
            self.kvctl(*(word.replace('node-d:7401', address) for word in command))

    def verify(self, states):
        wait_until(lambda: not self.kvctl_json('status')['problems'], 'kvctl status is content')
        self.assertEqual(self.states(), states)
        self.assert_nothing_lost()

    def test_routine_tasks(self):
        self.start_cluster(3)
        self.fill()
        self.follow('Add a node', self.start_new_node())
        for title in ('Limit data movement', "Change a node's weight or rack",
                      'Take nodes down for maintenance', 'A node is down', 'Remove a node'):
            self.follow(title)
        self.follow('Replace a node', self.start_new_node())
        self.verify({1: 'up', 2: 'up', 5: 'up'})

    def test_healing_is_suspended(self):
        self.start_cluster(5)
        self.fill(replicas=5)
        self.kvctl('cluster', 'wait')
        self.kvctl('cluster', 'set', 'heal-after', '5s')
        self.node(4).kill()
        self.node(5).kill()
        wait_until(lambda: 'healing is suspended' in self.kvctl('status', status=1), 'it warns')
        for _ in range(2):
            self.kvctl('cluster', 'add', self.start_new_node().node_address)
        self.follow('Healing is suspended')
        self.verify({number: 'up' for number in (1, 2, 3, 6, 7)})

    def test_a_majority_is_lost_permanently(self):
        self.start_cluster(3)
        self.fill(write_ack=metaring.WriteAck.ALL_IN_SYNC)
        self.await_replicas(3 * (self.cluster.ring_size + 1))
        self.node(2).kill()
        self.node(3).kill()
        self.follow('A majority is lost permanently')
        for _ in range(2):
            self.kvctl('cluster', 'add', self.start_new_node().node_address)
        self.kvctl('cluster', 'wait')
        self.verify({1: 'up', 4: 'up', 5: 'up'})


class DevCluster(ClusterTest):
    def test_dev_up_leaves_removed_nodes_out(self):
        where = ['--dir', self.directory / 'dev']
        self.addCleanup(run, KVCTL, 'dev', 'down', *where, status=None)

        def names(*arguments):
            said = run(KVCTL, 'dev', *arguments, *where, '-o', 'json').splitlines()[-1]
            return [node['name'] for node in json.loads(said)['nodes']]
        names('up', '--nodes', 3, '--ring-size', 16)
        admin = [KVCTL, '--config', self.directory / 'dev/kvctl.toml']
        run(*admin, 'cluster', 'remove', 1, '--yes', '--wait')
        self.assertEqual(names('status'), ['node-2', 'node-3'])
        run(KVCTL, 'dev', 'down', *where)
        (self.directory / 'dev/node-1/removed').unlink()  # as after a power failure
        self.assertEqual(names('up'), ['node-2', 'node-3'])
        self.assertEqual(names('up', '--nodes', 3), ['node-2', 'node-3', 'node-4'])
        run(*admin, 'cluster', 'wait')


if __name__ == '__main__':
    main()
