# SPDX-License-Identifier: Apache-2.0
#
# Locks belong to processes, and a descriptor on a stopped mount would hang every child of the test.
# So files are opened and locked by separate processes that the test instructs.
"""Processes that take locks, and mounts for them on a cluster that the tests of a class share."""

import json
import pathlib
import select
import signal
import subprocess
import sys

from harness import READY_SECONDS, run, wait_until
from mount_harness import ClusterMount
from node_harness import KVCTL
from shared_cluster import SharedClusterTest

# Runs the JSON string on each line as code, and prints its value or the name of its errno.
PROGRAM = '''
import errno, fcntl, json, os, signal, struct, sys
from fcntl import *
def lock(fd, kind, start=0, length=0, command=F_SETLK):
    fcntl(fd, command, struct.pack('hhqqi', kind, 0, start, length, 0))
def holder(fd, kind, start=0, length=0):
    found = fcntl(fd, F_GETLK, struct.pack('hhqqi', kind, 0, start, length, 0))
    kind, _, start, length, pid = struct.unpack('hhqqi', found)
    return None if kind == F_UNLCK else [kind, start, length, pid]
def put(path, text):
    with open(path, 'w') as file:
        file.write(text)
def interrupt(*_):
    raise InterruptedError(errno.EINTR, '')
signal.signal(signal.SIGUSR1, interrupt)
signal.signal(signal.SIGUSR2, lambda *_: None)
for line in sys.stdin:
    result = None
    try:
        exec(json.loads(line))
    except OSError as error:
        result = errno.errorcode[error.errno].replace('EDEADLOCK', 'EDEADLK')
    print(json.dumps(result), flush=True)
'''


class Locker:
    """A process that has `path` open as `fd`."""

    def __init__(self, test, path, flags='os.O_RDWR | os.O_CREAT'):
        self.process = subprocess.Popen([sys.executable, '-S', '-c', PROGRAM], text=True,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.pid = self.process.pid
        test.addCleanup(self.kill)
        test.assertIsNone(self.do(f'path = {str(path)!r}; fd = os.open(path, {flags})'))

    def begin(self, statement):
        self.process.stdin.write(json.dumps(statement) + '\n')
        self.process.stdin.flush()

    def has_answered(self, seconds=0):
        return bool(select.select([self.process.stdout], [], [], seconds)[0])

    def answer(self):
        assert self.has_answered(READY_SECONDS), 'the process does not answer'
        return json.loads(self.process.stdout.readline())

    def do(self, statement):
        """None, or the name of the errno."""
        self.begin(statement)
        return self.answer()

    def ask(self, expression):
        return self.do(f'result = {expression}')

    def kill(self):
        if self.process.stdin.closed:
            return
        self.process.kill()
        self.process.communicate(timeout=READY_SECONDS)


class LockTest(SharedClusterTest):
    """The mounts `one` and `two` of the volume `vol`, which is checked at the end."""

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.one, cls.two = (cls.new_mount(name, cls.addClassCleanup) for name in ('one', 'two'))
        cls.cluster.await_whole()

    @classmethod
    def tearDownClass(cls):
        cls.one.end()
        cls.two.end()
        cls.one.check()

    @classmethod
    def new_mount(cls, name, add_cleanup, **arguments):
        mount = ClusterMount(cls.nodes[0], cls.directory / name, endpoints=cls.cluster.endpoints,
                             **arguments)
        add_cleanup(mount.destroy)
        return mount.start()

    def setUp(self):
        super().setUp()
        self.name = self.id().rpartition('.test_')[2]

    def mounted(self, suffix='', **arguments):
        """Another mount, until the end of the test."""
        return self.new_mount(self.name + suffix, self.addCleanup, **arguments)

    def locker(self, mount, *flags):
        """A process that has this test's file open."""
        return Locker(self, mount.path / self.name, *flags)

    def kvctl(self, *words, **options):
        identity = [word for name, file in self.files().items() for word in (f'--{name}', file)]
        return run(KVCTL, *words, '-e', self.cluster.endpoints, *identity, **options)

    def locks(self, volume='vol'):
        """Of this test's file."""
        listed = json.loads(self.kvctl('volume', 'locks', volume, '-o', 'json'))
        return [lock for lock in listed if lock['path'] == f'/{self.name}']

    def await_waiting(self, count):
        wait_until(lambda: sum(lock['state'] == 'waiting' for lock in self.locks()) == count,
                   f'{count} requests wait')

    def pause(self, mount):
        """SIGSTOP, until `resume` or the end of the test."""
        process = mount.process
        process.send_signal(signal.SIGSTOP)
        self.addCleanup(process.send_signal, signal.SIGCONT)
        tasks = pathlib.Path(f'/proc/{process.pid}/task')
        wait_until(lambda: all(task.read_text().rpartition(')')[2].split()[0] == 'T'
                               for task in tasks.glob('*/stat')), 'the mount is stopped')

    @staticmethod
    def resume(mount):
        mount.process.send_signal(signal.SIGCONT)
