# SPDX-License-Identifier: Apache-2.0
#
# A workload that is recorded: clients read and change a few keys at once, each operation is noted
# with the times of its call and its return, and the checker of the simulator judges whether all of
# it can have happened in one order (tests/sim, check_history).
#
# Keys are used for a while and then left, so that each has a history that can be judged quickly.
"""Recorded workloads and their judgement."""

import json
import os
import random
import subprocess
import threading
import time

from cluster_harness import metaring
from harness import COMMAND_SECONDS, ROOT, wait_until

CHECK_HISTORY = os.environ.get('METARING_CHECK_HISTORY',
                               str(ROOT / 'build/release/bin/check_history'))
KEYS = 4  # at a time
KEY_SECONDS = 2.0
KEYSPACE = 'ks'
# An attempt on a node that does not answer takes a third of it.
TIMEOUT_SECONDS = 9


def clients_of(test, cluster):
    """One that reads by lease and one that has each read confirmed, and a keyspace for them."""
    clients = [cluster.client(read_mode=mode, timeout=TIMEOUT_SECONDS)
               for mode in ('lease', 'read_index')]
    for client in clients:
        test.addCleanup(client.close)
    clients[0].keyspace_create(KEYSPACE)
    cluster.await_whole()
    return clients


class Worker(threading.Thread):
    """One client: one operation at a time. It ends only when it is told to."""

    def __init__(self, keyspace, number, seed):
        super().__init__(name=f'worker-{number}')
        self.keyspace = keyspace
        self.number = number
        self.random = random.Random(f'{seed}-{number}')
        self.ended = threading.Event()
        self.records = []
        self.done = 0
        self.refused = {}      # by class
        self.broken = None     # what must not happen
        self.longest_ns = 0    # of an operation
        self._last = None      # key and value of the last operation, so that some compares hold
        self._count = 0

    def run(self):
        try:
            while not self.ended.is_set():
                self._step()
        except Exception as error:  # pylint: disable=broad-except
            self.broken = repr(error)

    def _step(self):
        key = f'{int(time.monotonic() / KEY_SECONDS)}-{self.random.randrange(KEYS)}'
        self._count += 1
        operation = self.random.choices((self.do_get, self.do_put, self.do_cas, self.do_delete),
                                        (35, 25, 30, 10))[0]
        record = {'key': key, 'call': time.monotonic_ns()}
        last, self._last = self._last, None
        try:
            operation(record, f'{self.number}-{self._count}', last)
            record['return'] = time.monotonic_ns()
        except metaring.UnknownOutcome:
            record['return'] = None
        except metaring.Error as error:
            # Surely nothing was done.
            name = type(error).__name__
            self.refused[name] = self.refused.get(name, 0) + 1
            return
        finally:
            self.longest_ns = max(self.longest_ns, time.monotonic_ns() - record['call'])
        self.records.append(record)
        self.done += 1

    def do_get(self, record, *_):
        record['op'] = 'get'
        found = self.keyspace.get(record['key'])
        record['value'] = None if found is None else found.decode()
        self._last = record['key'], record['value']

    def do_put(self, record, value, _):
        record.update(op='put', value=value)
        self.keyspace.put(record['key'], value)
        self._last = record['key'], value

    def do_cas(self, record, value, last):
        key, expected = last or (record['key'], None)
        # Without an answer: done if the compare held.
        record.update(key=key, op='cas', expect=expected, value=value, ok=True)
        transaction = metaring.Transaction().put(key, value)
        if expected is None:
            transaction.require_absent(key)
        else:
            transaction.require_value(key, expected)
        record['ok'] = bool(self.keyspace.transact(transaction))
        if record['ok']:
            self._last = key, value

    def do_delete(self, record, *_):
        record['op'] = 'delete'
        self.keyspace.delete(record['key'])
        self._last = record['key'], None


class Workload:
    """Workers, spread over the clients, until `judge` or the end of the test."""

    def __init__(self, test, clients, workers=6):
        self.test = test
        seed = os.environ.get('METARING_SEED', str(random.randrange(1 << 32)))
        print(f'METARING_SEED={seed}', flush=True)
        self.workers = [Worker(clients[number % len(clients)].keyspace(KEYSPACE), number, seed)
                        for number in range(workers)]
        for worker in self.workers:
            worker.start()
        test.addCleanup(self.end)
        self.goes_on()

    def end(self):
        for worker in self.workers:
            worker.ended.set()
        for worker in self.workers:
            worker.join()

    def goes_on(self, operations=20):
        """Every worker gets further."""
        before = [worker.done for worker in self.workers]
        wait_until(lambda: all(worker.done >= done + operations or worker.broken
                               for worker, done in zip(self.workers, before)), 'work goes on')
        self.test.assertEqual([worker.broken for worker in self.workers],
                              [None] * len(self.workers))

    def judge(self):
        """Ends the workload. What it saw must be what one store, asked one by one, may say."""
        self.end()
        self.test.assertEqual([worker.broken for worker in self.workers],
                              [None] * len(self.workers))
        records = [record for worker in self.workers for record in worker.records]
        unknown = sum(record['return'] is None for record in records)
        refused = [worker.refused for worker in self.workers if worker.refused]
        longest = max(worker.longest_ns for worker in self.workers) / 1e9
        print(f'{len(records)} operations, {unknown} of them with an unknown outcome, refused: '
              f'{refused}, the longest took {longest:.1f} s', flush=True)
        path = self.test.directory / 'history.jsonl'
        path.write_text(''.join(json.dumps(record) + '\n' for record in records))
        judged = subprocess.run([CHECK_HISTORY, path], text=True, stdout=subprocess.PIPE,
                                stderr=subprocess.STDOUT, timeout=COMMAND_SECONDS, check=False)
        self.test.assertEqual(judged.returncode, 0, judged.stdout[-4000:])
