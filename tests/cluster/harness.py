# SPDX-License-Identifier: Apache-2.0
#
# What every test on a real mount needs: a directory of its own, fusefs on it, and the promise that
# nothing is left mounted or running, however the test ends. At its end each test also unmounts
# cleanly and has the volume checked, so that every test is a test of `fusefs check` too.
"""Mounts for tests."""

import atexit
import contextlib
import itertools
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import threading
import time
import unittest
import uuid

ROOT = pathlib.Path(__file__).resolve().parents[2]
FUSEFS = os.environ.get('METARING_FUSEFS', str(ROOT / 'build/release/bin/fusefs'))
# Only to end a test that hangs; nothing is decided by them.
COMMAND_SECONDS = 300
READY_SECONDS = 120
POLL_SECONDS = 0.02
POLL_SECONDS_MAX = 0.2
# Added to the options of every mount, as in METARING_MOUNT_OPTIONS=writeback.
MOUNT_OPTIONS = os.environ.get('METARING_MOUNT_OPTIONS', '')
IS_ROOT = os.geteuid() == 0
# The programs are built with a sanitizer, which makes them several times slower and larger.
IS_SANITIZED = bool(os.environ.get('METARING_SANITIZE'))

needs_root = unittest.skipUnless(IS_ROOT, 'only root can do this')
needs_default_mode = unittest.skipIf('writeback' in MOUNT_OPTIONS,
                                     'test_writeback_*.py cover this for write-back mode')


def _confine_rescues():
    """Mounts that scripts and mount(8) start inherit this. `Mount` has a directory of its own."""
    scratch = os.environ.get('METARING_TEST_DIR') or tempfile.gettempdir()
    state, owner = os.path.abspath(f'{scratch}/metaring-state-{uuid.uuid4().hex}'), os.getpid()
    os.environ['XDG_STATE_HOME'] = state
    atexit.register(lambda: os.getpid() == owner and shutil.rmtree(state, ignore_errors=True))


_confine_rescues()


def needs(program):
    return unittest.skipUnless(shutil.which(program), f'{program} is not installed')


def run(*command, status=0, **options):
    """Runs a command, which must end with `status` (None: any); its combined output is returned."""
    done = subprocess.run([str(word) for word in command], text=True, stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False,
                          timeout=COMMAND_SECONDS, **options)
    if status is not None and done.returncode != status:
        raise AssertionError(f'{" ".join(map(str, command))} ended with {done.returncode}:\n'
                             f'{done.stdout}')
    return done.stdout


def wait_until(condition, what):
    """Polls `condition`, and raises if it is still false after READY_SECONDS.

    Many conditions start kvctl, so the pauses grow to keep a long wait from using a whole core."""
    start = time.monotonic()
    while not condition():
        waited = time.monotonic() - start
        if waited > READY_SECONDS:
            raise AssertionError(f'waited in vain until {what}')
        time.sleep(min(max(waited / 10, POLL_SECONDS), POLL_SECONDS_MAX))


def run_unmount(*command, status=0):
    """Like `run`, but repeats the command while the mount is busy. Another test's `kvctl doctor`
    probes every mount of the machine, and keeps each busy until it has answered."""
    done = None

    def was_idle():
        nonlocal done
        done = subprocess.run([str(word) for word in command], text=True, stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False,
                              timeout=COMMAND_SECONDS)
        return not (done.returncode and re.search('target is busy|resource busy', done.stdout))

    wait_until(was_idle, f'nobody uses {command[-1]}')
    if done.returncode != status:
        raise AssertionError(f'{" ".join(done.args)} ended with {done.returncode}:\n{done.stdout}')
    return done.stdout


def unless(error, action):
    """What `action`, which has little time, comes to when that is not `error`, as it may be on a
    busy machine: then it is done again."""
    while True:
        try:
            return action()
        except error:
            pass


def commands(title, page='README.md'):
    """The indented blocks of commands in a section of a Markdown page."""
    text = (ROOT / page).read_text().partition(f'\n## {title}\n')[2].partition('\n## ')[0]
    assert text, f'{page} has no section "{title}"'
    return [re.sub('^    ', '', block, flags=re.M)
            for block in re.findall(r'(?:^    .*\n)(?:^(?:    .*)?\n)*', text, re.M)]


def held_port():
    """A port of 127.0.0.1 that the system gives to nobody else as long as this process lives.
    Connections to it are refused unless somebody listens there who was told its number, and again
    when he has stopped. (Why and how: tests/unit/rpc/held_port.h.)"""
    holder = socket.socket()
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(('127.0.0.1', 0))
    number = holder.getsockname()[1]
    holder.detach()
    return number


def sync_directory(path):
    descriptor = os.open(path, os.O_DIRECTORY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def is_mountpoint(path):
    """Also of a mount whose process is gone, which cannot be asked."""
    with open('/proc/self/mountinfo', encoding='utf-8') as mounts:
        return any(line.split()[4] == str(path) for line in mounts)


def kill_daemon(daemon):
    """Kills the process of a Mount or a Kvnode. Fails if it had already crashed."""
    process, daemon.process = daemon.process, None
    if not process:
        return
    process.kill()
    if -process.wait() in (signal.SIGABRT, signal.SIGSEGV, signal.SIGBUS, signal.SIGILL,
                           signal.SIGFPE, signal.SIGTRAP):
        name = signal.Signals(-process.returncode).name
        raise AssertionError(f'{daemon.log}: the daemon died of {name}:\n{daemon.said()[-4000:]}')


class Mount:
    """One volume of one data directory, mounted and unmounted any number of times."""

    def __init__(self, data, path, options='', log=None):
        self.data = pathlib.Path(data)
        self.path = pathlib.Path(path)
        self.options = options
        self.log = pathlib.Path(log or f'{data}.log')
        self.state = self.log.absolute().with_suffix('.state')  # its XDG_STATE_HOME
        self.rescue_directory = self.state / 'metaring-rescue'
        self.process = None
        self.program = FUSEFS
        self.environment = {}  # added to that of the daemon

    @property
    def source(self):
        return f'embedded:{self.data}'

    def said(self):
        """All that fusefs has written to stderr so far."""
        return self.log.read_text(errors='replace') if self.log.exists() else ''

    def _spawn(self, options=None):
        chosen = self.options if options is None else options
        chosen = ','.join(filter(None, [MOUNT_OPTIONS, chosen]))
        words = [self.program, '-f', *(['-o', chosen] if chosen else []), self.source, self.path]
        environment = {**os.environ, 'XDG_STATE_HOME': str(self.state), **self.environment}
        with open(self.log, 'ab') as log:
            self.process = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                            env=environment)

    def start_over_dead(self):
        before = self.said().count('is mounted on')
        self._spawn()
        wait_until(lambda: self.said().count('is mounted on') > before, f'{self.path} is mounted')
        return self

    def start(self, options=None):
        """Mounts in the foreground and returns when the mount answers."""
        self.path.mkdir(exist_ok=True)
        self._spawn(options)
        wait_until(self._started, f'{self.path} is mounted')
        if self.process.poll() is not None:
            raise AssertionError(f'fusefs ended with {self.process.returncode}:\n{self.said()}')
        wait_until(self._answers, f'{self.path} answers')
        return self

    def _answers(self):
        """False: not in the time that its operations have, which may be short."""
        try:
            self.path.stat()
            return True
        except TimeoutError:
            return False

    def _started(self):
        return self.process.poll() is not None or is_mountpoint(self.path)

    def end(self, how=None):
        """Ends the mount by `how`, by default umount or fusermount3; fusefs must end well."""
        if how:
            how(self)
        else:
            run_unmount(*(['umount'] if IS_ROOT else ['fusermount3', '-u']), self.path)
        status = self.process.wait(timeout=READY_SECONDS)
        self.process = None
        if status != 0:
            raise AssertionError(f'fusefs ended with {status}:\n{self.said()}')
        if is_mountpoint(self.path):
            raise AssertionError(f'{self.path} is still mounted')

    def remount(self, options=None):
        self.end()
        return self.start(options)

    def kill(self):
        """kill -9, and the dead mount removed."""
        self.destroy()

    def _detach(self):
        while is_mountpoint(self.path):
            run('umount', '-l', self.path) if IS_ROOT else run('fusermount3', '-uz', self.path)

    def destroy(self):
        """Whatever the state, nothing is left."""
        try:
            kill_daemon(self)
        finally:
            self._detach()

    def check(self, *arguments, status=0):
        """`fusefs check` of the unmounted volume."""
        return run(FUSEFS, 'check', *arguments, self.source, status=status)

    def rescue(self, *arguments, status=0):
        return run(FUSEFS, 'rescue', '--dir', self.rescue_directory, *arguments, status=status)

    def rescue_entries(self):
        """The names that `fusefs rescue list` shows."""
        return re.findall(r'^(\S+): \d+ changes', self.rescue('list'), re.M)


class InterruptibleTest(unittest.TestCase):
    """Runs its cleanups after Ctrl-C or SIGTERM too."""

    def run(self, result=None):
        try:
            return super().run(result)
        except KeyboardInterrupt:  # unittest would leave the mounts and daemons behind
            self.doCleanups()
            self.doClassCleanups()
            raise


class ClusterTest(InterruptibleTest):
    """Gives each test a directory, mounts on demand, and cleans up."""

    def setUp(self):
        self.directory = pathlib.Path(tempfile.mkdtemp(
            prefix='metaring-', dir=os.environ.get('METARING_TEST_DIR')))
        self.directory.chmod(0o755)  # other users pass through it to the mount
        self.addCleanup(shutil.rmtree, self.directory, ignore_errors=True)
        self.mounts = []

    def mount(self, options='', name='volume', data=None):
        """A fresh mount of self.directory/NAME."""
        mount = self.unmounted(options, name, data)
        return mount.start()

    def unmounted(self, options='', name='volume', data=None):
        mount = Mount(data or self.directory / f'{name}.data', self.directory / name, options,
                      self.directory / f'{name}.log')
        self.mounts.append(mount)
        self.addCleanup(mount.destroy)
        return mount

    def tearDown(self):
        if self.failed():
            for mount in self.mounts:
                print(f'--- {mount.log.name}\n{mount.said()[-4000:]}', flush=True)
            return
        for mount in self.mounts:
            if mount.process:
                mount.end()
                mount.check()

    def failed(self):
        outcome = self._outcome.result
        return any(test is self for test, _ in outcome.failures + outcome.errors)

    def assert_errno(self, number, function, *arguments, **options):
        with self.assertRaises(OSError) as caught:
            function(*arguments, **options)
        self.assertEqual(os.strerror(caught.exception.errno), os.strerror(number))


class Worker:
    """Repeats `task(number)` until it is told to end; an error of it ends it too."""

    def __init__(self, test, name, task):
        self.name, self.done, self.error, self._stop = name, 0, None, threading.Event()
        self._task = task
        self._thread = threading.Thread(target=self._run, name=name)
        self._thread.start()
        test.addCleanup(self.end)

    def _run(self):
        try:
            for number in itertools.count():
                if self._stop.is_set():
                    return
                self._task(number)
                self.done = number + 1
        except BaseException as error:  # pylint: disable=broad-exception-caught
            self.error = error

    def goes_on(self):
        """Until it has done one that was begun after this."""
        enough = self.done + 2
        wait_until(lambda: self.done >= enough or self.error, f'{self.name} goes on')
        if self.error:
            raise self.error

    def end(self):
        self._stop.set()
        self._thread.join()

    def join(self):
        self.end()
        if self.error:
            raise self.error


@contextlib.contextmanager
def started(*command, **options):
    """A process that surely ends with the block."""
    process = subprocess.Popen([str(word) for word in command], **options)
    try:
        yield process
    finally:
        process.kill()
        process.wait()


def _clean_up_classes(base):
    for each in base.__subclasses__():
        each.doClassCleanups()
        _clean_up_classes(each)


def main():
    # A test that ctest ends by its time limit cleans up too.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    owner = os.getpid()
    try:
        unittest.main(verbosity=2)
    except KeyboardInterrupt:  # possibly during setUpClass or tearDownClass
        if os.getpid() == owner:
            _clean_up_classes(InterruptibleTest)
        raise
