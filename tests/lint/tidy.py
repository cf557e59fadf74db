#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
#
# tidy.py: clang's own warnings (-Wthread-safety among them) and the checks of .clang-tidy, over
# every source that the clang preset has; several at a time, as a unity build compiles them.
# A file is looked at again only when something that its result depends on has changed: its text,
# that of the headers that it includes, its flags, .clang-tidy, or clang-tidy itself. (The
# preprocessed text would not do: it lacks the macros, which have findings too.) Clean results are
# remembered as empty files in a cache directory, the way ccache remembers objects, and hold for
# every clone of the tree; findings are never remembered.
"""usage: tidy.py [-j JOBS] [BUILD_DIRECTORY [PATH_PART...]]

Without a directory it configures and uses build/clang."""

import argparse
import concurrent.futures
import functools
import hashlib
import json
import os
import pathlib
import re
import shlex
import subprocess
import sys

import exemptions

ROOT = pathlib.Path(__file__).resolve().parents[2]
CACHE = pathlib.Path(os.environ.get('XDG_CACHE_HOME', pathlib.Path.home() / '.cache'),
                     'metaring-tidy')
REMEMBERED_MAX = 20_000
CLANG_TIDY = 'clang-tidy-22'


def members(path):
    """The sources that a unity build compiles as this one file; of any other file, itself."""
    if path.parent.name != 'Unity':
        return [path]
    return [pathlib.Path(name) for name in re.findall(r'^#include "(.*)"$', path.read_text(), re.M)]


def sources(build, parts):
    """(path, command that lists its headers, directory) of what has our own sources."""
    commands = json.loads(pathlib.Path(build, 'compile_commands.json').read_text())
    for command in commands:
        path = pathlib.Path(command['directory'], command['file']).resolve()
        names = [member.relative_to(ROOT).as_posix() for member in members(path)
                 if member.is_relative_to(ROOT) and not member.is_relative_to(ROOT / 'build')]
        if not names or parts and not any(part in name for part in parts for name in names):
            continue
        words = shlex.split(command['command'])
        start = next(i for i, word in enumerate(words) if 'clang' in pathlib.Path(word).name)
        kept = [word for word in words[start:] if word not in ('-c', '-fsyntax-only')]
        if '-o' in kept:
            del kept[kept.index('-o'):kept.index('-o') + 2]
        yield path, kept + ['-M'], command['directory']


@functools.cache
def tool_fingerprint():
    version = subprocess.run([CLANG_TIDY, '--version'], check=True, capture_output=True).stdout
    return version + b''.join((ROOT / name).read_bytes()
                              for name in ('.clang-tidy', 'tests/lint/exemptions.py'))


@functools.cache
def digest(path):
    """The same in every clone, also of what a unity build has made of paths."""
    return hashlib.sha256(pathlib.Path(path).read_bytes().replace(bytes(ROOT), b'')).digest()


def fingerprint(command, directory):
    """Of all that the result depends on; None when the source does not even preprocess."""
    done = subprocess.run(command, cwd=directory, text=True, capture_output=True, check=False)
    if done.returncode != 0:
        return None
    rule = done.stdout.replace('\\\n', ' ')  # "OBJECT: SOURCE HEADER..."
    whole = hashlib.sha256(tool_fingerprint())
    whole.update(' '.join(command).replace(str(ROOT), '').encode())
    for path in shlex.split(rule)[1:]:
        whole.update(digest(os.path.join(directory, path)))
    return whole.hexdigest()


def prepare():
    """Configures the clang preset and generates the Thrift headers. Returns the build directory."""
    generated = ['metaring_records', 'metaring_wire', 'metaring_wire_node', 'metaring_echo',
                 'metaring_wire_history',
                 'metaring_wire_files', 'metaring_wire_lease', 'metaring_wire_watch',
                 'metaring_wire_snapshot']
    for command in (['cmake', '--preset', 'clang'],
                    ['cmake', '--build', '--preset', 'clang', '--target', *generated]):
        done = subprocess.run(command, cwd=ROOT, text=True, capture_output=True, check=False)
        if done.returncode != 0:
            sys.exit(done.stdout + done.stderr)
    return ROOT / 'build/clang'


def look_at(path, command, directory):
    """What clang-tidy says of a source; empty when it is clean. And whether it was remembered."""
    mark = fingerprint(command, directory)
    if mark and (CACHE / mark).exists():
        (CACHE / mark).touch()
        return '', True
    flags = [word for word in command[1:] if word not in ('-M', str(path))]
    done = subprocess.run([CLANG_TIDY, '--quiet', f'--config-file={ROOT}/.clang-tidy', str(path),
                           '--', *flags], cwd=directory,
                          text=True, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, check=False)
    findings = exemptions.remaining(done.stdout, exemptions.new_files(ROOT).__contains__,
                                    functools.partial(exemptions.is_new_line, ROOT))
    # Exit status 1 also stands for findings that are all exempt.
    if done.returncode == 0 or (done.returncode == 1 and done.stdout and not findings):
        if mark:
            (CACHE / mark).touch()
        return '', False
    return findings or f'{path}: clang-tidy failed', False


def forget_old():
    """Keeps the most recently used results."""
    marks = sorted(CACHE.iterdir(), key=lambda mark: mark.stat().st_mtime, reverse=True)
    for mark in marks[REMEMBERED_MAX:]:
        mark.unlink(missing_ok=True)


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument('-j', type=int, default=os.cpu_count(), dest='jobs')
    parser.add_argument('build', type=pathlib.Path, nargs='?')
    parser.add_argument('parts', nargs='*')
    arguments = parser.parse_args()
    CACHE.mkdir(parents=True, exist_ok=True)
    chosen = list(sources(arguments.build or prepare(), arguments.parts))
    remembered = failed = 0
    with concurrent.futures.ThreadPoolExecutor(arguments.jobs) as pool:
        for said, known in pool.map(lambda source: look_at(*source), chosen):
            remembered += known
            if said:
                failed += 1
                print(said, flush=True)
    forget_old()
    print(f'clang-tidy: {len(chosen)} sources, {remembered} of them known clean, {failed} fail')
    return 1 if failed or not chosen else 0


if __name__ == '__main__':
    sys.exit(main())
