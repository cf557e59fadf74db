# SPDX-License-Identifier: Apache-2.0
"""Leads a run through its phases: a fault, the recovery from it, and a quiet phase.

The recovery belongs to the fault. It ends when `kvctl status` finds the cluster healthy and every
client has completed an operation since then.
"""

import collections
import contextlib
import subprocess
import time
from collections.abc import Callable, Iterable

from board import QUIET, Board
from client import Client
from client_process import ClientProcess
from faults import Faults
from harness import READY_SECONDS
from node_harness import Kvnode
from rig import Rig
from schedule import FIRST_QUIET_SECONDS, Step

# How the cluster harnesses report a command that failed, or a wait that ran out of time.
HARNESS_FAILURES = (AssertionError, subprocess.TimeoutExpired)
_CALM_SECONDS = 2.0  # without any error, before a quiet phase begins
_RECOVERY_SECONDS_MAX = 60.0
_PROGRESS_SECONDS_MAX = 60.0
# While one node is out, the others must serve these kinds of client.
_ONE_NODE_OUT = ('kill', 'pause', 'cut', 'wipe', 'power')
_SERVED_KINDS = ('strong', 'transaction', 'lww', 'mount-default', 'mount-writeback')
_SERVICE_SECONDS_MAX = 90.0


class Conductor:
    def __init__(self, rig: Rig, board: Board, clients: list[Client],
                 processes: list[ClientProcess]) -> None:
        self.injected: collections.Counter[str] = collections.Counter()
        self.has_lost_mount = False
        self._rig = rig
        self._board = board
        self._clients = clients
        self._processes = processes
        self._faults = Faults(rig, board, self._hold_fault)
        self._overhead_seconds = 10.0  # the most that a fault recently took beyond its hold
        self._stuck: set[Client] = set()  # reported already, and not waited for again

    def run(self, schedule: Iterable[Step], deadline: float) -> None:
        """Returns at about the deadline, or earlier if a mount dies or a fault persists."""
        self._stay_quiet(FIRST_QUIET_SECONDS)
        for step in schedule:
            began = time.monotonic()
            if self.has_lost_mount:
                return
            if began + step.hold_seconds + self._overhead_seconds > deadline:
                break
            if not self._survives(step):
                return
            self._overhead_seconds = max(0.7 * self._overhead_seconds,
                                         time.monotonic() - began - step.hold_seconds)
            self._stay_quiet(min(step.quiet_seconds, max(deadline - time.monotonic(), 0)))
        if deadline > time.monotonic() + 1 and not self.has_lost_mount:
            self._stay_quiet(deadline - time.monotonic())

    def wait_for(self, condition: Callable[[], bool], seconds: float, pause: float = 0.1) -> bool:
        deadline = time.monotonic() + seconds
        while True:
            self.check_daemons()
            if condition():
                return True
            if time.monotonic() >= deadline:
                return False
            time.sleep(pause)

    def check_daemons(self) -> None:
        """Restarts a dead node. A dead mount ends the clients, whose models assume it lives."""
        if self._board.shared.is_broken:
            raise RuntimeError('a client raised an exception')
        phase = self._board.phase().name
        for node in self._rig.members:
            if node.process and node.process.poll() is not None:
                self._board.report('node', phase, f'exited with status {node.process.returncode}: '
                                   f'{last_words(node.said())}', tail(node.said()))
                node.process = None
                self._restart(node)
        for mount in self._rig.mounts:
            if mount.process and mount.process.poll() is not None:
                self._board.report('mount', phase, f'exited with status {mount.process.returncode}'
                                   f': {last_words(mount.said())}', tail(mount.said()))
                self.has_lost_mount = True
                self._stuck = set(self._clients)
                for process in self._processes:
                    process.kill()
                mount.process = None
                mount.destroy()

    def _restart(self, node: Kvnode) -> None:
        try:
            node.start()
        except HARNESS_FAILURES:
            with contextlib.suppress(AssertionError):
                node.kill()
            self._board.report('node', self._board.phase().name,
                               f'does not start: {last_words(node.said())}', tail(node.said()))

    def _hold(self, seconds: float) -> None:
        self.wait_for(lambda: False, seconds)
        if not self.has_lost_mount and any(each.has_ended() for each in self._processes):
            raise RuntimeError('a client process has died')

    def _hold_fault(self, seconds: float) -> None:
        """Prolongs the fault of one node until the cluster has been seen to work without it."""
        self._hold(seconds / 2)
        middle = time.monotonic()
        self._hold(seconds / 2)
        phase = self._board.phase().name
        if phase not in _ONE_NODE_OUT:
            return

        def unserved() -> list[str]:
            served = {each.kind for each in self._clients
                      if each.progress.succeeded_at >= middle or each in self._stuck}
            return [kind for kind in _SERVED_KINDS if kind not in served]
        self.wait_for(lambda: not unserved(), _SERVICE_SECONDS_MAX)
        for kind in unserved():
            self._board.report(kind, phase, 'no operation succeeds while one node is out')

    def _survives(self, step: Step) -> bool:
        self._board.enter(step.kind)
        self.injected[step.kind] += 1
        try:
            self._faults.inject(step)
            self._await_healed()
        except HARNESS_FAILURES as error:
            self._board.report('cluster', step.kind, f'does not recover: {headline(error)}',
                               f'{tail(str(error))}\n{self._rig.kvctl("status", status=None)}')
            return False
        healed = time.monotonic()
        self._board.say('the cluster is healthy')

        def have_recovered() -> bool:
            calm_since = max(healed, *(client.progress.failed_at for client in self._clients))
            return not self._idle_since(healed) and time.monotonic() > calm_since + _CALM_SECONDS
        self.wait_for(have_recovered, _RECOVERY_SECONDS_MAX)
        return True

    def _await_healed(self) -> None:
        def is_healthy() -> bool:
            try:
                self._rig.kvctl('status')
            except AssertionError:
                return False
            return True
        if not self.wait_for(is_healthy, READY_SECONDS, pause=0.5):
            raise AssertionError('kvctl status keeps reporting a problem')
        self._rig.kvctl('cluster', 'wait')

    def _stay_quiet(self, seconds: float) -> None:
        self._board.enter(QUIET)
        self._board.say(f'quiet for {seconds:.0f} s')
        self._hold(seconds / 2)
        middle = time.monotonic()
        self._hold(seconds / 2)
        self.wait_for(lambda: not self._idle_since(middle), _PROGRESS_SECONDS_MAX)
        for client in self._idle_since(middle):
            self._board.report(client.kind, QUIET, 'a client made no progress', client.name)
        self._stuck = {each for each in self._clients if each.progress.succeeded_at < middle}

    def _idle_since(self, moment: float) -> list[Client]:
        return [client for client in self._clients
                if client.progress.succeeded_at < moment and client not in self._stuck]


def tail(text: str) -> str:
    return '\n'.join(text.splitlines()[-20:])


def last_words(log: str) -> str:
    """The summary of a sanitizer's report, or else the last line."""
    lines = log.splitlines() or ['']
    return next((line for line in lines[-200:] if line.startswith('SUMMARY: ')), lines[-1])[:200]


def headline(error: Exception) -> str:
    """The message in one line, without the paths and addresses of a command."""
    lines = str(error).splitlines() or ['']
    if isinstance(error, subprocess.TimeoutExpired):
        lines = [' '.join(map(str, error.cmd)), 'it did not end in time']
    first = lines[0].partition(' -e ')[0].partition(' -o ')[0]
    first = first.rpartition('/')[2] if first.startswith('/') else first
    return f'{first.rstrip(":")}: {lines[-1][:200]}' if lines[1:] else first
