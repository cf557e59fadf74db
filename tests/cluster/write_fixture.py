# SPDX-License-Identifier: Apache-2.0
"""Writes a release's fixture with the programs that METARING_KVNODE, METARING_KVCTL and
METARING_FUSEFS name. Usage: write_fixture.py OUT.tar.xz (see fixtures/README.md)."""

import contextlib
import json
import pathlib
import shutil
import sys
import tarfile
import tempfile
import time
import types

import fixture_clients as clients
import fixture_content as content
from fixture_reads import (CATALOG, LOCKED, UNFLUSHED, VOLUME, catalog_of, history_of, metric_of,
                           seconds_of, tree_of, values_of)
from harness import Mount, run, wait_until
from mount_harness import ClusterMount
from node_harness import KVCTL
from repair_harness import copy_directory, restore_directory
from upgrade_harness import Nodes, kvctl_json, records_of

# The map keeps these addresses. Other tests do not use them, so the fixture's tests can hold them.
HOSTS = [types.SimpleNamespace(address=f'127.77.0.{number}', within=[]) for number in (1, 2, 3)]
# The stores must not flush by themselves. An overlay may always take an eighth of the reserve.
NODE_OPTIONS = {'store': {'overlay_age_ms': 600_000, 'overlay_bytes_max': '64M',
                          'reserve_bytes': '512M'},
                'commit_log': {'segment_bytes': '4M'}}
LWW_HISTORY = 'lww-history'


def describe(target):
    """What embedded stores and clusters have in common."""
    return {'keyspaces': kvctl_json('keyspace', 'list', *target),
            'records': {name: records_of(target, name) for name in (*content.KEYSPACES, VOLUME)},
            'values': {name: values_of(target, name) for name in content.EXPIRING},
            'history': {'history': history_of(target, 'history',
                                              (*content.HISTORY_KEYS, *content.TTLS))},
            'catalog': catalog_of(target, CATALOG)}


def check_unflushed(data):
    if UNFLUSHED.encode() in (data / 'data.mdb').read_bytes():
        raise AssertionError(f'{data} was flushed before the kill; run this again')


def check_staged(nodes):
    for node in nodes.all:
        with node.connect() as connection:
            if connection.stats().get('metaring_requests_total{method="stage",outcome="done"}'):
                return
    raise AssertionError('the mount was too slow to stage blocks; run this again')


def deadline_of(expected):
    """The earliest deadline of a key "due"."""
    return min(seconds_of(expected['values'][name][b'due'.hex()]['expires_at'])
               for name in content.EXPIRING)


def write_embedded(work, out, stack):
    data = out / 'embedded'
    target = ['-e', f'embedded:{data}']
    content.create_keyspaces(target)
    content.write_catalog(target, work / 'embedded-tapes')
    for phase in (1, 2):
        content.write_records(target, work / 'scratch', phase)
        content.write_expiring(target, phase)
    mount = Mount(data, work / 'embedded', f'volume={VOLUME},noatime', work / 'embedded.log')
    stack.callback(mount.destroy)
    content.write_files(mount.start().path, 1)
    content.write_files(mount.remount().path, 2)
    tree = tree_of(mount.path)
    mount.kill()
    check_unflushed(data)
    # Opening a store flushes it, so the records are read from a copy.
    shutil.copytree(data, work / 'copy')
    return {**describe(['-e', f'embedded:{work / "copy"}']), 'tree': tree}


def write_cluster_phase(nodes, work, stack, phase):
    content.write_records(nodes.target, work / 'scratch', phase)
    content.write_eventual(nodes.target, work / 'scratch', phase)
    content.write_history(nodes.target, LWW_HISTORY, phase)
    mount = ClusterMount(nodes[0], work / 'mount', VOLUME, options='noatime',
                         endpoints=nodes.endpoints)
    stack.callback(mount.destroy)
    content.write_files(mount.start().path, phase)
    tree = tree_of(mount.path)
    mount.end()
    check_staged(nodes)
    content.write_expiring(nodes.target, phase)
    nodes.await_settled()
    return tree


def create_cluster(work, stack):
    nodes = Nodes(work, stack.callback, hosts=HOSTS, **NODE_OPTIONS)
    nodes.init()
    content.create_keyspaces(nodes.target)
    content.write_catalog(nodes.target, work / 'tapes')
    nodes.kvctl('keyspace', 'create', LWW_HISTORY, '--mode', 'eventual', '--consistency', 'all',
                '--keep-versions', 4)
    # It stays empty, because what it would retain depends on the date.
    nodes.kvctl('keyspace', 'create', 'aging', '--keep-versions', 2, '--keep-for', '30d')
    nodes.kvctl('keyspace', 'create', 'dropped', '--mode', 'eventual')
    nodes.kvctl('put', 'dropped', 'key', 'value', '--consistency', 'all')
    nodes.kvctl('grant', 'set', 'alice', 'plain', 'read')
    for command in (['set', 'heal-after', '45m'], ['set', 'move-rate', '32M'],
                    ['maintenance', 'on']):
        nodes.kvctl('cluster', *command)
    return nodes


def flush(nodes):
    for at, node in enumerate(nodes.all):  # a clean stop flushes
        nodes.ports[at] = {'clients': node.address, 'nodes': node.node_address}
        nodes.configure(at)
        node.stop()
        node.start()
        nodes.await_settled()
    wait_until(lambda: not nodes.status()['problems'], 'the cluster is healthy')


def roll_back(nodes, node):
    """Starts the node from an old copy, which its log records also after the repair."""
    flush(nodes)
    node.stop()
    copy_directory(node)
    node.start()
    flush(nodes)
    node.kill()
    restore_directory(node)
    node.start()
    wait_until(lambda: metric_of(node, 'raft_rollbacks_total') == 1, 'the copy is noticed')
    wait_until(lambda: not nodes.status()['problems'], 'the copy is repaired')


def write_backups(nodes, out, kind, names):
    """Returns the format of each file."""
    for name in names:
        nodes.kvctl('backup', f'--{kind}', name, out / f'{name}.backup')
    return {name: int((out / f'{name}.backup').read_bytes().split(b'\n')[0].split()[-1])
            for name in names}


def write_hints(nodes, work):
    """Kills node 3 and writes what it misses: a new key, an overwrite and a delete."""
    before = {name: values_of(nodes.target, name) for name in content.EVENTUAL}
    nodes[2].kill()
    tokens = {}
    for name in content.EVENTUAL:
        tokens[name] = clients.write_in_session(nodes, name, work / f'{name}.token')
        nodes.kvctl('put', name, 'key/1', 'node 3 is down', '--consistency', 'quorum')
        nodes.kvctl('delete', name, 'key/2', '--consistency', 'quorum')

    def hints():
        return [metric_of(node, 'eventual_hints') for node in nodes.all[:2]]
    wait_until(lambda: sum(hints()) == 3 * len(content.EVENTUAL), 'every write has left a hint')
    return {'hints': hints(), 'tokens': tokens, 'eventual_before_hints': before,
            'eventual': {name: values_of(nodes.target, name, '--consistency', 'quorum')
                         for name in content.EVENTUAL}}


def take_snapshot(nodes, name):
    """Returns its records, and then changes one."""
    nodes.kvctl('put', 'plain', 'kept', f'before {name}')
    records = records_of(nodes.target, 'plain')
    nodes.kvctl('snapshot', 'create', 'plain', name)
    nodes.kvctl('put', 'plain', 'kept', f'after {name}')
    return records


def write_cluster(work, out, stack):
    nodes = create_cluster(work, stack)
    roll_back(nodes, nodes[1])
    cursors = clients.start_watches(nodes)
    write_cluster_phase(nodes, work, stack, 1)
    nodes.kvctl('keyspace', 'alter', 'plain', '--replicas', '4', '--wait')  # a flushed split
    snapshots = {'flushed': take_snapshot(nodes, 'flushed')}
    nodes.kvctl('snapshot', 'schedule', 'packed', '--every', '366d', '--keep', 900)
    flush(nodes)
    # A split and scrub markers that stay in the logs.
    nodes.kvctl('keyspace', 'alter', 'packed', '--replicas', '4', '--wait')
    nodes.kvctl('cluster', 'verify')
    snapshots['logged'] = take_snapshot(nodes, 'logged')
    expected = {'watches': clients.finish_watches(nodes, work / 'scratch', cursors),
                'searches': clients.start_searches(nodes), 'snapshots': snapshots,
                'tree': write_cluster_phase(nodes, work, stack, 2),
                'context': clients.read_context(nodes), **describe(nodes.target),
                'cluster_version': nodes.status()['cluster_version'],
                'policy': kvctl_json('cluster', 'set', *nodes.target),
                'grants': kvctl_json('grant', 'list', *nodes.target),
                'addresses': [address for ports in nodes.ports for address in ports.values()]}
    expected['values'][LWW_HISTORY] = values_of(nodes.target, LWW_HISTORY)
    expected['history'][LWW_HISTORY] = history_of(nodes.target, LWW_HISTORY, content.HISTORY_KEYS)
    backups = write_backups(nodes, out, 'keyspace', (*content.KEYSPACES, *content.EVENTUAL,
                                                     *content.EXPIRING, LWW_HISTORY))
    expected.update(write_hints(nodes, work))
    nodes.kvctl('keyspace', 'drop', 'dropped')  # it stays pending, because node 3 is down
    expected.update(clients.hold_locks(nodes, work / 'locked', stack))
    expected['keyspaces'] = kvctl_json('keyspace', 'list', *nodes.target)
    expected['backups'] = backups | write_backups(nodes, out, 'volume', (VOLUME, CATALOG, LOCKED))
    for node in nodes.all[:2]:
        node.process.kill()
    if time.time() >= deadline_of(expected):
        raise AssertionError('a key expired before the kill; run this again')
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
        expected = {'written_by': run(KVCTL, '--version').strip(),
                    'embedded': write_embedded(work, out, stack),
                    'cluster': write_cluster(work, out, stack)}
        wait_until(lambda: time.time() > deadline_of(expected['cluster']), 'the key "due" is due')
        (out / 'expected.json').write_text(json.dumps(expected, indent=1, sort_keys=True))
        with tarfile.open(path, 'w:xz') as archive:
            for entry in sorted(out.iterdir()):
                archive.add(entry, entry.name, filter=without_owner)


if __name__ == '__main__':
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    write_fixture(sys.argv[1])
