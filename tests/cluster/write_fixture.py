# SPDX-License-Identifier: Apache-2.0
"""Writes a fixture for test_fixtures.py with the programs that METARING_KVNODE, METARING_KVCTL and
METARING_FUSEFS name. Usage: write_fixture.py OUT.tar.xz (see fixtures/README.md)."""

import contextlib
import hashlib
import json
import os
import pathlib
import random
import shutil
import sys
import tarfile
import tempfile
import types

from harness import Mount, run
from kv_wire import I32
from mount_harness import ClusterMount
from node_harness import KVCTL
from tree import picture
from upgrade_harness import MAP_VERSION, Nodes, kvctl_json, records_of

# A value that is in the logs alone when the programs are killed.
UNFLUSHED = 'written-after-the-last-flush'
KEYSPACES = {'plain': [],
             'packed': ['--compression', 'zstd', '--placement', 'parent',
                        '--write-ack', 'all_in_sync']}
VOLUME = 'files'
EVENTUAL = ('lww', 'siblings')  # keyspaces of cluster version 2, named after their conflict mode
# The map keeps these addresses. Other tests do not use them, so test_fixtures.py can hold them.
HOSTS = [types.SimpleNamespace(address=f'127.77.0.{number}', within=[]) for number in (1, 2, 3)]
NODE_OPTIONS = {'store': {'overlay_age_ms': 600_000, 'overlay_bytes_max': '64M'},
                'commit_log': {'segment_bytes': '4M'}}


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


def write_eventual(nodes, scratch, phase):
    """Values, a value of several rows, tombstones and, from the second phase on, siblings."""
    scratch.write_bytes(bytes(range(phase, 251)) * 10_000)
    for name in EVENTUAL:
        if phase == 1:
            nodes.kvctl('keyspace', 'create', name, '--mode', 'eventual', '--conflict', name,
                        '--consistency', 'all')
        for key in ('', 'both phases', f'key/{phase}', f'deleted/{phase}'):
            nodes.kvctl('put', name, key, f'value of phase {phase}')
        nodes.kvctl('put', name, f'large/{phase}', '--value-file', scratch)
        nodes.kvctl('delete', name, f'deleted/{phase}')


def eventual_records(target):
    """By keyspace and key: the SHA-256 of each value, and the version."""
    return {name: {item['key']: [*(hashlib.sha256(value.encode()).hexdigest()
                                   for value in item.get('values', [item['value']])),
                                 item['version']]
                   for item in kvctl_json('scan', name, '--hex', '--consistency', 'one', *target)}
            for name in EVENTUAL}


def write_files(root, phase):
    """Every layout of a file. Returns with all of it acknowledged."""
    folder = root / f'phase-{phase}'
    (folder / 'nested').mkdir(parents=True)
    contents = {'empty': b'', 'small': UNFLUSHED.encode() if phase == 2 else b'small',
                'nested/blocks': bytes(range(251)) * 600, 'ünïcödé': b'name'}
    for name, content in contents.items():
        (folder / name).write_bytes(content)
    with open(folder / 'sparse', 'wb') as file:
        file.seek(300_000)
        file.write(b'after a hole')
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


def tree_of(root):
    """tree.picture, as JSON can hold it."""
    return json.loads(json.dumps(picture(root), default=bytes.hex))


def describe(target):
    return {'keyspaces': kvctl_json('keyspace', 'list', *target),
            'records': {name: records_of(target, name) for name in (*KEYSPACES, VOLUME)}}


def check_unflushed(data):
    if UNFLUSHED.encode() in (data / 'data.mdb').read_bytes():
        raise AssertionError(f'{data} was flushed before the kill; run this again')


def write_embedded(work, out, stack):
    data = out / 'embedded'
    target = ['-e', f'embedded:{data}']
    create_keyspaces(target)
    for phase in (1, 2):
        write_records(target, work / 'scratch', phase)
    mount = Mount(data, work / 'embedded', f'volume={VOLUME},noatime', work / 'embedded.log')
    stack.callback(mount.destroy)
    write_files(mount.start().path, 1)
    write_files(mount.remount().path, 2)
    tree = tree_of(mount.path)
    mount.kill()
    check_unflushed(data)
    # Opening a store flushes it, so the records are read from a copy.
    shutil.copytree(data, work / 'copy')
    return {**describe(['-e', f'embedded:{work / "copy"}']), 'tree': tree}


def write_cluster_phase(nodes, work, stack, phase):
    write_records(nodes.target, work / 'scratch', phase)
    mount = ClusterMount(nodes[0], work / 'mount', VOLUME, options='noatime',
                         endpoints=nodes.endpoints)
    stack.callback(mount.destroy)
    write_files(mount.start().path, phase)
    tree = tree_of(mount.path)
    mount.end()
    nodes.await_settled()
    return tree


def write_cluster(work, out, stack):
    nodes = Nodes(work, stack.callback, hosts=HOSTS, **NODE_OPTIONS)
    nodes.init()
    create_keyspaces(nodes.target)
    with nodes[0].connect() as connection:
        version = connection.call('cluster_map', {}).get(MAP_VERSION, I32(1))
    nodes.kvctl('grant', 'set', 'alice', 'plain', 'read')
    if version >= 2:
        for command in (['set', 'heal-after', '45m'], ['set', 'move-rate', '32M'],
                        ['maintenance', 'on']):
            nodes.kvctl('cluster', *command)
    write_cluster_phase(nodes, work, stack, 1)
    if version >= 2:  # a split that reaches the store
        write_eventual(nodes, work / 'scratch', 1)
        nodes.kvctl('keyspace', 'alter', 'plain', '--replicas', '4', '--wait')
    for at, node in enumerate(nodes.all):  # a clean stop flushes
        nodes.ports[at] = {'clients': node.address, 'nodes': node.node_address}
        nodes.configure(at)
        node.stop()
        node.start()
        nodes.await_settled()
    if version >= 2:  # a split and scrub markers that stay in the logs
        nodes.kvctl('keyspace', 'alter', 'packed', '--replicas', '4', '--wait')
        nodes.kvctl('cluster', 'verify')
        write_eventual(nodes, work / 'scratch', 2)
    tree = write_cluster_phase(nodes, work, stack, 2)
    expected = {**describe(nodes.target), 'tree': tree, 'cluster_version': version,
                'grants': kvctl_json('grant', 'list', *nodes.target),
                'addresses': [address for ports in nodes.ports for address in ports.values()]}
    if version >= 2:
        expected['eventual'] = eventual_records(nodes.target)
        expected['policy'] = kvctl_json('cluster', 'set', *nodes.target)
    for name in KEYSPACES:
        nodes.kvctl('backup', '--keyspace', name, out / f'{name}.backup')
    nodes.kvctl('backup', '--volume', VOLUME, out / f'{VOLUME}.backup')
    for node in nodes.all:
        node.process.kill()
    for node in nodes.all:
        node.kill()
        check_unflushed(node.directory / 'data')
        shutil.move(node.directory / 'data', out / node.name)
    return expected


def without_owner(member):
    member.uid = member.gid = member.mtime = 0
    member.uname = member.gname = ''
    return member


def write_fixture(path):
    with contextlib.ExitStack() as stack:
        work = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        out = work / 'fixture'
        out.mkdir()
        expected = {'embedded': write_embedded(work, out, stack),
                    'cluster': write_cluster(work, out, stack)}
        (out / 'expected.json').write_text(json.dumps(expected, indent=1, sort_keys=True))
        with tarfile.open(path, 'w:xz') as archive:
            for entry in sorted(out.iterdir()):
                archive.add(entry, entry.name, filter=without_owner)


if __name__ == '__main__':
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    write_fixture(sys.argv[1])
