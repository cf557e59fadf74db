# SPDX-License-Identifier: Apache-2.0
"""kvctl on clusters of several nodes: making them, looking at them, and `kvctl dev` with nodes."""

import os
import signal

from harness import ClusterTest, main, run, wait_until
from node_harness import KVCTL, Kvnode, NodeTest
from test_kvctl_cluster import Kvctl


class PeerNode(Kvnode):
    """A node that waits for a cluster, with the CA of all nodes of its test."""

    def __init__(self, directory, pki, number):
        self.shared = pki
        self.number = number
        super().__init__(directory, f'node-{number}')

    def cert(self, command, *arguments):
        if command != 'create-ca' or not (self.shared / 'ca.crt').exists():
            run(KVCTL, 'cert', command, *arguments, '--dir', self.shared)

    def configure(self, **sections):
        self.pki = self.shared
        files = {'ca': self.pki / 'ca.crt', 'certificate': self.pki / f'{self.name}.crt',
                 'key': self.pki / f'{self.name}.key'}
        node = {'id': self.number, 'start_alone': False, **sections.pop('node', {})}
        super().configure(node=node, tls=files, **sections)


class PeersTest(Kvctl, NodeTest):
    """Nodes 1 to 3 that wait."""

    def setUp(self):
        super().setUp()
        self.pki = self.directory / 'pki'
        self.nodes = [self.peer(number) for number in (1, 2, 3)]
        self.nodes[0].cert('create-admin', 'root')
        self.environment = {'METARING_CA': str(self.pki / 'ca.crt'),
                            'METARING_CERT': str(self.pki / 'root.crt'),
                            'METARING_KEY': str(self.pki / 'root.key')}

    def peer(self, number):
        node = PeerNode(self.directory / f'node-{number}', self.pki, number)
        self.addCleanup(node.kill)
        self.addCleanup(lambda: self.failed() and print(
            f'--- {node.log}\n{node.said()[-4000:]}', flush=True))
        return node.start()

    def on(self, node, *command, **options):
        return self.kvctl(*command, '-e', node.address, **options)

    def init(self, *nodes, slots=64, **options):
        """kvctl cluster init of the first, with the others."""
        peers = ','.join(node.node_address for node in nodes)
        return self.on(nodes[0], 'cluster', 'init', '--nodes', peers, '--ring-size', slots,
                       **options).decode()

    def names_of(self, node):
        return [each['name'] for each in self.kvctl_json('ring', '-e', node.address)['nodes']]

    def await_well(self, node):
        return self.await_status('-e', node.address)


class Making(PeersTest):
    def test_three_nodes_become_a_cluster(self):
        first = self.nodes[0]
        self.on(first, 'status', status=1)
        self.assertIn('node-1 is not in a cluster yet; create one with', self.said)
        said = self.init(*self.nodes)
        for text in ('created on node-1', 'node 2 node-2', 'node 3 node-3', '64 slots, nodes: 3'):
            self.assertIn(text, said)
        for node in self.nodes:
            status = self.await_well(node)
        self.assertIn(status['cluster_id'], said)
        self.assertEqual([each['name'] for each in status['nodes']], ['node-1', 'node-2', 'node-3'])
        self.await_status('-e', first.address, what='one leads the map', such=lambda status: sum(
            each['leads_map'] for each in status['nodes']) == 1)

        self.assertIn('already exists', self.init(*self.nodes))
        self.init(*self.nodes, slots=128, status=1)
        self.assertIn('exists with 64 slots; the ring size cannot change', self.said)
        self.on(first, 'cluster', 'init', status=1)
        self.assertIn('add further nodes with `kvctl cluster add`', self.said)

    def test_what_was_interrupted_is_completed(self):
        first, second, third = self.nodes
        self.init(first)
        self.init(first, second)
        self.assertEqual(self.names_of(first), ['node-1', 'node-2'])
        self.assertIn('node 3', self.init(first, second, third))
        self.assertEqual(self.names_of(third), ['node-1', 'node-2', 'node-3'])

    def test_the_endpoints_may_begin_with_nodes_that_are_not_added_yet(self):
        first, second, third = self.nodes
        endpoints = ('-e', ','.join(node.address for node in (third, second, first)))
        self.kvctl('status', *endpoints, status=1)
        self.assertIn('node-3 is not in a cluster yet; create one', self.said)
        self.init(first)
        self.await_status(*endpoints)
        self.kvctl('health', '--cluster', *endpoints)
        self.kvctl('cluster', 'add', second.node_address, *endpoints)
        self.assertEqual([each['name'] for each in self.kvctl_json('ring', *endpoints)['nodes']],
                         ['node-1', 'node-2'])
        second.kill()
        first.kill()
        self.kvctl('status', *endpoints, status=1)
        self.assertIn('no member of a cluster answers', self.said)
        self.assertNotIn('cluster init', self.said)

    def test_nodes_are_added_one_by_one(self):
        first, second, third = self.nodes
        self.on(first, 'cluster', 'add', second.node_address, status=1)
        self.assertIn('not in a cluster yet', self.said)
        self.init(first, slots=32)
        self.assertIn(b'node 2 node-2 is in cluster',
                      self.on(first, 'cluster', 'add', second.node_address))
        self.assertEqual(self.said, '')
        # Asked of one that need not lead the map.
        self.on(second, 'cluster', 'add', third.node_address)
        self.assertIn('balanced over at most 2 nodes', self.said)
        self.assertIn(b' already', self.on(first, 'cluster', 'add', third.node_address))
        # It may be about to start, so that is tried for as long as there is time.
        impatient = self.directory / 'impatient.toml'
        impatient.write_text(f'ca = "{self.pki}/ca.crt"\ncert = "{self.pki}/root.crt"\n'
                             f'key = "{self.pki}/root.key"\ndeadline_ms = 5000\n')
        self.on(first, 'cluster', 'add', '127.0.0.1:1', '--config', impatient, status=1)
        self.assertIn('node at 127.0.0.1:1', self.said)
        self.on(first, 'cluster', 'add', 'non:sense', status=2)

    def test_a_node_of_another_cluster_is_refused(self):
        first, second, third = self.nodes
        self.init(third)
        self.init(first)
        self.on(first, 'cluster', 'add', third.node_address, status=1)
        self.assertIn('belongs to cluster', self.said)
        # A founder that waits beside the cluster that it was of, maybe.
        self.kvctl('cluster', 'init', '-e', f'{second.address},{first.address}', status=1)
        self.assertIn(f'{second.address} is a new node, but {first.address} already belongs to',
                      self.said)
        self.on(second, 'status', status=1)


class Differing(PeersTest):
    """Nodes that are not as the others need them."""

    def health(self, node):
        return self.on(node, 'health').decode()

    def test_options_that_differ_are_said(self):
        first, _, third = self.nodes
        third.configure(node={'read_mode': 'read_index'})
        third.send(signal.SIGHUP)
        third.await_said('changed node.read_mode to "read_index"')
        self.init(*self.nodes, status=1)
        differs = 'node.read_mode is "read_index" on node-3 but "lease" on this node'
        self.assertIn(f'cannot add node-3: {differs}', self.said)
        third.configure()
        third.send(signal.SIGHUP)
        third.await_said('changed node.read_mode to "lease"')
        self.init(*self.nodes)
        self.await_well(first)
        self.assertNotIn('warning', self.health(first))
        third.configure(node={'read_mode': 'read_index'})
        third.send(signal.SIGHUP)
        wait_until(lambda: f'warning    {differs}' in self.health(first), 'health says it')
        once = ('warning    node.read_mode differs between nodes: '
                '"read_index" on node-3; "lease" on node-1 and 1 more\n')
        wait_until(lambda: once in self.on(first, 'status').decode(), 'status says it')
        self.assertEqual(self.on(first, 'status').count(b'read_mode'), 1)
        first.await_said(differs)

    def test_a_node_that_moves_is_found(self):
        self.init(*self.nodes)
        first, _, third = self.nodes
        self.await_well(first)
        former = third.address
        third.stop()
        third.start()  # where a port is free
        self.assertNotEqual(third.address, former)
        nodes = self.await_well(first)['nodes']
        self.assertEqual(nodes[2]['address'], third.address)

    def test_a_node_that_was_down_while_the_others_moved_catches_up(self):
        *moving, absent = self.nodes
        absent.stop()
        absent.configure(listen=absent.own_ports())
        self.init(*moving, absent.start())
        self.await_well(absent)
        absent.stop()

        def await_addresses(asked):
            wanted = {node.address for node in self.nodes}
            self.await_status('-e', asked.address, what=f'{asked.name} knows all addresses',
                              such=lambda it: {each['address'] for each in it['nodes']} == wanted)
        for node in moving:
            node.stop()
            node.start()  # on new ports
            for each in moving:
                await_addresses(each)
        absent.start()
        await_addresses(absent)
        self.await_well(absent)


class DevTest(Kvctl, ClusterTest):
    """A cluster of `kvctl dev`."""

    def setUp(self):
        super().setUp()
        self.dev = self.directory / 'dev'
        self.admin = ('--config', self.dev / 'kvctl.toml')
        self.client = ('--config', self.dev / 'client.toml')
        self.addCleanup(self.end)

    def end(self):
        if (self.dev / 'node-1' / 'kvnode.toml').exists():
            self.kvctl('dev', 'down', '--dir', self.dev)

    def up(self, *options, **more):
        return self.kvctl_json('dev', 'up', '--dir', self.dev, *options, **more)['nodes']

    def await_well(self):
        return self.await_status(*self.admin)


class Dev(DevTest):
    def replicas_of(self, key, **options):
        return self.kvctl_json('ring', 'demo', key, *self.client, **options)

    def test_status_ring_and_leadership(self):
        self.up('--nodes', '3', '--racks', '3')
        self.kvctl('keyspace', 'create', 'demo', *self.admin)
        self.kvctl('put', 'demo', 'greeting', 'hello', *self.client)
        status = self.await_well()
        self.assertEqual([node['rack'] for node in status['nodes']], ['rack-1', 'rack-2', 'rack-3'])
        # The nodes are asked one after the other, while leaders may still move to their places.
        self.await_status(*self.admin, what='each slot is led', such=lambda status: sum(
            node['leaders'] for node in status['nodes']) >= 64)
        self.await_status(*self.admin, what='all live in one time', such=lambda status: all(
            node['seen_as'] == {'alive': 2, 'suspect': 0, 'dead': 0}
            and abs(node['clock_difference_ms']) < 1000 for node in status['nodes']))

        ring = self.kvctl_json('ring', *self.client)
        tokens = [slot for node in ring['nodes'] for slot in node['tokens']]
        self.assertEqual(sorted(tokens), list(range(64)))
        self.assertLessEqual(ring['imbalance']['replicas'], 1.15)
        self.assertIn(b'imbalance', self.kvctl('ring', *self.client))

        def caught_up():
            versions = [each.get('version') for each in self.replicas_of('greeting')['replicas']]
            return len(versions) == 3 and None not in versions and len(set(versions)) == 1
        wait_until(caught_up, 'all replicas have the record')
        before = self.replicas_of('greeting')
        followers = [each for each in before['replicas'] if each['role'] == 'follower']
        self.assertEqual(len(followers), 2)
        transfer = ('transfer-leader', 'demo', 'greeting')

        def moved():  # and not elsewhere by itself since
            self.kvctl(*transfer, followers[0]['name'], *self.admin)
            after = self.replicas_of('greeting')
            return (after['leader'] == followers[0]['id'] and after['term'] > before['term'] and
                    b'as before' in self.kvctl(*transfer, followers[0]['id'], *self.admin))
        wait_until(moved, 'that one leads')
        self.kvctl(*transfer, 'node-9', *self.admin, status=1)
        self.assertIn('node "node-9" does not exist', self.said)
        self.kvctl(*transfer, 'node-1', *self.client, status=1)
        self.assertIn('permission_denied', self.said)

    def test_of_many_nodes_only_the_silent_one_is_called_so(self):
        """In a cluster of more than 17 only five hear all others."""
        count = 19
        lost = self.up('--nodes', str(count))[-1]
        os.kill(lost['pid'], signal.SIGKILL)
        gone = {'alive': 0, 'suspect': 0, 'dead': 5}
        # All others have been silent for as long where nobody listens for them.
        others = [{'alive': alive, 'suspect': 0, 'dead': 0}
                  for alive in [count - 2] * 5 + [5] * (count - 6)]
        status = self.await_status(
            *self.admin, what='only the silent one is missed', such=lambda status: [
                node['seen_as'] for node in status['nodes']] == [*others, gone]
            and len(status['problems']) == 1)
        self.assertLessEqual(len(status['nodes'][9]['peers']), 5)

    def test_any_node_may_be_killed(self):
        nodes = self.up('--nodes', '3')
        self.kvctl('keyspace', 'create', 'demo', *self.admin)
        self.kvctl('put', 'demo', 'greeting', 'hello', *self.client)
        self.await_well()
        for node in nodes:
            os.kill(node['pid'], signal.SIGKILL)
            self.assertEqual(self.kvctl('get', 'demo', 'greeting', *self.client), b'hello')
            self.kvctl('put', 'demo', node['name'], 'written without it', *self.client)
            table = self.kvctl('status', *self.admin, status=1).decode()
            self.assertIn(f'problem    {node["name"]} is unreachable', table)
            self.assertIn(f'not healthy: {node["name"]} is unreachable', self.said)
            self.kvctl('dev', 'status', '--dir', self.dev, status=1)
            self.assertTrue(all(each['running'] for each in self.up()))
            self.await_well()

    def test_a_cluster_grows(self):
        said = self.kvctl('dev', 'up', '--dir', self.dev, '--racks', '2').decode()
        self.assertNotIn('kill -9', said)
        self.kvctl('keyspace', 'create', 'demo', *self.admin)
        self.kvctl('put', 'demo', 'greeting', 'hello', *self.client)
        first = self.up()
        grown = self.up('--nodes', '3', '--racks', '2')
        self.assertEqual(grown[0], first[0])
        self.assertEqual([node['rack'] for node in grown], ['rack-1', 'rack-2', 'rack-1'])
        for config in (self.admin[1], self.client[1]):
            for node in grown:
                self.assertIn(node['endpoint'], config.read_text())
        self.assertEqual(self.up(), grown)
        self.kvctl('dev', 'up', '--dir', self.dev, '--nodes', '2', status=2)
        self.assertIn('already has 3 nodes', self.said)
        self.await_well()
        self.assertEqual(len(self.replicas_of('greeting')['replicas']), 3)
        os.kill(first[0]['pid'], signal.SIGKILL)
        self.assertEqual(self.kvctl('get', 'demo', 'greeting', *self.client), b'hello')
        self.assertIn('kill -9', self.kvctl('dev', 'up', '--dir', self.dev).decode())
        self.kvctl('dev', 'down', '--dir', self.dev)
        self.assertFalse(any(node['running'] for node in self.kvctl_json(
            'dev', 'status', '--dir', self.dev, status=1)['nodes']))
        self.up()
        self.assertEqual(self.kvctl('get', 'demo', 'greeting', *self.client), b'hello')

    def test_a_load_of_reads_and_writes(self):
        self.up('--nodes', '3')
        self.kvctl('keyspace', 'create', 'demo', *self.admin)
        report = self.kvctl_json('bench', 'kv', 'demo', '--mix', '70', '--keys', '200',
                                 '--operations', '1000', '--in-flight', '8', *self.client)
        mix, gets, puts = report['results']
        self.assertEqual((mix['phase'], mix['ops']), ('mix', 1000))
        self.assertEqual(gets['ops'] + puts['ops'], 1000)
        self.kvctl('put', 'demo', 'k', 'v', *self.client)
        for mode in ('lease', 'read_index'):
            self.assertEqual(self.kvctl('get', 'demo', 'k', '--read-mode', mode, *self.client),
                             b'v')
        self.kvctl('delete', 'demo', 'k', *self.client)
        bench = ('bench', 'kv', 'demo', '--operations', '100', '--in-flight', '4', *self.client)
        report = self.kvctl_json(*bench, '--keys', '200', '--phases', 'create,txn-across,txn')
        self.assertEqual([(each['phase'], each['ops']) for each in report['results']],
                         [('txn', 100), ('txn-across', 100), ('create', 100)])
        self.assertEqual(self.kvctl('scan', 'demo', *self.client), b'')
        self.kvctl(*bench, '--keys', '1', '--phases', 'txn', status=2)
        self.assertIn('no two of 1 keys lie in one slot', self.said)


if __name__ == '__main__':
    main()
