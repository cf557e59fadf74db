# SPDX-License-Identifier: Apache-2.0
"""Debian's ZooKeeper on loopback, and metaring-zookeeper processes, for tests."""

import atexit
import contextlib
import logging
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import sys

from kazoo.client import KazooClient

from cluster_harness import metaring
from harness import READY_SECONDS, ROOT, held_port, wait_until

AGENT = [sys.executable, '-BP', ROOT / 'kvnode/client/python/metaring-zookeeper']
ENVIRONMENT = {**os.environ, 'PYTHONPATH': str(pathlib.Path(metaring.__file__).parents[1])}
SESSION_SECONDS = 3
_JAVA = ['java', '-Xmx128m', '-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-XX:-UsePerfData',
         '-cp', '/usr/share/java/zookeeper.jar', 'org.apache.zookeeper.server.ZooKeeperServerMain']

logging.getLogger('kazoo').setLevel(logging.CRITICAL)


class ZooKeeper:
    """One server, which keeps its port when it is restarted."""

    def __init__(self, directory, host='127.0.0.1'):
        """Another `host` is an address in a network namespace of the test."""
        self._host, self._port = host, held_port()
        self.address = f'{host}:{self._port}'
        self._data = directory / 'zookeeper'
        self._config = directory / 'zoo.cfg'
        self._config.write_text(
            f'dataDir={self._data}\nclientPort={self._port}\nclientPortAddress={host}\n'
            'tickTime=500\nforceSync=no\npreAllocSize=64\nadmin.enableServer=false\n')
        self.process = None
        atexit.register(self.kill)  # an interrupted test runs no cleanup of its class

    def start(self):
        self.process = subprocess.Popen([*_JAVA, self._config], stdin=subprocess.DEVNULL,
                                        stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        wait_until(self._serves, 'ZooKeeper serves')

    def _serves(self):
        assert self.process.poll() is None, 'ZooKeeper has exited'
        with contextlib.suppress(OSError), \
                socket.create_connection((self._host, self._port), 5) as asked:
            asked.sendall(b'srvr')
            with asked.makefile('rb') as answer:
                return b'Mode:' in answer.read()
        return False

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()
            self.process = None

    def wipe(self):
        shutil.rmtree(self._data)

    @contextlib.contextmanager
    def session(self):
        client = KazooClient(self.address)
        client.start(READY_SECONDS)
        try:
            yield client
        finally:
            client.stop()
            client.close()

    def names(self, path):
        with self.session() as client:
            return set(client.get_children(path) if client.exists(path) else ())

    def create(self, path, names):
        """Persistent entries, which stand for nodes that the test does not run."""
        with self.session() as client:
            client.ensure_path(path)
            for created in [client.create_async(f'{path}/{name}') for name in names]:
                created.get(timeout=READY_SECONDS)


class Agent:
    """A metaring-zookeeper that ends with the test."""

    def __init__(self, test, zookeeper, name, *arguments):
        self.log = test.directory / f'agent-{name}.log'
        command = [*AGENT, '--servers', zookeeper.address, '--session-timeout', SESSION_SECONDS,
                   *arguments]
        with open(self.log, 'ab') as log:
            self.process = subprocess.Popen([str(word) for word in command], env=ENVIRONMENT,
                                            stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        test.addCleanup(lambda: test.failed() and print(f'--- {self.log}\n{self.said()[-2000:]}'))
        test.addCleanup(self.kill)

    def said(self):
        return self.log.read_text()

    def await_said(self, text, count=1):
        wait_until(lambda: self.said().count(text) >= count or self.process.poll() is not None,
                   f'the agent says "{text}"')
        assert self.process.poll() is None, self.said()

    def stop(self):
        self.process.send_signal(signal.SIGTERM)
        assert self.process.wait(READY_SECONDS) == 0, self.said()

    def kill(self):
        self.process.kill()
        self.process.wait()


def listed(file):
    """The addresses in a node list; none if it does not exist."""
    lines = file.read_text().splitlines() if file.exists() else []
    return {line for line in lines if not line.startswith('#')}


def await_listed(file, addresses):
    wait_until(lambda: listed(file) == set(addresses), f'{file.name} lists the right nodes')
