# SPDX-License-Identifier: Apache-2.0
"""Any node of three answers a client that Thrift generated and that does no routing."""

import itertools
import signal
import threading

from harness import main, wait_until
from shared_cluster import SharedClusterTest, metaring

from metaring.wire.kv import ttypes

Code = ttypes.ErrorCode
KS = ttypes.Target(keyspace='ks', deadline_ms=60_000)
SEQUENCES = itertools.count(1)
FORWARDED = 'metaring_forwarded_requests_total'


def keys_of(prefix, count=40):
    return [b'%s/%03d' % (prefix, number) for number in range(count)]


def put(key, value=b'v', target=KS):
    return ttypes.PutRequest(target=target, key=key, value=value)


def get(key, target=KS):
    return ttypes.GetRequest(target=target, key=key)


def add(keys, request_id=None):
    ops = [ttypes.Op(kind=ttypes.OpKind.ADD, key=key, delta=1) for key in keys]
    return ttypes.TransactRequest(target=KS, then_ops=ops, request_id=request_id)


def settled(call, request):
    """Repeats a write under one id if the contacted node loses its leadership during it."""
    request.request_id = request.request_id or ttypes.RequestId(4712, next(SEQUENCES))
    for _ in range(10):
        try:
            return call(request)
        except ttypes.KvError as error:
            if error.code != Code.UNKNOWN_OUTCOME:
                raise
    return call(request)


class ForwardingTest(SharedClusterTest):
    def refusal(self, call, request):
        """The KvError; None if it succeeds."""
        try:
            call(request)
        except ttypes.KvError as error:
            return error
        return None

    def forwarded(self):
        counts = []
        for node in self.nodes:
            with node.connect() as client:
                counts.append(client.stats()[FORWARDED])
        return counts

    def redirects(self, stock, keys):
        refusals = [self.refusal(stock.get, get(key)) for key in keys]
        return [error.ask for error in refusals if error and error.code == Code.UNAVAILABLE]

    def node_that_lacks(self, keys):
        """A node that does not lead all of the keys."""
        for node in self.nodes:
            stock = self.stock(node)
            stock.hello(ttypes.HelloRequest())
            if self.redirects(stock, keys):
                return node
        raise AssertionError('every node leads every key')


class Forwarding(ForwardingTest):
    def test_put_get_and_delete_through_each_node(self):
        for at, node in enumerate(self.nodes):
            stock, keys = self.stock(node), keys_of(b'single%d' % at, 20)
            for key in keys:
                version = settled(stock.put, put(key, key)).version
                record = stock.get(get(key)).record
                self.assertEqual((record.value, record.version), (key, version))
            self.assertEqual(self.admin.multi_get('ks', keys), keys)
            for key in keys:
                self.assertTrue(settled(stock.delete_key, ttypes.DeleteRequest(KS, key)).existed)
                self.assertIsNone(stock.get(get(key)).record)

    def test_a_value_of_the_largest_size(self):
        stock = self.stock(self.node_that_lacks([b'large']))
        value = bytes(range(256)) * (1 << 16)
        settled(stock.put, put(b'large', value))
        self.assertTrue(stock.get(get(b'large')).record.value == value)

    def test_multi_get_and_scan_cover_all_leaders(self):
        keys = keys_of(b'read', 100)
        self.admin.put_many('ks', zip(keys, keys))
        stocks = [self.stock(node) for node in self.nodes]
        for stock in stocks:
            reply = stock.multi_get(ttypes.MultiGetRequest(KS, [keys[9], b'none', *keys]))
            self.assertEqual([each.record and each.record.value for each in reply.records],
                             [keys[9], None, *keys])
        for start, end, wanted in ((b'read/', None, keys), (keys[5], keys[70], keys[5:70])):
            pages, cursor = [], None
            while not pages or cursor:  # each page from another node
                page = stocks[len(pages) % 3].scan(ttypes.ScanRequest(KS, start, end, 7, cursor))
                pages.append([(item.key, item.record.value) for item in page.items])
                cursor = page.cursor
            self.assertEqual(sum(pages, []), list(zip(wanted, wanted)))
            self.assertEqual({len(page) for page in pages[:-1]}, {7})
        halves = [stocks[0].scan(ttypes.ScanRequest(KS, b'read/', slots=list(slots))).items
                  for slots in (range(8), range(8, self.cluster.ring_size))]
        self.assertEqual(sorted(item.key for half in halves for item in half), keys)

    def test_a_transaction_repeated_under_its_id_at_every_node_is_applied_once(self):
        keys = keys_of(b'once', 10)
        request = add(keys, ttypes.RequestId(client=4711, sequence=1))
        versions = {settled(self.stock(node).transact, request).version for node in self.nodes}
        self.assertEqual(len(versions), 1)
        self.assertEqual(self.admin.multi_get('ks', keys), [metaring.encode_i64(1)] * 10)

    def test_values_staged_through_each_node_exceed_the_transaction_limit(self):
        ops = []
        for number, node in enumerate(self.nodes):
            value = bytes([number]) * (1 << 20)
            request = ttypes.StageRequest(KS, b'staged', [ttypes.StagedValue(value)])
            ops.append(ttypes.Op(ttypes.OpKind.PUT_STAGED, b'staged',
                                 staged=self.stock(node).stage(request).first))
        self.assertIsNone(self.admin.get('ks', 'staged'))
        stock = self.stock(self.nodes[0])
        self.assertTrue(settled(stock.transact, ttypes.TransactRequest(KS, [], ops)).succeeded)
        again = self.refusal(stock.transact, ttypes.TransactRequest(KS, [], ops[:1]))
        self.assertEqual(again.code, Code.CONFLICT)
        self.assertTrue(self.admin.get('ks', 'staged') == value)

    def test_a_failed_compare_returns_its_reads(self):
        keys = keys_of(b'compare', 5)
        self.admin.put_many('ks', zip(keys, keys))
        absent = ttypes.Compare(kind=ttypes.CompareKind.ABSENT, key=keys[0])
        for node in self.nodes:
            reply = settled(self.stock(node).transact,
                            ttypes.TransactRequest(KS, [absent], [], keys))
            self.assertFalse(reply.succeeded)
            self.assertEqual([each.record.value for each in reply.reads], keys)

    def test_a_checkpoint_is_read_through_each_node(self):
        keys = keys_of(b'then', 10)
        self.admin.put_many('ks', zip(keys, keys))
        made = self.stock(self.nodes[1]).checkpoint_create(ttypes.CheckpointCreateRequest(KS))
        self.admin.delete_many('ks', keys)
        then = ttypes.Target(keyspace='ks', checkpoint=made.checkpoint)
        for node in self.nodes:
            stock = self.stock(node)
            stock.checkpoint_renew(ttypes.CheckpointRenewRequest(then))
            self.assertEqual([each.key for each in
                              stock.scan(ttypes.ScanRequest(then, b'then/')).items], keys)
            self.assertEqual([stock.get(get(key, then)).record.value for key in keys], keys)
        stock.checkpoint_drop(ttypes.CheckpointDropRequest(then))

    def test_hello_turns_forwarding_off_unless_it_asks_for_it(self):
        keys = keys_of(b'hello')
        stock = self.stock(self.node_that_lacks(keys))
        stock.hello(ttypes.HelloRequest())
        before = self.forwarded()
        self.assertTrue(set(self.redirects(stock, keys)) & {node.address for node in self.nodes})
        self.admin.multi_get('ks', keys)
        self.assertEqual(self.forwarded(), before)
        stock.hello(ttypes.HelloRequest(forward=True))
        self.assertEqual(self.redirects(stock, keys), [])
        grown = [now > then for now, then in zip(self.forwarded(), before)]
        self.assertEqual(sum(grown), 1, 'one hop: only the contacted node forwards')

    def test_a_request_with_a_lease_is_redirected(self):
        keys = keys_of(b'leased')
        self.admin.keyspace_create('leased', placement=metaring.Placement.PARENT)
        self.addCleanup(self.admin.keyspace_drop, 'leased')
        target = ttypes.Target('leased', lease=ttypes.LeaseClaim(session=1))
        before = self.forwarded()
        for node in self.nodes:
            self.refusal(self.stock(node).multi_get, ttypes.MultiGetRequest(target, keys))
        self.assertEqual(self.forwarded(), before)

    def test_grants_hold_across_the_hop(self):
        keys = keys_of(b'granted', 20)
        self.admin.grant_set('reader', 'ks', metaring.Access.READ)
        stock = self.stock(self.node_that_lacks(keys), 'reader')
        for key in keys:
            self.assertIsNone(stock.get(get(key)).record)
            self.assertEqual(self.refusal(stock.put, put(key)).code, Code.PERMISSION_DENIED)
        counted = 0
        for node in self.nodes:
            with node.connect() as client:
                counted += any('client="reader"' in name for name in client.stats())
        self.assertGreater(counted, 1, 'the leader sees who the client is')

    def test_only_the_named_node_may_set_the_caller(self):
        node = self.nodes[0]
        for name, named_node in (('nobody', 1), ('root', 1), ('node-2', 3)):
            target = ttypes.Target(keyspace='ks', caller=ttypes.Caller(named_node, 'admin', 'root'))
            error = self.refusal(self.stock(node, name).get, get(b'k', target))
            self.assertEqual(error.code, Code.PERMISSION_DENIED, name)
        peer = self.stock(node, 'node-2')
        self.assertEqual(self.refusal(peer.get, get(b'k')).code, Code.PERMISSION_DENIED)
        target = ttypes.Target(keyspace='ks', caller=ttypes.Caller(2, 'client', 'nobody'))
        error = self.refusal(peer.get, get(b'k', target))
        self.assertIn('"nobody" may not call get', error.message)

    def test_admin_requests_through_each_node(self):
        self.admin.grant_set('owner', '*', metaring.Access.ADMIN)
        for at, node in enumerate(self.nodes):
            owner, name = self.stock(node, 'owner'), f'made-{at}'
            create = ttypes.KeyspaceCreateRequest(ttypes.Keyspace(name=name))
            self.assertEqual(owner.keyspace_create(create).keyspace.name, name)
            self.assertEqual(self.refusal(owner.keyspace_create, create).code, Code.EXISTS)
            owner.keyspace_drop(ttypes.KeyspaceDropRequest(name))
            self.stock(node).grant_set(ttypes.GrantSetRequest(
                ttypes.Grant(name, 'ks', ttypes.Access.READ)))
            self.assertEqual(len(self.admin.grant_list(name)), 1)
        self.assertEqual([each.name for each in self.admin.keyspace_list()], ['ks'])

    def test_changes_of_the_cluster_through_each_node(self):
        def done(call, request):
            """Each may be repeated, and an election can interrupt it. A redirect fails the test."""
            replies = []

            def succeeds():
                error = self.refusal(lambda each: replies.append(call(each)), request)
                if error is not None:
                    self.assertNotEqual(error.code, Code.PERMISSION_DENIED, error)
                    self.assertFalse(error.ask, error)
                return error is None
            wait_until(succeeds, f'{request} succeeds')
            return replies[0]

        for at, node in enumerate(self.nodes):
            stock = self.stock(node)
            done(stock.transfer_leader, ttypes.TransferLeaderRequest(KS, b'k', (at + 1) % 3 + 1))
            policy = done(stock.cluster_configure,
                          ttypes.ClusterConfigureRequest(heal_after_ms=3_600_000 + at)).policy
            self.assertEqual(policy.heal_after_ms, 3_600_000 + at)
            done(stock.keyspace_alter, ttypes.KeyspaceAlterRequest('ks', 3))
            done(stock.keyspace_finish, ttypes.KeyspaceFinishRequest('ks'))
            done(stock.node_update, ttypes.NodeUpdateRequest(node=1, rack=''))
            added = done(stock.node_add, ttypes.NodeAddRequest(self.nodes[1].node_address))
            self.assertEqual(added.node.id, 2)
            wait_until(lambda: self.refusal(stock.node_remove, ttypes.NodeRemoveRequest(9)).code
                       == Code.NOT_FOUND, "the leader's refusal arrives")

    def test_invalid_requests_are_refused_at_each_node(self):
        for node in self.nodes:
            stock = self.stock(node)
            for call, request in (
                    (stock.scan, ttypes.ScanRequest(KS, limit=0)),
                    (stock.scan, ttypes.ScanRequest(KS, slots=[3, 5000])),
                    (stock.multi_get, ttypes.MultiGetRequest(KS, [b'k'] * 4097)),
                    (stock.get, get(b'k' * ((1 << 20) + 1)))):
                self.assertEqual(self.refusal(call, request).code, Code.INVALID_ARGUMENT)

    def test_writes_without_an_id_are_applied_once_while_a_leader_dies(self):
        keys = keys_of(b'counter', 12)
        victim = self.cluster.leaders()[0]
        stocks = [self.stock(node) for node in self.nodes if node is not victim for _ in range(2)]
        done, unknown = dict.fromkeys(keys, 0), dict.fromkeys(keys, 0)
        stop = threading.Event()

        def count(stock, own):
            while not stop.is_set():
                for key in own:
                    error = self.refusal(stock.transact, add([key]))
                    done[key] += error is None
                    unknown[key] += error is not None and error.code == Code.UNKNOWN_OUTCOME

        threads = [threading.Thread(target=count, args=(stock, keys[at::4]))
                   for at, stock in enumerate(stocks)]
        for thread in threads:
            thread.start()
        try:
            wait_until(lambda: all(done.values()), 'every key is written')
            self.kill(victim)
            before = dict(done)
            wait_until(lambda: all(done[key] > before[key] + 1 for key in keys), 'writes go on')
        finally:
            stop.set()
            for thread in threads:
                thread.join()
        for key, value in zip(keys, self.admin.multi_get('ks', keys)):
            self.assertTrue(0 <= metaring.decode_i64(value) - done[key] <= unknown[key], key)

    def test_the_deadline_holds_and_a_node_with_waiting_requests_stops(self):
        node = self.nodes[0]
        stock, waiting = self.stock(node), self.stock(node)
        for other in self.nodes[1:]:
            self.kill(other)
        short = ttypes.Target('ks', deadline_ms=300, read_mode=ttypes.ReadMode.READ_INDEX)
        # The forwarder's own limit is a minute, and the socket's two.
        error = self.refusal(stock.scan, ttypes.ScanRequest(short))
        self.assertIn(error.code, (Code.UNAVAILABLE, Code.DEADLINE_EXCEEDED))
        with node.connect() as client:
            before = client.stats()[FORWARDED]
            waiting.send_scan(ttypes.ScanRequest(KS))
            wait_until(lambda: client.stats()[FORWARDED] > before, 'the scan is forwarded')
        self.addCleanup(node.start)
        node.stop(signal.SIGTERM)


class BeforeTheUpgrade(ForwardingTest):
    OPTIONS = {'version': 1}

    def test_nodes_redirect_until_the_cluster_version_is_raised(self):
        keys = keys_of(b'old')
        node = self.node_that_lacks(keys)
        stock = self.stock(node)
        wait_until(lambda: self.redirects(stock, keys), 'a request is redirected')
        self.assertEqual(self.forwarded(), [0, 0, 0])
        wait_until(self.admin.health_check, 'the cluster is healthy')
        wait_until(lambda: any(
            self.refusal(self.stock(each).cluster_upgrade, ttypes.ClusterUpgradeRequest()) is None
            for each in self.nodes), 'the cluster is upgraded')
        wait_until(lambda: not self.redirects(stock, keys), 'all requests are forwarded')


if __name__ == '__main__':
    main()
