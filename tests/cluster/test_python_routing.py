# SPDX-License-Identifier: Apache-2.0
"""The Python client and a cluster of scripted nodes: whom it asks, and what it makes of nodes that
move, die and point at each other."""

import os
import sys
import threading
import time
import unittest
import unittest.mock

from harness import ROOT, main, unless

sys.path.insert(0, os.environ.get('METARING_PYTHON', str(ROOT / 'build/release/python')))
# pylint: disable=wrong-import-position
import metaring  # noqa: E402
from metaring.ring import Ring  # noqa: E402
from metaring.wire.kv import ttypes  # noqa: E402
from scripted_node import Close, ScriptedNode, refusal  # noqa: E402

RING_SIZE = 32
KEYS = [f'key/{number}'.encode() for number in range(100, 200)]


class Nodes:
    """Three nodes with one ring and, as if all had everything at once, one set of records."""

    def __init__(self):
        self.records = {key: b'of ' + key for key in KEYS}
        self.moved = {}       # who leads a slot, when not the first of its list; None: nobody
        self.silent = False   # nobody says who leads
        self.points_to = {}   # what a node says instead of what is so
        self.hook = None      # hook(node, method, request): an answer, or None
        self.nodes = [ScriptedNode(lambda method, request, at=at: self.answer(at, method, request),
                                   node_id=at + 1, maps=True) for at in range(3)]
        self.map = ttypes.ClusterMapReply(
            cluster_id='0123456789abcdef' * 2, epoch=1, ring_size=RING_SIZE,
            nodes=[ttypes.NodeInfo(id=at + 1, address=node.address, name=f'n{at}')
                   for at, node in enumerate(self.nodes)],
            token_slots=list(range(RING_SIZE)),
            token_nodes=[slot * 7 % 3 + 1 for slot in range(RING_SIZE)],
            keyspaces=[ttypes.Keyspace(name='ks', id=1), ttypes.Keyspace(
                name='whole', id=2, placement=ttypes.Placement.WHOLE)])
        self.ring = Ring(self.map)

    def slot(self, key, keyspace='ks'):
        return self.ring.slot_of(self.ring.keyspaces[keyspace], key)

    def leader(self, slot):
        return self.moved.get(slot, self.ring.replicas_of(slot, 3)[0] - 1)

    def key_at(self, node):
        return next(key for key in KEYS if self.leader(self.slot(key)) == node)

    def move_all_from(self, node):
        for slot in range(RING_SIZE):
            if self.leader(slot) == node:
                self.moved[slot] = next(each - 1 for each in self.ring.replicas_of(slot, 3)
                                        if each - 1 != node)

    def count(self, method, node=None):
        nodes = self.nodes if node is None else [self.nodes[node]]
        return sum(each.methods().count(method) for each in nodes)

    def answer(self, at, method, request):
        if self.hook and (answer := self.hook(at, method, request)) is not None:
            return answer
        if method == 'cluster_map':
            return self.map
        for slot in self.wanted(method, request):
            leader = self.leader(slot)
            stale = request.target.read_mode == ttypes.ReadMode.STALE
            if not stale and (leader != at or at in self.points_to):
                named = self.points_to.get(at, leader)
                ask = None if self.silent or named is None else self.nodes[named].address
                return refusal(ttypes.ErrorCode.UNAVAILABLE, 'another one leads', ask=ask)
        return getattr(self, method)(request)

    def wanted(self, method, request):
        keyspace = request.target.keyspace
        if method == 'multi_get':
            return [self.slot(key, keyspace) for key in request.keys]
        if method == 'scan':
            if keyspace == 'whole':
                return [self.slot(b'', keyspace)]
            return range(RING_SIZE) if request.slots is None else request.slots
        return [self.slot(request.key, keyspace)]

    def get(self, request):
        return ttypes.GetReply(record=self.record(request.key).record)

    def record(self, key):
        value = self.records.get(key)
        return ttypes.MaybeRecord(
            record=None if value is None else ttypes.Record(value=value, version=1))

    def multi_get(self, request):
        return ttypes.MultiGetReply(records=[self.record(key) for key in request.keys])

    def put(self, request):
        self.records[request.key] = request.value
        return ttypes.PutReply(version=1)

    def scan(self, request):
        start, end = request.start_key or b'', request.end_key
        found = [key for key in sorted(self.records)
                 if (start <= key < end if end else key.startswith(start))
                 and (request.slots is None or self.slot(key) in request.slots)]
        assert not request.cursor  # of which node?
        return ttypes.ScanReply(
            items=[ttypes.ScanItem(key=key, record=ttypes.Record(value=self.records[key]))
                   for key in found[:request.limit]],
            cursor=b'more' if len(found) > request.limit else None)


class RoutingTest(unittest.TestCase):
    def setUp(self):
        self.nodes = Nodes()
        for node in self.nodes.nodes:
            self.addCleanup(node.close)
        self.client = self.open(0)

    def open(self, *seeds, timeout=20, **options):
        client = metaring.Client([self.nodes.nodes[seed].address for seed in seeds],
                                 insecure_plain_text=True, timeout=timeout, **options)
        self.addCleanup(client.close)
        return client

    def know_the_map(self):
        for _ in range(2):
            self.client.get('ks', KEYS[0])
        self.assertEqual(self.nodes.count('cluster_map'), 1)

    def test_each_key_is_asked_of_its_leader(self):
        self.know_the_map()
        for node in range(3):
            before = self.nodes.count('get'), self.nodes.count('get', node)
            key = self.nodes.key_at(node)
            self.assertEqual(self.client.get('ks', key), b'of ' + key)
            self.assertEqual((self.nodes.count('get'), self.nodes.count('get', node)),
                             (before[0] + 1, before[1] + 1))

    def test_a_leader_that_is_named_is_asked_at_once_and_remembered(self):
        self.know_the_map()
        key = self.nodes.key_at(0)
        self.nodes.moved[self.nodes.slot(key)] = 2
        self.client.put('ks', key, 'a')
        self.assertEqual(self.nodes.count('put'), 2)
        self.client.put('ks', key, 'b')
        self.assertEqual(self.nodes.count('put'), 3)

    def test_nodes_that_point_at_each_other_are_waited_for(self):
        self.know_the_map()
        self.nodes.points_to = {0: 1, 1: 0, 2: 0}

        def put():
            before, began = self.nodes.count('put'), time.monotonic()
            try:
                self.client.put('ks', KEYS[0], 'v', timeout=1)
            finally:
                self.assertLess(time.monotonic() - began, 20)  # the client's own
                self.assertLess(self.nodes.count('put') - before, 60)
        with self.assertRaises(metaring.Unavailable):
            # Its time may be over while it is sent again.
            unless((metaring.DeadlineExceeded, metaring.UnknownOutcome), put)

    def test_an_election_is_outlasted(self):
        self.know_the_map()
        slot = self.nodes.slot(KEYS[0])
        self.nodes.silent = True
        self.nodes.moved[slot] = None

        def elected(node, method, request):
            if self.nodes.count('put') == 8:
                self.nodes.moved[slot] = 1
        self.nodes.hook = elected
        self.client.put('ks', KEYS[0], 'v')
        self.assertTrue(all(self.nodes.count('put', node) for node in range(3)))

    def test_a_write_whose_leader_dies_goes_on_under_its_id(self):
        self.know_the_map()
        key = self.nodes.key_at(1)

        def dies(node, method, request):
            if node == 1:
                self.nodes.move_all_from(1)
                raise Close
        self.nodes.hook = dies
        self.client.put('ks', key, 'v')
        ids = [request.request_id for node in self.nodes.nodes for method, request in node.asked
               if method == 'put']
        self.assertGreater(len(ids), 1)
        self.assertEqual(len({(each.client, each.sequence) for each in ids}), 1)

    def test_a_node_that_fell_silent_is_asked_when_the_others_name_it(self):
        self.know_the_map()
        keys = [key for key in KEYS if self.nodes.leader(self.nodes.slot(key)) == 1]

        def hangs(node, method, request):
            if node == 1:
                self.nodes.nodes[1].closing.wait()
                raise Close
        self.nodes.hook = hangs
        self.nodes.move_all_from(1)
        # As if each moment for which it is passed over anyway had gone by.
        with unittest.mock.patch('metaring.node_set._DOWN_SECONDS_MAX', 0):
            for key in keys:
                self.client.put('ks', key, 'v')
        self.assertEqual(self.nodes.count('put', 1), 1)
        self.nodes.hook, self.nodes.moved = None, {}
        self.client.put('ks', keys[0], 'v')
        self.assertEqual(self.nodes.count('put', 1), 2)

    def test_a_silent_node_is_left_long_before_a_third_of_the_timeout(self):
        self.know_the_map()
        released = threading.Event()
        self.addCleanup(released.set)

        def hangs(node, method, request):
            if node == 1:
                self.nodes.move_all_from(1)
                if not released.wait(60):
                    return ttypes.GetReply()  # the client was still waiting
                raise Close
        key = self.nodes.key_at(1)
        self.nodes.hook = hangs
        self.assertEqual(self.client.get('ks', key, timeout=3600), b'of ' + key)

    def test_leaders_are_asked_in_parallel(self):
        all_asked = threading.Barrier(3, timeout=60)

        def meet(node, method, request):
            if method != 'cluster_map':
                all_asked.wait()
        self.nodes.hook = meet
        # A scripted node that waits answers no `hello`.
        with unittest.mock.patch('metaring.node_set._SILENCE_SECONDS', 1000):
            self.assertEqual(len(self.client.multi_get('ks', KEYS, timeout=300)), len(KEYS))
            self.assertEqual(len(list(self.client.scan('ks', timeout=300))), len(KEYS))
        self.assertFalse(all_asked.broken)

    def test_bulk_writes_go_to_their_leaders_and_keep_their_ids_when_one_dies(self):
        self.assertEqual(self.client.put_many('ks', dict.fromkeys(KEYS, 'a')), len(KEYS))
        self.assertEqual({self.nodes.records[key] for key in KEYS}, {b'a'})

        def dies(node, method, request):
            if node == 1 and method == 'put':
                self.nodes.move_all_from(1)
                raise Close
        self.nodes.hook = dies
        self.client.put_many('ks', dict.fromkeys(KEYS, 'b'))
        self.assertEqual({self.nodes.records[key] for key in KEYS}, {b'b'})
        sent = {(request.key, request.value, request.request_id.client, request.request_id.sequence)
                for node in self.nodes.nodes for method, request in node.asked if method == 'put'}
        self.assertEqual(len(sent), 2 * len(KEYS))
        self.assertEqual(len({each[2:] for each in sent}), 2 * len(KEYS))

    def test_a_bulk_write_without_a_reply_is_not_called_refused(self):
        def fails(node, method, request):
            if method == 'put' and self.nodes.count('put') == 1:
                raise Close
            return refusal(ttypes.ErrorCode.NO_SPACE) if method == 'put' else None
        self.nodes.hook = fails
        self.assertRaises(metaring.UnknownOutcome, self.client.put_many, 'ks', {'k': 'v'})
        self.assertRaises(metaring.NoSpace, self.client.put_many, 'ks', {'k': 'v'})

    def test_the_read_cache_follows_own_writes(self):
        client = self.open(0, read_cache_bytes=1 << 20, read_cache_ttl=3600)
        before = client.get('ks', KEYS[0])
        self.client.put('ks', KEYS[0], 'other')
        self.assertEqual(client.get('ks', KEYS[0]), before)
        client.put('ks', KEYS[0], 'own')
        self.assertEqual(client.get('ks', KEYS[0]), b'own')
        self.nodes.records[KEYS[0]] = b'in a transaction'
        self.nodes.hook = lambda node, method, request: (
            ttypes.TransactReply(succeeded=True) if method == 'transact' else None)
        client.transact('ks', metaring.Transaction().put('first', '').put(KEYS[0], ''))
        self.assertEqual(client.get('ks', KEYS[0]), b'in a transaction')

    def test_multi_get_is_split_and_put_together_in_order(self):
        keys = [KEYS[7], b'none', *KEYS, KEYS[7]]
        expected = [self.nodes.records.get(key) for key in keys]
        self.assertEqual(self.client.multi_get('ks', keys), expected)
        self.assertEqual(self.nodes.count('multi_get'), 3)
        self.nodes.move_all_from(0)
        self.assertEqual(self.client.multi_get('ks', keys), expected)
        before = self.nodes.count('multi_get')
        self.assertEqual(self.client.multi_get('ks', keys), expected)
        self.assertEqual(self.nodes.count('multi_get'), before + 2)

    def test_scans_are_merged(self):
        for page_size in (1, 7, 1000):
            self.assertEqual([item.key for item in self.client.scan('ks', page_size=page_size)],
                             KEYS)
        self.assertEqual([item.key for item in self.client.scan('ks', 'key/15', page_size=3)],
                         KEYS[50:60])
        self.assertEqual([item.key for item in self.client.scan(
            'ks', start_key=KEYS[3], end_key=KEYS[90], limit=20)], KEYS[3:23])

    def test_leadership_may_move_between_pages(self):
        found = []
        for item in self.client.scan('ks', page_size=9):
            found.append(item.key)
            self.nodes.moved[len(found) % RING_SIZE] = len(found) % 3
        self.assertEqual(found, KEYS)

    def test_a_keyspace_in_one_slot_is_asked_of_one_node(self):
        self.know_the_map()
        keys = [item.key for item in self.client.scan('whole', page_size=60)]
        self.assertEqual(keys, KEYS)
        slot = self.nodes.slot(b'', 'whole')
        self.assertEqual(self.nodes.count('scan', self.nodes.leader(slot)), 3)
        self.assertEqual(self.nodes.count('scan'), 3)

    def test_stale_reads_are_spread(self):
        self.client = self.open(0, read_mode='stale')
        self.know_the_map()
        for _ in range(9):
            self.client.get('ks', KEYS[5])
        self.assertTrue(all(self.nodes.count('get', node) >= 3 for node in range(3)))
        with self.assertRaises(metaring.InvalidArgument):
            self.open(0, read_mode='fast')

    def test_admins_follow_who_leads_the_map(self):
        def leads(node, method, request):
            if method == 'keyspace_drop':
                return ttypes.KeyspaceDropReply() if node == 2 else refusal(
                    ttypes.ErrorCode.UNAVAILABLE, ask=self.nodes.nodes[2].address)
            return None
        self.nodes.hook = leads
        self.client.keyspace_drop('ks')
        self.assertEqual(self.nodes.count('keyspace_drop'), 2)


if __name__ == '__main__':
    main()
