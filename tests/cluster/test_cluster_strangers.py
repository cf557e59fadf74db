# SPDX-License-Identifier: Apache-2.0
"""Who speaks to nodes without being one of theirs, or is one and lies: refused or dropped, counted,
and the cluster goes on as if nothing had been said."""

from cluster_harness import RING_SIZE, Cluster
from harness import ClusterTest, main
from history import Workload, clients_of
from kv_wire import I32, I64, INVALID_ARGUMENT, PERMISSION_DENIED, Connection, Refused
from upgrade_harness import newest_cluster_version

FORMAT_MISMATCH = 27
TERM_MAX = 1 << 62


class Strangers(ClusterTest):
    def setUp(self):
        super().setUp()
        self.cluster = Cluster(self)
        self.nodes = self.cluster.nodes
        clients = clients_of(self, self.cluster)
        self.cluster_id = clients[0].cluster_map().cluster_id
        self.version = newest_cluster_version()
        self.workload = Workload(self, clients, workers=3)

    def connect(self, name):
        """To the first node, as others of the cluster do."""
        node = self.nodes[0]
        return Connection(node.node_address, node.context(name))

    def refusal(self, connection, method, request):
        with self.assertRaises(Refused) as refused:
            connection.call(method, request)
        return refused.exception.code

    def envelope(self, **fields):
        envelope = {1: self.cluster_id, 2: I64(2), 3: I64(1), 4: I64(1), 20: I32(self.version)}
        envelope.update({int(number[1:]): value for number, value in fields.items()})
        return envelope

    def test_clients_and_admins_are_no_nodes(self):
        for name in ('root', 'somebody'):
            with self.connect(name) as stranger:
                for method in ('identify', 'heartbeat', 'deliver', 'fetch_map', 'adopt'):
                    self.assertEqual(self.refusal(stranger, method, {}), PERMISSION_DENIED)
        self.nodes[0].await_said('denied')
        self.workload.judge()

    def test_a_node_that_lies(self):
        with self.connect('node-2') as liar:
            self.assertEqual(self.refusal(liar, 'deliver', self.envelope(_1='0' * 32)),
                             FORMAT_MISMATCH)
            self.assertEqual(self.refusal(liar, 'deliver', self.envelope(_3=I64(3))),
                             FORMAT_MISMATCH)
            # With the certificate of another.
            self.assertEqual(self.refusal(liar, 'deliver', self.envelope(_2=I64(3))),
                             PERMISSION_DENIED)
            # Over every bound.
            vote = {3: I64(1), 4: I64(1)}
            self.assertEqual(self.refusal(liar, 'deliver', self.envelope(
                _7=[{1: I32(1), 2: I64(TERM_MAX + 1), 3: vote}])), INVALID_ARGUMENT)
            # Possible numbers that no node comes to, for every group and many that are none.
            for replica_class in range(64):
                votes = [{1: I32(replica_class << 16 | slot), 2: I64(TERM_MAX), 3: vote}
                         for slot in range(2 * RING_SIZE)]
                liar.call('deliver', self.envelope(_7=votes))
        self.workload.goes_on()
        self.cluster.await_whole()
        self.workload.judge()


if __name__ == '__main__':
    main()
