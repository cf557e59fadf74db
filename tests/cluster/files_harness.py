# SPDX-License-Identifier: Apache-2.0
"""One cluster of three nodes for all tests of a class, and a new volume for each test."""

import itertools
import pathlib
import shutil
import ssl
import tempfile
import types

from cluster_harness import Cluster
from harness import ClusterTest, run
from mount_harness import ClusterMount
from node_harness import KVCTL

# cluster_harness has put the package on the path.
from metaring.wire.files import Files
from metaring.wire.kv import ttypes as kv
from thrift.protocol.TBinaryProtocol import TBinaryProtocol
from thrift.transport.TSSLSocket import TSSLSocket
from thrift.transport.TTransport import TFramedTransport

_NUMBERS = itertools.count()


class FilesTest(ClusterTest):
    """`self.volume` is the test's volume through the Python client, and `self.name` its name."""

    OPTIONS = {}  # of the cluster

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        directory = pathlib.Path(tempfile.mkdtemp(prefix='metaring-files-'))
        cls.addClassCleanup(shutil.rmtree, directory, ignore_errors=True)
        cls.cluster = Cluster(types.SimpleNamespace(
            directory=directory, addCleanup=cls.addClassCleanup, failed=lambda: False),
            **cls.OPTIONS)
        cls.nodes = cls.cluster.nodes
        cls.client = cls.cluster.client()
        cls.addClassCleanup(cls.client.close)
        cls.kvctl('volume', 'create', 'first')
        cls.cluster.await_whole()

    def setUp(self):
        super().setUp()
        self.name = f'vol{next(_NUMBERS)}'
        self.kvctl('volume', 'create', self.name)
        self.volume = self.client.volume(self.name)
        self.target = kv.Target(keyspace=self.name)

    @classmethod
    def certificates(cls, name='root'):
        cls.nodes[0].context(name)  # creates them
        pki = cls.nodes[0].pki
        return {'ca': str(pki / 'ca.crt'), 'cert': str(pki / f'{name}.crt'),
                'key': str(pki / f'{name}.key')}

    @classmethod
    def kvctl(cls, *arguments, **options):
        files = [f'--{flag}={path}' for flag, path in cls.certificates().items()]
        return run(KVCTL, *arguments, *files, '-e', cls.cluster.endpoints, **options)

    def stock_client(self, node, name='root'):
        """A generated client that knows one node and does not call hello."""
        files = self.certificates(name)
        context = ssl.create_default_context(cafile=files['ca'])
        context.load_cert_chain(files['cert'], files['key'])
        host, port = node.address.rsplit(':', 1)
        transport = TFramedTransport(TSSLSocket(host, int(port), ssl_context=context,
                                                validate_callback=lambda *_: None))
        transport.open()
        self.addCleanup(transport.close)
        return Files.Client(TBinaryProtocol(transport))

    def mounted(self, options='', path=None):
        mount = ClusterMount(self.nodes[0], path or self.directory / 'mount', volume=self.name,
                             options=options, endpoints=self.cluster.endpoints)
        self.mounts.append(mount)
        self.addCleanup(mount.destroy)
        return mount.start()
