#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Files of the only replica are missing or unreadable when it starts after a crash."""

import contextlib
import json
import os
import shutil

from cluster_harness import metaring
from harness import ClusterTest, main, needs, run, wait_until
from node_harness import KVCTL
from repair_harness import RepairTest, data_of
from test_damaged_keys import change_key

LARGE = 300 << 10  # for a value file


@contextlib.contextmanager
def hidden_values(store):
    values, hidden = store / 'values', store / 'hidden'
    values.rename(hidden)
    values.mkdir()
    assert os.listdir(hidden)
    yield
    for path in hidden.iterdir():
        path.rename(values / path.name)


class Node(RepairTest):
    def setUp(self):
        super().setUp()
        self.start_cluster(1, store={'overlay_age_ms': 60_000, 'scrub_interval_seconds': 0})
        self.node = self.nodes[0]
        self.version = self.keyspace.put('key', os.urandom(LARGE))
        self.node.stop()
        self.node.start()

    def crash_after_a_transaction(self):
        self.assertTrue(self.keyspace.transact(
            metaring.Transaction().require_version('key', self.version).put('key', 'new')))
        self.node.kill()

    def start_and_await_the_stop(self):
        self.node.start()
        wait_until(lambda: 'there is no other replica' in self.node.said(), 'the slot has stopped')

    def test_a_transaction_waits_for_the_value_that_it_compared(self):
        self.crash_after_a_transaction()
        with hidden_values(data_of(self.node)):
            self.start_and_await_the_stop()
            self.node.stop()
        self.node.start()

        def is_resolved():
            self.kvctl('cluster', 'resolve', '--keep', 1, '--yes', status=None)
            return self.is_healthy()
        wait_until(is_resolved, 'the slot is served')
        self.assertEqual(self.keyspace.get('key'), b'new')

    def test_the_operator_can_give_that_transaction_up(self):
        self.crash_after_a_transaction()
        with hidden_values(data_of(self.node)):
            self.start_and_await_the_stop()
            wait_until(lambda: 'damage' in self.findings(), 'doctor reports the damage')
            self.kvctl('cluster', 'resolve', '--keep', 1, '--yes')
            self.keyspace.put('key', 'newer')
            self.assertEqual(self.keyspace.get('key'), b'newer')

    def test_it_does_not_start_without_its_log(self):
        self.crash_after_a_transaction()
        for segment in (data_of(self.node) / 'log').glob('*.log'):
            segment.unlink()
        self.assertRaisesRegex(AssertionError, 'has no segments', self.node.start)
        self.node.start('--give-up-lost-slots')
        self.assertEqual(len(self.keyspace.get('key')), LARGE)

    def test_an_eventual_keyspace_without_its_log_waits_for_the_operator(self):
        self.kvctl('keyspace', 'create', 'loose', '--mode', 'eventual')
        self.kvctl('put', 'loose', 'key', 'flushed')
        self.node.stop()
        for segment in (data_of(self.node) / 'eventual/log').glob('*.log'):
            segment.unlink()
        self.node.start()
        wait_until(lambda: 'must be refilled' in self.node.said(), 'the loss is noticed')
        self.node.stop()
        self.node.start('--give-up-lost-slots')
        wait_until(lambda: self.kvctl('get', 'loose', 'key', status=None).stdout == 'flushed',
                   'the flushed value is served')


class Embedded(ClusterTest):
    def setUp(self):
        super().setUp()
        self.store = self.directory / 'store'
        self.kvctl('keyspace', 'create', 'ks')
        self.kvctl('put', 'ks', 'a', 'old')

    def kvctl(self, *command, prefix=(), status=0):
        return run(*prefix, KVCTL, *command, '-e', f'embedded:{self.store}', status=status)

    def transact(self, then, compares=(), status=0):
        file = self.directory / 'transaction'
        file.write_text(json.dumps({'compares': compares, 'then': then}))
        self.kvctl('txn', 'ks', file, status=status)

    def test_a_transaction_waits_for_the_value_that_it_compared(self):
        file = self.directory / 'file'
        file.write_bytes(os.urandom(LARGE))
        put = json.loads(self.kvctl('put', 'ks', 'large', '--value-file', file, '-o', 'json'))
        shutil.copy(self.store / 'data.mdb', file)
        self.transact([{'put': ['a', 'new']}], [{'version': ['large', put['version']]}])
        shutil.copy(file, self.store / 'data.mdb')  # as after a crash before the flush
        with hidden_values(self.store):
            self.assertIn('kvctl salvage', self.kvctl('get', 'ks', 'a', status=1))
            given_up = shutil.copytree(self.store, self.directory / 'copy')
            self.assertIn('gave up the command', run(KVCTL, 'salvage', given_up, '--yes'))
        self.assertEqual(self.kvctl('get', 'ks', 'a'), 'new')

    def test_a_transaction_that_meets_a_damaged_key_changes_nothing(self):
        keys = ['m2-victim', *(f'm{number}' for number in range(4000))]
        self.transact([{'put': [key, '']} for key in keys])
        change_key(self.store, b'm2-victim')
        self.transact([{'delete': 'a'}, {'delete': 'm2-victim'}], status=1)
        self.assertEqual(self.kvctl('get', 'ks', 'a'), 'old')

    @needs('strace')
    def test_a_log_that_cannot_be_listed_is_not_overwritten(self):
        self.kvctl('get', 'ks', 'a', status=1, prefix=(
            'env', 'LSAN_OPTIONS=detect_leaks=0', 'strace', '-P', self.store / 'log', '-e',
            'inject=getdents64:error=EIO'))
        self.assertEqual(self.kvctl('get', 'ks', 'a'), 'old')


if __name__ == '__main__':
    main()
