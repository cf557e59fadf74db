# SPDX-License-Identifier: Apache-2.0
#
# Most sessions here have a term of an hour. A request that returns at all has therefore not waited
# for a term, and no test depends on how fast the machine is.
"""Leases on key prefixes, with real nodes and holders that are paused and killed."""

import concurrent.futures
import contextlib
import itertools
import os
import pathlib
import select
import signal
import subprocess
import time

from cluster_harness import RING_SIZE, Cluster, metaring
from harness import ROOT, ClusterTest, main, run, wait_until
from kv_wire import I32, I64, INVALID_ARGUMENT, UNSUPPORTED, Refused
from node_harness import KVCTL
from shared_cluster import SharedClusterTest

BUILD = pathlib.Path(os.environ.get('METARING_BUILD', ROOT / 'build/release'))
HOUR_MS = 3_600_000
SHORT_MS = 2_000
HANG_SECONDS = 120
LEASE_PAUSE_SECONDS = 4  # after each recall of a snapshot
READ_ACCESS = 1
BLOCKED = (metaring.Busy, metaring.DeadlineExceeded, metaring.Unavailable, metaring.UnknownOutcome)


def write_config(directory, cluster, name):
    node = cluster.nodes[0]
    node.context(name)
    config = directory / f'{name}.toml'
    config.write_text(f'endpoints = {[each.address for each in cluster.nodes]}\n'
                      f'ca = "{node.pki}/ca.crt"\ncert = "{node.pki}/{name}.crt"\n'
                      f'key = "{node.pki}/{name}.key"\n')
    return config


class Holder:
    """A process with one lease session; lease_driver.cc lists its commands."""

    def __init__(self, test, config, keyspace, term_ms):
        self.process = subprocess.Popen(
            [BUILD / 'bin/lease_driver', config, keyspace, str(term_ms)],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        test.addCleanup(self.close)
        self.greeting = self._answer()

    def _answer(self):
        if not select.select([self.process.stdout], [], [], HANG_SECONDS)[0]:
            raise AssertionError('lease_driver does not answer')
        return self.process.stdout.readline().strip()

    def __call__(self, *words):
        print(*words, file=self.process.stdin, flush=True)
        return self._answer()

    def lease(self, *words):
        """Asks until it gets a lease; joining a slot can take longer than a request waits."""
        answers = []

        def granted():
            answers.append(self(*words))
            return answers[-1] != '0'
        wait_until(granted, 'a lease is granted')
        return int(answers[-1])

    def freeze(self):
        self.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.process.pid, os.WSTOPPED)

    def thaw(self):
        self.process.send_signal(signal.SIGCONT)

    def close(self):
        self.thaw()
        self.process.stdin.close()
        try:
            self.process.wait(HANG_SECONDS)
        finally:
            self.process.kill()
            self.process.stdout.close()


class Leases(SharedClusterTest):
    def setUp(self):
        super().setUp()
        # A session that one test leaves behind must not delay another.
        self.name = self.id().rpartition('.')[2][:60]
        self.admin.keyspace_create(self.name, placement=metaring.Placement.PARENT)
        self.keys = self.admin.keyspace(self.name)

    def holder(self, term_ms=HOUR_MS, name='root'):
        holder = Holder(self, write_config(self.directory, self.cluster, name), self.name, term_ms)
        self.assertEqual(holder.greeting, 'ready')
        return holder

    def slot_status(self, node, key):
        with node.connect() as client:
            return client.call('slot_status', {1: {1: self.name}, 2: key})

    def leader_of(self, key):
        leaders = []

        def known():
            leaders.append(self.slot_status(self.nodes[0], key).get(4))
            return leaders[-1]
        wait_until(known, 'the slot has a leader')
        return self.nodes[leaders[-1] - 1]

    def assert_blocked(self, request, *arguments):
        with self.assertRaises(BLOCKED):
            request(*arguments, timeout=0.5)

    def test_an_expiry_recalls_read_leases(self):
        holder = self.holder()
        leases = []

        def is_leased_in_time():
            self.keys.put('d/f', 'v', ttl=len(leases) + 1)
            leases.append(holder.lease('list', 'd/'))
            return self.keys.get('d/f') is not None
        wait_until(is_leased_in_time, 'the key is leased before it expires')
        wait_until(lambda: holder('state', leases[-1]) == 'released', 'the lease is recalled')
        self.assertIsNone(self.keys.get('d/f'))

    def test_any_write_recalls_read_leases(self):
        holder = self.holder()
        other = holder.lease('read', 'd/other', 'd/other')
        config = write_config(self.directory, self.cluster, 'root')
        writes = {
            'put': lambda key: self.keys.put(key, 'v'),
            'large': lambda key: self.keys.put(key, os.urandom(600_000)),
            'delete': self.keys.delete,
            'kvctl': lambda key: run(KVCTL, 'put', self.name, key, 'v', '--config', config)}
        for directory, write in writes.items():
            with self.subTest(directory):
                lease = holder.lease('list', f'{directory}/')
                self.keys.get(f'{directory}/f')
                self.assertEqual(holder('put', f'{directory}/f'), 'ok')
                self.assertEqual(holder('state', lease), 'valid')
                write(f'{directory}/f')
                self.assertEqual(holder('state', lease), 'released')
        self.keys.put('d/f', 'v')
        self.assertEqual(holder('state', other), 'valid')

    def test_cross_slot_transactions_recall_in_every_slot(self):
        holder = self.holder()
        keys = [f'd{number}/f' for number in range(8)]
        leases = [holder.lease('read', key, key) for key in keys]
        self.assertEqual(holder('put', *keys), 'ok')
        self.assertEqual({holder('state', lease) for lease in leases}, {'valid'})
        transaction = metaring.Transaction()
        for key in keys:
            transaction.put(key, 'theirs')
        self.assertTrue(self.keys.transact(transaction))
        self.assertEqual({holder('state', lease) for lease in leases}, {'released'})

    def test_any_read_sees_buffered_writes(self):
        holder = self.holder()

        def compare(key):
            transaction = metaring.Transaction().require_absent('home/x')
            return self.keys.transact(transaction.require_value(key, 'new').put('home/y', '')) \
                and b'new'

        def else_read(key):
            transaction = metaring.Transaction().require_exists('home/x').else_read(key)
            return self.keys.transact(transaction).reads[0].value

        reads = {'get': self.keys.get,
                 'multi': lambda key: self.keys.multi_get(['a/b', key])[1],
                 'scan': lambda key: next(self.keys.scan(key[:-1])).value,
                 'compare': compare,
                 'else': else_read}
        for directory, read in reads.items():
            with self.subTest(directory):
                lease = holder.lease('create', f'{directory}/f', 'old')
                holder('buffer', lease, 'new')
                self.assertEqual(read(f'{directory}/f'), b'new')

    def test_holders_that_recall_each_other_do_not_deadlock(self):
        holders = [self.holder(), self.holder()]
        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            for turn in range(5):
                keys = [f'd/{turn}a', f'e/{turn}b']
                for holder, key in zip(holders, keys):
                    holder('buffer', holder.lease('write', key), key)
                asked = [pool.submit(holder, 'write', key)
                         for holder, key in zip(holders, reversed(keys))]
                self.assertTrue(all(each.result().isdigit() for each in asked))
                self.assertEqual(self.keys.multi_get(keys), [key.encode() for key in keys])

    def test_a_paused_holder_blocks_only_its_keys_and_is_fenced_by_evict(self):
        paused, operator = self.holder(), self.holder()
        session = paused('session')
        read = paused.lease('read', 'd/r', 'd/r')
        write = paused.lease('create', 'd/w', 'old')
        paused('buffer', write, 'late')
        paused.freeze()
        self.keys.put('d/free', 'v')
        self.assertIsNone(self.keys.get('d/r'))
        self.assert_blocked(self.keys.get, 'd/w')
        self.assert_blocked(self.keys.put, 'd/r', 'v')
        self.assertIn(operator('evict', session), ('1', '0'))  # 0: the retry of a lost reply
        self.keys.put('d/w', 'theirs')
        paused.thaw()
        self.assertEqual(paused('flush', write), 'error stale')
        wait_until(lambda: paused('state', read) in ('lost', 'released'), 'the holder notices')
        self.assertEqual(self.keys.get('d/w'), b'theirs')
        paused.lease('read', 'd/again', 'd/again')

    def test_no_write_lease_is_granted_while_a_snapshot_waits_for_a_flush(self):
        slow, busy = self.holder(), self.holder()
        self.assertNotEqual(*(self.slot_status(self.nodes[0], key)[1] for key in ('d/w', 'e/w')))
        slow('buffer', slow.lease('create', 'd/w', 'old'), 'flushed')
        lease = busy.lease('write', 'e/w')
        pool = self.enterContext(concurrent.futures.ThreadPoolExecutor(1))
        self.addCleanup(slow.thaw)
        slow.freeze()
        created = pool.submit(self.admin.snapshot_create, self.name, 's', timeout=HANG_SECONDS)
        wait_until(lambda: busy('state', lease) == 'released', 'the snapshot recalls the leases')
        until = time.monotonic() + LEASE_PAUSE_SECONDS + 2

        def stays_refused():
            self.assertEqual(busy('write', 'e/new'), '0')
            return time.monotonic() > until
        wait_until(stays_refused, 'the first pause has ended')
        slow.thaw()
        created.result()
        self.assertEqual(self.admin.keyspace(self.name, snapshot='s').get('d/w'), b'flushed')
        busy.lease('write', 'e/new')

    def test_a_killed_holder_expires(self):
        holder = self.holder(SHORT_MS)
        holder.lease('create', 'd/f', 'old')
        holder.process.kill()
        self.assertEqual(self.keys.get('d/f'), b'old')

    def test_a_reader_takes_no_write_lease_and_cannot_block_writers(self):
        with self.nodes[0].connect() as client:
            client.grant('reader', self.name, READ_ACCESS)
        reader = self.holder(SHORT_MS, 'reader')
        reader('ignore')
        lease = reader.lease('read', 'd/f', 'd/')
        self.assertEqual(reader('write', 'd/f'), '0')
        self.assertEqual(reader('evict', 1), 'error permission_denied')
        self.keys.put('d/f', 'v')
        self.assertNotEqual(reader('state', lease), 'valid')

    def buffer_and_read(self, holder):
        holder('buffer', holder.lease('create', 'd/w', 'old'), 'new')
        return holder.lease('read', 'd/r', 'd/r')

    def assert_leases_survived(self, holder, read):
        self.keys.put('d/free', 'v')
        self.assertEqual(holder('state', read), 'valid')
        self.assertEqual(self.keys.get('d/w'), b'new')
        self.keys.put('d/r', 'v')
        self.assertEqual(holder('state', read), 'released')

    def test_leases_survive_a_killed_leader(self):
        holder = self.holder()
        read = self.buffer_and_read(holder)
        self.kill(self.leader_of('d/w'))
        self.assert_leases_survived(holder, read)

    def test_leases_survive_a_frozen_leader(self):
        holder = self.holder()
        read = self.buffer_and_read(holder)
        self.freeze(self.leader_of('d/w'))
        self.assert_leases_survived(holder, read)

    def neighbor_of(self, key):
        """A key of another directory in the same slot."""
        def slot(of):
            return self.slot_status(self.nodes[0], of).get(1)
        others = (f'other{number}/f' for number in itertools.count())
        return next(other for other in others if slot(other) == slot(key))

    def test_a_holder_that_dies_with_the_leader_blocks_only_its_keys(self):
        holder = self.holder()
        read = self.neighbor_of('d/w')
        holder.lease('read', read, read)
        holder.lease('create', 'd/w', 'old')
        holder.process.kill()
        self.kill(self.leader_of('d/w'))
        self.keys.put(read.replace('/f', '/other'), 'v')
        self.assertIsNone(self.keys.get(read))
        self.assert_blocked(self.keys.put, read, 'v')
        self.assert_blocked(self.keys.get, 'd/w')

    def test_leader_changes_do_not_restart_the_wait_for_a_dead_holder(self):
        holder = self.holder(5_000)
        holder.lease('create', 'd/w', 'old')
        holder.process.kill()
        neighbor = self.neighbor_of('d/w')
        for _ in range(30):
            leader = self.leader_of('d/w')
            leader.kill()
            leader.start()
            self.assertIsNone(self.keys.get(neighbor))
            with contextlib.suppress(*BLOCKED):
                self.assertEqual(self.keys.get('d/w', timeout=2), b'old')
                return
        self.fail('each new leader waits for a whole term')

    def test_a_repeated_transaction_gets_no_lease(self):
        """Its sender would cache what it wrote, although others may have changed that since."""
        def joins():
            answer.update(client.call('lease_renew', join)[1][0])
            return answer[1] == 1

        def lease_of(request_id, lease_id=None):
            asks = [{1: I64(lease_id), 2: 'd/'}] if lease_id else []
            claim = {1: I64(7), 3: I64(answer[3]), **({4: asks} if asks else {})}
            return client.call('transact', {1: {1: self.name, 120: claim}, 5: request_id,
                                            3: [{1: I32(1), 2: 'd/f', 3: 'mine'}]}).get(120)
        leader, answer = self.leader_of('d/f'), {}
        report = {1: I32(self.slot_status(leader, 'd/f')[1]), 2: I32(2), 3: I64(1)}
        join = {1: {1: self.name}, 2: I64(7), 3: I32(HOUR_MS), 4: True, 5: [report]}
        first, second = ({1: I64(9), 2: I64(number)} for number in (1, 2))
        with leader.connect() as client:
            wait_until(joins, 'the session has joined')
            self.assertIsNone(lease_of(first))
            self.keys.put('d/f', 'other')
            self.assertIsNone(lease_of(first, 1))
            self.assertEqual(lease_of(second, 2), 2)

    def test_bad_requests_are_refused(self):
        target = {1: self.name}
        asks = [{1: I64(1), 2: 'x' * 513}]
        requests = [
            ('lease_renew', {1: target, 2: I64(0)}, INVALID_ARGUMENT),
            ('lease_renew', {1: target, 2: I64(1), 5: [{1: I32(RING_SIZE)}]}, INVALID_ARGUMENT),
            ('lease_renew', {1: target, 2: I64(1), 5: [{1: I32(0)}] * 2}, INVALID_ARGUMENT),
            ('lease_renew', {1: target, 2: I64(1), 5: [{2: I32(9)}]}, INVALID_ARGUMENT),
            ('lease_renew', {1: {1: 'ks'}, 2: I64(1)}, UNSUPPORTED),
            ('lease_wait', {1: target, 2: I64(1), 3: I32(60_001)}, INVALID_ARGUMENT),
            ('lease_evict', {1: target, 2: I64(1), 3: I32(-1)}, INVALID_ARGUMENT),
            ('get', {1: {**target, 120: {1: I64(1), 4: asks}}}, INVALID_ARGUMENT)]
        with self.nodes[0].connect() as client:
            self.assertTrue(client.call('hello', {})[120])
            for method, request, code in requests:
                with self.subTest(request), self.assertRaises(Refused) as refused:
                    client.call(method, request)
                self.assertEqual(refused.exception.code, code)


class ChangingCluster(ClusterTest):
    def test_leases_need_version_2_and_survive_a_move_to_another_group(self):
        cluster = Cluster(self, version=1, ring_size=4)
        config = write_config(self.directory, cluster, 'root')
        client = cluster.client()
        self.addCleanup(client.close)
        for name in ('moved', 'stays'):
            client.keyspace_create(name, placement=metaring.Placement.PARENT)
        self.assertEqual(Holder(self, config, 'moved', HOUR_MS).greeting, 'error unsupported')
        cluster.await_whole()
        upgrade = [KVCTL, 'cluster', 'upgrade', '--yes', '--config', config]
        wait_until(lambda: subprocess.run(upgrade, check=False).returncode == 0, 'it is upgraded')
        holder = Holder(self, config, 'moved', HOUR_MS)
        holder('buffer', holder.lease('create', 'd/w', 'old'), 'new')
        read = holder.lease('read', 'd/r', 'd/r')
        run(KVCTL, 'keyspace', 'alter', 'moved', '--replicas', '4', '--wait', '--config', config)
        client.put('moved', 'd/free', 'v')
        self.assertEqual(holder('state', read), 'valid')
        self.assertEqual(client.get('moved', 'd/w'), b'new')
        client.put('moved', 'd/r', 'v')
        self.assertEqual(holder('state', read), 'released')


if __name__ == '__main__':
    main()
