# SPDX-License-Identifier: Apache-2.0
"""A cluster that a test administers with kvctl while clients use it."""

from cluster_harness import Cluster, metaring
from harness import ClusterTest, Worker, wait_until
from kv_wire import I64
from mount_harness import ClusterMount
from test_kvctl_cluster import Kvctl

ACCOUNTS = [f'account/{number}' for number in range(16)]
# Fields of ReplicaListReply and ReplicaReport.
REPLICA_REPORTS, GROUP, VOTERS, IN_SYNC, LEADS = 1, 1, 5, 6, 7


class AdminTest(Kvctl, ClusterTest):
    def start(self, count=3, **options):
        self.cluster = Cluster(self, count, **options)
        self.nodes = self.cluster.nodes
        pki = self.nodes[0].pki
        self.nodes[0].context('root')
        self.environment = {'METARING_ENDPOINTS': self.cluster.endpoints,
                            'METARING_CA': str(pki / 'ca.crt'),
                            'METARING_CERT': str(pki / 'root.crt'),
                            'METARING_KEY': str(pki / 'root.key')}

    def keyspace(self, name, **options):
        client = self.cluster.client(**options)
        self.addCleanup(client.close)
        return client.keyspace(name)

    def create(self, name, *options, keys=0):
        """A keyspace with all its replicas in place, and with `keys` records."""
        self.kvctl('keyspace', 'create', name, *options)
        replicas = self.kvctl_json('keyspace', 'show', name)['replicas']
        self.alter(name, replicas)
        keyspace = self.keyspace(name)
        for number in range(keys):
            keyspace.put(f'key-{number}', f'value-{number}')
        return keyspace

    def alter(self, name, replicas):
        return self.kvctl('keyspace', 'alter', name, '--replicas', replicas, '--wait').decode()

    def assert_keys(self, name, count):
        self.assertEqual(
            self.keyspace(name).multi_get([f'key-{number}' for number in range(count)]),
            [f'value-{number}'.encode() for number in range(count)])

    def mounted(self, name='mnt'):
        mount = ClusterMount(self.nodes[0], self.directory / name, endpoints=self.cluster.endpoints)
        self.mounts.append(mount)
        self.addCleanup(mount.destroy)
        return mount.start()

    def reports(self, node):
        with node.connect() as client:
            return client.call('replica_list', {1: I64(0)})[REPLICA_REPORTS]

    def await_voters(self, count):
        """Until every group has a leader and that many voters in sync."""
        def is_settled():
            reports = [each for node in self.nodes if node.process for each in self.reports(node)]
            return ({each[GROUP] for each in reports if each[LEADS] and len(each[IN_SYNC]) == count}
                    == {each[GROUP] for each in reports}
                    and all(len(each[VOTERS]) == count for each in reports))
        wait_until(is_settled, f'every group has {count} voters')

    def await_removed_replicas(self):
        """Until only voters have a replica. A node keeps one for a while after it has moved."""
        def are_gone():
            reports = [each for node in self.nodes if node.process for each in self.reports(node)]
            groups = [each[GROUP] for each in reports]
            return all(groups.count(each[GROUP]) == len(each[VOTERS]) for each in reports)
        wait_until(are_gone, 'the replicas that have moved are deleted')

    def transfers(self, name, workers=2, **options):
        """Workers that move money between slots, and the list of their acknowledged transfers."""
        moves = []

        def work(worker):
            keyspace = self.keyspace(name, **options)

            def move(turn):
                start, end = (turn * 7 + worker) % 16, (turn * 3 + worker * 5 + 1) % 16
                keyspace.transact(
                    metaring.Transaction().add(ACCOUNTS[start], -1).add(ACCOUNTS[end], 1))
                moves.append((start, end))
            return Worker(self, f'transfers {worker}', move)
        return [work(worker) for worker in range(workers)], moves

    def balances(self, name):
        return [int.from_bytes(value or b'', 'little', signed=True)
                for value in self.keyspace(name).multi_get(ACCOUNTS)]


def balances_after(moves):
    balances = [0] * len(ACCOUNTS)
    for start, end in moves:
        balances[start] -= 1
        balances[end] += 1
    return balances
