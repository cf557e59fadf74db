# SPDX-License-Identifier: Apache-2.0
"""Clients of a strong keyspace. `check_history` judges whether what they saw is linearizable.

A register is one key, or a group of keys in different slots. Transactions always write all keys of
a group, so the group must behave like one key, whichever of its keys a read picks.

The clients move to new registers every few seconds, which keeps each history short. A finished
history is judged in a later quiet phase, together with a new read of every key.
"""

import json
import re
import subprocess
import threading
import time
from typing import Any

from board import QUIET
from client import Client, Failed, Setting, calling
from cluster_harness import metaring
from harness import COMMAND_SECONDS
from history import CHECK_HISTORY
from outcome import Outcome, Violation

STRONG = 'strong'
_REGISTERS = 4
_GENERATION_SECONDS = 10.0
_NOT_LINEARIZABLE = 1  # the exit status of check_history

Record = dict[str, Any]  # one line of a history; tests/sim/history.h has the format


class Histories:
    """The operations of some clients, by generation of registers. Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._open: dict[int, list[Record]] = {}
        self._taken = -1
        self.judged: list[Record] = []  # the result of each judged history, for the final read

    def add(self, generation: int, record: Record) -> None:
        with self._lock:
            if generation > self._taken:  # a slow read can return after its history was judged
                self._open.setdefault(generation, []).append(record)

    def oldest(self) -> int | None:
        with self._lock:
            return min(self._open, default=None)

    def registers(self, generation: int) -> list[str]:
        with self._lock:
            return sorted({record['key'] for record in self._open[generation]})

    def take(self, generation: int) -> list[Record]:
        with self._lock:
            self._taken = generation
            return self._open.pop(generation)


class StrongClient(Client):
    """The client with number 0 also judges the histories."""

    def __init__(self, setting: Setting, kind: str, number: int, histories: Histories) -> None:
        super().__init__(setting, kind, f'{kind}-{number}')
        self._is_judge = number == 0
        self._keys_per_register = 3 if kind == 'transaction' else 1
        self._histories = histories
        self._client = self.addresses.client(read_mode=('lease', 'read_index')[number % 2])
        self._known: dict[str, str | None] = {}  # values that let some comparisons succeed

    def step(self) -> None:
        generation = int(time.monotonic() / _GENERATION_SECONDS)
        oldest = self._histories.oldest()
        if (self._is_judge and self.phase() == QUIET and oldest is not None
                and oldest < generation - 1):
            self._audit(oldest)
            return
        if len(self._known) > 4 * _REGISTERS:
            self._known.clear()
        register = f'{self.kind}-{generation}-{self.chance.randrange(_REGISTERS)}'
        operation = self.chance.choices(('get', 'put', 'cas', 'delete'), (40, 20, 30, 10))[0]
        if operation == 'get':
            record = self._get(register, self.chance.choice(self._keys(register)))
            self._histories.add(generation, record)
            self._known[register] = record['value']
        else:
            self._write(generation, register, operation)

    def read_back(self) -> None:
        if not self._is_judge:
            return
        self._client = self.addresses.client()
        records = list(self._histories.judged)
        self._judge(records + self._read_all(sorted({each['key'] for each in records})))
        while (oldest := self._histories.oldest()) is not None:
            self._audit(oldest)

    def _keys(self, register: str) -> list[str]:
        return [f'{register}.{number}' for number in range(self._keys_per_register)]

    def _get(self, register: str, key: str) -> Record:
        call = time.monotonic_ns()
        with calling('get'):
            value = self._client.keyspace(STRONG).get(key, timeout=self.timeout())
        return {'key': register, 'op': 'get', 'call': call, 'return': time.monotonic_ns(),
                'value': None if value is None else value.decode(errors='replace')}

    def _write(self, generation: int, register: str, operation: str) -> None:
        record: Record = {'key': register, 'op': operation, 'return': None}
        if operation != 'delete':
            record['value'] = self.new_value().decode()
        if operation == 'cas':
            record.update(expect=self._known.get(register), ok=True)
        record['call'] = time.monotonic_ns()
        self._histories.add(generation, record)
        try:
            with calling(operation):
                succeeded = self._send(record)
        except Failed as failed:
            if failed.outcome is Outcome.REFUSED:
                record['op'] = None
            raise
        record.update({'ok': succeeded} if operation == 'cas' else {},
                      **{'return': time.monotonic_ns()})
        if succeeded:
            self._known[register] = record.get('value')

    def _send(self, record: Record) -> bool:
        keyspace, keys = self._client.keyspace(STRONG), self._keys(record['key'])
        if len(keys) == 1 and record['op'] == 'put':
            keyspace.put(keys[0], record['value'], timeout=self.timeout())
            return True
        if len(keys) == 1 and record['op'] == 'delete':
            keyspace.delete(keys[0], timeout=self.timeout())
            return True
        transaction = metaring.Transaction()
        for key in keys:
            if record['op'] == 'cas' and record['expect'] is None:
                transaction.require_absent(key)
            elif record['op'] == 'cas':
                transaction.require_value(key, record['expect'])
            if record['op'] == 'delete':
                transaction.delete(key)
            else:
                transaction.put(key, record['value'])
        return bool(keyspace.transact(transaction, timeout=self.timeout()))

    def _read_all(self, registers: list[str]) -> list[Record]:
        return [self._get(register, key) for register in registers for key in self._keys(register)]

    def _audit(self, generation: int) -> None:
        reads = self._read_all(self._histories.registers(generation))
        records = self._histories.take(generation)
        self._judge(records + reads)
        # What the final read may find: the last value, or that of a write that is still unknown.
        self._histories.judged += {read['key']: _as_write(read) for read in reads}.values()
        self._histories.judged += [each for each in records if each['return'] is None]

    def _judge(self, records: list[Record]) -> None:
        """Reports every register whose history is wrong."""
        copies = [each for each in map(dict, records) if each['op']]
        while copies:
            done = subprocess.run([CHECK_HISTORY, '/dev/stdin'], text=True, capture_output=True,
                                  input=''.join(json.dumps(each) + '\n' for each in copies),
                                  timeout=COMMAND_SECONDS, check=False)
            if done.returncode == 0:
                return
            named = re.search(rf'key "?({self.kind}-\d+-\d+)', done.stdout + done.stderr)
            if not named:
                raise RuntimeError(f'check_history failed: {done.stdout}{done.stderr}')
            if done.returncode == _NOT_LINEARIZABLE:
                self.report(Violation('a history is not linearizable', done.stdout))
            else:
                self.board.say(f'not judged: {done.stderr.strip()}')
            copies = [each for each in copies if each['key'] != named[1]]


def _as_write(read: Record) -> Record:
    if read['value'] is not None:
        return {**read, 'op': 'put'}
    return {'key': read['key'], 'op': 'delete', 'call': read['call'], 'return': read['return']}


def strong_clients(setting: Setting) -> list[Client]:
    shared = {'strong': Histories(), 'transaction': Histories()}
    return [StrongClient(setting, kind, number, histories)
            for kind, histories in shared.items() for number in range(2)]
