# SPDX-License-Identifier: Apache-2.0
"""What earlier runs in this checkout learnt about each job."""

import fcntl
import json
import math
import pathlib
import time

from jobs import Job

SECONDS_UNKNOWN = 60


def _read(path: pathlib.Path) -> dict[str, tuple[float, float]]:
    try:
        jobs = {name: (float(passed_at), float(seconds))
                for name, (passed_at, seconds) in json.loads(path.read_text()).items()}
    except (OSError, ValueError, TypeError, AttributeError):
        return {}
    return {name: each for name, each in jobs.items() if math.isfinite(sum(each))}


class History:
    """A missing or damaged file is an empty history, which only changes the order of jobs."""

    def __init__(self, path: pathlib.Path) -> None:
        self._path = path
        self._jobs = _read(path)
        self._failed: set[str] = set()  # in this run

    def seconds(self, job: Job) -> float:
        """How long it took the last time, or a guess."""
        return self._jobs.get(job.name, (0, SECONDS_UNKNOWN))[1]

    def passed_at(self, job: Job) -> float:
        """When it last ran, if it passed then. 0 if it never ran, and -1 if it failed."""
        return self._jobs.get(job.name, (0, 0))[0]

    def record(self, job: Job, seconds: float, passed: bool) -> None:
        if not passed:
            self._failed.add(job.name)
            seconds = min(seconds, SECONDS_UNKNOWN)  # or a job that hung would not fit again
        self._jobs[job.name] = (-1 if job.name in self._failed else time.time(), seconds)
        # Another run in this checkout may have recorded other jobs.
        with open(self._path, 'a', encoding='utf-8') as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            merged = {**_read(self._path), job.name: self._jobs[job.name]}
            self._path.write_text(json.dumps(merged, indent=0))
