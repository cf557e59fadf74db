# SPDX-License-Identifier: Apache-2.0
"""Watches while nodes die, slots move and the cluster is recovered."""

import contextlib
import shutil
import time

from cluster_harness import metaring
from harness import Worker, main, wait_until
from lifecycle_harness import LifecycleTest
from watch_harness import KvctlWatch, replayed


class WatchFaults(LifecycleTest):
    def watch(self, *arguments):
        return KvctlWatch(self, 'ks', *arguments, *self.connection_options())

    def write(self, number):
        """Every third write spans slots. Each adds one to a counter."""
        change = metaring.Transaction().add(f'counter-{number % 7}', 1)
        if number % 3 == 0:
            change.put(f'key-{number % 20}', str(number)).delete(f'key-{(number + 9) % 20}')
        self.keyspace.transact(change)

    def versions(self):
        return {item.key.decode(): item.version for item in self.keyspace.scan()}

    def start_python_watcher(self):
        """Its events, and the worker that collects them."""
        watcher, events = self.keyspace.watch(), []

        def follow(_):
            events.extend({**each._asdict(), 'key': each.key.decode()} for each in watcher.poll(1))
        return events, Worker(self, 'watcher', follow)

    def test_no_event_is_missed_or_repeated_through_kills_moves_and_a_split(self):
        self.start_cluster(3, ring_size=8)
        self.fill(0)
        steady, resumed = self.watch(), self.watch()
        relayed, follower = self.start_python_watcher()
        writer = Worker(self, 'writer', self.write)
        earlier = []

        def go_on():
            nonlocal resumed
            for _ in range(10):
                writer.goes_on()
            resumed.kill()
            earlier.extend(resumed.events)
            resumed = self.watch('--from', resumed.lines[-1]['cursor'])

        for node, fail, heal in ((self.node(1), 'kill', 'start'), (self.node(2), 'freeze', 'thaw')):
            getattr(node, fail)()
            go_on()
            getattr(node, heal)()
            self.cluster.await_whole()
        self.kvctl('cluster', 'add', self.start_new_node().node_address)
        go_on()
        self.kvctl('cluster', 'remove', 3, '--yes', '--wait')
        go_on()
        self.kvctl('keyspace', 'alter', 'ks', '--replicas', 2, '--wait')
        go_on()
        writer.join()

        wanted = self.versions()
        steady.wait(lambda: replayed(steady.events) == wanted, 'the steady watch has all')
        resumed.wait(lambda: replayed(earlier + resumed.events) == wanted, 'the resumed one has')
        wait_until(lambda: follower.error or replayed(list(relayed)) == wanted, 'the relay has')
        follower.join()
        for events in (steady.events, earlier + resumed.events, relayed):
            self.assertEqual(sum(each['key'].startswith('counter') for each in events), writer.done)
        self.kvctl('cluster', 'verify')

    def test_python_does_not_take_an_outage_for_no_changes(self):
        self.start_cluster(3, ring_size=4)
        self.fill(0)
        self.cluster.await_whole()
        options = {**self.client.connection_options(), 'timeout': 4}
        with metaring.Client(**options) as client:
            watcher = client.watch('ks')
            self.node(1).kill()
            self.node(2).kill()

            def fails(seconds):
                try:
                    self.assertEqual(watcher.poll(seconds), [])
                except (metaring.Unavailable, metaring.DeadlineExceeded):
                    return True
                return False
            wait_until(lambda: fails(0), 'the watcher reports the outage')
            self.assertTrue(fails(1))
            self.node(1).start()
            self.put('k', b'v')

            def has_event():
                with contextlib.suppress(metaring.Unavailable, metaring.DeadlineExceeded):
                    return [event.key for event in watcher.poll(1)] == [b'k']
                return False
            wait_until(has_event, 'the watcher continues')

    def test_a_forced_recovery_invalidates_cursors(self):
        self.start_cluster(3, ring_size=4)
        self.fill(0)
        self.cluster.await_whole()
        before = self.watch()
        self.node(1).kill()
        self.node(2).kill()
        self.kvctl('cluster', 'recover', '--lost', '1,2', '--yes')
        self.assertRegex(before.error()[1], r'cluster recover.*\(trimmed\)')
        after = self.watch()
        self.put('k', b'v')
        self.assertEqual(after.await_events(1)[0]['key'], 'k')

    def test_a_start_from_a_cold_copy_invalidates_only_later_cursors(self):
        self.start_cluster(1, ring_size=4, version=2)
        self.fill(0, placement=metaring.Placement.WHOLE)
        self.client.keyspace_create('spread')
        node, spread = self.node(1), self.client.keyspace('spread')
        of_version_2 = self.keyspace.watch().cursor
        self.kvctl('cluster', 'upgrade', '--yes')
        early = self.keyspace.watch().cursor
        spread.watch()
        node.stop()
        data = node.directory / 'data'
        copy = shutil.copytree(data, self.directory / 'copy')
        node.start()
        self.put('lost', b'v')
        spread.put_many({f'key-{number}': 'lost' for number in range(20)})
        late, late_spread = self.keyspace.watch().cursor, spread.watch().cursor
        node.stop()
        shutil.rmtree(data)
        copy.rename(data)
        node.start()
        self.put('kept', b'v')
        spread.put_many({f'key-{number}': 'kept' for number in range(40)})

        for keyspace, cursor in (self.keyspace, late), (spread, late_spread):
            with self.assertRaisesRegex(metaring.Trimmed, 'history that the cluster has lost'):
                keyspace.watch(cursor=cursor).poll(0)
        self.assertIn('(trimmed)', self.kvctl('watch', 'ks', '--from', late, status=1))
        for cursor in of_version_2, early:
            self.assertEqual([each.key for each in self.keyspace.watch(cursor=cursor).poll(60)],
                             [b'kept'])
        stats = self.client.stats()
        self.assertEqual(stats['metaring_watch_trimmed_total'], 2)
        self.assertGreater(stats['metaring_watch_changes_total'], 0)

    def test_old_changes_are_dropped_and_an_unwatched_keyspace_keeps_none(self):
        self.start_cluster(1, ring_size=2, store={'watch_age_ms': 2000})
        self.fill(0)
        self.client.keyspace_create('idle')
        old, idle = self.keyspace.watch().cursor, self.client.watch('idle').cursor
        self.put('k', b'v')

        def is_trimmed(name, cursor):
            try:
                self.client.watch(name, cursor=cursor)
            except metaring.Trimmed:
                return True
            return False
        wait_until(lambda: is_trimmed('ks', old), 'the change is dropped')
        # Asking counts as watching, so each pause is longer than the one before.
        pauses = iter(range(2, 100, 2))
        wait_until(lambda: time.sleep(next(pauses)) or is_trimmed('idle', idle), 'it has lapsed')

    def test_a_full_store_gives_up_old_changes(self):
        self.start_cluster(1, ring_size=1, store={
            'quota_bytes': '24M', 'reserve_bytes': '8M', 'watch_bytes_max': '1G',
            'overlay_age_ms': 100})
        self.fill(0)
        cursor = self.keyspace.watch().cursor
        rewrite = metaring.Transaction()
        for number in range(20):
            rewrite.put(f'key-{number}', bytes(8000))

        def is_written():
            try:
                return self.keyspace.transact(rewrite).succeeded
            except metaring.NoSpace:
                return False
        for _ in range(80):  # the changes take 25 MB
            wait_until(is_written, 'there is space again')
        self.assertRaises(metaring.Trimmed, self.keyspace.watch, cursor=cursor)

    def test_a_cluster_at_version_1_says_what_to_do(self):
        self.start_cluster(1, ring_size=2, version=1)
        self.fill(0)
        self.assertIn('kvctl cluster upgrade', self.kvctl('watch', 'ks', status=1))
        self.assertRaisesRegex(metaring.Unsupported, 'kvctl cluster upgrade', self.keyspace.watch)
        self.kvctl('cluster', 'upgrade', '--yes')
        watch = self.watch()
        self.put('k', b'v')
        watch.await_events(1)
        self.node(1).stop()


if __name__ == '__main__':
    main()
