# SPDX-License-Identifier: Apache-2.0
#
# A known failure excuses single findings, never a whole test. A run still fails if it has another
# finding, a sanitizer report, a crash or a hang.
"""Whether a run has passed."""

import dataclasses
import pathlib
import re
import tomllib

import output
from execution import Ending

KNOWN_FAILURES = pathlib.Path(__file__).with_name('known_failures.toml')
STATUS_FAILED = 1


@dataclasses.dataclass(frozen=True)
class KnownFailure:
    fault: str
    job: re.Pattern[str]
    finding: re.Pattern[str]


def read_known_failures(path: pathlib.Path = KNOWN_FAILURES) -> list[KnownFailure]:
    entries = tomllib.loads(path.read_text()).get('failure', [])
    return [KnownFailure(entry['fault'], re.compile(entry['job']), re.compile(entry['finding']))
            for entry in entries]


@dataclasses.dataclass(frozen=True)
class Verdict:
    ending: Ending
    findings: list[str]  # that no known failure explains
    known: list[KnownFailure]  # one for each other finding
    skips: list[str]

    @property
    def word(self) -> str:
        if self.findings:
            return 'FAILED'
        if self.known:
            return 'known failure'
        return 'skipped' if self.ending.is_skipped else 'passed'


def judge(ending: Ending, known_failures: list[KnownFailure]) -> Verdict:
    findings, known = output.sanitizer_summaries(ending.output), []
    for report in ending.reports:
        findings += output.sanitizer_summaries(report) or ['a sanitizer wrote a report']
    findings += [f'it left a process running: {command}' for command in ending.strays]
    if ending.is_skipped:
        return Verdict(ending, findings, [], [output.last_line(ending.output)])
    failures = output.failures(ending.output) if ending.status != 0 else []
    candidates = [each for each in known_failures if each.job.fullmatch(ending.run.job.name)]
    for failure in failures:
        if match := next((each for each in candidates if each.finding.search(failure)), None):
            known.append(match)
        else:
            findings.append(failure)
    if ending.status is None:
        findings.append(f'stopped after {ending.seconds:.0f} s')
    elif ending.status != 0 and (ending.status != STATUS_FAILED or not failures):
        findings.append(f'exit status {ending.status}: {output.last_line(ending.output)}')
    if ending.status == 0 and output.has_run_nothing(ending.output, ending.run.job.kind):
        findings.append('it has run no case, seed or input')
    return Verdict(ending, list(dict.fromkeys(findings)), known, output.skips(ending.output))
