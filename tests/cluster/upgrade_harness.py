# SPDX-License-Identifier: Apache-2.0
"""Nodes for tests of upgrades and stored formats, driven through kvctl and the raw wire alone, so
that the same code works with the programs of any release."""

import functools
import hashlib
import json
import pathlib
import subprocess
import tempfile

from harness import COMMAND_SECONDS, run, wait_until
from kv_wire import UNAVAILABLE, Refused
from node_harness import KVCTL, Kvnode

RING_SIZE = 16
HELLO_VERSION, HELLO_VERSION_MAX = 20, 21
MAP_VERSION, MAP_NODES, NODE_ADDRESS, NODE_PEER_ADDRESS = 20, 4, 3, 5
STATUS_REPLICAS, STATUS_LEADERS, STATUS_UNDER_REPLICATED, STATUS_LAG = 3, 4, 5, 6


class Nodes:
    """Nodes of one CA, configured and not started. `cleanup` registers what must end."""

    def __init__(self, directory, cleanup, count=3, hosts=None, **options):
        self.directory, self.cleanup, self.options = directory, cleanup, options
        self.all = []
        self.ports = []
        for at in range(count):
            self.append(hosts[at] if hosts else None)
        self.all[0].context('root')

    def __getitem__(self, at):
        return self.all[at]

    def append(self, host=None):
        name = f'node-{len(self.all) + 1}'
        node = Kvnode(self.directory / name, name, self.all[0].pki if self.all else None, host)
        self.cleanup(node.kill)
        self.all.append(node)
        any_port = {name: f'{host.address}:0' for name in ('clients', 'nodes')} if host else None
        self.ports.append(any_port or node.own_ports())
        self.configure(len(self.all) - 1)
        return node

    def configure(self, at, **node_options):
        self.all[at].configure(node={'start_alone': False, 'id': at + 1, **node_options},
                               listen=self.ports[at], **self.options)

    def start(self):
        for node in self.all:
            node.start()

    def init(self, *arguments, ring_size=RING_SIZE, program=KVCTL):
        self.start()
        self.kvctl('cluster', 'init', '--ring-size', ring_size, *arguments,
                   '--nodes', ','.join(node.node_address for node in self.all), program=program)
        self.await_settled()

    @property
    def endpoints(self):
        return ','.join(node.address for node in self.all if node.process)

    @property
    def target(self):
        """kvctl's options for this cluster."""
        pki = self.all[0].pki
        return ['-e', self.endpoints, '--ca', pki / 'ca.crt', '--cert', pki / 'root.crt',
                '--key', pki / 'root.key']

    def kvctl(self, *arguments, status=0, program=KVCTL):
        return run(program, *arguments, *self.target, status=status)

    def status(self):
        """`kvctl status` as JSON, healthy or not."""
        lines = self.kvctl('status', '-o', 'json', status=None).splitlines()
        return json.loads(next(line for line in lines if line.startswith('{')))

    def ask_all(self, method):
        """The reply of each running node; None while one of them is unavailable."""
        replies = []
        for node in self.all:
            if not node.process:
                continue
            try:
                with node.connect() as connection:
                    replies.append(connection.call(method, {}))
            except Refused as refused:
                if refused.code != UNAVAILABLE:
                    raise
                return None
        return replies

    def await_settled(self):
        """Until every group has a leader and an up-to-date replica on each running node."""
        def is_settled():
            replies = self.ask_all('node_status')
            if not replies:
                return False
            groups = sum(reply[STATUS_LEADERS] for reply in replies)
            return groups > 0 and all(
                reply[STATUS_REPLICAS] == groups and not reply[STATUS_UNDER_REPLICATED]
                and not reply[STATUS_LAG] for reply in replies)
        wait_until(is_settled, 'every replica is up to date')

    def map_formats(self):
        """The format byte of each node's MAP file."""
        return [(node.directory / 'data/MAP').read_bytes()[0] for node in self.all]

    def print_logs(self):
        for node in self.all:
            print(f'--- {node.log}\n{node.said()[-3000:]}', flush=True)


@functools.cache
def newest_cluster_version():
    """The highest cluster version that the current kvnode supports."""
    with tempfile.TemporaryDirectory(prefix='metaring-') as directory:
        node = Kvnode(pathlib.Path(directory, 'node'))
        try:
            with node.start().connect() as connection:
                return connection.call('hello', {})[HELLO_VERSION_MAX]
        finally:
            node.kill()


def kvctl_json(*arguments):
    """The objects that a command prints, one a line."""
    done = subprocess.run([KVCTL, *map(str, arguments), '-o', 'json'], capture_output=True,
                          text=True, check=False, timeout=COMMAND_SECONDS)
    if done.returncode:
        raise AssertionError(f'kvctl {arguments} ended with {done.returncode}:\n{done.stderr}')
    return [json.loads(line) for line in done.stdout.splitlines()]


def records_of(target, keyspace):
    """Every record of a keyspace: the key in hex -> [SHA-256 of the value, version]."""
    return {item['key']: [hashlib.sha256(bytes.fromhex(item['value'])).hexdigest(),
                          item['version']]
            for item in kvctl_json('scan', keyspace, '--hex', *target)}
