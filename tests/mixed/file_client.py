# SPDX-License-Identifier: Apache-2.0
"""The base of the clients that use files: how they record a change and judge a reported loss.

The manual lets a write-back mount lose its buffered changes when the nodes' disks are full. No
other fault of the schedule excuses a loss, because none cuts a mount off from a majority that
is running.
"""

import re
import time
from collections.abc import Callable

from board import Stage
from client import Client, Failed, Setting
from file_access import Access
from outcome import Violation, Write

_LOG_MARGIN_SECONDS = 1.5


class FileClient(Client):
    def __init__(self, setting: Setting, access: Access, role: str) -> None:
        super().__init__(setting, access.kind, f'{role}-{access.name}')
        self.access = access
        self.subject = role  # what the current step works on, for its findings

    def new_write(self, value: bytes | None, is_synced: bool = False) -> Write:
        return Write(value, time.monotonic(), ledger=None if is_synced else self.access.ledger)

    def finish(self) -> None:
        self.resume(self.access)

    def resume(self, access: Access) -> None:
        """Afterwards the ledger of a write-back mount has every loss so far."""
        error = access.resume()
        if error and self.phase() != 'fill-all':
            self.board.report(access.kind, self.phase(),
                              f'fsync of the mountpoint reported a loss with {error}'
                              f'{self._cause(access)}')

    def judge_read(self, reader: Access, path: str, check: Callable[[], Violation | None],
                   writers: list[Access]) -> bool:
        """Returns false after a finding."""
        violation = check()
        if violation and self.board.shared.stage != Stage.READ_BACK:
            # A write-back mount may have lost changes that no client has noticed yet.
            for access in writers:
                self.resume(access)
            violation = check()
        if violation:
            details = f'{path}, read through {reader.name}\n{violation.details}'
            self.report(Violation(violation.summary, details), self.subject)
        return violation is None

    def judge(self, failed: Failed) -> None:
        self.resume(self.access)
        cause = self._cause(self.access) if failed.error == 'EIO' else ''
        is_unexcused_loss = bool(cause) and self.phase() != 'fill-all'
        if is_unexcused_loss or not self.is_expected(failed):
            self.report(Violation(f'{failed}{cause}'), self.subject)

    def is_expected(self, failed: Failed) -> bool:
        # A file vanishes in the middle of a step if the batch that created it is lost.
        ledger, now = self.access.ledger, time.monotonic()
        has_vanished = (failed.error in ('ENOENT', 'ESTALE') and ledger is not None
                        and ledger.covers(self.step_began, now))
        return has_vanished or super().is_expected(failed)

    def _cause(self, access: Access) -> str:
        """A loss that the mount logged during this step, without inode numbers and file names."""
        logged = access.logged_loss(time.monotonic() - self.step_began + _LOG_MARGIN_SECONDS)
        text = re.sub(r'inode \d+( "[^"]*")?', 'a file', logged).partition(';')[0]
        return f'; the mount logged: {text[:200]}' if logged else ''
