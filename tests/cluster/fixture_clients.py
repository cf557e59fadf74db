# SPDX-License-Identifier: Apache-2.0
"""The part of a fixture that belongs to clients: the cursors and tokens that they store, and the
locks and leases of a mount. Each function returns its entry of expected.json."""

import json
import subprocess
import sys

from fixture_reads import LOCKED, metric_sum, search_page, search_results, watched
from harness import started
from mount_harness import ClusterMount
from upgrade_harness import kvctl_json

WATCH_KEYS = ['watch', 'watched', '--previous']
WATCH_FILES = ['fs', 'watch', 'watched-files', '/dir']
# A separate process holds the locks. Closing its files would release them.
LOCKER = '''
import fcntl, os, sys
whole, ranges, leased = (os.open(name, os.O_RDWR) for name in sys.argv[1:])
fcntl.flock(whole, fcntl.LOCK_EX)
fcntl.lockf(ranges, fcntl.LOCK_SH, 10, 0)
fcntl.lockf(ranges, fcntl.LOCK_EX, 0, 100)
os.write(leased, b'stored')
os.fsync(leased)
print('ready', flush=True)
sys.stdin.read()
'''


def start_watches(nodes):
    """Returns the first cursors, for `finish_watches`. The changes after them get flushed."""
    nodes.kvctl('keyspace', 'create', 'watched')
    nodes.kvctl('volume', 'create', 'watched-files')
    nodes.kvctl('fs', 'mkdir', 'watched-files', '/dir')
    cursors = [nodes.kvctl(*command, '--print-cursor').strip()
               for command in (WATCH_KEYS[:2], WATCH_FILES)]
    for number in range(4):
        nodes.kvctl('put', 'watched', f'key-{number}', 'first')
    for name in ('a', 'b'):
        nodes.kvctl('fs', 'create', 'watched-files', f'/dir/{name}')
    return cursors


def finish_watches(nodes, scratch, cursors):
    """For each kind of watch: its first cursor and the cursor of each event, with the events."""
    nodes.kvctl('delete', 'watched', 'key-0')
    # There are more keys than slots, so some cursor points into the middle of a commit.
    scratch.write_text(json.dumps({'then': [{'put': [f'key-{number}', 'second']}
                                            for number in range(1, 21)]}))
    nodes.kvctl('txn', 'watched', scratch)
    nodes.kvctl('fs', 'mv', 'watched-files', '/dir/a', '/dir/c')
    nodes.kvctl('fs', 'setattr', 'watched-files', '/dir/c', '--mode', '600')
    nodes.kvctl('fs', 'rm', 'watched-files', '/dir/b')
    return {name: {'command': command, 'cursor': cursor,
                   'events': watched(nodes.target, command, cursor, count)}
            for name, command, cursor, count in (('keys', WATCH_KEYS, cursors[0], 25),
                                                 ('files', WATCH_FILES, cursors[1], 5))}


def start_searches(nodes):
    """By method: the cursor after the first page, and the results that follow it."""
    searches = {}
    for method in ('file_find', 'file_du'):
        _, cursor = search_page(nodes[0], method)
        searches[method] = {'cursor': cursor, 'results': search_results(nodes[0], method, cursor)}
        assert searches[method]['results'], f'{method} has only one page'
    return searches


def read_context(nodes):
    """A context that covers two of three siblings."""
    for value in ('red', 'blue'):
        nodes.kvctl('put', 'siblings', 'contested', value)
    read, = kvctl_json('get', 'siblings', 'contested', *nodes.target)
    assert sorted(read['values']) == ['blue', 'red'], read
    nodes.kvctl('put', 'siblings', 'contested', 'unseen')
    return read['context']


def write_in_session(nodes, keyspace, token):
    """Returns a session token that covers a write of the key "hinted"."""
    nodes.kvctl('put', keyspace, 'hinted', 'written in a session', '--consistency', 'quorum',
                '--session', token)
    return token.read_text()


def hold_locks(nodes, path, stack):
    """Starts a mount whose locks and leases last until `stack` kills it. Its lease term is an hour,
    so nothing expires while a test runs."""
    nodes.kvctl('volume', 'create', LOCKED)
    mount = ClusterMount(nodes[0], path, LOCKED, options='noatime,lease=3600',
                         endpoints=nodes.endpoints)
    stack.callback(mount.destroy)
    (mount.start().path / 'cached').mkdir()
    files = [path / name for name in ('whole', 'ranges', 'cached/leased')]
    for file in files:
        file.touch()
    locker = stack.enter_context(started(sys.executable, '-c', LOCKER, *files,
                                         stdin=subprocess.PIPE, stdout=subprocess.PIPE))
    stack.callback(mount.destroy)  # before the locker, whose exit would unlock
    assert locker.stdout.readline() == b'ready\n'
    locks = json.loads(nodes.kvctl('volume', 'locks', LOCKED, '-o', 'json'))
    assert len(locks) == 3 and metric_sum(nodes, 'leases') > 0, locks
    return {'locks': locks, 'lease_sessions': metric_sum(nodes, 'lease_sessions')}
