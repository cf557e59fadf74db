# SPDX-License-Identifier: Apache-2.0
"""The parts of the deep checks, and the share of the time that each gets."""

import dataclasses
from collections.abc import Callable

from jobs import Job, Kind


@dataclasses.dataclass(frozen=True)
class Suite:
    """Tests of one kind and one build. A part is one or more suites."""
    part: str
    title: str
    preset: str
    minutes: float  # of the whole machine, in a run of the default length
    has: Callable[[Job], bool]
    # Its tests do not all fit into one run. Each run continues where the previous one stopped.
    is_sampled: bool = False


def _is_unit(job: Job) -> bool:
    return bool(job.labels & {'unit', 'sim'}) and job.kind != Kind.SIMULATOR


def _is_load(job: Job) -> bool:
    # simulate_scrub is the load `keys` with other seeds.
    return job.kind == Kind.SIMULATOR and job.test != 'simulate_scrub'


def _is_real(job: Job) -> bool:
    return bool(job.labels & {'cluster', 'writeback'})


def _is_soak(job: Job) -> bool:
    return 'soak' in job.labels and job.kind != Kind.MIXED


def _is_mixed(job: Job) -> bool:
    return job.kind == Kind.MIXED


SUITES = (
    # These two fill a small machine. If they started later, it would idle until all jobs had ended.
    Suite('mixed', 'mixed workload, ASan and UBSan', 'asan', 2.5, _is_mixed),
    Suite('mixed', 'mixed workload, TSan', 'tsan', 2.5, _is_mixed),
    Suite('asan', 'unit tests, ASan and UBSan', 'asan', 6, _is_unit),
    Suite('asan', 'simulator, ASan and UBSan', 'asan', 2.5, _is_load),
    Suite('tsan', 'unit tests, TSan', 'tsan', 5, _is_unit),
    Suite('tsan', 'simulator, TSan', 'tsan', 1, _is_load),
    Suite('real-asan', 'nodes and mounts, ASan and UBSan', 'asan', 8, _is_real, is_sampled=True),
    Suite('real-tsan', 'nodes and mounts, TSan', 'tsan', 8, _is_real, is_sampled=True),
    Suite('fuzz', 'fuzz targets', 'asan', 5, lambda job: job.kind == Kind.FUZZER),
    Suite('sim', 'simulator', 'release', 5, _is_load),
    Suite('soak', 'soak tests', 'release', 11, _is_soak),
    Suite('mixed', 'mixed workload', 'release', 3.5, _is_mixed),
)
PARTS = tuple(dict.fromkeys(suite.part for suite in SUITES))
