# SPDX-License-Identifier: Apache-2.0
#
# Weighted fair queueing over the suites: the next job comes from the suite that has used the least
# of its share. Time that a suite does not need goes to the others. Once every job has started, the
# timed ones repeat with new seeds until the time is over. This file reads no clock.
"""Which job runs next, and for how long."""

import random

from history import History
from jobs import SECONDS_MIN, Job, Run
from parts import Suite

# A suite that should run completely gets its share within this part of the run, so that its last
# job is not squeezed out at the end.
HEAD_START = 0.75
# The same for a suite of timed jobs, which needs all of its share. Slots stand empty while a wide
# job waits, so the shares are never used up.
TIMED_HEAD_START = 0.45
# The simulator's seeds below this are left to CI. libFuzzer takes 32 bits.
SEEDS = range(1_000_000, 2**31)


class _Queue:
    def __init__(self, suite: Suite, jobs: list[Job], budget: float) -> None:
        self.suite = suite
        self.jobs = jobs
        self.waiting = list(jobs)
        self.is_repeating = False
        self.budget = budget  # in slot-seconds, like `used`
        self.used = 0.0
        self.head_start = 1 if suite.is_sampled else HEAD_START
        if all(job.is_timed for job in jobs):
            self.head_start = TIMED_HEAD_START

    def rank(self) -> tuple[bool, float]:
        return self.is_repeating, self.head_start * self.used / self.budget

    def take(self, job: Job) -> None:
        self.waiting.remove(job)
        if not self.waiting:
            self.waiting = [each for each in self.jobs if each.is_timed]
            self.is_repeating = True


class Schedule:
    """One caller."""

    def __init__(self, suites: dict[Suite, list[Job]], seconds: float, slots: int, seed: int,
                 history: History) -> None:
        self._history = history
        self._seed = seed
        self._slots = self._free = slots
        self._runs_of: dict[str, int] = {}
        self._running: dict[Run, _Queue] = {}
        minutes = sum(suite.minutes for suite in suites)
        chance = random.Random(seed)
        # Failed jobs come first, then those that never ran, then those that ran longest ago.
        self._queues = [
            _Queue(suite, sorted(chance.sample(jobs, len(jobs)), key=history.passed_at),
                   seconds * slots * suite.minutes / minutes)
            for suite, jobs in suites.items()]

    def start(self, seconds_left: float) -> Run | None:
        """The next run. None if nothing fits into the time, or until a running job has ended."""
        for queue in sorted(self._queues, key=_Queue.rank):
            for job in queue.waiting:
                if seconds := self._seconds(queue, job, seconds_left):
                    # Smaller jobs do not overtake it, or it would wait for ever.
                    fits = self._slots_of(job) <= self._free
                    return self._begin(queue, job, seconds) if fits else None
        return None

    def end(self, run: Run, seconds: float, has_failed: bool = False) -> None:
        """A job that has failed is not repeated."""
        queue = self._running.pop(run)
        queue.used += (seconds - run.seconds) * self._slots_of(run.job)
        if has_failed:
            queue.jobs = [job for job in queue.jobs if job != run.job]
            queue.waiting = [job for job in queue.waiting if job != run.job]
        self._free += self._slots_of(run.job)

    def _slots_of(self, job: Job) -> int:
        return min(job.slots, self._slots)

    def _seconds(self, queue: _Queue, job: Job, seconds_left: float) -> int:
        """0: the job does not fit into the time that is left."""
        if not job.is_timed:
            expected = max(1, round(self._history.seconds(job)))
            return expected if expected <= seconds_left else 0
        least = SECONDS_MIN[job.kind]
        fair = queue.budget / sum(map(self._slots_of, queue.jobs))
        return int(min(max(fair, least), seconds_left)) if least <= seconds_left else 0

    def _begin(self, queue: _Queue, job: Job, seconds: int) -> Run:
        number = self._runs_of[job.name] = self._runs_of.get(job.name, 0) + 1
        run = Run(job, random.Random(f'{self._seed} {job.name} {number}').choice(SEEDS), seconds)
        queue.take(job)
        queue.used += seconds * self._slots_of(job)
        self._free -= self._slots_of(job)
        self._running[run] = queue
        return run
