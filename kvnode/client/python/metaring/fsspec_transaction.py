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
    """One caller."""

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
