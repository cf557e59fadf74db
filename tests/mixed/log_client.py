# SPDX-License-Identifier: Apache-2.0
"""A client that appends to a log of its own, next to the logs of other clients of the same mount.

Nobody contests these files, so the mount holds their write leases and buffers the lines. A line is
acknowledged when `write` returns. One kind of client opens its log for every line, and the other
keeps it open, so that faults meet buffered data.
"""

import collections
import contextlib
import os
import time

from append_model import AppendModel
from client import Failed, Setting, recording
from file_access import Access
from file_client import FileClient
from mount_access import MountAccess, system_call
from outcome import Outcome, Span
from tree_model import Change

_LINES_PER_LOG = 400
_LOGS_MAX = 4  # that are still checked
_FLAGS = os.O_WRONLY | os.O_CREAT | os.O_APPEND


class LogClient(FileClient):
    def __init__(self, setting: Setting, mount: MountAccess, number: int, keeps_open: bool,
                 accesses: list[Access]) -> None:
        super().__init__(setting, mount, f'log{number}')
        self.subject = 'open log' if keeps_open else 'reopened log'
        self._mount = mount
        self._keeps_open = keeps_open
        self._accesses = accesses
        self._directory = f'logs/{mount.name}'
        self._logs: collections.deque[tuple[str, AppendModel]] = collections.deque()
        self._takes_lines = False  # the last log
        self._file = contextlib.ExitStack()
        self._descriptor: int | None = None

    def step(self) -> None:
        try:
            self._append_some()
        except Failed:
            self._abandon_log()
            raise
        self._mount.entries(self._directory)
        if self.chance.random() < 0.1:
            # In the default mode, lines wait for space in the mount, and close reports that.
            may_wait = self.phase() == 'fill-all' and not self._mount.is_writeback
            is_local = may_wait or self.chance.random() < 0.9
            self._read(self._mount if is_local else self.chance.choice(self._accesses),
                       *self.chance.choice(self._logs))

    def finish(self) -> None:
        self._close()
        super().finish()

    def read_back(self) -> None:
        for path, model in self._logs:
            self._read(MountAccess('fresh', self.addresses.fresh_mount), path, model)

    def _append_some(self) -> None:
        if not self._takes_lines or not self._logs[-1][1].has_room(_LINES_PER_LOG):
            self._start_log()
        path, model = self._logs[-1]
        for _ in range(self.chance.randint(1, 6)):
            if self._descriptor is None:
                self._descriptor = self._file.enter_context(self._mount.opened(path, _FLAGS))
            line = self.new_value() + b'\n'
            with recording(model.begin(self.new_write(line))), system_call('append'):
                if os.write(self._descriptor, line) != len(line):
                    raise Failed('append', 'short write', Outcome.UNKNOWN, path)
            if not self._keeps_open:
                self._close()

    def _start_log(self) -> None:
        self._close()
        if len(self._logs) == _LOGS_MAX:
            oldest, _ = self._logs.popleft()
            if os.path.basename(oldest) in (self._mount.entries(self._directory) or ()):
                self._mount.apply(Change('unlink', oldest))
        self._takes_lines = True
        self._logs.append((f'{self._directory}/{self.new_value().decode()}', AppendModel()))

    def _close(self) -> None:
        self._descriptor = None
        self._file.close()

    def _abandon_log(self) -> None:
        """After an error, which is judged by itself."""
        self._takes_lines = False
        with contextlib.suppress(Failed):
            self._close()

    def _read(self, reader: Access, path: str, model: AppendModel) -> None:
        reader.set_timeout(self.timeout())
        call = time.monotonic()
        content = reader.read(path) or b''
        read = Span(call, time.monotonic())
        if not self.judge_read(reader, path, model.check(content, read)):
            model.abandon()
