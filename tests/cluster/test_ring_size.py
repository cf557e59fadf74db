# SPDX-License-Identifier: Apache-2.0
"""`kvctl cluster init --expected-nodes`, and doctor on a cluster that has outgrown its ring."""

import json

from harness import main, run
from lifecycle_harness import LifecycleTest
from node_harness import KVCTL, Kvnode


class RingSize(LifecycleTest):
    def test_expected_nodes(self):
        node = Kvnode(self.directory / 'node')
        self.addCleanup(node.kill)
        node.configure(node={'start_alone': False})
        node.start().context('root')

        def init(*arguments, status=0):
            return run(KVCTL, 'cluster', 'init', *arguments, '-e', node.address,
                       '--ca', node.pki / 'ca.crt', '--cert', node.pki / 'root.crt',
                       '--key', node.pki / 'root.key', status=status)
        self.assertIn('1024', init('--expected-nodes', 1025, status=2))
        self.assertIn('--ring-size', init('--expected-nodes', 9, '--ring-size', 64, status=2))
        self.assertIn('already lists 2', init('--expected-nodes', 1, '--nodes',
                                              f'{node.node_address},{node.address}', status=2))
        for _ in range(2):
            self.assertEqual(json.loads(init('--expected-nodes', 1000, '-o', 'json'))['ring_size'],
                             16_384)
        self.assertIn('cannot change to 512', init('--expected-nodes', 17, status=1))
        self.assertIn('cannot change to 256', init('--expected-nodes', 3, status=1))

    def ring_findings(self):
        return [each for each in self.kvctl_json('doctor')['findings'] if each['check'] == 'ring']

    def test_doctor_warns_when_the_ring_is_outgrown(self):
        self.start_cluster(2, ring_size=32)
        self.assertEqual(self.ring_findings(), [])
        self.kvctl('cluster', 'add', self.start_new_node().node_address)
        finding, = self.ring_findings()
        self.assertEqual(finding['severity'], 'warning')
        self.assertIn('has 3 nodes, but its ring of 32 slots suits at most 2', finding['text'])
        self.assertEqual(finding['command'], 'kvctl cluster init --expected-nodes 6')


if __name__ == '__main__':
    main()
