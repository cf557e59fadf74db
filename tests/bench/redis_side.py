# SPDX-License-Identifier: Apache-2.0
"""Redis with two replicas, mutual TLS and appendfsync always, on loopback.

WAIT blocks its connection, so each put in flight has a connection of its own. redis-benchmark
cannot alternate two commands, so the client is here. It is slower than one in C: if it uses most
of a core, the rate is a lower bound for Redis.
"""

import pathlib
import select
import socket
import ssl
import subprocess
import sys
import time
from typing import Any

from harness import held_port, wait_until


def command(*words: bytes) -> bytes:
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(w), w) for w in words)


class Redis:
    def __init__(self, run: Any, pki: pathlib.Path) -> None:
        """`run` is a three_nodes.Run. `pki` has the certificates of a cluster's node-1."""
        ca, certificate, key = (str(pki / name) for name in ("ca.crt", "node-1.crt", "node-1.key"))
        self.context = ssl.create_default_context(cafile=ca)
        self.context.load_cert_chain(certificate, key)
        ports = [held_port() for _ in range(3)]
        self.port = ports[0]
        for port in ports:
            directory = run.directory / f"redis-{port}"
            directory.mkdir()
            options = {"bind": "127.0.0.1", "port": 0, "tls-port": port, "dir": directory,
                       "tls-ca-cert-file": ca, "tls-cert-file": certificate, "tls-key-file": key,
                       "tls-replication": "yes", "appendonly": "yes", "appendfsync": "always",
                       "save": "", "repl-diskless-sync-delay": 0}
            words = [word for name, value in options.items() for word in (f"--{name}", str(value))]
            if port != self.port:
                words += ["--replicaof", "127.0.0.1", str(self.port)]
            server = subprocess.Popen(["redis-server", *words], stdout=subprocess.DEVNULL)
            run.callback(run.enter_context(server).kill)
        wait_until(self._has_replicas, "Redis has two replicas")

    def _connect(self) -> ssl.SSLSocket:
        plain = socket.create_connection(("127.0.0.1", self.port), timeout=30)
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return self.context.wrap_socket(plain, server_hostname="127.0.0.1")

    def _has_replicas(self) -> bool:
        try:
            with self._connect() as connection:
                connection.sendall(command(b"INFO", b"replication"))
                return connection.recv(4096).count(b"state=online") == 2
        except OSError:
            return False

    def puts_per_second(self, in_flight: int, value_bytes: int, seconds: float) -> float:
        wait = command(b"WAIT", b"1", b"0")
        puts = [command(b"SET", b"%040d" % number, b"x" * value_bytes) + wait
                for number in range(10_000)]
        connections = {each.fileno(): each for each in (self._connect() for _ in range(in_flight))}
        with select.epoll() as ready:
            began, cpu_began, done = time.monotonic(), time.process_time(), 0
            for number, connection in connections.items():
                ready.register(number, select.EPOLLIN)
                connection.sendall(puts[number])
            while (took := time.monotonic() - began) < seconds:
                for number, _ in ready.poll(1):
                    reply = connections[number].recv(4096)
                    if not reply or b"-" in reply:
                        raise RuntimeError(f"Redis answered {reply!r}")
                    if b":" in reply:  # the reply of WAIT, after that of SET
                        done += 1
                        connections[number].sendall(puts[done % len(puts)])
        for connection in connections.values():
            connection.close()
        print(f"the Redis client used {(time.process_time() - cpu_began) / took:.0%} of a core",
              file=sys.stderr)
        return done / took
