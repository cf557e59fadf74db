# SPDX-License-Identifier: Apache-2.0
"""The transactions of the fsspec filesystem.

fsspec's own class stays active after a failed commit or discard, so nothing would ever commit the
later writes. It also leaves the remaining temporary files behind.
"""

import collections
import contextlib
from collections.abc import Iterable
from typing import Any

from fsspec.transaction import Transaction

from .fsspec_file import MetaringFile


class MetaringTransaction(Transaction):  # type: ignore[misc]
    """One caller. The files of a nested `with` block wait for the outermost one."""

    def __init__(self, fs: Any) -> None:
        super().__init__(fs)
        self._blocks: list[int] = []  # the number of files when each open block began

    def __enter__(self) -> 'MetaringTransaction':
        if not self._blocks:
            self.start()
        self._blocks.append(len(self.files))
        return self

    def __exit__(self, error_type: type[BaseException] | None, *details: object) -> None:
        outer_files = self._blocks.pop()
        if not self._blocks:
            super().__exit__(error_type, *details)
        elif error_type is not None:
            _discard([self.files.pop() for _ in range(len(self.files) - outer_files)])

    def complete(self, commit: bool = True) -> None:
        """Stores all files before it renames the first. After an error it discards the rest."""
        pending = collections.deque(self.files)
        self.files.clear()
        self.fs._intrans = False
        self.fs._transaction = None
        if not commit:
            _discard(pending)
            return
        try:
            for file in pending:
                if isinstance(file, MetaringFile):
                    file.finish()
            while pending:
                pending[0].commit()
                pending.popleft()
        finally:
            with contextlib.suppress(Exception):  # it would hide why the commit failed
                _discard(pending)


def _discard(files: Iterable[Any]) -> None:
    """Tries every file before it raises."""
    with contextlib.ExitStack() as stack:
        for file in files:
            stack.callback(file.discard)
