# SPDX-License-Identifier: Apache-2.0
"""Three kvnodes, each on a small disk of its own, that fills up or hangs (root only). What no
majority can store is refused as NO_SPACE, the rest goes on, and all of it heals without a
restart."""

import itertools
import os
import shutil
import subprocess
import time

from cluster_harness import LEADERS, REPLICAS, Cluster, metaring
from harness import ClusterTest, main, needs_root, run, wait_until
from kv_wire import PERMISSION_DENIED, Refused
from node_harness import KVCTL
from test_full import Filling, mount_image

VALUE = b'x' * 200_000
DISK_BYTES = 320 << 20
MOVING = 30  # a field of NodeStatusReply
KEYS = 64  # more than slots, so that every node leads some


class SmallDisks(Filling, ClusterTest):
    SIZES = (DISK_BYTES,) * 3

    def setUp(self):
        super().setUp()
        self.disks = [mount_image(self, f'disk-{number}', size)
                      for number, size in enumerate(self.SIZES, 1)]
        self.cluster = Cluster(self, data=[disk / 'data' for disk in self.disks],
                               commit_log={'segment_bytes': '4M'})
        self.client = self.cluster.client()
        self.addCleanup(self.client.close)
        self.client.keyspace_create('ks')
        self.cluster.await_whole()
        self.keyspace = self.client.keyspace('ks')
        for number in range(KEYS):
            self.keyspace.put(f'old-{number}', VALUE)

    def put_all(self, prefix):
        """How many of the keys were stored; any other refusal than NO_SPACE is a failure."""
        stored = 0
        for number in range(KEYS):
            try:
                self.keyspace.put(f'{prefix}-{number}', VALUE)
                stored += 1
            except metaring.NoSpace:
                pass
        return stored

    def take_last_blocks(self, disk, name):
        """Large writes leave a few blocks, and the node frees an unfinished spare segment."""
        run('sync', '-f', disk)
        run('dd', 'if=/dev/zero', f'of={disk}/{name}', 'bs=1k', 'oflag=sync', status=None)

    def assert_old_is_there(self):
        for number in range(KEYS):
            self.assertEqual(self.keyspace.get(f'old-{number}'), VALUE)

    def assert_heals(self):
        wait_until(lambda: self.put_all('again') == KEYS, 'everything can be written again')
        self.cluster.await_whole()
        self.assert_old_is_there()
        for node in self.cluster.nodes:
            self.assertIsNone(node.process.poll(), node.said()[-2000:])


@needs_root
class OneFullDisk(SmallDisks):
    # The others keep their logs for the full node, and must not fill up with them.
    SIZES = (DISK_BYTES, 4 * DISK_BYTES, 4 * DISK_BYTES)

    def test_one_disk_is_full(self):
        """Of a node that leads, and then only follows; it is given more than its reserves take."""
        full = self.cluster.nodes[0]
        wait_until(lambda: self.cluster.status(full)[LEADERS] > 0, 'it leads')
        ballast = self.fill_with_ballast(self.disks[0])
        # The log reuses its segments, so only new keys use up the reserves.
        for prefix in ('new', 'more', 'yet-more', 'last'):
            wait_until(lambda: self.put_all(prefix) == KEYS, 'the two others take everything')
        rounds = itertools.count()

        def leads_nothing():
            # Overwrites alone would free as much space as they take.
            stored = self.put_all(f'extra-{min(next(rounds), 3)}')
            return stored and self.cluster.status(full)[LEADERS] == 0
        wait_until(leads_nothing, 'it leads nothing')
        self.assertEqual(self.put_all('new'), KEYS)
        for number in range(KEYS):
            self.assertTrue(self.keyspace.delete(f'new-{number}'))
        self.assert_old_is_there()
        ballast.unlink()
        self.assert_heals()
        wait_until(lambda: self.cluster.status(full)[LEADERS] > 0, 'it leads again')

    def test_a_node_that_cannot_reach_the_deletes_is_rebuilt_on_an_empty_directory(self):
        full = self.cluster.nodes[0]
        prefixes = [f'new{number}' for number in range(32)]  # more than its disk holds
        for prefix in prefixes:
            wait_until(lambda: self.put_all(prefix) == KEYS, 'the two others take everything')
        full.await_said('cannot flush')
        self.assertNotIn('Input/output error', full.said())
        self.keyspace.delete_many(f'{prefix}-{key}' for prefix in prefixes for key in range(KEYS))
        full.stop()
        shutil.rmtree(self.disks[0] / 'data')
        full.start()
        self.cluster.await_whole()
        self.assert_old_is_there()


@needs_root
class FullDisks(SmallDisks):
    def test_the_directory_of_the_log_cannot_grow(self):
        """Starting or recycling a segment renames a file, which can need a new block."""
        ballast = self.fill_with_ballast(self.disks[0])
        log = self.disks[0] / 'data/log'
        segments = set(log.glob('*.log'))
        with self.assertRaises(OSError):
            for number in range(10_000):
                (self.disks[0] / f'block{number}').write_bytes(b'x')
        with self.assertRaises(OSError):
            for number in range(10_000):
                (log / f'{number:020}').touch()
        self.put_all('new')
        self.assertNotEqual(set(log.glob('*.log')), segments)
        ballast.unlink()
        self.assert_heals()

    def test_keyspaces_and_grants_change_also_where_the_disk_is_full(self):
        full = self.cluster.nodes[2]
        self.client.grant_set('alice', 'ks', metaring.Access.READ)
        ballast = self.fill_with_ballast(self.disks[2])
        attempts = itertools.count()

        def cannot_save():
            name = f'rest-{next(attempts)}'
            # As if another writer had taken the space that is reserved for the map.
            (self.disks[2] / 'data/MAP.new').unlink(missing_ok=True)
            self.take_last_blocks(self.disks[2], name)
            self.client.grant_set(name, 'ks', metaring.Access.READ)
            return 'cannot save the cluster map' in full.said()
        wait_until(cannot_save, 'the node cannot save the cluster map')
        saved = self.disks[2] / 'data/MAP'
        before = saved.read_bytes()
        failures = full.said().count('cannot save the cluster map')
        self.client.keyspace_create('new')
        self.client.grant_set('alice', 'ks', None)
        full.await_said('cannot save the cluster map', failures + 1)
        with full.connect('alice') as alice, self.assertRaises(Refused) as raised:
            alice.call('get', {1: {1: 'ks'}, 2: 'old-0'})
        self.assertEqual(raised.exception.code, PERMISSION_DENIED)
        for number in range(KEYS):
            self.assertIsNone(self.client.get('new', f'key-{number}'))
        ballast.unlink()
        wait_until(lambda: saved.read_bytes() != before, 'the map is saved')

    def fill_completely(self, name):
        for disk in self.disks:
            self.take_last_blocks(disk, name)

    def set_weight(self, weight, deadline_ms, status=0):
        pki, config = self.cluster.nodes[0].pki, self.directory / 'kvctl.toml'
        config.write_text(f'deadline_ms = {deadline_ms}\n')
        return run(KVCTL, '--config', config, 'cluster', 'set-node', 1, '--weight', weight, '--yes',
                   '-e', self.cluster.endpoints, '--ca', pki / 'ca.crt',
                   '--cert', pki / 'root.crt', '--key', pki / 'root.key', status=status)

    def test_a_change_of_the_nodes_does_not_hold_up_a_drop(self):
        for disk in self.disks:
            self.fill_with_ballast(disk)
        for weight in (90, 80, 70):
            self.fill_completely(f'rest-{weight}')
            self.set_weight(weight, deadline_ms=60_000)
        self.fill_completely('rest')
        self.client.keyspace_drop('ks')
        self.assertEqual(self.client.keyspace_list(), [])

    def test_a_change_of_the_nodes_that_times_out_says_that_it_can_take_effect(self):
        for disk in self.disks:
            (disk / 'data/MAP.new').unlink(missing_ok=True)
            (disk / 'data/MAP.new').mkdir()  # so that no map can be saved
        self.assertRegex(self.set_weight(50, deadline_ms=5_000, status=1),
                         'may have been applied|the change is committed')

    def test_all_disks_are_full(self):
        ballasts = [self.fill_with_ballast(disk) for disk in self.disks]
        attempts = itertools.count()

        def is_read_only():
            # Writes are also refused until the followers have trimmed their logs.
            if self.put_all(f'new-{next(attempts)}') > 0:
                return False
            health = self.client.health_check()
            return not health and health.readable and 'full' in health.data_message
        wait_until(is_read_only, 'every write is refused and the health check says so')
        self.assert_old_is_there()
        # Deletes go on.
        for number in range(KEYS // 2, KEYS):
            self.assertTrue(self.keyspace.delete(f'old-{number}'))
        for number in range(KEYS // 2, KEYS):
            self.assertIsNone(self.keyspace.get(f'old-{number}'))
        for ballast in ballasts:
            ballast.unlink()
        for number in range(KEYS // 2, KEYS):
            wait_until(lambda key=f'old-{number}': self.can_put(key), 'there is room again')
        self.assert_heals()

    def can_put(self, key):
        try:
            self.keyspace.put(key, VALUE)
            return True
        except metaring.NoSpace:
            return False


@needs_root
class TwoFullDisks(SmallDisks):
    SIZES = (DISK_BYTES, DISK_BYTES, 4 * DISK_BYTES, 4 * DISK_BYTES)

    def test_a_new_node_gets_its_replicas(self):
        """The full nodes cannot spool Raft snapshots, so the third must lead."""
        for disk in self.disks[:2]:
            self.fill_with_ballast(disk)
        rounds = itertools.count()
        wait_until(lambda: self.put_all(f'new-{next(rounds)}') == 0, 'a majority is full')
        self.cluster.add(self.cluster.start_node(self))

        def has_moved():
            for disk in self.disks[:2]:
                self.take_last_blocks(disk, f'rest-{next(rounds)}')
            statuses = [self.cluster.status(node) for node in self.cluster.nodes]
            return statuses[3][REPLICAS] > 1 and not any(each.get(MOVING) for each in statuses)
        began = time.monotonic()
        wait_until(has_moved, 'no replica is moving any more')
        self.assert_old_is_there()
        for node in self.cluster.nodes[:2]:
            self.assertLess(node.said().count('aborted sending a snapshot'),
                            20 + 4 * (time.monotonic() - began))


@needs_root
class CopiesForACheckpoint(Filling, ClusterTest):
    """Cluster version 2 has no value files, so a checkpoint copies each value that is deleted."""

    def start(self, count, ring_size):
        self.disks = [mount_image(self, f'disk-{number}', DISK_BYTES) for number in range(count)]
        data = [disk / 'data' for disk in self.disks]
        self.cluster = Cluster(self, count=count, data=data, ring_size=ring_size, version=2,
                               store={'reserve_bytes': '4M', 'overlay_age_ms': 100},
                               commit_log={'segment_bytes': '4M'})
        client = self.cluster.client()
        self.addCleanup(client.close)
        client.keyspace_create('ks')
        self.cluster.await_whole()
        self.keyspace = client.keyspace('ks')
        self.keys = []
        for _ in range(250):
            self.assertTrue(self.put_another())

    def put_another(self):
        self.keys.append(f'key-{len(self.keys)}')
        try:
            return self.keyspace.put(self.keys[-1], VALUE)
        except metaring.NoSpace:
            return False

    def store(self, name):
        with self.cluster.nodes[0].connect() as connection:
            return connection.stats()[f'metaring_store_{name}']

    def delete_all(self):
        transaction = metaring.Transaction()
        for key in self.keys:
            transaction.delete(key)
        self.keyspace.transact(transaction)

    def assert_deletes_free_space(self):
        with self.keyspace.checkpoint() as held:
            self.delete_all()
            wait_until(lambda: self.store('used_bytes') < 15 << 20, 'the deletes are flushed')
            self.assertRaisesRegex(metaring.NotFound, 'full', lambda: list(held.scan()))
        self.assertNotIn('cannot flush', self.cluster.nodes[0].said())

    def test_they_are_made_if_they_fit(self):
        self.start(1, 1)
        with self.keyspace.checkpoint() as held:
            self.delete_all()
            self.assertEqual(len(list(held.scan())), len(self.keys))

    def test_a_full_disk_drops_the_checkpoint(self):
        self.start(1, 1)
        self.fill_with_ballast(self.disks[0])
        self.assert_deletes_free_space()

    def test_full_followers_drop_the_checkpoint_of_several_slots(self):
        self.start(3, 4)
        wait_until(lambda: self.cluster.status(self.cluster.nodes[2])[LEADERS] > 0, 'it leads')
        for disk in self.disks[:2]:
            self.fill_with_ballast(disk)
        wait_until(lambda: not any([self.put_another() for _ in range(20)]) and self.store('full'),
                   'each leader knows that a majority is full')
        self.assert_deletes_free_space()


@needs_root
class CopiesForASnapshot(Filling, ClusterTest):
    """The followers cannot create value files, as on a full disk. So they have the values in
    data.mdb and would have to copy them, while the leader would only copy references."""

    def test_a_leader_refuses_deletes_that_its_full_followers_cannot_keep(self):
        disks = [mount_image(self, f'disk-{number}', DISK_BYTES) for number in range(3)]
        self.cluster = Cluster(self, data=[disk / 'data' for disk in disks], ring_size=4,
                               store={'reserve_bytes': '4M', 'overlay_age_ms': 100},
                               commit_log={'segment_bytes': '4M'})
        client = self.cluster.client()
        self.addCleanup(client.close)
        client.keyspace_create('ks', placement=metaring.Placement.WHOLE)
        self.cluster.await_whole()
        self.keyspace = client.keyspace('ks')
        leader = self.slot_status()[2][0]
        wait_until(lambda: self.slot_status().get(4) == leader, 'the preferred node leads')
        del disks[leader - 1]
        for disk in disks:
            (disk / 'data/values').mkdir(exist_ok=True)
            run('chattr', '+i', disk / 'data/values')
        everything = metaring.Transaction()
        for number in range(250):
            self.keyspace.put(f'key-{number}', VALUE)
            everything.delete(f'key-{number}')
        client.snapshot_create('ks', 'held')
        for disk in disks:
            self.fill_with_ballast(disk)
        fillers = (metaring.Transaction().put(f'new-{each}', VALUE) for each in itertools.count())
        wait_until(lambda: not any([self.is_applied(next(fillers)) for _ in range(20)]),
                   'the leader knows that the others are full')
        with self.assertRaisesRegex(metaring.NoSpace, 'kvctl snapshot delete'):
            self.keyspace.transact(everything)
        client.snapshot_delete('ks', 'held')
        wait_until(lambda: self.is_applied(everything), 'nothing keeps the values')
        self.assertIsNone(self.keyspace.get('key-0'))

    def slot_status(self):
        with self.cluster.nodes[0].connect() as connection:
            return connection.call('slot_status', {1: {1: 'ks'}})

    def is_applied(self, transaction):
        try:
            return self.keyspace.transact(transaction).succeeded
        except metaring.NoSpace:
            return False


@needs_root
class HangingDisks(ClusterTest):
    def test_the_others_go_on(self):
        """A disk hangs while the filesystem that has its image is frozen."""
        below = mount_image(self, 'below', 2 * DISK_BYTES)
        disk = mount_image(self, 'below/disk', DISK_BYTES)
        cluster = Cluster(self, data=[disk / 'data', self.directory / '2', self.directory / '3'])
        keys = [f'key-{number}' for number in range(KEYS)]
        with cluster.client() as client:
            client.keyspace_create('ks')
            cluster.await_whole()
            run('fsfreeze', '--freeze', below)
            try:
                for key in keys:
                    client.put('ks', key, 'meanwhile')
            finally:
                run('fsfreeze', '--unfreeze', below)
            cluster.await_whole()
            cluster.nodes[1].kill()
            self.assertEqual({client.get('ks', key) for key in keys}, {b'meanwhile'})


class FullStores(ClusterTest):
    def test_a_backup_that_has_no_room(self):
        """It waits for its reader while the records that it keeps fill the stores."""
        cluster = Cluster(self, store={'quota_bytes': '64M', 'reserve_bytes': '8M'})
        with cluster.client() as client:
            client.keyspace_create('ks')
            cluster.await_whole()
            keyspace = client.keyspace('ks')

            def put_all(prefix):
                for number in range(KEYS):  # more than a pipe can have, however it is packed
                    keyspace.put(f'{prefix}-{number}', os.urandom(len(VALUE)))
            put_all('old')
            command = [KVCTL, 'backup', '--keyspace', 'ks', '-', '-e', cluster.endpoints]
            for option, file in (('--ca', 'ca.crt'), ('--cert', 'root.crt'), ('--key', 'root.key')):
                command += [option, cluster.nodes[0].pki / file]
            with subprocess.Popen(command, stdout=subprocess.PIPE,
                                  stderr=subprocess.PIPE) as backup:
                self.assertEqual(len(backup.stdout.read(1000)), 1000)
                put_all('old')
                with self.assertRaises(metaring.NoSpace):
                    for attempt in range(100):
                        put_all(f'new-{attempt}')
                wait_until(lambda: any('dropped unused checkpoints' in node.said()
                                       for node in cluster.nodes), 'a full one ends it everywhere')
                _, said = backup.communicate(timeout=120)
            self.assertEqual(backup.returncode, 1)
            self.assertIn(b"cancelled because a node's store is full", said)

    def test_a_full_cluster_is_backed_up_and_freed_of_its_history(self):
        cluster = Cluster(self, store={'quota_bytes': '16M', 'reserve_bytes': '4M',
                                       'overlay_age_ms': 100})
        client = cluster.client()
        self.addCleanup(client.close)
        client.keyspace_create('ks', keep_versions=2)
        cluster.await_whole()
        keyspace, pki = client.keyspace('ks'), cluster.nodes[0].pki

        def kvctl(*arguments, **options):
            return run(KVCTL, *arguments, '-e', cluster.endpoints, '--ca', pki / 'ca.crt',
                       '--cert', pki / 'root.crt', '--key', pki / 'root.key', **options)

        def is_stored(key):
            try:
                return keyspace.put(key, os.urandom(len(VALUE)))
            except metaring.NoSpace:
                return False
        numbers = itertools.count()
        wait_until(lambda: not any([is_stored(f'key-{next(numbers)}') for _ in range(20)]),
                   'the cluster is full')
        keys = [item.key for item in keyspace.scan(keys_only=True)]
        with keyspace.checkpoint() as held:
            self.assertIn(f'{len(keys)} records saved',
                          kvctl('backup', '--keyspace', 'ks', self.directory / 'backup'))
            keyspace.delete_many(keys)
            self.assertRaisesRegex(metaring.NoSpace, 'keeps history.*alter ks --keep-for 1s',
                                   keyspace.put, 'more', VALUE)
            self.assertIn('kvctl keyspace alter ks --keep-for 1s', kvctl('doctor', status=1))
            kvctl('keyspace', 'alter', 'ks', '--keep-for', '1s')
            wait_until(lambda: all(is_stored(key) for key in keys[:10]), 'there is space again')
            self.assertRaises(metaring.NotFound, lambda: list(held.scan()))


if __name__ == '__main__':
    main()
