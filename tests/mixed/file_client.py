# SPDX-License-Identifier: Apache-2.0
"""The base of the clients that use files: how they record a change and judge an error.

No fault of the schedule excuses a loss, because none cuts a mount off from a majority that is
running.
"""

import re
import time

from client import Client, Failed, Setting
from file_access import Access
from outcome import Violation, Write

_LOG_MARGIN_SECONDS = 1.5


class FileClient(Client):
    # An append to a shared log waits about four commit times for each other appender. Under TSan a
    # commit can take over a second, so busier clients would exceed the mounts' `op_timeout`.
    quiet_rest_seconds_max = 10.0

    def __init__(self, setting: Setting, access: Access, role: str) -> None:
        super().__init__(setting, access.kind, f'{role}-{access.name}')
        self.access = access
        self.subject = role  # what the current step works on, for its findings

    def new_write(self, value: bytes | None) -> Write:
        return Write(value, time.monotonic())

    def finish(self) -> None:
        """On a write-back mount, this fails after any loss."""
        self.access.sync('.')

    def judge_read(self, reader: Access, path: str, violation: Violation | None) -> bool:
        """Returns false after a finding."""
        if violation:
            details = f'{path}, read through {reader.name}\n{violation.details}'
            self.report(Violation(violation.summary, details), self.subject)
        return violation is None

    def judge(self, failed: Failed) -> None:
        cause = self._cause() if failed.error == 'EIO' else ''
        if cause or not self.is_expected(failed):
            self.report(Violation(f'{failed}{cause}'), self.subject)

    def _cause(self) -> str:
        """A loss that the mount logged during this step, without inode numbers and file names."""
        logged = self.access.logged_loss(time.monotonic() - self.step_began + _LOG_MARGIN_SECONDS)
        text = re.sub(r'inode \d+|"[^"]*"( and \d+ more)?', 'a file', logged).partition(';')[0]
        return f'; the mount logged: {text[:200]}' if logged else ''
