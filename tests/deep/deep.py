#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
#
# `packaging/test.sh deep` installs the packages and calls this program.
"""Runs the sanitizers, fuzzers, simulator, soak tests and the mixed workload for a given time."""

import argparse
import concurrent.futures
import os
import random
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterable

import output
import report
from execution import Execution
from history import History
from jobs import ROOT, Run, jobs_of
from parts import PARTS, SUITES
from schedule import SEEDS, Schedule
from verdict import KnownFailure, Verdict, judge, read_known_failures

STATE = ROOT / 'build/deep'
PRESETS = tuple(dict.fromkeys(suite.preset for suite in SUITES))
STATUS_INTERRUPTED = 130


def positive(text: str) -> int:
    if not text.isdecimal() or not 0 < int(text) < SEEDS.stop:
        raise argparse.ArgumentTypeError(f'"{text}" is not a number from 1 to {SEEDS.stop - 1}')
    return int(text)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog='packaging/test.sh deep', description=__doc__)
    parser.add_argument('parts', nargs='*', metavar='PART', help=f'any of {", ".join(PARTS)}')
    parser.add_argument('--minutes', type=positive,
                        help='time after the builds (default: 60, or the share of the parts)')
    parser.add_argument('--seed', type=positive, default=random.choice(SEEDS))
    parser.add_argument('--job', metavar='PRESET/TEST', help='run only this test, once')
    parser.add_argument('--seconds', type=positive,
                        help='the duration of that test, if it takes one (default: 120)')
    parser.add_argument('--no-build', action='store_true', help='use the builds as they are')
    parser.add_argument('--check-arguments', action='store_true', help=argparse.SUPPRESS)
    parser.add_argument('-j', dest='processors', type=positive,
                        default=os.environ.get('METARING_JOBS', len(os.sched_getaffinity(0))))
    arguments = parser.parse_args()
    if unknown := set(arguments.parts) - set(PARTS):
        parser.error(f'unknown part "{min(unknown)}"; the parts are {", ".join(PARTS)}')
    if arguments.job is not None and (arguments.parts or arguments.minutes):
        parser.error('--job takes --seconds, and neither parts nor --minutes')
    if arguments.job is None and arguments.seconds:
        parser.error('--seconds needs --job; use --minutes')
    if arguments.job is not None and arguments.job.partition('/')[0] not in PRESETS:
        parser.error(f'--job must start with one of {", ".join(f"{each}/" for each in PRESETS)}')
    return arguments


def build(presets: Iterable[str], arguments: argparse.Namespace) -> None:
    for preset in dict.fromkeys(presets):
        if arguments.no_build:
            if not (ROOT / 'build' / preset).is_dir():
                sys.exit(f'deep: build/{preset} does not exist; leave out --no-build')
            continue
        print(f'== build {preset}', flush=True)
        configure = ['cmake', '--preset', preset]
        compile_all = ['cmake', '--build', '--preset', preset, '-j', str(arguments.processors)]
        if (subprocess.call(configure, cwd=ROOT, stdout=subprocess.DEVNULL) or
                subprocess.call(compile_all, cwd=ROOT)):
            sys.exit(f'deep: the build of {preset} failed')


class Runner:
    """Runs jobs side by side and judges each when it ends. Leaving its block stops the rest."""

    def __init__(self, history: History, known_failures: list[KnownFailure]) -> None:
        self.verdicts: list[Verdict] = []
        self._history = history
        self._known_failures = known_failures
        self._threads = concurrent.futures.ThreadPoolExecutor(max_workers=1024)
        self._running: dict[concurrent.futures.Future, Execution] = {}

    def __enter__(self) -> 'Runner':
        return self

    def __exit__(self, *_: object) -> None:
        for execution in self._running.values():
            self._threads.submit(execution.stop)
        self._threads.shutdown()

    def start(self, run: Run) -> None:
        if not run.job.command:
            sys.exit(f'deep: the program of {run.job.name} is not built')
        execution = Execution(run, STATE / 'logs' / f'{run.job.preset}-{run.job.test}-{run.seed}')
        self._running[self._threads.submit(execution.wait)] = execution

    def await_one(self) -> Verdict | None:
        """None if nothing is running."""
        future = next(concurrent.futures.as_completed(self._running), None)
        if future is None:
            return None
        del self._running[future]
        ending = future.result()
        verdict = judge(ending, self._known_failures)
        self.verdicts.append(verdict)
        self._history.record(ending.run.job, ending.seconds, passed=not verdict.findings)
        print(f'{time.strftime("%H:%M:%S")} {ending.run.job.name}: {verdict.word}, '
              f'{ending.seconds:.0f} s', flush=True)
        if not verdict.findings and not verdict.known:
            shutil.rmtree(ending.directory)
        return verdict


def run_job(arguments: argparse.Namespace, runner: Runner) -> bool:
    preset = arguments.job.partition('/')[0]
    build([preset], arguments)
    job = next((job for job in jobs_of(preset) if job.name == arguments.job), None)
    if job is None:
        sys.exit(f'deep: no test {arguments.job}; `ctest --test-dir build/{preset} -N` lists them')
    runner.start(Run(job, arguments.seed, arguments.seconds or 120))
    verdict = runner.await_one()
    assert verdict
    facts = [*verdict.skips, *output.workload_counts(verdict.ending.output)]
    for line in (*report.failure(verdict),) if verdict.findings else facts:
        print(line)
    return not verdict.findings


def run_parts(arguments: argparse.Namespace, runner: Runner, history: History,
              known_failures: list[KnownFailure]) -> bool:
    chosen = [suite for suite in SUITES if suite.part in (arguments.parts or PARTS)]
    build((suite.preset for suite in chosen), arguments)
    suites = {suite: list(filter(suite.has, jobs_of(suite.preset))) for suite in chosen}
    if empty := [suite.title for suite, jobs in suites.items() if not jobs]:
        sys.exit(f'deep: the build has no tests for: {"; ".join(empty)}')
    minutes = arguments.minutes or sum(suite.minutes for suite in chosen)
    commit = subprocess.run(['git', 'describe', '--always', '--dirty'], cwd=ROOT, text=True,
                            capture_output=True, check=False).stdout.strip() or 'unknown'
    heading = f'deep: commit {commit}, --seed {arguments.seed}, {minutes:g} minutes'
    print(heading, flush=True)
    schedule = Schedule(suites, 60 * minutes, 2 * arguments.processors, arguments.seed, history)
    begun = time.monotonic()
    try:
        while True:
            while run := schedule.start(begun + 60 * minutes - time.monotonic()):
                runner.start(run)
            if not (verdict := runner.await_one()):
                break
            schedule.end(verdict.ending.run, verdict.ending.seconds, bool(verdict.findings))
    finally:
        print(f'\n{heading}; it took {(time.monotonic() - begun) / 60:.1f}',
              *report.summary(suites, runner.verdicts, known_failures), sep='\n', flush=True)
    if not runner.verdicts:
        sys.exit('deep: no test fits into that time')
    return not any(verdict.findings for verdict in runner.verdicts)


def main() -> int:
    arguments = parse_arguments()
    if arguments.check_arguments:
        return 0
    for number in signal.SIGTERM, signal.SIGHUP:
        signal.signal(number, signal.default_int_handler)
    STATE.mkdir(parents=True, exist_ok=True)
    history, known_failures = History(STATE / 'history.json'), read_known_failures()
    try:
        with Runner(history, known_failures) as runner:
            if arguments.job:
                return 0 if run_job(arguments, runner) else 1
            return 0 if run_parts(arguments, runner, history, known_failures) else 1
    except KeyboardInterrupt:
        print('deep: interrupted; the jobs that were running are not judged', file=sys.stderr)
        return STATUS_INTERRUPTED


if __name__ == '__main__':
    sys.exit(main())
