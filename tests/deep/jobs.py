# SPDX-License-Identifier: Apache-2.0
#
# CMake registers every test and knows its command, so a job is one ctest test of one preset. The
# only additions are a seed and, for a test that can run for any length of time, its duration.
"""Jobs, read from ctest's list of tests."""

import dataclasses
import enum
import functools
import json
import pathlib
import subprocess

ROOT = pathlib.Path(__file__).resolve().parents[2]
SEEDS_MAX = 1_000_000  # per simulator job; its time ends it long before


class Kind(enum.Enum):
    FIXED = enum.auto()      # runs to its end
    SOAK = enum.auto()       # repeats its rounds for METARING_SECONDS
    SIMULATOR = enum.auto()
    FUZZER = enum.auto()
    MIXED = enum.auto()


# A shorter job would spend most of its time starting and stopping.
SECONDS_MIN = {Kind.SOAK: 10, Kind.SIMULATOR: 3, Kind.FUZZER: 5, Kind.MIXED: 120}


@dataclasses.dataclass(frozen=True)
class Job:
    preset: str
    test: str
    kind: Kind = Kind.FIXED
    labels: frozenset[str] = frozenset()
    # A job that keeps a processor busy takes two slots. One that mostly waits takes one.
    slots: int = 1
    command: tuple[str, ...] = ()
    environment: tuple[tuple[str, str], ...] = ()
    directory: str = '.'
    hang_seconds: float = 1200  # beyond its duration, after which it is stopped and fails
    skip_status: int | None = None  # libFuzzer reports a crash with the usual 77

    @property
    def name(self) -> str:
        return f'{self.preset}/{self.test}'

    @property
    def is_timed(self) -> bool:
        return self.kind != Kind.FIXED


@dataclasses.dataclass(frozen=True)
class Run:
    """One execution of a job. A fixed job ignores `seconds`, which is then only an estimate."""
    job: Job
    seed: int
    seconds: int

    def command(self) -> list[str]:
        command = list(self.job.command)
        match self.job.kind:
            case Kind.SIMULATOR:
                return command[:2] + [str(self.seed), str(SEEDS_MAX), str(self.seconds)]
            case Kind.FUZZER:
                return command + [f'-seed={self.seed}', f'-max_total_time={self.seconds}']
            case Kind.MIXED:
                return command + ['--seed', str(self.seed), '--seconds', str(self.seconds)]
        return command

    def environment(self) -> dict[str, str]:
        environment = dict(self.job.environment, METARING_SEED=str(self.seed))
        if self.job.kind == Kind.SOAK:
            environment['METARING_SECONDS'] = str(self.seconds)
        return environment

    def repeat_command(self) -> str:
        seconds = f' --seconds {self.seconds}' if self.job.is_timed else ''
        return f'packaging/test.sh deep --job {self.job.name} --seed {self.seed}{seconds}'


def _kind(name: str, labels: frozenset[str], environment: dict[str, str]) -> Kind:
    if name.startswith('simulate_'):
        return Kind.SIMULATOR
    if 'fuzz' in labels:
        return Kind.FUZZER
    if 'mixed' in labels:
        return Kind.MIXED
    return Kind.SOAK if 'METARING_SECONDS' in environment else Kind.FIXED


def parse_jobs(preset: str, listing: str) -> list[Job]:
    """`listing` is the output of `ctest --show-only=json-v1`."""
    jobs = []
    for test in json.loads(listing)['tests']:
        properties = {each['name']: each['value'] for each in test['properties']}
        labels = frozenset(properties.get('LABELS', ()))
        environment = dict(pair.split('=', 1) for pair in properties.get('ENVIRONMENT', ()) if pair)
        jobs.append(Job(preset, test['name'], _kind(test['name'], labels, environment), labels,
                        properties.get('PROCESSORS', 1), tuple(test.get('command', ())),
                        tuple(environment.items()), properties['WORKING_DIRECTORY'],
                        properties.get('TIMEOUT', Job.hang_seconds),
                        properties.get('SKIP_RETURN_CODE')))
    return jobs


@functools.cache
def jobs_of(preset: str) -> list[Job]:
    """The preset must be built."""
    command = ['ctest', '--test-dir', str(ROOT / 'build' / preset), '--show-only=json-v1']
    return parse_jobs(preset, subprocess.check_output(command, text=True))
