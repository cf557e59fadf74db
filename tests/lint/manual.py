#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
#
# manual.py: the manual pages say what the programs do, no less and no more. Each option, key, exit
# status and error code has its line, and no line is without its option. Both sides are read: the
# pages, and what the built programs say of themselves.
"""usage: manual.py BIN_DIRECTORY    checks
       manual.py --write           makes the options of kvnode.toml(5) anew"""

import pathlib
import re
import subprocess
import sys

from mdoc import Help, Page
from tree import File, Finding, read_tree

ROOT = pathlib.Path(__file__).resolve().parents[2]
OPTIONS = 'OPTIONS'
# Which page has the commands of kvctl that are no group of their own name.
PAGE_OF = {'get': 'kv', 'put': 'kv', 'delete': 'kv', 'scan': 'kv', 'txn': 'kv',
           'history': 'kv', 'ttl': 'kv',
           'repair': 'keyspace', 'salvage': 'keyspace', 'watch': 'kv',
           'restore': 'backup', 'health': 'status', 'stats': 'status', 'ring': 'status',
           'transfer-leader': 'status'}
# Pages of other packages that the manual refers to. A minimal system does not have them.
FOREIGN_PAGES = {'chmod.1', 'close.2', 'df.1', 'fcntl.2', 'find.1', 'findmnt.8', 'flock.2',
                 'fork.2', 'fstab.5', 'fsync.2', 'fusermount3.1', 'mount.8', 'pkg-config.1',
                 'rsync.1', 'sync.2', 'systemd.1', 'umount.8'}
GENERATED = '.\\" From packaging/kvnode.toml: tests/lint/manual.py --write\n'


def differences(page, where, said, written):
    """`said` by the program, `written` in the page."""
    for name in sorted(said - written):
        yield page.file.find('manual', f'{where}: {name} is missing')
    for name in sorted(written - said):
        yield page.file.find('manual', f'{where}: there is no {name}')


class Programs:
    def __init__(self, directory):
        self.directory = directory

    def help(self, program, *command):
        done = subprocess.run([self.directory / program, *command, '--help'], check=True,
                              capture_output=True, text=True)
        return Help(done.stdout)


def check_mandoc(pages):
    done = subprocess.run(['mandoc', '-Tlint', *(page.file.path for page in pages.values())],
                          cwd=ROOT, capture_output=True, text=True, check=False)
    for line in done.stdout.splitlines():
        reference = re.search(r'referenced manual not found: Xr (\S+) (\d)', line)
        if reference and '.'.join(reference.groups()) in FOREIGN_PAGES.union(pages):
            continue
        path, number, message = re.fullmatch(r'mandoc: ([^:]+):(\d+):\d+: (.*)', line).groups()
        yield Finding(path, int(number), 'manual', message)


def check_command(programs, pages, command, inherited):
    """One command of kvctl, and those below it."""
    said = programs.help('kvctl', *command)
    if said.subcommands:
        for name in said.subcommands:
            yield from check_command(programs, pages, command + [name], inherited)
        if not said.positionals:  # else it also does something by itself
            return
    name = ' '.join(command)
    page = pages.get(f'kvctl-{PAGE_OF.get(command[0], command[0])}.1', pages['kvctl.1'])
    section = next((key[0] for key in page.parts if key[1] == name), None)
    if section is None:
        yield page.file.find('manual', f'there is no subsection "{name}"')
        return
    written = page.flags(section, name)
    yield from differences(page, name, said.flags - inherited, written - inherited)
    # -o and --output stand for themselves where a command has not all options of a store.
    if '-e' not in said.flags:
        yield from differences(page, name, said.flags - {'-h', '--help', '--config'}, written)
    for positional in said.positionals:
        if not re.search(rf'\b{positional}\b', page.text(section, name)):
            yield page.file.find('manual', f'{name}: {positional} is missing')


def check_kvctl(programs, pages):
    page, said = pages['kvctl.1'], programs.help('kvctl')
    store = page.flags(OPTIONS, 'Connection options')
    own = page.flags(OPTIONS, '')
    yield from differences(page, 'kvctl', said.flags, own)
    shared = programs.help('kvctl', 'get').flags - {'--hex', '--partial', '--at-version'}
    yield from differences(page, 'get', shared - own, store)
    yield from differences(page, 'exit status', said.statuses(), page.statuses())
    for name in said.subcommands:
        yield from check_command(programs, pages, [name], store | own)


def check_daemons(programs, pages):
    kvnode, fusefs = pages['kvnode.8'], pages['fusefs.8']
    said = programs.help('kvnode')
    yield from differences(kvnode, 'kvnode', said.flags, kvnode.flags('DESCRIPTION'))
    yield from differences(kvnode, 'exit status', said.statuses(), kvnode.statuses())
    said = programs.help('fusefs')
    yield from differences(fusefs, 'fusefs', said.flags, fusefs.flags('DESCRIPTION'))
    yield from differences(fusefs, 'exit status', said.statuses(), fusefs.statuses())
    options = set(re.findall(r'^  (\w+)(?:=\S+)? ', said.text.partition('Mount options:')[2], re.M))
    yield from differences(fusefs, 'mount options', options, fusefs.names('MOUNT OPTIONS'))
    said = programs.help('fusefs', 'check')
    yield from differences(fusefs, 'fusefs check', said.flags, fusefs.flags('CHECK'))
    yield from differences(fusefs, 'exit status of check', said.statuses(),
                           fusefs.statuses('Exit status of check'))
    said = programs.help('fusefs', 'rescue')
    yield from differences(fusefs, 'fusefs rescue', said.flags, fusefs.flags('RESCUE'))
    yield from differences(fusefs, 'fusefs rescue', set(said.subcommands),
                           {item.split()[1] for item in fusefs.items('RESCUE')
                            if item.startswith('Cm ')})
    unmount = pages['umount.fuse.metaring.8']
    yield from differences(unmount, 'fusefs unmount', programs.help('fusefs', 'unmount').flags,
                           unmount.flags('DESCRIPTION'))


def check_client_config(pages, files):
    """The keys are those that the head of client_config.h explains."""
    page = pages['kvctl.toml.5']
    header = files['kvnode/client/config/client_config.h'].text
    keys = set(re.findall(r'^//   (\w+) = ', header, re.M))
    yield from differences(page, 'keys', keys, page.names('DESCRIPTION', macro='Va'))
    variables = {name for path, file in files.items() if path.startswith('kvnode/ctl/')
                 for name in re.findall(r'"(METARING_[A-Z]+)"', file.text)}
    page = pages['kvctl.1']
    written = page.names('ENVIRONMENT', macro='Ev') - {'XDG_CONFIG_HOME'}
    yield from differences(page, 'environment', variables, written)


def check_error_codes(pages, files):
    """With the errno that a mount makes of each."""
    page = pages['metaring.7']
    errno, waiting = set(), []
    for line in files['kvnode/base/errno_table.cc'].lines:
        if code := re.search(r'case ErrorCode::k(\w+):', line):
            waiting.append(re.sub(r'(?<!^)([A-Z])', r'_\1', code.group(1)).lower())
        elif number := re.search(r'return (E\w+);', line):
            errno |= {f'{code} {number.group(1)}' for code in waiting}
            waiting = []
    written = {f'{words[0]} {words[3]}' for words in map(str.split, page.items('ERROR CODES'))
               if words[1:3] == ['Ta', 'Er']}
    yield from differences(page, 'error codes', errno, written)


def options_of_kvnode(sample):
    """The subsections of kvnode.toml(5) from the sample, whose prose is that of the program."""
    out, prose = [GENERATED], []
    for line in sample.partition('\n[')[2].splitlines():
        if line.endswith(']') and not line.startswith('#'):
            out += ['.El\n'] * (len(out) > 1) + [f'.Ss {line.strip("[]")}\n',
                                                 '.Bl -tag -width Ds\n']
        elif option := re.fullmatch(r'#(\w+) = (.*)', line):
            value = option.group(2).strip('"') or 'empty'
            out.append(f'.It Va {option.group(1)} No = {value}\n')
            out += [sentence + '\n' for sentence in sentences(' '.join(prose))]
            prose = []
        elif line.startswith('# '):
            prose.append(line[2:])
    return ''.join(out) + '.El\n'


def sentences(text):
    """Each on lines of its own, as mdoc(7) wants them."""
    for sentence in re.split(r'(?<=[.])\s+(?=[A-Z0-9"])', text):
        while len(sentence) > 80:
            space = sentence.rindex(' ', 0, 81)
            yield sentence[:space]
            sentence = sentence[space + 1:]
        yield sentence


def with_options(page_text, sample):
    head, _, rest = page_text.partition(GENERATED)
    return head + options_of_kvnode(sample) + rest[rest.index('.Sh '):]


def check_kvnode_toml(pages, files):
    page = pages['kvnode.toml.5']
    if with_options(page.file.text, files['packaging/kvnode.toml'].text) != page.file.text:
        yield page.file.find('manual', 'is not as packaging/kvnode.toml: manual.py --write')


def main(arguments):
    files = {file.path: file for file in read_tree(ROOT)}
    if arguments == ['--write']:
        path = ROOT / 'man/kvnode.toml.5'
        path.write_text(with_options(path.read_text(), files['packaging/kvnode.toml'].text))
        return 0
    if len(arguments) != 1:
        print(__doc__, file=sys.stderr)
        return 2
    programs = Programs(pathlib.Path(arguments[0]).resolve())
    pages = {file.name: Page(file) for file in files.values()
             if file.folder == 'man' and re.search(r'\.\d$', file.name)}
    findings = [*check_mandoc(pages), *check_kvctl(programs, pages),
                *check_daemons(programs, pages), *check_client_config(pages, files),
                *check_error_codes(pages, files), *check_kvnode_toml(pages, files)]
    for finding in findings:
        print(finding)
    print(f'manual: {len(pages)} pages, {len(findings)} findings')
    return 1 if findings else 0


if __name__ == '__main__':
    sys.exit(main(sys.argv[1:]))
