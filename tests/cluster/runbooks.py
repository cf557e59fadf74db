# SPDX-License-Identifier: Apache-2.0
"""The runbooks of docs/operations.md, for tests that follow them."""

import re

from harness import ROOT

PAGE = (ROOT / 'docs/operations.md').read_text()


def incidents():
    section = PAGE.partition('\n## Incidents\n')[2].partition('\n## ')[0]
    return re.findall(r'^### (.*)$', section, re.M)


def kvctl_commands(title):
    """The arguments of each kvctl command that the runbook shows, in order."""
    section = PAGE.partition(f'\n### {title}\n')[2].partition('\n##')[0]
    commands = [line.split() for line in re.findall(r'^    kvctl ([^#\n]*)', section, re.M)]
    assert commands, f'"{title}" shows no kvctl command'
    return commands
