# SPDX-License-Identifier: Apache-2.0
"""The cluster version, `kvctl cluster upgrade`, and log entries that a node cannot decode. Older
nodes are imitated on the wire here; soak_rolling_upgrade.py runs the real releases."""

import json
import os
import pty
import socket
import ssl
import struct
import subprocess
import threading

import xxhash

from harness import COMMAND_SECONDS, ClusterTest, main, run, wait_until
from kv_wire import I32, I64, REPLY, UNSUPPORTED, Connection, Refused, frame, tls_context
from node_harness import KVCTL
from upgrade_harness import (HELLO_VERSION, HELLO_VERSION_MAX, MAP_VERSION, Nodes,
                             newest_cluster_version)

CONFLICT, FORMAT_MISMATCH, PERMISSION_DENIED = 19, 27, 4
PEER_VERSION_MAX = 20
SEGMENT_HEADER_BYTES, RECORD_HEADER_BYTES = 4096, 32


class UpgradeTest(ClusterTest):
    def cluster(self, *arguments, count=3, **options):
        nodes = Nodes(self.directory, self.addCleanup, count, **options)
        nodes.init(*arguments)
        return nodes

    def assert_refused(self, code, words, function, *arguments):
        with self.assertRaises(Refused) as caught:
            function(*arguments)
        self.assertEqual(caught.exception.code, code, caught.exception.message)
        self.assertIn(words, caught.exception.message)


def upgrade_at_a_terminal(nodes, answer):
    """kvctl's exit status."""
    keyboard, terminal = pty.openpty()
    try:
        os.write(keyboard, answer)
        return subprocess.run([KVCTL, 'cluster', 'upgrade', *nodes.target], stdin=terminal,
                              capture_output=True, check=False, timeout=COMMAND_SECONDS).returncode
    finally:
        os.close(keyboard)
        os.close(terminal)


def answer_as_old_node(test, node, identity):
    """Answers one `identify` with the node's certificate, without a version. The address."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(node.pki / f'{node.name}.crt', node.pki / f'{node.name}.key')
    listener = socket.create_server(('127.0.0.1', 0))
    listener.settimeout(COMMAND_SECONDS)
    test.addCleanup(listener.close)

    def answer():
        with context.wrap_socket(listener.accept()[0], server_side=True) as connection:
            with connection.makefile('rb') as stream:
                request = stream.read(struct.unpack('>I', stream.read(4))[0])
                seqid, = struct.unpack_from('>i', request, 8 + len('identify'))
                connection.sendall(frame('identify', {0: identity}, seqid, REPLY))
    threading.Thread(target=answer, daemon=True).start()
    return f'127.0.0.1:{listener.getsockname()[1]}'


class ClusterVersion(UpgradeTest):
    def setUp(self):
        super().setUp()
        self.newest = newest_cluster_version()
        self.assertGreaterEqual(self.newest, 2)

    def test_a_new_cluster_starts_at_the_newest_version(self):
        nodes = self.cluster(count=1)
        hello, = nodes.ask_all('hello')
        self.assertEqual((hello[HELLO_VERSION], hello[HELLO_VERSION_MAX]), (self.newest,) * 2)
        self.assertEqual(nodes.map_formats(), [self.newest])
        self.assertIn(f'already at version {self.newest}', nodes.kvctl('cluster', 'upgrade'))
        with nodes[0].connect() as admin:
            self.assert_refused(UNSUPPORTED, 'needs a newer kvnode', admin.call, 'cluster_upgrade',
                                {1: I32(self.newest + 1)})
            self.assertEqual(admin.call('cluster_upgrade', {1: I32(1)}), {1: self.newest})
        with nodes[0].connect('alice') as client:
            self.assert_refused(PERMISSION_DENIED, 'cluster_upgrade', client.call,
                                'cluster_upgrade', {})

    def test_an_upgrade_needs_confirmation_and_reaches_every_node(self):
        nodes = self.cluster('--cluster-version', 1)
        self.assertTrue(all(MAP_VERSION not in each for each in nodes.ask_all('cluster_map')))
        shown = nodes.kvctl('status')
        self.assertIn(
            f'cluster version 1; `kvctl cluster upgrade` raises it to {self.newest}', shown)
        self.assertIn(f'supports cluster version {self.newest}: nodes 1-3\n', shown)
        self.assertIn('pass --yes', nodes.kvctl('cluster', 'upgrade', status=2))
        self.assertEqual(upgrade_at_a_terminal(nodes, b'n\n'), 1)
        self.assertEqual(nodes.map_formats(), [1, 1, 1])

        self.assertEqual(upgrade_at_a_terminal(nodes, b'y\n'), 0)
        self.assertEqual(nodes.map_formats(), [self.newest] * 3)
        status = nodes.status()
        self.assertEqual(status['cluster_version'], self.newest)
        self.assertEqual([node['cluster_version_max'] for node in status['nodes']],
                         [self.newest] * 3)

    def test_a_node_that_is_down_blocks_the_upgrade_unless_it_is_named(self):
        nodes = self.cluster('--cluster-version', 1)
        nodes[2].stop()
        self.assertIn('node 3 is unreachable', nodes.kvctl('cluster', 'upgrade', '--yes', status=1))
        wait_until(lambda: any(node.get('leads_map') for node in nodes.status()['nodes']),
                   'the map has a leader')
        leader = next(node['id'] for node in nodes.status()['nodes'] if node.get('leads_map'))
        with nodes[leader - 1].connect() as admin:  # the node checks, not only kvctl
            self.assert_refused(CONFLICT, 'node 3 is unreachable', admin.call, 'cluster_upgrade',
                                {})
        self.assertIn('no node with id "9"',
                      nodes.kvctl('cluster', 'upgrade', '--yes', '--without', 9, status=2))
        self.assertEqual(nodes.map_formats(), [1, 1, 1])

        done = nodes.kvctl('cluster', 'upgrade', '--yes', '--without', 3, '-o', 'json')
        self.assertEqual(json.loads(done),
                         {'previous_cluster_version': 1, 'cluster_version': self.newest})
        nodes[2].start()
        wait_until(lambda: nodes.map_formats() == [self.newest] * 3, 'node 3 has the new version')

    def test_older_nodes_are_refused_after_the_upgrade(self):
        nodes = self.cluster('--cluster-version', 1, count=2)
        cluster_id = nodes.status()['cluster_id']
        requests = {'heartbeat': {1: cluster_id, 2: I64(2)},
                    'deliver': {1: cluster_id, 2: I64(2), 3: I64(1)},
                    'fetch_map': {1: cluster_id, 2: I64(2)}}
        pki = nodes[0].pki
        context = tls_context(pki / 'ca.crt', pki / 'node-2.crt', pki / 'node-2.key')
        with Connection(nodes[0].node_address, context) as peer:
            for method, request in requests.items():
                peer.call(method, request)
            nodes.kvctl('cluster', 'upgrade', '--yes')
            for method, request in requests.items():
                peer.call(method, {**request, PEER_VERSION_MAX: I32(self.newest)})
            requests['slot_step'] = requests['deliver']
            for method, request in requests.items():
                self.assert_refused(FORMAT_MISMATCH, 'node 2 supports cluster versions up to 1',
                                    peer.call, method, request)

    def test_an_older_node_cannot_be_added(self):
        nodes = self.cluster(count=1)
        address = answer_as_old_node(self, nodes.append(), {
            1: I32(1), 3: I64(2), 4: 'node-2', 5: nodes.ports[1]['clients'], 10: I64(7)})
        self.assertIn('node-2 supports cluster versions up to 1, '
                      f'but the cluster is at version {self.newest}',
                      nodes.kvctl('cluster', 'add', address, status=1))
        self.assertEqual(len(nodes.status()['nodes']), 1)

    def test_a_directory_of_a_later_version_is_refused(self):
        nodes = self.cluster(count=1)
        nodes[0].stop()
        path = nodes[0].directory / 'data/MAP'
        path.write_bytes(bytes([self.newest + 1]) + path.read_bytes()[1:])
        self.assertIn('run a newer kvnode', nodes[0].refuse())


def toggle_codec(data, value):
    """Gives the logged put of `value` a codec that no release knows, or takes that back. The
    record gets a valid checksum, so it is what a newer release might write, not damage."""
    needle = bytes([len(value)]) + value
    changed = 0
    for segment in data.glob('log/*.log'):
        raw = bytearray(segment.read_bytes())
        found = raw.find(needle)
        while found >= 0:
            at = end = SEGMENT_HEADER_BYTES
            while end <= found:
                at = end
                end += (RECORD_HEADER_BYTES + struct.unpack_from('<I', raw, at + 16)[0] + 7) & ~7
            raw[found - 1] ^= 0x0c
            struct.pack_into('<Q', raw, at, xxhash.xxh3_64_intdigest(bytes(raw[at + 8:end])))
            changed += 1
            found = raw.find(needle, end)
        segment.write_bytes(raw)
    assert changed, 'the log does not have the value'


class UndecodableEntry(UpgradeTest):
    def test_the_replica_stops_and_the_others_go_on(self):
        nodes = self.cluster(store={'overlay_age_ms': 600_000})
        nodes.kvctl('keyspace', 'create', 'ks', '--placement', 'whole')
        nodes.kvctl('put', 'ks', 'key', 'from-the-future')
        # Restarted nodes compare their last committed commands, and would find the edit below.
        for _ in range(2):
            nodes.await_settled()
            nodes.kvctl('put', 'ks', 'padding', 'value')
        nodes.await_settled()
        nodes[2].kill()
        toggle_codec(nodes[2].directory / 'data', b'from-the-future')
        nodes[2].start()
        nodes.kvctl('put', 'ks', 'later', 'value')

        wait_until(lambda: nodes.status()['nodes'][2].get('stopped'), 'the replica has stopped')
        self.assertEqual([node['stopped'] for node in nodes.status()['nodes']], [0, 0, 1])
        for command in ('status', 'doctor'):
            self.assertRegex(nodes.kvctl(command, status=1),
                             'node-3 has stopped 1 replica; .*cannot decode committed entry')
        nodes.kvctl('put', 'ks', 'meanwhile', 'value')
        self.assertEqual(nodes.kvctl('get', 'ks', 'key').strip(), 'from-the-future')

        # A release that understands the entry applies it, and everything after it.
        nodes[2].stop()
        toggle_codec(nodes[2].directory / 'data', b'from-the-future')
        nodes[2].start()
        nodes.await_settled()
        self.assertEqual(nodes.status()['nodes'][2]['stopped'], 0)
        stale = {1: 'ks', 4: I32(3)}
        with nodes[2].connect() as client:
            wait_until(lambda: client.call('get', {1: stale, 2: 'meanwhile'}), 'it has caught up')
            self.assertEqual(client.call('get', {1: stale, 2: 'key'})[1][1], b'from-the-future')

    def test_an_embedded_store_does_not_open_and_loses_nothing(self):
        mount = self.mount()
        (mount.path / 'file').touch()
        mount.remount()
        with open(mount.path / 'file', 'wb') as file:
            file.write(b'from-the-future')
            file.flush()
            os.fsync(file.fileno())
        mount.kill()
        if b'from-the-future' in (mount.data / 'data.mdb').read_bytes():
            self.skipTest('the store was flushed before the kill')
        toggle_codec(mount.data, b'from-the-future')
        read = [KVCTL, 'fs', 'cat', 'default', '/file', '-e', mount.source]
        self.assertIn('a newer release may have written it', run(*read, status=1))
        toggle_codec(mount.data, b'from-the-future')
        self.assertIn('from-the-future', run(*read))


if __name__ == '__main__':
    main()
