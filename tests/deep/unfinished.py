#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
#
# ctest counts a test as passed even if it skipped most of its cases, and does not say why a test
# was skipped. packaging/test.sh prints this program's output as its last lines.
"""Lists the checks in ctest's JUnit files that were skipped, ran out of time or failed."""

import argparse
import pathlib
import xml.etree.ElementTree

import output

FAILURE_LINES = 30


def unfinished(junit: str) -> list[str]:
    lines = []
    for test in xml.etree.ElementTree.fromstring(junit).iter('testcase'):
        text = test.findtext('system-out', '')
        is_skipped = test.get('status') in ('notrun', 'disabled')
        reasons = [output.last_line(text) or 'not run'] if is_skipped else output.skips(text)
        lines += [f'  {test.get("name")}: {reason}' for reason in reasons]
    return sorted(lines)


def failures(junit: str) -> list[str]:
    """The name of each failed test, and the end of its output."""
    lines = []
    for test in xml.etree.ElementTree.fromstring(junit).iter('testcase'):
        if test.get('status') == 'fail':
            tail = test.findtext('system-out', '').splitlines()[-FAILURE_LINES:]
            lines += [f'FAILED: {test.get("name")}', *(f'  {line}' for line in tail)]
    return lines


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('files', nargs='+', type=pathlib.Path)
    reports = [path.read_text(errors='replace') for path in parser.parse_args().files]
    lines = [line for report in reports for line in unfinished(report)]
    print('\n'.join(['NOT CHECKED, because skipped or out of time:', *lines]) if lines else
          'No ctest check was skipped.')
    for report in reports:
        for line in failures(report):
            print(line)


if __name__ == '__main__':
    main()
