# SPDX-License-Identifier: Apache-2.0
"""Every kind of keyspace, each with a model of what its keys may hold."""

import dataclasses

from cluster_harness import metaring

KEYS = [f'key-{number}' for number in range(16)]
# What a request may fail with while replicas are missing, stopped or full.
OUTAGES = (metaring.Unavailable, metaring.DeadlineExceeded, metaring.UnknownOutcome,
           metaring.Corrupt, metaring.NoSpace, metaring.Busy)


@dataclasses.dataclass(frozen=True)
class Kind:
    engine: str  # strong, volume, lww or siblings
    replicas: int
    has_history: bool

    @property
    def name(self):
        return f'{self.engine}-{self.replicas}' + '-history' * self.has_history

    @property
    def is_eventual(self):
        return self.engine in ('lww', 'siblings')

    def commands(self):
        """The kvctl commands that create it."""
        if self.engine == 'volume':
            return [('volume', 'create', self.name),
                    ('keyspace', 'alter', self.name, '--replicas', self.replicas, '--wait')]
        mode = ('--mode', 'eventual', '--conflict', self.engine) if self.is_eventual else ()
        history = ('--keep-versions', 3) if self.has_history else ()
        return [('keyspace', 'create', self.name, '--replicas', self.replicas, *mode, *history)]


# Volumes and siblings keyspaces cannot keep history.
KINDS = [Kind(engine, replicas, has_history)
         for engine in ('strong', 'volume', 'lww', 'siblings') for replicas in (1, 3)
         for has_history in (False, True) if not has_history or engine in ('strong', 'lww')]


class Records:
    def __init__(self, client, name):
        self.keyspace = client.keyspace(name)

    def read(self, key):
        """The key's values; None stands for no value."""
        return {self.keyspace.get(key)}

    def write(self, key, value, **options):
        if value is None:
            self.keyspace.delete(key, **options)
        else:
            self.keyspace.put(key, value, **options)

    def listed(self):
        return {item.key.decode() for item in self.keyspace.scan('key-')}


class SiblingRecords(Records):
    def __init__(self, client, name):
        self.keyspace = client.keyspace(name, merge=max)

    def read(self, key):
        return set(self.keyspace.get_siblings(key).values or [None])

    def write(self, key, value, **options):
        super().write(key, value, context=self.keyspace.get_siblings(key).context)


class Files:
    def __init__(self, client, name):
        self.volume = client.volume(name)

    def read(self, key):
        try:
            return {self.volume.read_bytes(f'/{key}')}
        except metaring.NotFound:
            return {None}

    def write(self, key, value):
        if value is None:
            self.volume.unlink(f'/{key}', missing_ok=True)
        else:
            self.volume.write_bytes(f'/{key}', value)

    def listed(self):
        return {name for name in self.volume.listdir('/') if name.startswith('key-')}


class Subject:
    """One keyspace. Its methods return False for an outage, and raise for a wrong answer."""

    def __init__(self, kind, client, name=None):
        self.kind = kind
        access = {'volume': Files, 'siblings': SiblingRecords}.get(kind.engine, Records)
        self.access = access(client, name or kind.name)
        self.allowed = {key: {None} for key in KEYS}
        # A sibling put that has failed can arrive later. No write has replaced it then.
        self.late = {key: set() for key in KEYS}

    def value_of(self, key, tag):
        """None, for a delete, in a quarter of the keys."""
        if (KEYS.index(key) + len(tag)) % 4 == 0:
            return None
        return f'<{self.kind.name} {key} {tag}>'.encode()

    def write(self, key, tag):
        value = self.value_of(key, tag)
        self.allowed[key].add(value)
        try:
            self.access.write(key, value)
        except OUTAGES:
            if self.kind.engine == 'siblings' and value is not None:
                self.late[key].add(value)
            return False
        self.allowed[key] = {value} | self.late[key]
        return True

    def read(self, key):
        try:
            values = self.access.read(key)
        except OUTAGES:
            return False
        assert values <= self.allowed[key], (
            f'{self.kind.name}: {key} has {values}, not one of {self.allowed[key]}')
        return True

    def scan(self):
        try:
            listed = self.access.listed()
        except OUTAGES:
            return False
        for key, allowed in self.allowed.items():
            assert allowed - {None} if key in listed else None in allowed, (
                f'{self.kind.name}: a scan has {sorted(listed)}, but {key} is one of {allowed}')
        return True
