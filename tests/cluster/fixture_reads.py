# SPDX-License-Identifier: Apache-2.0
"""Reads what a fixture holds, in forms that JSON can store. write_fixture.py records the results
with a release's programs, and the tests repeat the reads with the current ones."""

import datetime
import hashlib
import json

from kv_wire import I32
from tree import picture
from upgrade_harness import kvctl_json

# A value that is in the logs alone when the programs are killed.
UNFLUSHED = 'written-after-the-last-flush'
VOLUME, CATALOG, LOCKED = 'files', 'catalog', 'locked'
SEARCH_PAGE = 2


def tree_of(root):
    """tree.picture, as JSON can hold it."""
    return json.loads(json.dumps(picture(root), default=bytes.hex))


def seconds_of(time):
    """Converts a time that kvctl printed to seconds since 1970."""
    return datetime.datetime.fromisoformat(time).timestamp()


def values_of(target, keyspace, *options):
    """By key in hex: the SHA-256 of each sibling, the version, and the deadline or None."""
    return {item['key']: {'values': [hashlib.sha256(bytes.fromhex(value)).hexdigest()
                                     for value in item.get('values', [item['value']])],
                          'version': item['version'], 'expires_at': item.get('expires_at')}
            for item in kvctl_json('scan', keyspace, '--hex', *options, *target)}


def history_of(target, keyspace, keys):
    """By key: the retained versions, newest first."""
    return {key: kvctl_json('history', keyspace, key, *target) for key in keys}


def catalog_of(target, volume):
    """By path: the attributes of every file."""
    return {item['path']: item for item in kvctl_json('fs', 'find', volume, '/', *target)}


def watched(target, command, cursor, count):
    """The next events of `kvctl watch` or `kvctl fs watch`."""
    return kvctl_json(*command, '--from', cursor, '--count', count, *target)


def comparable(events):
    """Without cursors, and by key: a watch does not order the events of different slots."""
    return sorted(({name: value for name, value in event.items() if name != 'cursor'}
                   for event in events), key=lambda event: event.get('key', ''))


def search_page(node, method, cursor=None):
    """One page of file_find or file_du on the catalog: its paths, and the next cursor in hex."""
    request = {1: {1: CATALOG}, 2: '/', 4: I32(SEARCH_PAGE)}
    if cursor:
        request[3] = bytes.fromhex(cursor)
    with node.connect() as connection:
        reply = connection.call(method, request)
    if method == 'file_find':
        return [match[1].decode() for match in reply.get(1, [])], reply.get(2, b'').hex()
    return [[usage[1].decode(), usage.get(4, 0)] for usage in reply.get(1, [])], \
        reply.get(3, b'').hex()


def search_results(node, method, cursor):
    """All results after the cursor."""
    results = []
    while cursor:
        page, cursor = search_page(node, method, cursor)
        results += page
    return results


def metric_of(node, name):
    with node.connect() as connection:
        return connection.stats()[f'metaring_{name}']


def metric_sum(nodes, name):
    """Over the running nodes."""
    return sum(metric_of(node, name) for node in nodes.all if node.process)
