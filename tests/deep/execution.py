# SPDX-License-Identifier: Apache-2.0
#
# Sanitizers write their reports to files in the run's directory. A report therefore fails the run
# even if it comes from a daemon that the test kills, or whose exit status the test ignores.
"""One run of a job as a process."""

import contextlib
import dataclasses
import os
import pathlib
import select
import shutil
import signal
import subprocess
import tempfile
import threading
import time

from jobs import Kind, Run

CLEANUP_SECONDS = 60  # between SIGTERM and SIGKILL, and for daemons that outlive their job


@dataclasses.dataclass(frozen=True)
class Ending:
    run: Run
    status: int | None  # None: it hung, or the checks were interrupted
    seconds: float
    cpu_seconds: float
    output: str
    reports: tuple[str, ...]  # of sanitizers, one text for each process
    directory: pathlib.Path
    strays: tuple[str, ...] = ()  # the commands of processes that the job left running

    @property
    def is_skipped(self) -> bool:
        return self.status is not None and self.status == self.run.job.skip_status


def _sanitizer_options(reports: str) -> dict[str, str]:
    log = f'log_path={reports}/report'
    options = {'ASAN_OPTIONS': 'detect_stack_use_after_return=0',
               'UBSAN_OPTIONS': 'print_stacktrace=1:report_error_type=1',
               'TSAN_OPTIONS': 'second_deadlock_stack=1'}
    # The last value of an option wins, so the environment can change all but the path.
    return {name: ':'.join(filter(None, [value, os.environ.get(name), log]))
            for name, value in options.items()}


def _end_strays(reports: str, seconds: float) -> tuple[str, ...]:
    """Waits for the processes that report to `reports`, and kills and names those that stay.

    A daemon leaves the job's process group, and may write its report as it exits."""
    deadline, strays = time.monotonic() + seconds, []
    for process in pathlib.Path('/proc').glob('[0-9]*'):
        with contextlib.suppress(OSError), contextlib.ExitStack() as stack:
            pidfd = os.pidfd_open(int(process.name))
            stack.callback(os.close, pidfd)
            if f'log_path={reports}/'.encode() not in (process / 'environ').read_bytes():
                continue
            if not select.select([pidfd], [], [], max(deadline - time.monotonic(), 0))[0]:
                command = (process / 'cmdline').read_text(errors='replace')
                strays.append(command.replace('\0', ' ').strip())
                signal.pidfd_send_signal(pidfd, signal.SIGKILL)
    return tuple(strays)


class Execution:
    """Starts at once, with its logs in `directory` and a unique suffix.

    One thread calls `wait`; any thread may call `stop`."""

    def __init__(self, run: Run, directory: pathlib.Path) -> None:
        self._run = run
        self._stopped = threading.Event()
        self._ended = threading.Event()
        directory.parent.mkdir(parents=True, exist_ok=True)
        # A repeat must not replace the logs of the failure.
        directory = pathlib.Path(tempfile.mkdtemp('', f'{directory.name}-', directory.parent))
        directory.chmod(0o755)
        self._directory = directory
        # Some tests run programs as other users, who may not reach the checkout.
        self._reports = tempfile.mkdtemp(prefix='metaring-reports-')
        os.chmod(self._reports, 0o1777)
        environment = {**os.environ, **run.environment(), **_sanitizer_options(self._reports),
                       'METARING_KEEP_DIR': str(directory)}
        # Jobs that only compute yield to those whose daemons have deadlines.
        nice = ['nice', '-n', '15'] if run.job.kind in (Kind.SIMULATOR, Kind.FUZZER) else []
        self._begun = time.monotonic()
        with open(directory / 'output', 'wb') as output:
            self._process = subprocess.Popen(
                nice + run.command(), cwd=run.job.directory, env=environment,
                stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True)

    def stop(self) -> None:
        """Gives the test time to unmount and to stop its daemons, and then kills it."""
        self._stopped.set()
        for number in (signal.SIGTERM, signal.SIGKILL):
            if not self._ended.is_set():
                with contextlib.suppress(ProcessLookupError):
                    os.kill(self._process.pid, number)
            self._ended.wait(CLEANUP_SECONDS)

    def wait(self) -> Ending:
        job = self._run.job
        watchdog = threading.Timer(job.hang_seconds + self._run.seconds * job.is_timed, self.stop)
        watchdog.start()
        _, status, usage = os.wait4(self._process.pid, 0)
        self._ended.set()
        watchdog.cancel()
        self._process.returncode = os.waitstatus_to_exitcode(status)
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self._process.pid, signal.SIGKILL)
        strays = _end_strays(self._reports, CLEANUP_SECONDS)
        reports = [pathlib.Path(shutil.move(path, self._directory)).read_text(errors='replace')
                   for path in sorted(pathlib.Path(self._reports).iterdir())]
        shutil.rmtree(self._reports, ignore_errors=True)
        return Ending(self._run, None if self._stopped.is_set() else self._process.returncode,
                      time.monotonic() - self._begun, usage.ru_utime + usage.ru_stime,
                      (self._directory / 'output').read_text(errors='replace'), tuple(reports),
                      self._directory, strays)
