# SPDX-License-Identifier: Apache-2.0
"""Zeroed pages in data.mdb, found at the start and while the node runs."""

import contextlib
import socket

from cluster_harness import metaring
from harness import Worker, main, wait_until
from repair_harness import (KEYS, PAGE_BYTES, RepairTest, copy_directory, data_of, pages_with,
                            restore_directory, set_aside, value_of, zero_pages)

MIDDLE = value_of(KEYS // 2)


class ThreeNodes(RepairTest):
    def fill(self, **options):
        self.start_cluster(**options)
        self.node = self.nodes[1]
        self.put_all()
        self.await_flushed(self.node, value_of(KEYS - 1))

    def assert_rebuilt(self, said):
        self.node.await_said(said)
        self.await_healthy()
        self.await_verified()
        self.assertIsNone(self.node.process.poll())
        kept = [path for path in set_aside(self.node) if path.name.startswith('data')]
        self.assertEqual(len(kept), 1)
        self.assertIn(value_of(3), kept[0].read_bytes())
        self.assertIn('set_aside', self.findings('warning'))
        self.assert_survives_loss_of_another(self.node)

    def test_a_page_of_records_at_the_start(self):
        self.fill()
        self.node.stop()
        zero_pages(self.node, pages_with(self.node, MIDDLE))
        self.node.start()
        self.assert_rebuilt('replicas lost records')

    def test_a_header_page_at_the_start(self):
        self.fill()
        self.node.stop()
        zero_pages(self.node, [0])
        self.node.start()
        self.assert_rebuilt("moved this node's data")

    def test_a_page_that_a_write_meets(self):
        self.fill()
        zero_pages(self.node, pages_with(self.node, MIDDLE))
        self.put_all()
        self.assert_rebuilt('data.mdb is damaged')

    def test_a_page_that_only_the_scrub_reads(self):
        self.fill(store={'scrub_interval_seconds': 1})
        zero_pages(self.node, pages_with(self.node, MIDDLE))
        self.assert_rebuilt('data.mdb is damaged')

    def test_verify_names_a_damaged_value(self):
        self.start_cluster()
        node = self.nodes[1]
        self.keyspace.put('large', b'a' * 20_000 + b'MARKER' + b'b' * 20_000)
        self.await_flushed(node, b'MARKER')
        self.await_verified()
        zero_pages(node, pages_with(node, b'MARKER'))
        [problem] = self.report('cluster', 'verify', status=1)['problems']
        self.assertEqual((problem['outcome'], problem['damaged']), ('damaged', [2]))
        self.await_verified()
        self.assertEqual(self.report('cluster', 'verify')['records'], 1)

    def test_the_scrub_finds_nothing_while_a_keyspace_moves_or_is_dropped(self):
        self.start_cluster(store={'scrub_interval_seconds': 1})
        self.client.keyspace_create('dropped')
        self.client.put('dropped', 'key', 'value')
        writer = Worker(self, 'writer', lambda number: self.keyspace.put(f'key-{number}', 'x'))
        verifier = Worker(self, 'verifier', lambda _: self.kvctl('cluster', 'verify', status=None))
        self.client.keyspace_drop('dropped')
        self.kvctl('keyspace', 'alter', 'ks', '--replicas', 2)
        self.cluster.classes = 2
        self.await_healthy()
        verifier.end()
        writer.end()
        self.await_verified()
        self.assertEqual(self.report('cluster', 'verify')['records'], writer.done)


class LastCopy(RepairTest):
    def setUp(self):
        super().setUp()
        self.start_cluster(count=1)
        self.node = self.nodes[0]
        self.put_all()
        self.node.stop()

    def read_all(self):
        """The numbers of the keys that are missing, and of those that cannot be read."""
        missing, refused = [], []
        with self.cluster.client(timeout=0.2) as client:
            for number in range(KEYS // 2 - 6, KEYS // 2 + 6):
                try:
                    value = client.get('ks', f'key-{number}')
                    self.assertIn(value, (None, value_of(number)))
                    missing += [number] if value is None else []
                except metaring.Error:
                    refused.append(number)
        return missing, refused

    def test_a_slot_that_lost_records_is_closed_until_the_loss_is_accepted(self):
        zero_pages(self.node, pages_with(self.node, MIDDLE))
        self.node.start()
        self.node.await_said('there is no other replica')
        wait_until(lambda: 'damage' in self.findings(), 'doctor reports the damage')
        self.assertIn('damaged', self.kvctl('status', status=1).stdout)
        missing, refused = self.read_all()
        self.assertEqual(missing, [])
        self.assertIn(KEYS // 2, refused)
        self.assertEqual(len(set_aside(self.node)), 1)
        self.kvctl('cluster', 'resolve', '--keep', 1, '--yes')
        self.await_healthy()
        lost = [number for number in range(KEYS) if self.keyspace.get(f'key-{number}') is None]
        self.assertIn(KEYS // 2, lost)
        self.assertLessEqual(len(lost), PAGE_BYTES // len(MIDDLE))
        self.put_all()
        self.await_verified()

    def test_systemd_is_asked_to_wait_for_the_repair(self):
        zero_pages(self.node, pages_with(self.node, MIDDLE))
        path = str(self.directory / 'notify')
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify:
            notify.bind(path)
            notify.settimeout(60)
            self.node.start(NOTIFY_SOCKET=path)
            state = ''
            while 'STATUS=Repairing data.mdb' not in state:
                state = notify.recv(4096).decode()
        self.assertIn('WATCHDOG=1\nEXTEND_TIMEOUT_USEC=', state)
        self.node.await_said('there is no other replica')

    def test_a_file_beyond_repair_is_left_as_it_is(self):
        zero_pages(self.node, [0])
        before = (data_of(self.node) / 'data.mdb').read_bytes()
        for _ in range(2):
            self.assertIn('restore a backup', self.node.refuse())
        self.assertEqual((data_of(self.node) / 'data.mdb').read_bytes(), before)


class Neighbours(RepairTest):
    def test_deletes_next_to_a_zeroed_page(self):
        """LMDB moves on to the next page, and refills a page from its neighbour, unchecked."""
        self.start_cluster(count=1, keyspace={'placement': metaring.Placement.WHOLE},
                           store={'scrub_interval_seconds': 0})
        node = self.nodes[0]
        # One transaction, because a flush between two puts can leave an old version of the page in
        # the file. That version holds other keys, whose neighbours are not those of the live page.
        records = metaring.Transaction()
        for number in range(100):
            records.put(f'{number:03}', f'value-{number:03}-' + 'v' * 200)
        self.client.transact('ks', records)
        node.stop()
        copy_directory(node)
        pages = pages_with(node, b'value-050-')
        self.assertEqual(len(pages), 1)
        lost = [number for number in range(100)
                if pages_with(node, b'value-%03d-' % number) & pages]
        for deleted in (range(lost[0] - 5, lost[0]), range(lost[-1] + 1, lost[-1] + 20)):
            restore_directory(node)
            zero_pages(node, pages)
            repairs = node.said().count('replaced the damaged data.mdb')
            node.start()
            transaction = metaring.Transaction()
            for number in deleted:
                transaction.delete(f'{number:03}')
            with contextlib.suppress(metaring.Error):  # the node may restart before it replies
                self.client.transact('ks', transaction, timeout=10)
            wait_until(lambda: node.said().count('there is no other replica') > repairs
                       or node.process.poll() is not None, 'the node has met the page')
            self.assertIsNone(node.process.poll())
            wait_until(lambda: 'damage' in self.findings(), 'doctor reports the damage')
            self.kvctl('cluster', 'resolve', '--keep', 1, '--yes')
            for number in set(range(100)).difference(lost):
                value = self.keyspace.get(f'{number:03}')
                self.assertEqual(value is None, number in deleted, number)
            node.stop()


if __name__ == '__main__':
    main()
