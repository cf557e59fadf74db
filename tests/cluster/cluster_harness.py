# SPDX-License-Identifier: Apache-2.0
#
# Several kvnodes as one cluster, each in a directory of its own, and what tests ask of them. They
# are on loopback, or each on a host of a Network.
"""Clusters for tests."""

import os
import sys

from harness import ROOT, wait_until
from kv_wire import I32, UNAVAILABLE, Refused
from node_harness import Kvnode

sys.path.insert(0, os.environ.get('METARING_PYTHON', str(ROOT / 'build/release/python')))
# pylint: disable=wrong-import-position
import metaring  # noqa: E402

RING_SIZE = 16
TIMEOUT_SECONDS = 60
# Fields of NodeStatusReply.
REPLICAS, LEADERS, UNDER_REPLICATED, DAMAGED = 3, 4, 5, 7


class Cluster:
    """`options` are sections of the configuration, for all nodes. `data`: their directories, in
    place of their own."""

    def __init__(self, test, count=3, network=None, data=None, ring_size=RING_SIZE,
                 version=None, **options):
        self.nodes = []
        self.ring_size = ring_size
        self.classes = 1  # of keyspaces, by replicas and write_ack: each has a group for every slot
        self.options = options
        self.data = data
        for at in range(count):
            self.start_node(test, network.hosts[at] if network else None)
        test.addCleanup(self._print_logs, test)
        with self.nodes[0].connect() as first:
            first.call('cluster_init',
                       {1: I32(ring_size), **({20: I32(version)} if version else {})})
        for node in self.nodes[1:]:
            self.add(node)

    def start_node(self, test, host=None):
        """One more, which waits to be added."""
        number = len(self.nodes) + 1
        node = Kvnode(test.directory / f'node-{number}', f'node-{number}',
                      pki=self.nodes[0].pki if self.nodes else None, host=host)
        test.addCleanup(node.kill)
        self.nodes.append(node)
        self.configure(number - 1, **node.own_ports())
        node.start()
        return node

    def configure(self, at, clients, nodes):
        options = {section: dict(more) for section, more in self.options.items()}
        options.setdefault('node', {}).update(start_alone=False, id=at + 1)
        if self.data:
            options['node']['data_directory'] = self.data[at]
        options.setdefault('listen', {}).update(clients=clients, nodes=nodes)
        self.nodes[at].configure(**options)

    def _print_logs(self, test):
        if test.failed():
            for node in self.nodes:
                print(f'--- {node.log}\n{node.said()[-3000:]}', flush=True)

    def add(self, node, give_up_old_directory=False):
        """At whoever leads the map, which may be moving."""
        request = {1: node.node_address} | ({300: True} if give_up_old_directory else {})

        def added():
            for each in self.nodes:
                if each.process is None:
                    continue
                try:
                    with each.connect() as client:
                        client.call('node_add', request)
                    return True
                except Refused as refused:
                    if refused.code != UNAVAILABLE:
                        raise
            return False
        wait_until(added, 'the node is added')

    @property
    def endpoints(self):
        return ','.join(node.address for node in self.nodes)

    def client(self, **options):
        node = self.nodes[0]
        node.context('root')
        files = {name: str(node.pki / file) for name, file in
                 (('ca', 'ca.crt'), ('cert', 'root.crt'), ('key', 'root.key'))}
        return metaring.Client(self.endpoints, **{'timeout': TIMEOUT_SECONDS, **files, **options})

    def status(self, node):
        with node.connect() as client:
            return client.call('node_status', {})

    def is_whole(self):
        """Every slot has all its replicas, up to date, and a leader."""
        replicas = leaders = 0
        for node in self.nodes:
            try:
                status = self.status(node)
            except Refused as refused:
                if refused.code != UNAVAILABLE:
                    raise
                return False  # it waits to be taken back
            if status[UNDER_REPLICATED] or status[DAMAGED]:
                return False
            replicas += status[REPLICAS]
            leaders += status[LEADERS]
        groups = self.classes * self.ring_size + 1  # one is the map's
        return replicas == len(self.nodes) * groups and leaders == groups

    def await_whole(self):
        wait_until(self.is_whole, 'all replicas are up to date')

    def leaders(self):
        """The nodes, those that lead most slots first."""
        return sorted(self.nodes, key=lambda node: -self.status(node)[LEADERS])
