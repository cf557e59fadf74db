# SPDX-License-Identifier: Apache-2.0
"""libmetaring behind the interface of the Python client, so that one scenario tests both."""

import json
import os
import pathlib
import subprocess

from cluster_harness import metaring
from harness import ROOT

DRIVER = pathlib.Path(os.environ.get('METARING_BUILD', ROOT / 'build/release'),
                      'bin/library_driver')
LEVELS = {None: 0, 'one': 1, 'quorum': 2, 'all': 3}


def joined(values):
    """The merge function of library_driver.cc."""
    return b'+'.join(sorted(values))


def _encoded(text):
    return None if text is None else text.encode()


class LibraryClient:
    """It has one session, which is itself. Keys and values are text."""

    def __init__(self, config, cache=False):
        self._process = subprocess.Popen([DRIVER, config, *(['cache'] if cache else [])],
                                         stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def close(self):
        self._process.kill()
        self._process.communicate()

    def call(self, op, **request):
        print(json.dumps({'op': op, **request}), file=self._process.stdin, flush=True)
        reply = json.loads(self._process.stdout.readline())
        if 'error' in reply:
            raise metaring.errors.error_of(reply['error'], reply['message'])
        return reply['value']

    def token(self):
        return self.call('token')

    def merge(self, token):
        self.call('merge_token', token=token)

    def keyspace(self, name, consistency=None, session=None, merge=None):
        return LibraryKeyspace(self, consistency,
                               keyspace=name, session=bool(session), merge=bool(merge))


class LibraryKeyspace:
    def __init__(self, client, consistency, **options):
        self._client, self._consistency, self._options = client, consistency, options

    def _call(self, op, consistency=None, context=None, **request):
        if context is not None:
            request['context'] = context.hex()
        return self._client.call(op, level=LEVELS[consistency or self._consistency],
                                 **self._options, **request)

    def get(self, key, **options):
        return _encoded(self._call('get', key=key, **options))

    def multi_get(self, keys, **options):
        return [_encoded(value) for value in self._call('multi_get', keys=keys, **options)]

    def get_siblings(self, key, **options):
        values, context = self._call('get_siblings', key=key, **options)
        return metaring.Siblings([value.encode() for value in values], bytes.fromhex(context))

    def scan(self, prefix='', page_size=None, **options):
        return [metaring.Item(key.encode(), value.encode(), 0)
                for key, value in self._call('scan', key=prefix, **options)]

    def put(self, key, value, **options):
        return self._call('put', key=key, value=value, **options)

    def delete(self, key, **options):
        return self._call('delete', key=key, **options)

    def transact(self, _):
        return self._call('transact')
