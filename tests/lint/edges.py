# SPDX-License-Identifier: Apache-2.0
#
# Who may include whom. The table is the design's "may include" columns; an edge that is not in it
# fails, and so do two folders that include each other. A new edge changes the design: it comes
# with a sentence in the README of the folder that wants it.
"""Rules about #include."""

import graphlib
import re

# Folder -> the folders (or single headers) that it may include. Everybody may include its own
# folder and kvnode/base. A name that ends in '/' stands for every folder below it.
ALLOWED = {
    'kvnode/base': [],
    'kvnode/fiber': [],
    'kvnode/rpc': ['thrift'],
    # http -> rpc: certificates and who they are of.
    'kvnode/http': ['kvnode/rpc'],
    'kvnode/metrics': [],
    'kvnode/log': [],
    'kvnode/store': [],
    'kvnode/state': ['kvnode/store'],
    # txn -> state: what is asked of a slot, and what comes of it, are the state machine's words.
    'kvnode/txn': ['kvnode/state'],
    'kvnode/placement': [],
    'kvnode/raft': [],
    # lease -> state: the sessions of a slot are records of the state machine.
    'kvnode/lease': ['kvnode/state'],
    # watch -> state: the change lists are records of the state machine.
    # watch -> fiber: a watcher waits for replies as a fiber or a thread does.
    'kvnode/watch': ['kvnode/state', 'kvnode/fiber'],
    'kvnode/quorum': [],
    'kvnode/strong': ['kvnode/raft', 'kvnode/log', 'kvnode/state', 'kvnode/store',
                      'kvnode/placement', 'kvnode/rpc', 'thrift'],
    'kvnode/eventual': ['kvnode/quorum', 'kvnode/log', 'kvnode/state', 'kvnode/store',
                        'kvnode/placement', 'kvnode/rpc', 'thrift'],
    # cluster -> client: what the IDL says of maps, errors and addresses is turned into values once.
    # cluster -> fiber: who takes a node in waits for its answers.
    # cluster -> state: steps of transactions travel between nodes.
    'kvnode/cluster': ['kvnode/fiber', 'kvnode/strong', 'kvnode/state', 'kvnode/placement',
                       'kvnode/rpc', 'kvnode/client', 'thrift'],
    'kvnode/client': ['kvnode/rpc', 'kvnode/placement', 'kvnode/log', 'kvnode/state',
                      'kvnode/store', 'kvnode/fiber', 'thrift'],
    # findings -> client: what nodes say of themselves is in the client's words.
    # findings -> eventual_health.h: which eventual slots are available depends on their replicas.
    'kvnode/findings': ['kvnode/client', 'kvnode/placement/eventual_health.h'],
    'kvnode/server': ['kvnode/fiber', 'kvnode/rpc', 'kvnode/http', 'kvnode/metrics', 'kvnode/log',
                      'kvnode/raft', 'kvnode/store', 'kvnode/state', 'kvnode/txn',
                      'kvnode/placement', 'kvnode/strong', 'kvnode/cluster', 'kvnode/client',
                      'kvnode/eventual', 'kvnode/findings', 'thrift'],
    # ctl -> rpc: kvctl cert makes the certificates that rpc's TLS checks.
    # ctl -> path: kvctl fs is files by path; how a path is walked is written once.
    # ctl -> placement: kvctl ring shows the ring that is made of the map.
    # ctl -> versions.h: kvctl prints and backs up the siblings of a record.
    # ctl -> evictions.h: kvctl volume evict leaves the mark that the mount looks for.
    'kvnode/ctl': ['kvnode/state/versions.h', 'fusefs/session/evictions.h',
                   'kvnode/client', 'kvnode/findings', 'kvnode/rpc', 'kvnode/placement',
                   'fusefs/path', 'fusefs/locks', 'fusefs/ops', 'fusefs/meta', 'fusefs/check'],
    # client -> state: kv.h takes its vocabulary from the state machine.
    # meta, ops, cache -> fiber: what they wait for must not hold the thread of a request.
    # meta -> contradiction.h: to a batch that is a lost race, not a mistake.
    'fusefs/meta': ['kvnode/client/kv.h', 'kvnode/state/contradiction.h', 'kvnode/fiber', 'thrift'],
    'fusefs/ops': ['fusefs/meta', 'kvnode/client/kv.h', 'kvnode/fiber'],
    # session -> fiber: who wants to change something may have to wait until others know.
    'fusefs/session': ['fusefs/ops', 'fusefs/meta', 'kvnode/client/kv.h',
                       'kvnode/client/passing_kv.h', 'kvnode/fiber'],
    'fusefs/locks': ['fusefs/session', 'fusefs/ops', 'fusefs/meta', 'kvnode/client/kv.h',
                     'kvnode/fiber'],
    'fusefs/writeback': ['fusefs/session', 'fusefs/ops', 'fusefs/meta', 'kvnode/client/kv.h',
                         'kvnode/lease/lease.h', 'kvnode/fiber'],
    # path -> client: libmetaring's files by path are of a cluster's keyspace.
    # path, check -> session: who changes a volume without a mount tells its mounts first.
    'fusefs/path': ['fusefs/session', 'fusefs/ops', 'fusefs/meta', 'kvnode/client'],
    # service -> thrift: it turns the requests of files.thrift into calls of path.
    'fusefs/service': ['fusefs/path', 'kvnode/client/kv.h', 'kvnode/fiber', 'thrift'],
    # cache -> ops: what a cache of content writes back is a request of ops.
    'fusefs/cache': ['fusefs/ops', 'fusefs/meta', 'kvnode/fiber'],
    'fusefs/check': ['fusefs/locks', 'fusefs/session',
                     'fusefs/ops', 'fusefs/meta', 'kvnode/client'],
    # vfs is the mount without libfuse, which the simulator runs too. It never includes mount.
    'fusefs/vfs': ['fusefs/cache', 'fusefs/locks', 'fusefs/writeback', 'fusefs/session',
                   'fusefs/ops', 'fusefs/meta', 'kvnode/client/kv.h', 'kvnode/fiber',
                   'kvnode/client/passing_kv.h'],
    # rescue -> rescue.h: it implements that interface of the core.
    'fusefs/rescue': ['fusefs/vfs/base/rescue.h', 'fusefs/meta'],
    # mount -> http, metrics: /metrics of a mount is as that of a node.
    'fusefs/mount': ['fusefs/', 'kvnode/client', 'kvnode/fiber', 'kvnode/http', 'kvnode/metrics',
                     'kvnode/store/reservation.h'],
}
for _user in ('kvnode/client', 'kvnode/cluster', 'kvnode/server'):
    ALLOWED[_user].append('kvnode/lease')
for _user in ('fusefs/meta', 'fusefs/ops', 'fusefs/session', 'fusefs/cache', 'fusefs/vfs',
              'fusefs/mount'):
    ALLOWED[_user] += ['kvnode/client/lease_kv.h', 'kvnode/lease/lease.h']
for _user in ('kvnode/client', 'kvnode/server', 'kvnode/ctl', 'fusefs/path', 'fusefs/service'):
    ALLOWED[_user].append('kvnode/watch')
# search -> client, thrift: it sends the pages and steps of a walk to the nodes.
ALLOWED['fusefs/search'] = ['fusefs/ops', 'fusefs/meta', 'kvnode/client', 'thrift',
                            'kvnode/placement/cluster_version.h', 'kvnode/state/checkpoint.h']
for _user in ('fusefs/path', 'fusefs/service', 'kvnode/ctl'):
    ALLOWED[_user].append('fusefs/search')
# events -> watch: file events are derived from the changes of the volume's keyspace.
ALLOWED['fusefs/events'] = ['fusefs/ops', 'fusefs/meta', 'kvnode/watch', 'kvnode/fiber']
for _user in ('fusefs/path', 'fusefs/service', 'kvnode/ctl'):
    ALLOWED[_user].append('fusefs/events')
EVERYBODY = ['kvnode/base']
# Composition roots, and what they may include besides.
ROOTS = {'kvnode/server/node_files.cc': ['fusefs/service']}
ROOTS['kvnode/server/node_search.cc'] = ['fusefs/search']
ROOTS['kvnode/server/node_volumes.cc'] = ['fusefs/ops']

# Headers of libraries that only some may see: prefix -> folders (with all below them).
LIBRARIES = {
    'lmdb.h': ['kvnode/store', 'tests/unit/store', 'tests/bench'],
    'fuse': ['fusefs/mount', 'tests/bench/nullfs'],
    'thrift/': ['kvnode/rpc', 'kvnode/client', 'kvnode/cluster', 'kvnode/server', 'fusefs/meta',
                'fusefs/search', 'fusefs/service', 'thrift', 'tests'],
    'asio': ['kvnode/rpc', 'kvnode/http', 'kvnode/server', 'tests'],
    'boost/': ['kvnode/fiber', 'kvnode/http'],
    'openssl/': ['kvnode/rpc', 'tests'],
    'spdlog/': ['kvnode/base'],
    'systemd/': ['kvnode/server'],
    'prometheus/': ['kvnode/metrics', 'tests'],
    'gtest/': ['tests'],
    'benchmark/': ['tests'],
}
# Only one file outside tests includes these.
ONE_INCLUDER = ['lmdb.h']

_GENERATED = re.compile(r'^\w+_(?:types|constants)\.(?:h|tcc)$')
_INCLUDE = re.compile(r'^[ \t]*#[ \t]*include[ \t]*([<"])([^>"]+)[>"]', re.M)


def includes(file):
    """(line, bracket, target) of each #include; what Thrift generates counts as thrift/."""
    for match in _INCLUDE.finditer(file.text):
        target = match.group(2)
        if _GENERATED.search(target):
            target = 'thrift/' + target
        yield file.text.count('\n', 0, match.start()) + 1, match.group(1), target


def _allows(entry, target):
    if entry.endswith('/'):
        return target.startswith(entry)
    return target == entry or target.startswith(entry + '/') or target.rpartition('/')[0] == entry


def _within(path, folders):
    return any(path.startswith(folder + '/') for folder in folders)


def _owner(path):
    """The row of the table that a path belongs to."""
    parts = path.split('/')
    return '/'.join(parts[:2]) if parts[0] in ('kvnode', 'fusefs') else parts[0]


def check_edge(file, line, target):
    owner = _owner(file.path)
    if owner == 'tests' or _owner(target) == owner:
        return None
    if owner not in ALLOWED:
        return file.find('edges', f'{owner} has no row in tests/lint/edges.py', line)
    allowed = ALLOWED[owner] + EVERYBODY + ROOTS.get(file.path, [])
    if any(_allows(entry, target) for entry in allowed):
        return None
    return file.find('edges', f'{owner} may not include {target}', line)


def check_library(file, line, target):
    for prefix, folders in LIBRARIES.items():
        if target.startswith(prefix) and not _within(file.path, folders):
            return file.find('edges', f'<{target}> is only for {", ".join(folders)}', line)
    return None


def check_own_header_first(file, paths):
    """x.cc includes x.h before anything else, which proves that x.h compiles alone."""
    own = file.path.removesuffix('.cc') + '.h'
    if file.suffix != '.cc' or own not in paths:
        return None
    first = next(includes(file), None)
    if first and first[2] == own:
        return None
    return file.find('edges', f'{own} must be included first', first[0] if first else 1)


def _mutual(graph):
    for owner, targets in graph.items():
        for target, (file, line) in targets.items():
            if owner < target and owner in graph.get(target, {}):
                yield file.find('edges', f'{owner} and {target} include each other', line)


def _cycle(code):
    """A cycle among the subfolders of one row. A program's main.cc may include all of them."""
    graph = {}
    for file in code:
        if file.name == 'main.cc' or _owner(file.path) == 'tests':
            continue
        for line, _, target in includes(file):
            folder = target.rpartition('/')[0]
            if folder != file.folder and _owner(target) == _owner(file.path):
                graph.setdefault(file.folder, {}).setdefault(folder, (file, line))
    try:
        graphlib.TopologicalSorter(graph).prepare()
    except graphlib.CycleError as error:
        folders = error.args[1][::-1]
        file, line = graph[folders[0]][folders[1]]
        yield file.find('edges', 'a cycle: ' + ' -> '.join(folders), line)


def check(files):
    code = [file for file in files if file.is_code()]
    paths = {file.path for file in code}
    tops = {file.path.split('/')[0] for file in files if '/' in file.path}
    graph = {}
    includers = {}
    for file in code:
        yield from filter(None, [check_own_header_first(file, paths)])
        for line, bracket, target in includes(file):
            if not file.path.startswith('tests/'):
                includers.setdefault(target, []).append((file, line))
            if bracket == '<':
                yield from filter(None, [check_library(file, line, target)])
                continue
            if target.split('/')[0] not in tops:
                yield file.find('edges', f'"{target}" is not a path from the root', line)
                continue
            yield from filter(None, [check_edge(file, line, target)])
            graph.setdefault(_owner(file.path), {}).setdefault(_owner(target), (file, line))
    yield from _mutual(graph)
    yield from _cycle(code)
    for header in ONE_INCLUDER:
        for file, line in includers.get(header, [])[1:]:
            yield file.find('edges', f'{includers[header][0][0].path} includes {header} already',
                            line)
