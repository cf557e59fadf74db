# SPDX-License-Identifier: Apache-2.0
"""A TCP relay to one node that can lose the node's replies."""

import contextlib
import socket
import threading


class ReplyTrap:
    def __init__(self, test, address):
        host, _, port = address.rpartition(':')
        self._target = host, int(port)
        self._listener = socket.create_server(('127.0.0.1', 0))
        self.address = f'127.0.0.1:{self._listener.getsockname()[1]}'
        self.drops_replies = False
        self._sockets = [self._listener]
        threading.Thread(target=self._accept, daemon=True).start()
        test.addCleanup(self.close)

    def close(self):
        for each in list(self._sockets):
            with contextlib.suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)
            each.close()

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                client, _ = self._listener.accept()
                self._sockets.append(client)
                node = socket.create_connection(self._target)
                self._sockets.append(node)
                for ends in ((client, node, False), (node, client, True)):
                    threading.Thread(target=self._relay, args=ends, daemon=True).start()

    def _relay(self, source, sink, carries_replies):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                if not (carries_replies and self.drops_replies):
                    sink.sendall(data)
