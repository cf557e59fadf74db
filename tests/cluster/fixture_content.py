# SPDX-License-Identifier: Apache-2.0
"""The records and files that write_fixture.py stores. Phase 1 is flushed to the stores, and phase 2
stays in the logs. `target` holds kvctl's options for a cluster or an embedded store."""

import json
import os
import random

from fixture_reads import CATALOG, UNFLUSHED, VOLUME
from harness import run
from node_harness import KVCTL

KEYSPACES = {'plain': [],
             'packed': ['--compression', 'zstd', '--placement', 'parent',
                        '--write-ack', 'all_in_sync']}
EVENTUAL = ('lww', 'siblings')  # named after their conflict mode
EXPIRING = {'history': ['--keep-versions', '4'], 'ttl': []}
HISTORY_KEYS = ('trimmed', 'deleted', 'recreated')
# The key "due" must outlive the writing programs. The writer fails if it does not.
TTLS = {'long': '3650d', 'due': '40s'}


def create_keyspaces(target):
    for name, options in {**KEYSPACES, 'dropped': []}.items():
        run(KVCTL, 'keyspace', 'create', name, *options, *target)
    run(KVCTL, 'put', 'dropped', 'key', 'value', *target)
    run(KVCTL, 'keyspace', 'drop', 'dropped', *target)
    run(KVCTL, 'volume', 'create', VOLUME, *target)


def write_records(target, scratch, phase):
    """Every kind of write. The second phase overwrites and deletes records of the first."""
    chance = random.Random(phase)
    values = {'': b'the empty key', 'empty': b'', 'k' * 2000: b'a long key',
              f'binary/{phase}': chance.randbytes(300), f'text/{phase}': b'compressible ' * 200,
              f'chunked/{phase}': bytes(range(phase, 251)) * 10_000}
    operations = [{'put': [f'dir-{number % 5}/key-{number}', f'value {number} of phase {phase}']}
                  for number in range(10 * phase, 10 * phase + 30)]
    operations += [{'add': ['counter', 5]}, {'max': ['highest', 100 * phase]},
                   {'delete': 'dir-0/key-10' if phase == 2 else 'never-written'}]
    for keyspace in KEYSPACES:
        for key, value in values.items():
            scratch.write_bytes(value)
            run(KVCTL, 'put', keyspace, key, '--value-file', scratch, *target)
        scratch.write_text(json.dumps({'compares': [{'absent': 'absent'}], 'then': operations}))
        run(KVCTL, 'txn', keyspace, scratch, *target)


def write_eventual(target, scratch, phase):
    """Values, a value of several rows, tombstones and, from the second phase on, siblings."""
    scratch.write_bytes(bytes(range(phase, 251)) * 10_000)
    for name in EVENTUAL:
        if phase == 1:
            run(KVCTL, 'keyspace', 'create', name, '--mode', 'eventual', '--conflict', name,
                '--consistency', 'all', *target)
        for key in ('', 'both phases', f'key/{phase}', f'deleted/{phase}'):
            run(KVCTL, 'put', name, key, f'value of phase {phase}', *target)
        run(KVCTL, 'put', name, f'large/{phase}', '--value-file', scratch, *target)
        run(KVCTL, 'delete', name, f'deleted/{phase}', *target)


def write_history(target, keyspace, phase):
    """A key with more versions than are kept, a deleted one, and one that was written again."""
    for number in range(3):
        run(KVCTL, 'put', keyspace, 'trimmed', f'value {number} of phase {phase}', *target)
    for key in ('deleted', 'recreated'):
        run(KVCTL, 'put', keyspace, key, f'value of phase {phase}', *target)
    run(KVCTL, 'delete', keyspace, 'recreated' if phase == 1 else 'deleted', *target)


def write_expiring(target, phase):
    """Keys with a TTL, in a keyspace with history and in one without."""
    key = 'long' if phase == 1 else 'due'
    for name, options in EXPIRING.items():
        if phase == 1:
            run(KVCTL, 'keyspace', 'create', name, *options, *target)
            run(KVCTL, 'put', name, 'lasting', 'no TTL', *target)
        run(KVCTL, 'put', name, key, f'expires after {TTLS[key]}', '--ttl', TTLS[key], *target)
    write_history(target, 'history', phase)


def write_catalog(target, source):
    """Files with a size and no content, and one ordinary file."""
    for number in range(4):
        (source / f'tape-{number}/nested').mkdir(parents=True)
        with open(source / f'tape-{number}/nested/file', 'wb') as file:
            file.truncate(1000 ** number)
    run(KVCTL, 'volume', 'create', CATALOG, '--catalog', *target)
    run(KVCTL, 'fs', 'import', CATALOG, source, '/', '--metadata-only', *target)
    (source / 'note').write_text('an ordinary file')
    run(KVCTL, 'fs', 'create', CATALOG, '/note', *target)
    run(KVCTL, 'fs', 'write', CATALOG, '/note', '--file', source / 'note', *target)


def write_files(root, phase):
    """Every layout of a file. Returns with all of it acknowledged."""
    folder = root / f'phase-{phase}'
    (folder / 'nested').mkdir(parents=True)
    contents = {'empty': b'', 'small': UNFLUSHED.encode() if phase == 2 else b'small',
                'nested/blocks': bytes(range(251)) * 600, 'ünïcödé': b'name',
                'staged': bytes(range(phase, 251)) * 20_000}
    for name, content in contents.items():
        (folder / name).write_bytes(content)
    with open(folder / 'sparse', 'wb') as file:
        file.seek(300_000)
        file.write(b'after a hole')
        file.truncate(500_000)
    os.link(folder / 'small', folder / 'nested/hard link')
    os.symlink('nested/blocks', folder / 'symlink')
    os.mkfifo(folder / 'fifo', 0o640)
    os.setxattr(folder / 'small', 'user.short', b'value')
    os.setxattr(folder / 'nested', 'user.long', b'long value ' * 300)
    os.utime(folder / 'empty', ns=(1, 1_234_567_890_123_456_789))
    if phase == 2:
        os.rename(root / 'phase-1/nested/blocks', folder / 'moved')
        os.unlink(root / 'phase-1/ünïcödé')
    for name in (*contents, 'sparse'):
        with open(folder / name, 'rb') as file:
            os.fsync(file.fileno())
