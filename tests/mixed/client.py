# SPDX-License-Identifier: Apache-2.0
"""The base of all clients: a paced loop of steps, and the rule for which errors are findings.

In a quiet phase every error is a finding. During a fault, only the errors that the manual names for
an outage or for a full cluster are accepted.
"""

import contextlib
import itertools
import random
import time
from collections.abc import Iterator
from typing import NamedTuple

from board import QUIET, Board, Stage
from cluster_harness import metaring
from outcome import Outcome, Violation, Write
from rig import Addresses

_OUTAGE_ERRORS = ('Unavailable', 'DeadlineExceeded', 'UnknownOutcome', 'Busy', 'Conflict',
                  'ETIMEDOUT', 'EIO', 'EBUSY')
_FULL_ERRORS = ('NoSpace', 'ENOSPC')
_QUIET_TIMEOUT_SECONDS = 60.0
# Short ones end in unknown outcomes, and long ones in retries that succeed.
_FAULT_TIMEOUTS_SECONDS = (0.5, 2.0, 10.0)
_PAUSE_SECONDS = 0.15
_REST_SECONDS_MAX = 0.5


class Setting(NamedTuple):
    """What every client of a run gets."""

    board: Board
    addresses: Addresses
    seed: int


class Failed(Exception):
    """A call to the product has failed. `error` names the errno or the library's exception."""

    def __init__(self, operation: str, error: str, outcome: Outcome, message: str) -> None:
        super().__init__(f'{operation} failed with {error}: {message}')
        self.operation = operation
        self.error = error
        self.outcome = outcome


@contextlib.contextmanager
def calling(operation: str) -> Iterator[None]:
    """Turns an error of the Python library into Failed."""
    try:
        yield
    except metaring.Error as error:
        name = error.code.name.title().replace('_', '')
        outcome = Outcome.UNKNOWN if name == 'UnknownOutcome' else Outcome.REFUSED
        raise Failed(operation, name, outcome, error.message) from error


@contextlib.contextmanager
def recording(write: Write) -> Iterator[None]:
    """Gives the write the outcome of the block."""
    try:
        yield
    except Failed as failed:
        write.finish(failed.outcome, time.monotonic())
        raise
    write.finish(Outcome.DONE, time.monotonic())


class Client:
    """One thread. It is created before the fork, and connects at its first step."""

    quiet_rest_seconds_max = _REST_SECONDS_MAX

    def __init__(self, setting: Setting, kind: str, name: str) -> None:
        self.kind = kind
        self.name = name
        self.board = setting.board
        self.addresses = setting.addresses
        self.progress = setting.board.add_client()
        self.chance = random.Random(f'{setting.seed}-{name}')
        self.step_began = 0.0
        self._serials = itertools.count()
        self._phase = setting.board.phase()  # in which the current step began

    def step(self) -> bool | None:
        """One operation and its check. Returns False if it made no progress. Raises Failed."""
        raise NotImplementedError

    def finish(self) -> None:
        """Runs after the last step, while the mounts still exist."""

    def read_back(self) -> None:
        """Checks all that is left, through a fresh mount or client, after all clients stopped."""

    def run(self) -> None:
        while self.board.shared.stage == Stage.WORK:
            began = time.monotonic()
            with self.judging_errors():
                if self.step() is not False:
                    self.progress.operations += 1
                    self.progress.succeeded_at = max(self.progress.succeeded_at, began)
            self._rest(time.monotonic() - began)
        with self.judging_errors():
            self.finish()
        self.progress.stopped = True

    def _rest(self, step_seconds: float) -> None:
        """Pauses as long as the step took, which lowers the load on slow programs.

        A step that met a fault says nothing about the load, so the pause after it is short.
        """
        end = time.monotonic() + min(step_seconds, self.quiet_rest_seconds_max)
        time.sleep(min(step_seconds, _REST_SECONDS_MAX) + self.chance.uniform(0, _PAUSE_SECONDS))
        while (time.monotonic() < end and self.phase() == QUIET and
               self.board.shared.stage == Stage.WORK):
            time.sleep(_PAUSE_SECONDS)

    @contextlib.contextmanager
    def judging_errors(self) -> Iterator[None]:
        self._phase, self.step_began = self.board.phase(), time.monotonic()
        try:
            yield
        except Failed as failed:
            self.progress.errors += 1
            self.progress.failed_at = time.monotonic()
            self.judge(failed)

    def judge(self, failed: Failed) -> None:
        if not self.is_expected(failed):
            self.report(Violation(str(failed)))

    def is_expected(self, failed: Failed) -> bool:
        if failed.error in _FULL_ERRORS:
            needs_every_replica = failed.operation.endswith(' at all')
            return self.phase() == 'fill-all' or (self.phase() == 'fill' and needs_every_replica)
        return self.phase() != QUIET and failed.error in _OUTAGE_ERRORS

    def phase(self) -> str:
        return self.board.phase_since(self._phase)

    def timeout(self) -> float:
        if self.phase() == QUIET:
            return _QUIET_TIMEOUT_SECONDS
        return self.chance.choice(_FAULT_TIMEOUTS_SECONDS)

    def new_value(self) -> bytes:
        """No other write of the run has it."""
        return f'{self.name}-{next(self._serials)}'.encode()

    def report(self, violation: Violation | None, subject: str = '') -> None:
        if violation is not None:
            summary = f'{subject}: {violation.summary}' if subject else violation.summary
            self.board.report(self.kind, self.phase(), summary,
                              f'client {self.name}\n{violation.details}')
