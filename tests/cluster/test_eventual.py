# SPDX-License-Identifier: Apache-2.0
"""Eventual keyspaces on real nodes: requests, lost nodes and the repair paths."""

import json
import urllib.request

from eventual_harness import (AGREED_AT, ALL, EVENTUAL, NEVER, ONE, QUORUM, UNKNOWN_OUTCOME,
                              EventualTest, records, target, when_available)
from harness import main, wait_until
from kv_wire import (I32, INVALID_ARGUMENT, NO_SPACE, PERMISSION_DENIED, UNAVAILABLE, UNSUPPORTED,
                     Refused)

DEADLINE_EXCEEDED = 22


class Eventual(EventualTest):
    def refusal(self, client, method, request):
        with self.assertRaises(Refused) as raised:
            client.call(method, request)
        return raised.exception

    def test_any_node_serves_a_plain_client(self):
        self.start()
        self.create('single', '--replicas', '1')
        self.create('paths', '--consistency', 'all')
        shown = self.kvctl_json('keyspace', 'show', 'paths')
        self.assertEqual([shown[name] for name in ('mode', 'replicas', 'conflict', 'consistency')],
                         ['eventual', 3, 'lww', 'all'])
        self.assertIn('add nodes', self.kvctl('keyspace', 'create', 'wide', '--mode', 'eventual',
                                              '--replicas', '4', status=2))
        written = {**records('a', 20), b'': b'', b'k' * (1 << 20): b'key', b'v': b'v' * (6 << 20)}
        for keyspace in ('single', 'paths'):
            self.write(1, keyspace, {**written, b'gone': b'soon'}, level=None)
            self.write(2, keyspace, {b'gone': None}, level=None)
            self.assertTrue(self.read(3, keyspace, ONE) == written)
            with self.node(2).connect() as client:
                request = {1: target(keyspace), 2: ['a/1', 'gone']}
                found = when_available(lambda: client.call('multi_get', request))[1]
                self.assertEqual([each.get(1, {}).get(1) for each in found], [b'a-1', None])
        self.check_refusals()
        self.check_operators_view()
        self.kvctl('keyspace', 'drop', 'paths')
        self.kvctl('keyspace', 'drop', 'single')
        self.create('paths')
        self.assertEqual(self.read(1, 'paths'), {})
        wait_until(lambda: self.metric(1, 'records') == 0, 'the dropped records are gone')

    def check_refusals(self):
        with self.node(1).connect() as client:
            for method in ('transact', 'checkpoint_create'):
                refused = self.refusal(client, method, {1: target('paths')})
                self.assertEqual(refused.code, UNSUPPORTED)
                self.assertIn('need a strong keyspace', refused.message)
            too_long = {1: target('paths'), 2: b'k' * ((1 << 20) + 1)}
            for method in ('put', 'get', 'delete_key'):
                self.assertEqual(self.refusal(client, method, too_long).code, INVALID_ARGUMENT)
            self.assertEqual(self.refusal(client, 'get', {1: target('paths', 9)}).code,
                             INVALID_ARGUMENT)
        self.kvctl('grant', 'set', 'reader', 'paths', 'read')
        with self.node(2).connect('reader') as reader:
            wait_until(lambda: reader.call('keyspace_list', {})[1], 'the node has the grant')
            self.assertEqual(when_available(lambda: reader.get('paths', 'a/1')), b'a-1')
            for method, keyspace in (('put', 'paths'), ('get', 'single')):
                self.assertEqual(self.refusal(reader, method, {1: target(keyspace)}).code,
                                 PERMISSION_DENIED)
            self.assertEqual(self.refusal(reader, 'keyspace_repair', {1: 'paths'}).code,
                             PERMISSION_DENIED)

    def check_operators_view(self):
        self.await_agreement(1, 'paths', [b'a/1', b'gone'])
        wait_until(lambda: self.kvctl_json('ring', 'paths', 'gone')['agree'], 'ring agrees')
        self.assertRegex(self.kvctl('ring', 'paths', 'a/1'), r'replica +value +1 +\d{16} +0')
        self.assertEqual(self.repair('paths'), 0)
        wait_until(lambda: AGREED_AT in self.cluster.status(self.node(1))[EVENTUAL],
                   'node 1 has compared its replicas')
        self.assertRegex(self.kvctl('status', status=None), r'eventual +\d+ hints pending')
        with urllib.request.urlopen(f'http://{self.node(1).http_address}/status.json') as page:
            status = json.load(page)
        self.assertIn('hints', status['eventual'])
        self.assertEqual(status['keyspaces'][0]['consistency'], 'all')
        self.kvctl('cluster', 'compact', '--node', '1')
        self.assertEqual(len(self.read(1, 'paths', ONE)), 23)

    def test_a_lone_restarted_node_serves_and_its_hints_are_delivered(self):
        self.start(anti_entropy_ms=NEVER)
        self.create('paths')
        before, alone = records('before', 10), records('alone', 10)
        self.write(1, 'paths', before, ALL)
        for node in self.cluster.nodes:
            node.kill()
        self.node(3).start()
        self.assertEqual(self.kvctl('get', 'paths', 'before/1', '--consistency', 'one').strip(),
                         'before-1')
        self.write(3, 'paths', {**alone, b'before/0': None}, ONE)
        with self.node(3).connect() as client:
            wait_until(lambda: self.refusal(client, 'get', {1: target('paths', QUORUM)}).code
                       == UNAVAILABLE, 'the others are known to be down')
            refused = self.refusal(client, 'put', {1: target('paths', QUORUM), 2: 'refused'})
        self.assertEqual(refused.code, UNAVAILABLE)
        self.assertIn('needs 2 replicas, but 1 is alive; nothing was written', refused.message)
        wait_until(lambda: self.metric(3, 'hints') == 22, 'both peers have a hint of each write')
        self.assertEqual({each['id']: (each['state'], each['hints']) for each in
                          self.kvctl_json('ring', 'paths', 'alone/1')['replicas']},
                         {1: ('unreachable', 1), 2: ('unreachable', 1), 3: ('value', 0)})
        self.assertIn('incomplete', self.kvctl('repair', 'paths', status=1))

        self.node(3).kill()
        for node in self.cluster.nodes:
            node.start()
        self.await_agreement(1, 'paths', [*alone, b'before/0'])
        wait_until(lambda: self.metric(3, 'hints_delivered_total') >= 20, 'hints are delivered')
        wait_until(lambda: self.metric(3, 'hints') == 0, 'no hint is left')
        del before[b'before/0']
        self.assertEqual(self.read(1, 'paths', ONE), {**before, **alone})

    def test_deleted_data_does_not_return_with_a_node_that_missed_the_delete(self):
        self.start(anti_entropy_ms=NEVER, store={'hint_bytes_max': 0, 'tombstone_age_ms': 0})
        self.create('paths')
        doomed = records('doomed', 10)
        self.write(1, 'paths', doomed, ALL)
        self.node(3).kill()
        self.write(1, 'paths', dict.fromkeys(doomed))
        for number in (1, 2):
            self.node(number).kill()
            self.node(number).start()
        self.node(3).start()
        self.repair('paths')
        for number in (1, 2, 3):
            self.assertEqual(self.read(number, 'paths', ONE), {})

    def test_a_frozen_replica_delays_only_requests_that_need_it(self):
        self.start()
        self.create('paths')
        self.write(1, 'paths', {b'key': b'old'}, ALL)
        self.node(3).freeze()
        with self.node(1).connect() as client:
            hurried = {1: {**target('paths', ALL), 3: I32(200)}, 2: 'other'}
            self.assertIn(self.refusal(client, 'put', hurried).code,
                          (UNKNOWN_OUTCOME, UNAVAILABLE, DEADLINE_EXCEEDED))
        self.write(1, 'paths', {b'key': b'new'})
        self.assertEqual(self.read(2, 'paths')[b'key'], b'new')
        self.node(3).thaw()
        self.await_agreement(1, 'paths', [b'key'])

    def test_both_modes_share_the_quota_and_deletes_go_on(self):
        self.start(1, store={'quota_bytes': '12M', 'reserve_bytes': '4M'})
        self.create('paths')
        self.kvctl('keyspace', 'create', 'strong', '--replicas', '1')
        with self.node(1).connect() as client:
            keys = []

            def has_space(keyspace, key, value):
                try:
                    when_available(lambda: client.put(keyspace, key, value))
                except Refused as refused:
                    self.assertEqual(refused.code, NO_SPACE)
                    return False
                return True

            def both_are_full():
                self.assertLess(len(keys), 12)
                if has_space('paths', f'key-{len(keys)}', b'x' * (1 << 20)):
                    keys.append(f'key-{len(keys)}')
                    return False
                return not has_space('strong', 'key', 'value')
            wait_until(both_are_full, 'eventual data has used up the quota')
            self.assertEqual(len(client.get('paths', keys[0])), 1 << 20)
            self.write(1, 'paths', dict.fromkeys(keys))
            wait_until(lambda: has_space('strong', 'key', 'value'), 'there is space again')

    def test_cluster_version_1_says_what_to_do(self):
        self.start(1, version=1)
        self.assertIn('kvctl cluster upgrade',
                      self.kvctl('keyspace', 'create', 'paths', '--mode', 'eventual', status=1))
        self.assertFalse((self.node(1).directory / 'data/eventual').exists())


if __name__ == '__main__':
    main()
