# SPDX-License-Identifier: Apache-2.0
"""Runs the parts of one request on several nodes at once.

The threads live only as long as the request, so there is no pool to stop or to repair after a fork.
"""

import collections
import threading
from collections.abc import Callable, Iterable
from typing import TypeVar

THREADS_MAX = 16  # the caller's included; as many as a client has connections

Part = TypeVar('Part')


def run_parts(parts: Iterable[Part], work: Callable[[Part], Iterable[Part]]) -> None:
    """Calls `work` for each part, and for each further part that it returns. After an exception no
    part is started, and the first exception is raised once the running parts have ended."""
    todo = collections.deque(parts)
    errors: list[BaseException] = []

    def drain() -> None:
        while not errors:
            try:
                part = todo.popleft()
            except IndexError:
                return
            try:
                todo.extend(work(part))
            except Exception as error:
                errors.append(error)

    threads = []
    try:
        for _ in range(min(len(todo), THREADS_MAX) - 1):
            thread = threading.Thread(target=drain, name='metaring', daemon=True)
            try:
                thread.start()
            except RuntimeError:  # no more threads: the others do its share
                break
            threads.append(thread)
        drain()
        for thread in threads:
            thread.join()
    except BaseException as interrupt:  # such as KeyboardInterrupt, which does not wait
        errors.append(interrupt)
        raise
    if errors:
        raise errors[0]
