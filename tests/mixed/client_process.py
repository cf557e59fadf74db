# SPDX-License-Identifier: Apache-2.0
"""A forked process that runs some clients, each on a thread.

The clients of mounts need a process that starts no programs. A child would inherit their open
files, and its close would flush them, consume their errors and hang while the cluster is down.
"""

import contextlib
import os
import signal
import threading
import time
import traceback
from collections.abc import Callable

from board import Board, Stage
from client import Client


class ClientProcess:
    """Create it while the caller has no other threads."""

    def __init__(self, board: Board, clients: list[Client]) -> None:
        self._board = board
        self._clients = clients
        self._pid = os.fork()
        if self._pid == 0:
            try:
                self._guarded(self._run)
            finally:
                os._exit(0)
        os.setpgid(self._pid, self._pid)  # so that `kill` also reaches the programs that it starts

    def has_ended(self) -> bool:
        return self._status() is not None

    def has_succeeded(self) -> bool:
        return self._status() == 0

    def _status(self) -> int | None:
        # Not reaped yet, so that its id stays valid for `kill`.
        ended = os.waitid(os.P_PID, self._pid, os.WEXITED | os.WNOHANG | os.WNOWAIT)
        return ended.si_status if ended else None

    def kill(self) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self._pid, signal.SIGKILL)

    def wait(self) -> None:
        """Call it after the mounts have ended: a thread can be stuck in one of them."""
        os.waitpid(self._pid, 0)

    def _run(self) -> None:
        for number in signal.SIGTERM, signal.SIGINT, signal.SIGHUP:
            signal.signal(number, signal.SIG_DFL)
        parent = os.getppid()
        for client in self._clients:
            threading.Thread(target=self._guarded, args=(client.run,), daemon=True).start()
        while self._board.shared.stage != Stage.READ_BACK:
            if os.getppid() != parent:
                os.killpg(0, signal.SIGKILL)
            time.sleep(0.1)
        for client in self._clients:
            if client.progress.stopped:
                with client.judging_errors():
                    client.read_back()

    def _guarded(self, task: Callable[[], None]) -> None:
        try:
            task()
        except Exception:
            traceback.print_exc()
            self._board.shared.is_broken = True
