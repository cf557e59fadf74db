# SPDX-License-Identifier: Apache-2.0
#
# The expensive checks run only on what has changed since a baseline commit on which they all
# passed. Files are compared by content, so a file that was only moved is unchanged. Move BASELINE
# forward after `packaging/test.sh full` has passed, at the latest with each release.
"""What differs between the working tree and the baseline commits."""

import io
import pathlib
import re
import subprocess
import tarfile

from tree import File

BASELINE = 'c6dd887a'
# A commit on which tidy_changed.py checked every changed source and found nothing.
TIDY_BASELINE = '62ddb157'
# Python files added after this commit must pass flake8. It does not move with BASELINE.
FLAKE8_BASELINE = '30762f6'

_INCLUDE = re.compile(r'\s*#\s*include\s*[<"]([^>"]+)')
_GUARD = re.compile(r'#(ifndef|define|endif\s*//)\s*METARING_\w+_H_$')
_HUNK = re.compile(rb'^@@ \S+ \+(\d+)(?:,(\d+))? @@', re.M)


def _git(root: pathlib.Path, *arguments: str) -> bytes | None:
    """None if git fails: there is no git, no repository or, in a shallow clone, no such commit."""
    try:
        return subprocess.run(['git', '-C', str(root), *arguments], check=True,
                              capture_output=True).stdout
    except (OSError, subprocess.CalledProcessError):
        return None


def _essence(text: str, with_includes: bool) -> tuple[str, ...]:
    """The text without what moving a file changes: guards, and the paths and order of includes."""
    includes, rest = [], []
    for line in text.splitlines():
        if include := _INCLUDE.match(line):
            includes.append(include.group(1).rpartition('/')[2])
        elif line.strip() and not _GUARD.match(line):
            rest.append(line)
    return tuple(sorted(includes) + rest if with_includes else rest)


def changed_code(root: pathlib.Path, files: list[File], with_includes: bool = False,
                 baseline: str = BASELINE) -> list[File]:
    """The C++ files that differ from the baseline; all of them if the baseline is unavailable.

    Adding or removing an include counts as a change only if `with_includes` is set.
    """
    code = [file for file in files if file.is_code()]
    archive = _git(root, 'archive', baseline)
    if archive is None:
        print(f'commit {baseline} is not in this checkout; treating every file as changed')
        return code
    old = set()
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        for member in tar:
            if member.name.endswith(('.cc', '.h')) and (content := tar.extractfile(member)):
                old.add(_essence(content.read().decode('utf-8', 'replace'), with_includes))
    return [file for file in code if _essence(file.text, with_includes) not in old]


def added(root: pathlib.Path, files: list[File], baseline: str = BASELINE) -> list[File] | None:
    """The files that the baseline lacks, renames aside; None if the baseline is unavailable."""
    listed = _git(root, 'ls-tree', '-r', '-z', '--name-only', baseline)
    renamed = _git(root, 'diff', '-z', '--name-only', '-M', '-l0', '--diff-filter=R', baseline)
    if listed is None or renamed is None:
        return None
    old = set((listed + renamed).decode().split('\0'))
    return [file for file in files if file.path not in old]


def changed_lines(root: pathlib.Path, path: str, baseline: str = BASELINE) -> set[int]:
    """The numbers of a file's lines that differ from the baseline; none if it is unavailable."""
    diff = _git(root, 'diff', '--no-color', '--no-ext-diff', '--unified=0', baseline, '--', path)
    return {int(first) + offset
            for first, count in _HUNK.findall(diff or b'') for offset in range(int(count or 1))}
