# SPDX-License-Identifier: Apache-2.0
"""A node with `start_alone` that lost its disk creates a new, empty cluster. Clients whose other
endpoints are in the old cluster must not use it."""

import concurrent.futures
import json
import shutil
import socket

from cluster_harness import Cluster, metaring
from harness import ClusterTest, main, run, wait_until
from library_client import LibraryClient
from mount_harness import ClusterMount
from node_harness import KVCTL

REFUSAL = 'the endpoints belong to different clusters'


class WipedFounder(ClusterTest):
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
        config = self.wiped.config
        config.write_text(config.read_text().replace('start_alone = false', 'start_alone = true'))
        self.wiped.start()

    def closed_port(self):
        bound = self.enterContext(socket.socket())
        bound.bind(('127.0.0.1', 0))
        return f'127.0.0.1:{bound.getsockname()[1]}'

    def silent_port(self):
        listener = self.enterContext(socket.create_server(('127.0.0.1', 0)))
        return f'127.0.0.1:{listener.getsockname()[1]}'

    def config_of(self, endpoints):
        config, pki = self.directory / 'client.toml', self.wiped.pki
        config.write_text(f'endpoints = {json.dumps(endpoints)}\nca = "{pki}/ca.crt"\n'
                          f'cert = "{pki}/root.crt"\nkey = "{pki}/root.key"\n')
        return config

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
        data, config = self.wiped.directory / 'data', self.wiped.config
        shutil.rmtree(data)
        data.mkdir()
        (data / 'stray').touch()
        config.write_text(config.read_text().replace('start_alone = true', 'start_alone = false'))
        self.cluster.nodes[2].start()
        self.wiped.start()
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
