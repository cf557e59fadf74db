# SPDX-License-Identifier: Apache-2.0
"""Reads the output of unittest, googletest, libFuzzer, the simulator and the mixed workload."""

import collections
import re

from jobs import Kind

_UNITTEST_FAILURE = re.compile(r'^={70}\n((?:FAIL|ERROR): .*)\n(?:.*\n)*?-{70}\n'
                               r'((?:(?![=-]{70}$).*\n)*)', re.M)
_FAILURE_LINE = re.compile(r'^(FINDING: .*|seed \d+: .*|\[  FAILED  \] \S+\.[^\s,]+)', re.M)
_SANITIZER_SUMMARY = re.compile(r'^SUMMARY: (.*)', re.M)
_UNITTEST_SKIP = re.compile(r"^(?: *(\w+) \(\S+\).*?(?:\n.*)?? \.\.\. )?skipped ['\"](.*)['\"]$",
                            re.M)
_GTEST_SKIP = re.compile(r'^(\S+): Skipped\n([^[\n].*)?', re.M)
_HISTORY_NOT_JUDGED = re.compile(r'^\[[ 0-9.]+\] (not judged: .*)', re.M)
_AMOUNTS = {'cases': re.compile(r'^(?:Ran|\[=+\](?=.* ran\.)) (\d+) tests?\b', re.M),
            'seeds': re.compile(r'^\d+ of (\d+) seeds failed', re.M),
            'inputs': re.compile(r'^stat::number_of_executed_units: (\d+)', re.M)}


def _exception(traceback: str) -> str:
    """The first line of the last exception's message."""
    lines = traceback.rpartition('Traceback (most recent call last):\n')[2].splitlines()
    return next((line for line in lines if line and not line.startswith(' ')), '')


def failures(output: str) -> list[str]:
    """One line for each failure that the test reports itself."""
    cases = [f'{case}: {_exception(rest)}' for case, rest in _UNITTEST_FAILURE.findall(output)]
    return list(dict.fromkeys(cases + _FAILURE_LINE.findall(output)))


def sanitizer_summaries(text: str) -> list[str]:
    return list(dict.fromkeys(_SANITIZER_SUMMARY.findall(text)))


def reproducers(output: str) -> list[str]:
    """Commands and files that repeat one failure exactly."""
    found = re.findall(r'^  alone: (.*)|Test unit written to (.*)', output, re.M)
    # The simulator names each seed before it runs it, so the last one is the one that crashed.
    begun = re.findall(r'^running (.*)', output, re.M)
    crashed = begun[-1:] if not _AMOUNTS['seeds'].search(output) else []
    return [command or path for command, path in found] + crashed


def skips(output: str) -> list[str]:
    """One line for each reason why cases were skipped."""
    cases = collections.defaultdict(list)
    for case, reason in _UNITTEST_SKIP.findall(output):
        cases[reason].append(case or 'a case')
    for place, reason in _GTEST_SKIP.findall(output):
        cases[reason or 'no reason given'].append(place)
    lines = [f'{names[0] if len(names) == 1 else f"{len(names)} cases"}: {reason}'
             for reason, names in cases.items()]
    return lines + _HISTORY_NOT_JUDGED.findall(output)


def last_line(output: str) -> str:
    return output.strip().rpartition('\n')[2]


def amounts(output: str) -> collections.Counter[str]:
    """How many cases, seeds and inputs ran."""
    return +collections.Counter({unit: sum(map(int, pattern.findall(output)))
                                 for unit, pattern in _AMOUNTS.items()})


def has_run_nothing(output: str, kind: Kind) -> bool:
    """A test that prints no count gets the benefit of the doubt, unless its kind always does."""
    has_count = any(pattern.search(output) for pattern in _AMOUNTS.values())
    return not amounts(output) and (has_count or kind in (Kind.SIMULATOR, Kind.FUZZER))


def workload_counts(output: str) -> list[str]:
    return re.findall(r'^RAN: (.*)', output, re.M)
