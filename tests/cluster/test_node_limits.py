# SPDX-License-Identifier: Apache-2.0
"""A node that is starting, that is short of file descriptors, or that is on a nearly full disk."""

import contextlib
import os
import pathlib
import resource
import threading

from harness import ClusterTest, main, needs, needs_root, run, wait_until
from kv_wire import NO_SPACE, UNAVAILABLE, Connection, Refused
from node_harness import NodeTest
from upgrade_harness import Nodes

MIB = 1 << 20
UNKNOWN_OUTCOME = 24


def when_available(node, context, call):
    """The first answer of the node other than "unavailable", asking as fast as possible."""
    answers = []

    def ask():
        try:
            with Connection(node.address, context) as connection:
                while not answers:
                    try:
                        answers.append(call(connection))
                    except Refused as refused:
                        if refused.code != UNAVAILABLE:
                            answers.append(refused)
        except OSError:
            pass  # it does not listen yet
        return answers
    wait_until(ask, 'the node answers')
    return answers[0]


def keyspace_names(connection):
    return [keyspace[1] for keyspace in connection.call('keyspace_list', {})[1]]


class Starting(ClusterTest):
    def first_answers(self, node):
        """Starts the node while three clients ask."""
        calls = {'list': ('root', keyspace_names),
                 'get': ('root', lambda connection: connection.call(
                     'slot_status', {1: {1: 'ks'}}) and 'found'),
                 'grant': ('alice', lambda connection: connection.call(
                     'slot_status', {1: {1: 'ks'}}) and 'allowed')}
        answers = {}

        def ask(name, context, call):
            answers[name] = when_available(node, context, call)
        threads = [threading.Thread(target=ask, args=(name, node.context(who), call))
                   for name, (who, call) in calls.items()]
        for thread in threads:
            thread.start()
        node.start()
        for thread in threads:
            thread.join()
        return answers

    def create_keyspace(self, nodes):
        nodes.kvctl('keyspace', 'create', 'ks')
        nodes.kvctl('grant', 'set', 'alice', 'ks', 'read')

    def test_a_restarting_node_does_not_deny_what_it_has(self):
        nodes = Nodes(self.directory, self.addCleanup, count=1)
        nodes.init(ring_size=1024)  # so that a start takes a while
        self.create_keyspace(nodes)
        for _ in range(5):
            nodes[0].kill()
            self.assertEqual(self.first_answers(nodes[0]),
                             {'list': [b'ks'], 'get': 'found', 'grant': 'allowed'})

    def test_a_restarting_node_does_not_deny_what_was_created_while_it_was_down(self):
        nodes = Nodes(self.directory, self.addCleanup)
        nodes.init()
        nodes[2].stop()
        self.create_keyspace(nodes)
        self.assertEqual(self.first_answers(nodes[2]),
                         {'list': [b'ks'], 'get': 'found', 'grant': 'allowed'})

        for node in nodes.all:  # without a majority it answers from its own map in the end
            node.kill()
        self.assertEqual(self.first_answers(nodes[2])['list'], [b'ks'])

    def test_a_node_without_a_majority_denies_nothing_and_serves_what_it_knows(self):
        nodes = Nodes(self.directory, self.addCleanup)
        nodes.init()
        nodes.kvctl('keyspace', 'create', 'old', '--mode', 'eventual', '--consistency', 'one')
        nodes[2].stop()
        self.create_keyspace(nodes)
        for node in nodes.all:
            node.kill()
        alone = nodes[2].start()
        self.assertEqual(when_available(alone, alone.context('root'), keyspace_names), [b'old'])
        with alone.connect() as connection, self.assertRaises(Refused) as caught:
            connection.call('keyspace_list', {1: False})  # accept_unconfirmed
        self.assertEqual(caught.exception.code, UNAVAILABLE)
        for who in ('root', 'alice'):
            with alone.connect(who) as connection, self.assertRaises(Refused) as caught:
                connection.get('ks', 'key')
            self.assertEqual(caught.exception.code, UNAVAILABLE, caught.exception.message)
        hasty = self.directory / 'hasty.toml'
        hasty.write_text('deadline_ms = 2000\n')
        said = nodes.kvctl('--config', hasty, 'keyspace', 'show', 'ks', status=1)
        self.assertRegex(said, 'unavailable|deadline_exceeded')
        nodes.kvctl('put', 'old', 'key', 'value')

        nodes[0].start()
        nodes.kvctl('keyspace', 'show', 'ks')
        for node in (nodes[0], alone):
            refused = when_available(node, node.context('root'), lambda to: to.get('none', 'key'))
            self.assertIn('does not exist', refused.message)

    def test_a_node_without_a_cluster_does_not_answer_for_one(self):
        nodes = Nodes(self.directory, self.addCleanup, count=1)
        nodes.start()
        for who, method, request in (('root', 'keyspace_list', {}), ('root', 'grant_list', {}),
                                     ('alice', 'get', {1: {1: 'ks'}})):
            with nodes[0].connect(who) as connection, self.assertRaises(Refused) as caught:
                connection.call(method, request)
            self.assertEqual(caught.exception.code, UNAVAILABLE, method)

    def test_the_start_time_does_not_change(self):
        nodes = Nodes(self.directory, self.addCleanup, count=1)
        nodes.start()
        with nodes[0].connect() as connection:
            times = {connection.stats()['process_start_time_microseconds'] for _ in range(50)}
        self.assertEqual(len(times), 1)


class FileDescriptors(NodeTest):
    def limited(self, node, limits):
        node.program = ['prlimit', f'--nofile={limits}', *node.program]
        return node

    def test_the_soft_limit_is_raised(self):
        node = self.limited(self.node(), '200:1000').start()
        self.assertEqual(resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE), (1000, 1000))

    def test_a_limit_that_is_too_low_is_refused(self):
        self.assertIn('the open file limit is 64', self.limited(self.node(), '64:64').refuse())

    def test_idle_clients_leave_descriptors_for_the_log_and_for_peers(self):
        nodes = Nodes(self.directory, self.addCleanup, count=2, commit_log={'segment_bytes': '4M'})
        node = self.limited(nodes[0], '256:256')
        nodes.init()
        self.assertIn('the open file limit of 256 allows only', node.said())
        nodes.kvctl('keyspace', 'create', 'ks', '--placement', 'whole', '--replicas', 2)
        context = node.context()
        with contextlib.ExitStack() as stack:
            writers = [stack.enter_context(node.connect())]
            refused = 0
            for address in [node.address] * 260 + [node.node_address] * 60:
                try:
                    stack.enter_context(Connection(address, context)).health()
                except Refused:
                    pass  # connected to the peers' listener, which serves no clients
                except OSError:
                    refused += 1
            self.assertGreater(refused, 0)
            self.assertLess(writers[0].stats()['process_open_fds'], 200)
            # Each write needs both nodes: the peer must connect again, and the log must grow.
            nodes[1].kill()
            writers.append(stack.enter_context(nodes[1].start().connect()))
            for number in range(12):
                wait_until(lambda key=str(number): self.put_at_leader(writers, key), 'it is stored')
            self.assertIsNone(node.process.poll(), node.said())
        wait_until(lambda: self.connects(node), 'clients are accepted again')

    def put_at_leader(self, connections, key):
        for connection in connections:
            try:
                return connection.put('ks', key, bytes(MIB))
            except Refused as refused:
                self.assertIn(refused.code, (UNAVAILABLE, UNKNOWN_OUTCOME), refused.message)
        return None

    def connects(self, node):
        try:
            with node.connect() as connection:
                return connection.health()
        except OSError:
            return False


@needs_root
class NearlyFullDisk(NodeTest):
    def mount_disk(self, kind, size):
        if kind not in pathlib.Path('/proc/filesystems').read_text().split():
            self.skipTest(f'the kernel has no {kind}')
        image, disk = self.directory / 'image', self.directory / 'disk'
        image.touch()
        os.truncate(image, size)
        run(f'mkfs.{kind}', '-q', image)
        disk.mkdir()
        run('mount', '-o', 'loop', image, disk)
        self.addCleanup(run, 'umount', '-l', disk, status=None)
        return disk

    def node_on(self, disk):
        node = self.node()
        node.configure(node={'data_directory': disk / 'data'}, store={'reserve_bytes': '16M'},
                       commit_log={'segment_bytes': '4M'})
        with node.start().connect() as client:
            client.create('ks')
        return node

    def leave_free(self, disk, size):
        os.sync()
        status = os.statvfs(disk)
        with open(disk / 'filler', 'wb') as file:
            os.posix_fallocate(file.fileno(), 0, status.f_bavail * status.f_frsize - size)
        os.sync()

    @needs('mkfs.xfs')
    def test_xfs_with_less_free_space_than_the_store_takes(self):
        disk = self.mount_disk('xfs', 400 * MIB)
        node = self.node_on(disk)
        with node.connect() as client:
            for number in range(4400):  # too small for value files
                client.put('ks', f'key-{number}', bytes([number % 256]) * 16_000)
        node.stop()
        self.assertGreater((disk / 'data/data.mdb').stat().st_size, 64 * MIB)
        self.leave_free(disk, 40 * MIB)
        with node.start().connect() as client:
            client.put('ks', 'after', 'the restart')
            self.assertEqual(client.get('ks', 'key-63'), bytes([63]) * 16_000)

    @needs('mkfs.btrfs')
    def test_btrfs_that_is_filled_with_large_values_can_be_emptied(self):
        disk = self.mount_disk('btrfs', 400 * MIB)
        node = self.node()
        node.configure(node={'data_directory': disk / 'data'})
        with node.start().connect() as client:
            client.create('ks')
            with self.assertRaises(Refused) as caught:
                for count in range(2000):
                    client.put('ks', f'key-{count}', os.urandom(MIB // 4))
            self.assertEqual(caught.exception.code, NO_SPACE)
            for number in range(count):
                client.delete('ks', f'key-{number}')
            wait_until(lambda: client.health() == 1, 'the disk has room again')
            client.put('ks', 'key', os.urandom(MIB))
        self.assertNotIn('cannot flush', node.said())

    @needs('mkfs.btrfs')
    def test_btrfs_refuses_writes_while_there_is_room_to_flush(self):
        """Preallocation does not help a filesystem that copies on write: free space must stay."""
        disk = self.mount_disk('btrfs', 400 * MIB)
        node = self.node_on(disk)
        self.leave_free(disk, 8 * MIB)
        node.stop()
        with node.start().connect() as client:
            with self.assertRaises(Refused) as caught:
                client.put('ks', 'key', 'value')
            self.assertEqual(caught.exception.code, NO_SPACE)
            (disk / 'filler').unlink()
            os.sync()
            wait_until(lambda: client.health() == 1, 'the disk has room again')
            client.put('ks', 'key', 'value')


if __name__ == '__main__':
    main()
