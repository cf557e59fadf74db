#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Nodes whose cluster map is behind, idle groups that sleep, and reports on many nodes.

hundred_nodes.py has the full size.
"""

import signal

from admin_harness import VOTERS, AdminTest
from cluster_harness import LEADERS, metaring
from harness import main, wait_until
from kv_wire import NOT_FOUND, PERMISSION_DENIED, UNAVAILABLE, Refused, frame

CLIENT_NAME = 4  # field of HelloRequest
UNCONFIRMED = 2  # field of KeyspaceListReply and GrantListReply
PEERS, SILENT_MS = 11, 3  # fields of NodeStatusReply and PeerView


class StaleMaps(AdminTest):
    def setUp(self):
        super().setUp()
        self.start()
        self.create('old')
        self.behind = next(node for node in self.nodes if not self.leads_map(node))

    def leads_map(self, node):
        nodes = self.kvctl_json('status')['nodes']
        return nodes[self.nodes.index(node)]['leads_map']

    def leave_one_node(self):
        for node in self.nodes:
            if node is not self.behind:
                node.kill()

    def test_requests_that_arrive_before_the_map_are_served(self):
        requests = [('app', 'put', {1: {1: 'old'}, 2: 'key', 3: 'value'}),
                    ('root', 'put', {1: {1: 'new'}, 2: 'key', 3: 'value'}),
                    ('root', 'snapshot_list', {1: {1: 'new'}}),
                    ('app', 'keyspace_list', {}), ('root', 'grant_list', {})]
        connections = [self.enterContext(self.behind.connect(name)) for name, _, _ in requests]
        for connection in connections:
            connection.health()
        self.behind.freeze()
        self.addCleanup(self.behind.send, signal.SIGCONT)
        others = ','.join(node.address for node in self.nodes if node is not self.behind)
        self.kvctl('keyspace', 'create', 'new', '-e', others)
        self.kvctl('grant', 'set', 'app', '*', 'write', '-e', others)
        for connection, (_, method, request) in zip(connections, requests):
            connection.send(frame(method, {1: request}))
        self.behind.thaw()
        results = [connection.receive()[2] for connection in connections]
        self.assertEqual([result.get(1) for result in results], [None] * len(requests))
        keyspaces, grants = results[-2][0], results[-1][0]
        self.assertEqual([each[1] for each in keyspaces[1]], [b'new', b'old'])
        self.assertEqual([each[1] for each in grants[1]], [b'app'])

    def test_a_node_without_a_majority_confirms_no_refusal(self):
        def code_of(name, keyspace):
            with self.behind.connect(name) as client, self.assertRaises(Refused) as refused:
                client.get(keyspace, 'key')
            return refused.exception.code
        self.assertEqual((code_of('app', 'old'), code_of('root', 'new')),
                         (PERMISSION_DENIED, NOT_FOUND))
        with self.behind.connect() as client:
            self.assertNotIn(UNCONFIRMED, client.call('keyspace_list', {}))
        self.leave_one_node()
        self.assertEqual((code_of('app', 'old'), code_of('root', 'new')), (UNAVAILABLE,) * 2)

    def test_a_node_that_has_heard_of_a_newer_map_gives_no_old_list(self):
        def ask():
            with self.behind.connect() as client:
                try:
                    return [each[1] for each in client.call('keyspace_list', {})[1]]
                except Refused as refused:
                    return refused.code

        def silent_ms():
            peers = self.cluster.status(self.behind)[PEERS]
            return next(each[SILENT_MS] for each in peers if self.nodes[each[1] - 1] is ahead)
        self.behind.stop()
        self.kvctl('keyspace', 'create', 'new')
        ahead = next(node for node in self.nodes if node is not self.behind)
        ahead.stop()
        self.leave_one_node()
        self.behind.start()
        wait_until(lambda: ask() == [b'old'], 'it answers alone, as in 0.2.0')
        # The peer sends heartbeats, but its map cannot be fetched from the address it advertises.
        self.cluster.options['listen'] = {'advertise_nodes': ahead.node_address}
        self.cluster.configure(self.nodes.index(ahead), **ahead.own_ports())
        ahead.start()
        wait_until(lambda: ask() == UNAVAILABLE, 'it has heard of the newer map')
        ahead.kill()
        wait_until(lambda: silent_ms() > 6000, 'the peer counts as dead')
        self.assertEqual(ask(), UNAVAILABLE)
        with self.behind.connect() as client:
            reply = client.call('keyspace_list', {1: True})
        self.assertEqual(([each[1] for each in reply[1]], reply[UNCONFIRMED]), ([b'old'], True))

    def test_a_list_of_a_generated_client_waits_for_an_election(self):
        with self.behind.connect() as client:
            next(filter(self.leads_map, self.nodes)).kill()
            self.assertEqual([each[1] for each in client.call('keyspace_list', {})[1]], [b'old'])

    def test_an_unconfirmed_list_goes_only_to_callers_that_accept_it(self):
        self.kvctl('keyspace', 'create', 'loose', '--mode', 'eventual')
        self.kvctl('put', 'loose', 'key', 'value', '--consistency', 'all')
        self.leave_one_node()
        for method, accept in ('keyspace_list', 1), ('grant_list', 2):
            with self.behind.connect() as client:
                client.call('hello', {CLIENT_NAME: 'generated'})
                with self.assertRaises(Refused) as refused:
                    client.call(method, {})
                self.assertEqual(refused.exception.code, UNAVAILABLE)
                self.assertTrue(client.call(method, {accept: True})[UNCONFIRMED])
                client.call('hello', {CLIENT_NAME: 'metaring-python 0.2.0'})
                client.call('hello', {})
                self.assertTrue(client.call(method, {})[UNCONFIRMED])
        hasty = self.directory / 'hasty.toml'
        hasty.write_text('deadline_ms = 3000\n')
        self.environment.update(METARING_CONFIG=str(hasty), METARING_ENDPOINTS=self.behind.address)
        for command in 'keyspace list', 'grant list', 'keyspace show old', 'checkpoint list old':
            self.assertEqual(self.kvctl(*command.split(), status=1), b'')
            self.assertIn('cannot confirm', self.said)
        self.kvctl('volume', 'list', '--read-mode', 'stale')
        self.assertIn(b'loose', self.kvctl('status', status=1))
        self.assertEqual(self.kvctl('get', 'loose', 'key', '--consistency', 'one').strip(),
                         b'value')
        with self.cluster.client() as client:
            for call in client.keyspace_list, client.grant_list:
                with self.assertRaises((metaring.Unavailable, metaring.DeadlineExceeded)):
                    call(timeout=3)
            self.assertEqual([each.name for each in client.keyspace_list(accept_unconfirmed=True)],
                             ['loose', 'old'])
        with self.cluster.client(read_mode='stale') as client:
            self.assertEqual(len(client.keyspace_list()), 2)


class SeveralNodesAtOnce(AdminTest):
    def test_they_join_and_leave_together(self):
        self.start()
        self.create('ks', keys=100)
        addresses = [self.cluster.start_node(self).node_address for _ in range(4)]
        self.kvctl('cluster', 'add', self.nodes[-1].address, status=1)
        self.assertIn('use the address of listen.nodes', self.said)
        added = self.kvctl('cluster', 'add', *addresses, addresses[0])
        self.assertEqual(len(added.splitlines()), 4)
        self.kvctl('cluster', 'wait')
        self.kvctl('cluster', 'remove', 1, 2, 99, '--yes', status=1)
        self.assertEqual([node['state'] for node in self.kvctl_json('status')['nodes']], ['up'] * 7)
        self.kvctl('cluster', 'remove', 1, 2, 3, '--yes', '--wait')
        for node in self.nodes[:3]:
            node.kill()
        self.assert_keys('ks', 100)


class EighteenNodes(AdminTest):
    def leaders(self, nodes):
        return sum(self.cluster.status(node)[LEADERS] for node in nodes)

    def await_silence(self, node, milliseconds):
        """As the first node, a control node, sees it."""
        def silent_ms():
            peers = self.cluster.status(self.nodes[0])[PEERS]
            return next(each[SILENT_MS] for each in peers if self.nodes[each[1] - 1] is node)
        wait_until(lambda: silent_ms() > milliseconds, 'it has been silent for a while')

    def assert_writes_avoid(self, frozen, coordinator):
        """A generated client does not retry, so a write that is forwarded to `frozen` fails."""
        self.await_silence(frozen, 6000)
        with coordinator.connect() as client:
            for number in range(100):
                client.put('loose', f'key-{number}', 'value')

    def test_idle_groups_fail_over_and_reports_stay_short(self):
        self.start(18, ring_size=64)
        self.create('ks', keys=200)
        self.kvctl('keyspace', 'create', 'loose', '--mode', 'eventual')
        self.kvctl('cluster', 'wait')
        self.kvctl('backup', '--keyspace', 'ks', self.directory / 'backup')
        with self.nodes[-1].connect() as client:
            client.health()
            self.kvctl('restore', self.directory / 'backup', '--keyspace', 'copy')
            client.call('snapshot_create', {1: {1: 'copy'}, 2: 'first'})  # it knows of the finish
        self.assertIn('18 of 18 are up', self.kvctl('status').decode())
        self.assertIn('node-18 ', self.kvctl('status', '--all').decode())

        # A frozen node closes no connection, and no client uses its slots.
        victim = max(self.nodes[5:], key=lambda node: self.leaders([node]))
        others = [node for node in self.nodes if node is not victim]
        victim.freeze()
        try:
            wait_until(lambda: self.leaders(others) == 64 + 1, 'its slots have other leaders')
            self.assert_writes_avoid(victim, others[-1])
            self.kvctl('snapshot', 'create', 'ks', 'frozen', '-e', others[-1].address)
        finally:
            victim.thaw()
        self.assert_keys('ks', 200)

        for node in self.nodes[8:]:
            node.kill()
        lines = self.kvctl('status', status=1).decode().splitlines()
        self.assertRegex(lines[2], '^problem +node-9 is unreachable')
        self.assertIn('problem    and 7 more of the kind "answer"', lines)
        self.assertFalse([line for line in lines if line.split()[:2] == ['1', 'node-1']])
        self.assertIn('and 7 more', self.kvctl('doctor', status=1).decode())
        self.assertIn('node-18 is unreachable', self.kvctl('doctor', '--all', status=1).decode())

    def test_fewer_replicas_leave_a_majority_beside_a_silent_node(self):
        self.start(18, ring_size=64)
        self.create('ks')
        for replicas in 4, 3:  # the keyspace gets groups of its own
            self.alter('ks', replicas)
        victim = max(self.nodes[5:], key=lambda node: len(self.reports(node)))
        self.environment['METARING_ENDPOINTS'] = self.nodes[0].address
        victim.freeze()
        self.addCleanup(victim.thaw)
        self.await_silence(victim, 5000)
        self.kvctl('keyspace', 'alter', 'ks', '--replicas', 2)
        others = [node for node in self.nodes if node is not victim]

        def pairs():
            return [each[VOTERS] for node in others for each in self.reports(node)
                    if len(each[VOTERS]) == 2]
        wait_until(lambda: len(pairs()) > 64, 'most groups have two voters')
        keyspace = self.keyspace('ks')
        for number in range(300):
            keyspace.put(f'key-{number}', 'value')
        self.assertNotIn(self.nodes.index(victim) + 1, sum(pairs(), []))


if __name__ == '__main__':
    main()
