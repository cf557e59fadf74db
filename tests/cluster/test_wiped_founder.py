# SPDX-License-Identifier: Apache-2.0
"""A node with `start_alone` that lost its disk creates a new, empty cluster. No client may use it
once an old peer has called the node, or if the client's other endpoints are in the old cluster."""

import concurrent.futures
import json
import shutil
import socket
import ssl
import time
import urllib.error
import urllib.request

from cluster_harness import Cluster, metaring
from harness import ClusterTest, main, run, wait_until
from kv_wire import I64, UNAVAILABLE, Connection, Refused
from library_client import LibraryClient
from mount_harness import ClusterMount
from node_harness import KVCTL
from scripted_node import ScriptedNode, ttypes

REFUSAL = 'the endpoints belong to different clusters'
CLAIM = 'another cluster lists it as a member'
PEERS_CALL_WITHIN_SECONDS = 6  # a connection attempt that times out, and a pause


class FounderTest(ClusterTest):
    def setUp(self):
        super().setUp()
        self.cluster = Cluster(self)
        with self.cluster.client() as client:
            client.keyspace_create('ks')
        self.cluster.await_whole()
        self.wiped, self.member, spare = self.cluster.nodes
        spare.kill()
        self.wiped.kill()
        shutil.rmtree(self.wiped.directory / 'data')
        self.own_config, self.peer_address = self.wiped.config.read_text(), self.wiped.node_address

    def restart(self, settings='start_alone = true', is_reachable=True):
        """Without `is_reachable`, the old peers do not know its peer port."""
        self.wiped.kill()
        config = self.own_config.replace('start_alone = false', settings)
        if not is_reachable:
            config = config.replace(self.peer_address, '127.0.0.1:0')
        self.wiped.config.write_text(config)
        self.wiped.start()

    def config_of(self, endpoints, more=''):
        config, pki = self.directory / 'client.toml', self.wiped.pki
        config.write_text(f'endpoints = {json.dumps(endpoints)}\nca = "{pki}/ca.crt"\n'
                          f'cert = "{pki}/root.crt"\nkey = "{pki}/root.key"\n{more}\n')
        return config


class CalledByOldPeers(FounderTest):
    def kvctl(self, *arguments, status=0):
        return run(KVCTL, '--config', self.config_of([self.wiped.address]), *arguments,
                   status=status)

    def hurried(self, *arguments, status):
        """For requests that are retried until their deadline."""
        config = self.config_of([self.wiped.address], 'deadline_ms = 5000')
        return run(KVCTL, '--config', config, *arguments, status=status)

    def refusal_of(self, method, request):
        with self.wiped.connect() as client:
            try:
                client.call(method, request)
            except Refused as refusal:
                return refusal.code, CLAIM in refusal.message
        return None

    def cluster_of(self, node):
        return (node.directory / 'data/NODE').read_text().split('cluster ')[1].split()[0]

    def call_from_another_cluster(self, refusal='not to cluster', cluster=32 * '0'):
        as_node = self.wiped.context(self.member.name)
        with Connection(self.wiped.node_address, as_node) as peer:
            with self.assertRaisesRegex(Refused, refusal):
                peer.call('identify', {3: cluster, 4: I64(2)})

    def await_refusal(self):
        wait_until(lambda: self.refusal_of('keyspace_list', {}) == (UNAVAILABLE, True),
                   'the node refuses to list its keyspaces')

    def test_it_serves_no_client_and_says_why(self):
        self.restart()
        self.await_refusal()
        self.assertEqual(self.refusal_of('keyspace_create', {1: 'ks'}), (UNAVAILABLE, True))
        self.assertIn(CLAIM, self.hurried('put', 'ks', 'key', 'value', status=1))
        for command in ('status', 'health', 'health --cluster', 'cluster wait'):
            said = self.kvctl(*command.split(), status=1)
            self.assertIn(CLAIM, said)
            self.assertNotIn('gave up after', said)
        findings = json.loads(self.kvctl('doctor', '-o', 'json', status=1))['findings']
        self.assertEqual([(each['check'], each['severity']) for each in findings
                          if CLAIM in each['text']], [('cluster', 'problem')])
        with self.assertRaises(urllib.error.HTTPError) as raised:
            urllib.request.urlopen(f'http://{self.wiped.http_address}/readyz')
        with raised.exception as reply:
            self.assertIn(CLAIM, reply.read().decode())
        self.assertEqual(self.wiped.said().count('called by cluster'), 1)

    def test_only_cluster_id_confirms_the_new_cluster(self):
        self.restart(is_reachable=False)
        self.kvctl('keyspace', 'create', 'new')
        self.kvctl('put', 'new', 'key', 'early')
        self.restart('start_alone = false')
        self.await_refusal()
        self.restart(f'cluster_id = "{self.cluster_of(self.wiped)}"')
        self.call_from_another_cluster()
        self.assertIn('early', self.kvctl('get', 'new', 'key'))

    def test_it_refuses_after_a_restart_that_no_peer_sees(self):
        self.restart()
        wait_until((self.wiped.directory / 'data/CLAIMED').exists, 'the node records the claim')
        self.restart(is_reachable=False)
        self.assertEqual(self.refusal_of('keyspace_list', {}), (UNAVAILABLE, True))

    def test_one_call_of_a_peer_with_an_outdated_map_stops_it_only_briefly(self):
        self.restart(is_reachable=False)
        self.call_from_another_cluster()
        self.assertEqual(self.refusal_of('keyspace_list', {}), (UNAVAILABLE, True))
        self.kvctl('keyspace', 'create', 'new')

    def test_init_does_not_reuse_the_id_of_the_cluster_that_calls(self):
        self.restart(f'cluster_id = "{self.cluster_of(self.member)}"')
        self.call_from_another_cluster('not a member', self.cluster_of(self.member))
        self.assertIn('not creating a cluster', self.hurried('cluster', 'init', status=1))

    def test_init_with_a_preset_id_gives_old_peers_time_to_call(self):
        preset = self.cluster_of(self.member)
        started = time.monotonic()
        self.restart(f'cluster_id = "{preset}"', is_reachable=False)
        self.assertIn(f'cluster {preset} created', self.kvctl('cluster', 'init', '--ring-size', 16))
        self.assertGreater(time.monotonic() - started, PEERS_CALL_WITHIN_SECONDS)

    def test_it_refuses_under_another_id(self):
        self.own_config = self.own_config.replace('id = 1', 'id = 7')
        self.restart()
        self.await_refusal()

    def test_its_cluster_cannot_grow(self):
        self.restart()
        self.await_refusal()
        new = self.cluster.start_node(self)
        self.assertIn(CLAIM, self.hurried('cluster', 'add', new.node_address, status=1))

    def test_init_waits_until_the_old_cluster_has_stopped(self):
        self.restart('start_alone = false')
        self.call_from_another_cluster('not a member')
        self.assertIn('not creating a cluster', self.hurried('cluster', 'init', status=1))
        self.member.kill()
        self.kvctl('cluster', 'init', '--ring-size', 16)
        self.kvctl('keyspace', 'create', 'new')

    def test_a_node_with_another_name_at_its_address_is_not_claimed(self):
        self.wiped.cert('create-node', 'other', '--host', '127.0.0.1')
        for suffix in ('crt', 'key'):
            self.own_config = self.own_config.replace(f'node-1.{suffix}', f'other.{suffix}')
        self.restart()
        self.member.await_said('"other"')
        self.assertIsNone(self.refusal_of('keyspace_list', {}))

    def test_after_it_has_rejoined_it_serves_and_warns_of_start_alone(self):
        self.restart()
        self.await_refusal()
        self.wiped.stop()
        shutil.rmtree(self.wiped.directory / 'data')
        self.restart('start_alone = false')
        self.cluster.nodes[2].start()
        run(KVCTL, '--config', self.config_of([self.member.address]), 'cluster', 'wait',
            '--all-nodes')
        self.call_from_another_cluster()
        self.assertIsNone(self.refusal_of('keyspace_list', {}))
        self.assertNotIn('start_alone', self.kvctl('doctor', status=None))
        self.restart()
        self.assertRegex(self.kvctl('doctor', status=None), r'node-1: node\.start_alone is set')


class CutOffFromOldPeers(FounderTest):
    def setUp(self):
        super().setUp()
        self.restart(is_reachable=False)

    def closed_port(self):
        bound = self.enterContext(socket.socket())
        bound.bind(('127.0.0.1', 0))
        return f'127.0.0.1:{bound.getsockname()[1]}'

    def silent_port(self):
        listener = self.enterContext(socket.create_server(('127.0.0.1', 0)))
        return f'127.0.0.1:{listener.getsockname()[1]}'

    def assert_refused(self, endpoints):
        config = self.config_of(endpoints)
        for command in (['status'], ['keyspace', 'create', 'ks']):
            self.assertIn(REFUSAL, run(KVCTL, '--config', config, *command, status=1))
        mount = ClusterMount(self.wiped, self.directory / 'mount', endpoints=','.join(endpoints))
        mount.log.unlink(missing_ok=True)
        self.addCleanup(mount.destroy)
        with self.assertRaisesRegex(AssertionError, REFUSAL):
            mount.start()
        for client in (metaring.Client(config=config), LibraryClient(config)):
            self.addCleanup(client.close)
            for _ in range(2):
                with self.assertRaisesRegex(metaring.FormatMismatch, REFUSAL):
                    client.keyspace('ks').put('key', 'value')
        with self.wiped.connect() as client:
            self.assertFalse(client.call('keyspace_list', {}).get(1))

    def test_clients_refuse_its_cluster(self):
        endpoints = [self.wiped.address, self.member.address]
        self.assert_refused(endpoints)
        self.assertIn(REFUSAL, run(KVCTL, '--config', self.config_of(endpoints), 'cluster', 'init',
                                   status=1))

    def test_doctor_examines_the_old_cluster_and_names_the_wiped_node(self):
        endpoints = [self.wiped.address, self.member.address]
        for order in (endpoints, endpoints[::-1]):
            report = json.loads(run(KVCTL, '--config', self.config_of(order), 'doctor', '-o',
                                    'json', status=1))
            found = [each for each in report['findings'] if each['check'] == 'endpoint']
            self.assertEqual([each['text'].split()[0] for each in found], [self.wiped.address])
            self.assertIn('node.start_alone', found[0]['advice'])

    def test_it_logs_why_it_cannot_be_readmitted(self):
        self.wiped.kill()
        data = self.wiped.directory / 'data'
        shutil.rmtree(data)
        data.mkdir()
        self.restart('start_alone = false')
        (data / 'stray').touch()  # before the start, it would keep the node from starting
        self.cluster.nodes[2].start()
        wait_until(lambda: 'it contains stray' in self.wiped.said(), 'the node logs the reason')
        (data / 'stray').unlink()
        self.cluster.await_whole()

    def test_dead_endpoints_do_not_hide_the_old_cluster(self):
        closed = [self.closed_port() for _ in range(5)]
        silent = [self.silent_port() for _ in range(3)]
        self.assert_refused([self.wiped.address, *closed, *silent, self.member.address])

    def test_a_first_endpoint_in_no_cluster_does_not_hide_it(self):
        waiting = self.cluster.start_node(self)
        self.assert_refused([waiting.address, self.wiped.address, self.member.address])

    def test_a_first_endpoint_that_withholds_its_map_does_not_hide_it(self):
        def answer(method, _):
            if method == 'cluster_map':
                slow.closing.wait()
            return getattr(ttypes, method.title().replace('_', '') + 'Reply')()

        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.wiped.pki / 'node-1.crt', self.wiped.pki / 'node-1.key')
        slow = ScriptedNode(answer, context=context, maps=True)
        self.addCleanup(slow.close)
        config = self.config_of([slow.address, self.member.address])
        self.assertIn(REFUSAL, run(KVCTL, '--config', config, 'keyspace', 'list', status=1))

    def test_init_warns_that_unreachable_endpoints_may_have_a_cluster(self):
        waiting, closed = self.cluster.start_node(self), self.closed_port()
        config = self.config_of([waiting.address, closed])
        said = run(KVCTL, '--config', config, 'cluster', 'init', '--ring-size', 16)
        self.assertIn(f'{closed} is unreachable', said)

    def test_a_cluster_of_one_is_usable_if_its_other_endpoints_are_dead(self):
        dead = [self.closed_port(), self.silent_port(), self.silent_port()]
        config = self.config_of([self.wiped.address, *dead])
        run(KVCTL, '--config', config, 'keyspace', 'create', 'ks')
        run(KVCTL, '--config', config, 'put', 'ks', 'key', 'value')
        library = LibraryClient(config)
        self.addCleanup(library.close)
        self.assertEqual(library.keyspace('ks').get('key'), b'value')
        # With this timeout, an attempt has no more time than the wait for the silent endpoints.
        with (metaring.Client(config=config, timeout=6) as client,
              concurrent.futures.ThreadPoolExecutor(20) as threads):
            values = threads.map(lambda _: client.get('ks', 'key'), range(20))
            self.assertEqual(set(values), {b'value'})


if __name__ == '__main__':
    main()
