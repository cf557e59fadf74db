#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
#
# Most of clang-tidy's time goes into library headers, once per translation unit. So this check puts
# all changed sources of a target into one unit, and does not parse the bodies of templates that the
# unit never instantiates. Either shortcut can cause a false finding, such as a name clash between
# two sources. A unit with findings is therefore checked again the way tidy.py does it.
"""Runs clang-tidy on the code that has changed since TIDY_BASELINE (changes.py)."""

import argparse
import collections
import concurrent.futures
import os
import pathlib
import resource
import sys
from typing import NamedTuple

import changes
import edges
import tidy
from tree import File, read_tree

EXIT_INCOMPLETE = 77


class Unit(NamedTuple):
    """A translation unit, as tidy.sources yields it."""
    path: pathlib.Path
    command: list[str]
    directory: str


def sources_to_check(changed: set[str], compiled: set[str], files: list[File]) -> set[str]:
    """The changed sources, and for each changed header a compiled source that includes it."""
    includers = collections.defaultdict(set)
    for file in files:
        if file.is_code():
            for _, _, target in edges.includes(file):
                includers[target].add(file.path)
    chosen = changed & compiled
    for header in sorted(path for path in changed if path.endswith('.h')):
        users, pending = set(), [header]
        while pending:
            found = includers[pending.pop()] - users
            users |= found
            pending.extend(found)
        # The header's own source comes first: only there are its declarations and definitions
        # compared.
        own = header.removesuffix('.h') + '.cc'
        if own in compiled:
            chosen.add(own)
        elif users & compiled and not users & chosen:
            chosen.add(min(users & compiled))
    return chosen


def merged_unit(sources: list[str], like: Unit, build: pathlib.Path) -> Unit:
    """One unit that includes `sources` and has the flags of `like`."""
    path = build / 'changed' / (sources[0].replace('/', '_') + '.cxx')
    path.parent.mkdir(exist_ok=True)
    path.write_text(''.join(f'#include "{source}"\n' for source in sources))
    command = [str(path) if word == str(like.path) else word for word in like.command]
    return Unit(path, command + ['-fdelayed-template-parsing'], like.directory)


def check(sources: list[str], unit_of: dict[str, Unit], build: pathlib.Path) -> str:
    """The findings in sources of one target; empty if there are none."""
    merged = merged_unit(sources, unit_of[sources[0]], build)
    if not tidy.look_at(*merged)[0]:
        return ''
    exact = {unit_of[source].path: unit_of[source] for source in sources}
    findings = ''.join(tidy.look_at(*unit)[0] for unit in exact.values())
    if not findings and (mark := tidy.fingerprint(merged.command, merged.directory)):
        (tidy.CACHE / mark).touch()
    return findings


def batches_of(sources: set[str], unit_of: dict[str, Unit], new: set[str]) -> list[list[str]]:
    """The sources by target, starting with the targets that have the most new files."""
    batches = collections.defaultdict(list)
    # Sources keep the order of the build, in which their names are known not to clash.
    in_build_order = sorted(unit_of, key=lambda source: unit_of[source].path)
    for source in (source for source in in_build_order if source in sources):
        path = unit_of[source].path
        batches[path.parent if path.parent.name == 'Unity' else path].append(source)
    return sorted(batches.values(), key=lambda batch: (-len(new.intersection(batch)), -len(batch)))


def cpu_minutes_used() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return (usage.ru_utime + usage.ru_stime) / 60


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('-j', dest='jobs', type=int, help='parallel jobs',
                        default=os.environ.get('METARING_JOBS', len(os.sched_getaffinity(0))))
    parser.add_argument('--cpu-minutes', type=float, default=14,
                        help='start no further unit after this much CPU time (default: 14)')
    arguments = parser.parse_args()
    os.nice(10)  # tests on real mounts run at the same time
    tidy.CACHE.mkdir(parents=True, exist_ok=True)
    build = tidy.prepare()
    unit_of = {member.relative_to(tidy.ROOT).as_posix(): Unit(*unit)
               for unit in tidy.sources(build, []) for member in tidy.members(unit[0])}
    files = read_tree(tidy.ROOT)
    baseline = changes.TIDY_BASELINE
    changed = {file.path for file in changes.changed_code(tidy.ROOT, files, baseline=baseline)}
    new = {file.path for file in changes.added(tidy.ROOT, files, baseline) or []}
    batches = batches_of(sources_to_check(changed, set(unit_of), files), unit_of, new)

    def check_in_time(batch: list[str]) -> str | None:
        return check(batch, unit_of, build) if cpu_minutes_used() < arguments.cpu_minutes else None

    failed, unchecked = 0, []
    with concurrent.futures.ThreadPoolExecutor(arguments.jobs) as pool:
        for batch, findings in zip(batches, pool.map(check_in_time, batches)):
            if findings is None:
                unchecked += batch
            elif findings:
                failed += 1
                print(findings, flush=True)
    tidy.forget_old()
    print(f'clang-tidy: {sum(map(len, batches))} sources in {len(batches)} units, '
          f'{failed} with findings, {cpu_minutes_used():.1f} CPU minutes')
    if unchecked:
        print('Not checked:', *unchecked, sep='\n  ')
        print(f'out of time, {len(unchecked)} sources were not checked; run it again to continue')
    return 1 if failed else EXIT_INCOMPLETE if unchecked else 0


if __name__ == '__main__':
    sys.exit(main())
