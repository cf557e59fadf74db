# SPDX-License-Identifier: Apache-2.0
"""The commands of the node runbooks in docs/operations.md work as they are written."""

import json
import re

from harness import ROOT, ClusterTest, main, run, wait_until
from lifecycle_harness import LifecycleTest
from node_harness import KVCTL


class Runbooks(LifecycleTest):
    def follow(self, title, new_node=None):
        page = (ROOT / 'docs/operations.md').read_text()
        section = page.partition(f'\n### {title}\n')[2].partition('\n##')[0]
        commands = re.findall(r'^    kvctl (.*)$', section, re.M)
        self.assertTrue(commands, title)
        for command in commands:
            if new_node:
                command = command.replace('node-d:7401', new_node.node_address)
            self.kvctl(*command.split())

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
