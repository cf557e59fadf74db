#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
#
# ctest counts a test as passed even if it skipped most of its cases, and does not say why a test
# was skipped. packaging/test.sh prints this program's output as its last lines.
"""Lists the checks in ctest's JUnit files that were skipped or ran out of time."""

import argparse
import pathlib
import xml.etree.ElementTree

import output


def unfinished(junit: str) -> list[str]:
    lines = []
    for test in xml.etree.ElementTree.fromstring(junit).iter('testcase'):
        text = test.findtext('system-out', '')
        is_skipped = test.get('status') in ('notrun', 'disabled')
        reasons = [output.last_line(text) or 'not run'] if is_skipped else output.skips(text)
        lines += [f'  {test.get("name")}: {reason}' for reason in reasons]
    return sorted(lines)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('files', nargs='+', type=pathlib.Path)
    lines = [line for path in parser.parse_args().files
             for line in unfinished(path.read_text(errors='replace'))]
    print('\n'.join(['NOT CHECKED, because skipped or out of time:', *lines]) if lines else
          'No ctest check was skipped.')


if __name__ == '__main__':
    main()
