# SPDX-License-Identifier: Apache-2.0
"""One cluster for all tests of a class, and generated Thrift clients for it."""

import pathlib
import shutil
import socket
import tempfile
import types

from cluster_harness import TIMEOUT_SECONDS, Cluster, metaring
from harness import InterruptibleTest
from metaring.wire.kv import Kv
from thrift.protocol.TBinaryProtocol import TBinaryProtocol
from thrift.transport.TSocket import TSocket
from thrift.transport.TTransport import TFramedTransport


class SharedClusterTest(InterruptibleTest):
    """Three nodes with the keyspace `ks`. A test leaves all of them running."""

    OPTIONS = {}

    @classmethod
    def setUpClass(cls):
        cls.directory = pathlib.Path(tempfile.mkdtemp(prefix='metaring-test-'))
        cls.addClassCleanup(shutil.rmtree, cls.directory)
        owner = types.SimpleNamespace(directory=cls.directory, addCleanup=cls.addClassCleanup,
                                      failed=lambda: False)
        cls.cluster = Cluster(owner, **cls.OPTIONS)
        cls.nodes = cls.cluster.nodes
        cls.admin = cls.cluster.client()
        cls.addClassCleanup(cls.admin.close)
        cls.admin.keyspace_create('ks')
        cls.cluster.await_whole()

    def files(self, name='root'):
        """The certificate options of a client."""
        pki = self.nodes[0].pki
        self.nodes[0].context(name)
        return {'ca': str(pki / 'ca.crt'), 'cert': str(pki / f'{name}.crt'),
                'key': str(pki / f'{name}.key')}

    def client(self, endpoints=None, name='root', **options):
        client = metaring.Client(endpoints or self.cluster.endpoints,
                                 **{'timeout': TIMEOUT_SECONDS, **self.files(name), **options})
        self.addCleanup(client.close)
        return client

    def stock(self, node, name='root'):
        """A client that Thrift generated, on one connection to `node`."""
        host, port = node.address.rsplit(':', 1)
        plain = socket.create_connection((host, int(port)), 2 * TIMEOUT_SECONDS)
        transport = TSocket()
        transport.setHandle(node.context(name).wrap_socket(plain, server_hostname=host))
        self.addCleanup(transport.close)
        return Kv.Client(TBinaryProtocol(TFramedTransport(transport)))

    def kill(self, node):
        """Until the end of the test."""
        node.kill()
        self.addCleanup(node.start)

    def freeze(self, node):
        """Until the end of the test."""
        node.freeze()
        self.addCleanup(node.thaw)

    def setUp(self):
        self.cluster.await_whole()
