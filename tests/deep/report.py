# SPDX-License-Identifier: Apache-2.0
"""The last lines of the deep checks: what ran, what did not, and how to repeat each failure."""

import collections
import textwrap
from collections.abc import Iterator

import output
from jobs import Job
from parts import Suite
from verdict import KnownFailure, Verdict

FINDINGS_MAX = 8  # for each run; its output has all
FINDING_COLUMNS = 300


def failure(verdict: Verdict) -> Iterator[str]:
    ending = verdict.ending
    yield f'  {ending.run.job.name}'
    yield from (f'    {line[:FINDING_COLUMNS]}' for line in verdict.findings[:FINDINGS_MAX])
    if len(verdict.findings) > FINDINGS_MAX:
        yield f'    and {len(verdict.findings) - FINDINGS_MAX} more'
    yield f'    logs:   {ending.directory}'
    yield f'    repeat: {ending.run.repeat_command()}'
    yield from (f'    alone:  {each}' for each in output.reproducers(ending.output)[:FINDINGS_MAX])


def _suite(suite: Suite, jobs: list[Job], verdicts: list[Verdict]) -> Iterator[str]:
    endings = [verdict.ending for verdict in verdicts if verdict.ending.run.job in jobs]
    ran = {ending.run.job for ending in endings}
    amounts = sum((output.amounts(ending.output) for ending in endings), collections.Counter())
    facts = [f'{len(ran)} of {len(jobs)} tests',
             *(f'{count:,} {unit}' for unit, count in amounts.items()),
             f'{sum(ending.seconds for ending in endings) / 60:.1f} min',
             f'{sum(ending.cpu_seconds for ending in endings) / 60:.1f} CPU min']
    yield f'  {suite.title}: {", ".join(facts)}'
    for ending in endings:
        yield from (f'    {line}' for line in output.workload_counts(ending.output))


def _not_run(suite: Suite, jobs: list[Job], verdicts: list[Verdict]) -> list[str]:
    ran = {verdict.ending.run.job for verdict in verdicts}
    names = sorted(job.test for job in jobs if job not in ran)
    return textwrap.wrap(f'{suite.title}: {" ".join(names)}' if names else '', 100,
                         initial_indent='  ', subsequent_indent='    ', break_on_hyphens=False)


def _section(title: str, lines: list[str]) -> list[str]:
    return ['', title, *lines] if lines else []


def summary(suites: dict[Suite, list[Job]], verdicts: list[Verdict],
            known_failures: list[KnownFailure]) -> list[str]:
    seen = collections.Counter(each.fault for verdict in verdicts for each in verdict.known)
    faults = dict.fromkeys(each.fault for each in known_failures)
    skips = {f'  {verdict.ending.run.job.name}: {skip}'
             for verdict in verdicts for skip in verdict.skips}
    words = collections.Counter(verdict.word for verdict in verdicts)
    return [
        *_section('Ran:', [line for each in suites.items() for line in _suite(*each, verdicts)]),
        *_section('Not run for lack of time; the next run starts with these:',
                  [line for each in suites.items() for line in _not_run(*each, verdicts)]),
        *_section('Skipped:', sorted(skips)),
        *_section('Known failures, and how often this run saw each:',
                  [f'  {seen[fault]:3} {fault}' for fault in faults]),
        *_section('Failed:', [line for verdict in verdicts if verdict.findings
                              for line in failure(verdict)]),
        '',
        f'deep: {words["passed"]} passed, {words["FAILED"]} failed, {words["skipped"]} skipped, '
        f'{words["known failure"]} with known failures',
    ]
