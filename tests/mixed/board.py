# SPDX-License-Identifier: Apache-2.0
"""What the processes of a run share: the phase, the progress of the clients, and the findings.

It lives in shared memory that is mapped before the client processes are forked. Every field has one
writer, or is only ever set to true, so a process can be killed without leaving a lock behind.
"""

import collections
import ctypes
import enum
import mmap
import os
import re
import time
from typing import NamedTuple

from schedule import KINDS

QUIET = 'quiet'
_PHASES = (QUIET, *KINDS)
_CLIENTS_MAX = 64
_REPEATS_MAX = 3  # of one finding in one phase
_DETAIL_LINES_MAX = 40


class Stage(enum.IntEnum):
    WORK = 0
    STOP = 1
    READ_BACK = 2


class Phase(NamedTuple):
    number: int  # grows with every change of phase
    name: str


class Progress(ctypes.Structure):
    """Of one client. Its thread is the writer."""

    _fields_ = [('operations', ctypes.c_int64),     # steps that succeeded
                ('errors', ctypes.c_int64),
                ('succeeded_at', ctypes.c_double),  # when the last successful step began
                ('failed_at', ctypes.c_double),     # when the last failed step ended
                ('stopped', ctypes.c_bool)]


class _Shared(ctypes.Structure):
    _fields_ = [('phase', ctypes.c_int64),  # number and name in one word, so they change together
                ('last_fault', ctypes.c_int64),
                ('stage', ctypes.c_int64),
                ('has_findings', ctypes.c_bool),
                ('is_broken', ctypes.c_bool),
                ('progress', Progress * _CLIENTS_MAX)]


class Board:
    """Thread-safe."""

    def __init__(self) -> None:
        self.began = time.monotonic()
        self.shared = _Shared.from_buffer(mmap.mmap(-1, ctypes.sizeof(_Shared)))
        self._clients = 0
        self._repeats: collections.Counter[tuple[int, str]] = collections.Counter()

    def add_client(self) -> Progress:
        self._clients += 1
        return self.shared.progress[self._clients - 1]

    def phase(self) -> Phase:
        number, index = divmod(self.shared.phase, len(_PHASES))
        return Phase(number, _PHASES[index])

    def enter(self, name: str) -> None:
        self.shared.phase = (self.phase().number + 1) * len(_PHASES) + _PHASES.index(name)
        if name != QUIET:
            self.shared.last_fault = _PHASES.index(name)

    def phase_since(self, earlier: Phase) -> str:
        """The phase of an operation that began in `earlier`: quiet only if it met no fault."""
        return earlier.name if self.phase() == earlier else _PHASES[self.shared.last_fault]

    def say(self, text: str) -> None:
        _print(f'[{time.monotonic() - self.began:6.1f}] {text}')

    def report(self, kind: str, phase: str, summary: str, details: str = '') -> None:
        self.shared.has_findings = True
        line = f'FINDING: {kind} {phase}: {" ".join(summary.split())}'
        identity = self.phase().number, re.sub(r'\d+', '', line)
        self._repeats[identity] += 1
        if self._repeats[identity] > _REPEATS_MAX:
            return
        now = time.monotonic()
        last = _PHASES[self.shared.last_fault] if self.shared.last_fault else 'none'
        lines = [f'at {now - self.began:.1f} s (clock {now:.3f}, {time.strftime("%T")}); '
                 f'last fault: {last}', *details.splitlines()[:_DETAIL_LINES_MAX]]
        _print('\n    '.join([line, *(each[:300] for each in lines)]))


def _print(text: str) -> None:
    """One system call, so that the lines of different threads and processes do not mix."""
    os.write(1, f'{text}\n'.encode(errors='replace'))
