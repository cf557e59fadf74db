# SPDX-License-Identifier: Apache-2.0
"""What earlier runs in this checkout learnt about each job."""

import json
import math
import pathlib
import time

from jobs import Job

SECONDS_UNKNOWN = 60


class History:
    """A missing or damaged file is an empty history, which only changes the order of jobs."""

    def __init__(self, path: pathlib.Path) -> None:
        self._path = path
        try:
            self._jobs = {name: (float(passed_at), float(seconds))
                          for name, (passed_at, seconds) in json.loads(path.read_text()).items()}
        except (OSError, ValueError, TypeError, AttributeError):
            self._jobs = {}
        self._jobs = {name: each for name, each in self._jobs.items() if math.isfinite(sum(each))}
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
        self._path.write_text(json.dumps(self._jobs, indent=0))
