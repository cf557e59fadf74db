# SPDX-License-Identifier: Apache-2.0
"""Makes clients usable in a forked child.

A child inherits request ids, connections and locks. With its parent's request ids, its writes would
be taken for retries: acknowledged, and dropped. Every object with such state registers here, and
the child resets all of them before it uses one.

OpenSSL's locks cannot be reset, and the ssl module releases the GIL while it holds them. So a fork
waits until no thread is in a call that takes them (`delayed`).
"""

import os
import threading
import weakref
from typing import Protocol


class ProcessState(Protocol):
    def reset_after_fork(self) -> None:
        """Drops what belongs to the parent. Takes no lock: its holder may not exist here."""


_registered: dict[int, weakref.ref[ProcessState]] = {}
# A lock for each process id, because one inherited from the parent may be held.
_locks: dict[int, threading.RLock] = {}
_process = os.getpid()


def delayed() -> threading.RLock:
    """A lock that makes os.fork wait. Do not wait for the network while holding it."""
    return _locks.setdefault(os.getpid(), threading.RLock())


def register(state: ProcessState) -> None:
    """For as long as `state` lives."""
    check()
    key = id(state)
    _registered[key] = weakref.ref(state, lambda _: _registered.pop(key, None))


def check() -> None:
    """Resets everything if this is a new process. Call it before using per-process state: servers
    that fork in C, such as uWSGI, may not run Python's fork hooks."""
    global _process
    process = os.getpid()
    if process == _process:
        return
    with delayed():
        if process == _process:
            return
        for reference in _registered.copy().values():
            if (state := reference()) is not None:
                state.reset_after_fork()
        _process = process


def _begin_child() -> None:
    _locks.clear()  # the parent's is held, and a descendant can get its process id
    check()


os.register_at_fork(before=lambda: delayed().acquire(), after_in_parent=lambda: delayed().release(),
                    after_in_child=_begin_child)
