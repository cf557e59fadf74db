# SPDX-License-Identifier: Apache-2.0
"""The check of a client's first connection, against mock nodes that fail during that check."""

import contextlib
import logging
import socketserver
import threading
import unittest

from thrift.protocol.TBinaryProtocol import TBinaryProtocol
from thrift.transport.TTransport import TMemoryBuffer

import metaring
from metaring.wire.kv import Kv, constants, ttypes

CLUSTER_ID = 'a' * 32


class Cluster:
    """Answers for every mock node. `fault` strikes the first request for the cluster map."""

    def __init__(self, fault):
        self.fault = fault
        self.puts = 0

    def hello(self, request):
        return ttypes.HelloReply(version=constants.PROTOCOL_VERSION, cluster_id=CLUSTER_ID)

    def cluster_map(self, request):
        return ttypes.ClusterMapReply(cluster_id=CLUSTER_ID)

    def put(self, request):
        self.puts += 1
        return ttypes.PutReply(version=7)


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        cluster = self.server.cluster
        with contextlib.suppress(ConnectionError):
            while size := self.rfile.read(4):
                request, reply = self.rfile.read(int.from_bytes(size, 'big')), TMemoryBuffer()
                if b'cluster_map' in request and cluster.fault:
                    fault, cluster.fault = cluster.fault, None
                    return fault(self)
                Kv.Processor(cluster).process(TBinaryProtocol(TMemoryBuffer(request)),
                                              TBinaryProtocol(reply))
                self.wfile.write(len(reply.getvalue()).to_bytes(4, 'big') + reply.getvalue())
        return None


class FaultDuringTheCheck(unittest.TestCase):
    def start_node(self, cluster):
        server = socketserver.ThreadingTCPServer(('127.0.0.1', 0), Handler)
        server.cluster = cluster
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return server.server_address

    def assert_first_put_succeeds(self, fault):
        cluster = Cluster(fault)
        nodes = [self.start_node(cluster) for _ in range(2)]
        with metaring.Client(nodes, insecure_plain_text=True, timeout=60) as client:
            self.assertEqual(client.put('ks', 'key', 'value'), 7)
        self.assertEqual((cluster.fault, cluster.puts), (None, 1))

    def test_a_silent_node_is_left_for_another(self):
        self.assert_first_put_succeeds(lambda handler: handler.rfile.read())

    def test_a_lost_connection_is_no_unknown_outcome(self):
        self.assert_first_put_succeeds(lambda handler: None)


if __name__ == '__main__':
    logging.getLogger('metaring').setLevel(logging.ERROR)
    unittest.main()
