# SPDX-License-Identifier: Apache-2.0
"""A stored key changes, and its page stays readable. No scrub runs, so a read must notice."""

import contextlib
import errno
import os
from pathlib import Path

from eventual_harness import ALL, ONE, EventualTest, target
from harness import ClusterTest, main, run, wait_until
from kv_wire import I32, Refused
from node_harness import KVCTL
from repair_harness import RepairTest, data_of, set_aside
from test_damage import find_all, flip

KEY = b'key-20-victim'
RECORDS = {KEY: b'precious', **{b'key-%d' % number: b'other' for number in range(40)}}
NO_SCRUB = {'scrub_interval_seconds': 0}
STALE = I32(3)  # ReadMode


def change_key(directory: Path, key: bytes = KEY) -> None:
    offsets = find_all(directory / 'data.mdb', key)
    assert offsets
    for offset in offsets:
        flip(directory / 'data.mdb', offset + len(key) - 1)


class Strong(RepairTest):
    def damage(self, count: int) -> None:
        self.start_cluster(count, store=NO_SCRUB)
        for key, value in RECORDS.items():
            self.keyspace.put(key, value)
        self.node = self.nodes[0]
        self.await_flushed(self.node, KEY)
        self.node.stop()
        change_key(data_of(self.node))
        self.node.start()

    def is_readable(self) -> bool:
        with contextlib.suppress(Refused, OSError), self.node.connect() as client:
            reply = client.call('get', {1: {1: 'ks', 4: STALE}, 2: KEY})
            self.assertEqual(reply.get(1, {}).get(1), RECORDS[KEY])
            return True
        return False

    def test_one_of_three_replicas_is_rebuilt(self) -> None:
        self.damage(3)
        wait_until(self.is_readable, 'the node has the key again')
        self.assertTrue(set_aside(self.node))
        self.await_healthy()
        self.await_verified()

    def test_the_only_replica_stops_until_the_loss_is_accepted(self) -> None:
        self.damage(1)
        wait_until(lambda: self.is_readable() or 'there is no other replica' in self.node.said(),
                   'the replica has stopped')
        self.assertFalse(self.is_readable())
        wait_until(lambda: 'damage' in self.findings(), 'doctor reports the damage')
        self.kvctl('cluster', 'resolve', '--keep', 1, '--yes')
        self.await_healthy()
        self.assertEqual([key for key in RECORDS if self.keyspace.get(key) is None], [KEY])


class Eventual(EventualTest):
    def damage(self, count: int) -> None:
        self.start(count, store=NO_SCRUB)
        self.create('paths', '--replicas', str(count))
        self.write(1, 'paths', RECORDS, ALL)
        self.node(1).stop()
        change_key(data_of(self.node(1)) / 'eventual')
        self.node(1).start()
        wait_until(lambda: self.is_readable(KEY) or set_aside(self.node(1)), 'the file is replaced')

    def is_readable(self, key: bytes) -> bool:
        with contextlib.suppress(Refused, OSError), self.node(1).connect() as client:
            reply = client.call('get', {1: target('paths', ONE), 2: key})
            self.assertEqual(reply.get(1, {}).get(1), RECORDS[key])
            return True
        return False

    def test_one_of_three_replicas_is_refilled(self) -> None:
        self.damage(3)
        wait_until(lambda: self.is_readable(KEY), 'the key is readable')
        self.await_agreement(1, 'paths', [KEY])
        self.assertEqual(self.read(1, 'paths', ONE), RECORDS)

    def test_the_only_replica_serves_only_its_other_slots(self) -> None:
        self.damage(1)
        wait_until(lambda: any(map(self.is_readable, RECORDS)), 'the other slots are served')
        self.assertFalse(self.is_readable(KEY))


class Embedded(ClusterTest):
    def test_the_read_fails(self) -> None:
        store = ['-e', f'embedded:{self.directory}/store']
        run(KVCTL, 'keyspace', 'create', 'ks', *store)
        run(KVCTL, 'put', 'ks', KEY.decode(), 'precious', *store)
        change_key(self.directory / 'store')
        self.assertIn('is missing or has changed',
                      run(KVCTL, 'get', 'ks', KEY.decode(), *store, status=1))

    def test_a_salvaged_volume_keeps_its_other_files(self) -> None:
        volume = self.mount()
        kept = {f'file-{number}': bytes([number]) * number * 20_000 for number in range(20)}
        empty = {f'victim-{letter}-file': b'' for letter in 'abc'}
        kept.update(empty)
        for name, content in kept.items():
            (volume.path / name).write_bytes(content)
        # Entries lie in the order of a random hash, and a seek checks the key before its target.
        # Damage to the last entry would also fail the stat of the root, whose header follows it.
        victim = [name for name in os.listdir(volume.path) if name in empty][1]
        del kept[victim]
        volume.end()
        change_key(volume.data, victim.encode())
        volume.start()
        self.assert_errno(errno.EIO, os.listdir, volume.path)
        self.assertIn('kvctl salvage', volume.said())
        self.assertIn('in use', run(KVCTL, 'salvage', volume.data, '--yes', status=1))
        volume.kill()
        damaged = (volume.data / 'data.mdb').read_bytes()
        self.assertIn('lost: 1', run(KVCTL, 'salvage', volume.data, status=2))
        self.assertIn('(repaired)', run(KVCTL, 'salvage', volume.data, '--yes'))
        self.assertTrue((volume.data / 'damaged/data-1.mdb').read_bytes() == damaged)
        volume.check()
        volume.start()
        self.assertEqual({path.name: path.read_bytes() for path in volume.path.iterdir()}, kept)


if __name__ == '__main__':
    main()
