# SPDX-License-Identifier: Apache-2.0
"""metaring-zookeeper and metaring.zookeeper against a real ZooKeeper that fails in various ways.
Nothing here connects to the registered addresses; test_discovery.py has the nodes."""

import contextlib
import itertools
import os
import pathlib
import re
import resource
import shutil
import signal
import sys
import tempfile
import threading
import time
from unittest import mock

from cluster_harness import metaring
from harness import ROOT, ClusterTest, held_port, main, run, wait_until
from zookeeper_harness import AGENT, ENVIRONMENT, Agent, ZooKeeper, await_listed, listed

from metaring import zookeeper

A, B, C = sorted(f'127.0.0.1:{held_port()}' for _ in range(3))


@contextlib.contextmanager
def without_descriptors(pid):
    limits = resource.prlimit(pid, resource.RLIMIT_NOFILE)
    resource.prlimit(pid, resource.RLIMIT_NOFILE, (3, limits[1]))
    try:
        yield
    finally:
        resource.prlimit(pid, resource.RLIMIT_NOFILE, limits)


class Agents(ClusterTest):
    paths = (f'/test/{number}' for number in itertools.count())

    @classmethod
    def setUpClass(cls):
        directory = pathlib.Path(tempfile.mkdtemp(prefix='metaring-zookeeper-'))
        cls.addClassCleanup(shutil.rmtree, directory)
        cls.zookeeper = ZooKeeper(directory)
        cls.addClassCleanup(cls.zookeeper.kill)

    def setUp(self):
        super().setUp()
        if not self.zookeeper.process:
            self.zookeeper.start()
        self.path = next(self.paths)
        self.clients = f'{self.path}/clients'
        self.file = self.directory / 'clients'

    def agent(self, name, *arguments):
        return Agent(self, self.zookeeper, name, '--path', self.path, *arguments)

    def lister(self, linger=0):
        return self.agent('lister', '--clients-file', self.file, '--linger', linger)

    def watcher(self):
        return self.enterContext(zookeeper.NodeWatcher(self.zookeeper.address, self.path))

    def test_the_lists_follow_registrations(self):
        peers = self.directory / 'peers'
        self.agent('lister', '--clients-file', self.file, '--peers-file', peers, '--linger', 0)
        self.agent('a', '--client-address', A, '--peer-address', '[::1]:7401')
        stopped = self.agent('b', '--client-address', B)
        killed = self.agent('c', '--client-address', C)
        await_listed(self.file, [A, B, C])
        await_listed(peers, ['[::1]:7401'])
        self.assertEqual(self.file.stat().st_mode & 0o777, 0o644)
        with self.file.open() as opened_before:
            stopped.stop()
            self.assertNotIn(B, self.zookeeper.names(self.clients))
            killed.kill()
            await_listed(self.file, [A])
            self.assertIn(C, opened_before.read(), 'the file is replaced, not rewritten')
        self.file.unlink()
        await_listed(self.file, [A])

    def test_a_restarted_agent_takes_over_from_its_killed_predecessor(self):
        def owner():
            found = client.exists(f'{self.clients}/{A}')
            return found and found.ephemeralOwner
        first = self.agent('first', '--client-address', A)
        client = self.enterContext(self.zookeeper.session())
        wait_until(owner, 'it is registered')
        former = owner()
        first.kill()
        self.agent('second', '--client-address', A)
        wait_until(lambda: owner() not in (None, former), 'the new session has the entry')

    def test_outages_and_an_empty_answer_leave_the_list_alone(self):
        lister = self.lister(linger=3600)
        watcher = self.watcher()
        first, second = (self.agent(name, '--client-address', address)
                         for name, address in (('a', A), ('b', B)))
        await_listed(self.file, [A, B])
        wait_until(lambda: watcher.get_node_list() == [A, B], 'the watcher has both')
        inode = self.file.stat().st_ino

        # It hangs for longer than the sessions last.
        self.zookeeper.process.send_signal(signal.SIGSTOP)
        self.addCleanup(self.zookeeper.kill)
        lister.await_said('cannot connect')
        began = time.monotonic()
        for _ in range(100):
            self.assertEqual(watcher.get_node_list(), [A, B])
        self.assertLess(time.monotonic() - began, 5, 'no call waits for ZooKeeper')

        # It comes back without its data, and nobody registers.
        self.zookeeper.kill()
        self.zookeeper.wipe()
        second.kill()
        first.process.send_signal(signal.SIGSTOP)
        empty = lister.said().count('no node is registered')
        self.zookeeper.start()
        lister.await_said('no node is registered', empty + 1)
        self.assertEqual((listed(self.file), self.file.stat().st_ino), ({A, B}, inode))
        self.assertEqual(watcher.get_node_list(), [A, B])

        # A partial answer drops nobody yet.
        first.process.send_signal(signal.SIGCONT)
        self.agent('c', '--client-address', C)
        wait_until(lambda: self.zookeeper.names(self.clients) == {A, C}, 'A registers again')
        await_listed(self.file, [A, B, C])

    def test_names_are_untrusted(self):
        hostile = ['file:7400', 'file:passwd', f'{B},{C}', f'{B} # x', f'#{B}', 'host', 'host:0',
                   'host:65536', '-x:1', '$(id):1', 'é:1', '[::g]:1', '::1:7400', 'a' * 300 + ':1']
        self.zookeeper.create(self.clients, [A, *hostile])
        lister = self.lister()
        await_listed(self.file, [A])
        self.assertEqual(lister.said().count(f'ignoring {len(hostile)} entries'), 1)
        with self.assertLogs('metaring.zookeeper', 'WARNING'):
            self.assertEqual(self.watcher().get_node_list(), [A])

    def test_credentials_keep_others_from_registering(self):
        secret = self.directory / 'secret'
        secret.write_text('nodes:open sesame\n')
        self.agent('a', '--client-address', A, '--credentials-file', secret)
        self.lister()
        await_listed(self.file, [A])
        self.agent('stranger', '--client-address', B).await_said('denies access')
        self.agent('c', '--client-address', C, '--credentials-file', secret)
        await_listed(self.file, [A, C])

    def test_a_failed_write_is_retried(self):
        folder = self.directory / 'folder'
        folder.mkdir()
        self.file = folder / 'clients'
        lister = self.lister()
        lister.await_said('no node is registered')
        folder.rmdir()
        self.zookeeper.create(self.clients, [A])
        lister.await_said('cannot write')
        folder.mkdir()
        await_listed(self.file, [A])

    def test_the_agent_outlasts_a_shortage_of_descriptors(self):
        self.zookeeper.kill()
        agent = self.agent('a', '--client-address', A)
        agent.await_said('cannot connect')
        with without_descriptors(agent.process.pid):
            agent.await_said(f'{self.zookeeper.address}: OSError')
        self.zookeeper.start()
        agent.await_said('registered /')
        agent.stop()

    def test_the_watcher_outlasts_a_shortage_of_descriptors_or_threads(self):
        def reports_the_shortage():
            with self.assertRaises(metaring.Unavailable) as caught:
                watcher.get_node_list(0)
            return says in caught.exception.message
        self.zookeeper.create(self.clients, [A])
        threads = set(threading.enumerate())
        no_threads = mock.patch('threading.Thread.start', side_effect=RuntimeError('no thread'))
        for shortage, says in ((without_descriptors(0), 'Too many open files'),
                               (no_threads, 'no thread')):
            with self.subTest(says):
                with shortage:
                    watcher = self.watcher()
                    wait_until(reports_the_shortage, 'the watcher has failed')
                self.assertEqual(watcher.get_node_list(60), [A])
                watcher.close()
                self.assertLessEqual(set(threading.enumerate()), threads)

    def test_the_watcher_outlasts_an_unexpected_error(self):
        self.zookeeper.create(self.clients, [A])
        with mock.patch.object(zookeeper.Registry, 'read', side_effect=MemoryError) as read:
            watcher = self.watcher()
            wait_until(lambda: read.called, 'the watcher has failed')
        self.assertEqual(watcher.get_node_list(60), [A])

    def test_the_watcher_takes_the_timeout_of_kazoo(self):
        self.zookeeper.create(self.clients, [A])
        with zookeeper.NodeWatcher(self.zookeeper.address, self.path, timeout=5) as watcher:
            self.assertEqual(watcher.get_node_list(60), [A])
        self.assertRaises(metaring.InvalidArgument, zookeeper.NodeWatcher, C, timeout=0)

    def test_get_node_list(self):
        def nodes(timeout=60):
            return zookeeper.get_node_list(self.zookeeper.address, self.path, timeout)

        def reports_that_none_is_registered():
            with self.assertRaises((metaring.NotFound, metaring.Unavailable)) as caught:
                nodes(0.1)
            return 'no node is registered' in caught.exception.message
        wait_until(reports_that_none_is_registered, 'the watcher has connected')
        self.zookeeper.create(self.clients, [B, A])
        wait_until(lambda: nodes() == [A, B], 'both are listed')
        child = os.fork()
        if child == 0:
            try:
                wait_until(lambda: C in nodes(), 'the child follows ZooKeeper by itself')
                os._exit(0)
            finally:
                os._exit(1)
        self.zookeeper.create(self.clients, [C])
        self.assertEqual(os.waitpid(child, 0)[1], 0)


class Usage(ClusterTest):
    def refused(self, *arguments):
        return run(*AGENT, '--servers', C, *arguments, status=2, env=ENVIRONMENT)

    def test_mistakes_are_refused_before_connecting(self):
        config = self.directory / 'kvctl.toml'
        config.write_text('ca = "ca.crt"\n')
        file = self.directory / 'list'
        for arguments, message in (
                ((), 'nothing to do'),
                (('--client-address', 'host'), 'is not HOST:PORT'),
                (('--client-address', '0.0.0.0:7400'), 'other machines cannot connect'),
                (('--peer-address', A, '--ready-at', B), 'needs --client-address'),
                (('--peer-address', A, '--path', 'a/../b'), 'invalid ZooKeeper path'),
                (('--peer-address', A, '--servers', ':x'), 'invalid ZooKeeper servers'),
                (('--peer-address', A, '--linger', 'nan'), 'not a number of seconds'),
                (('--peer-address', A, '--credentials-file', config), 'USER:PASSWORD'),
                (('--clients-file', config), 'refusing to overwrite'),
                (('--clients-file', self.directory), 'not a regular file'),
                (('--clients-file', file / 'below'), 'directory does not exist'),
                (('--clients-file', file, '--peers-file', file), 'different files')):
            with self.subTest(arguments):
                self.assertIn(message, self.refused(*arguments))
        self.assertEqual(config.read_text(), 'ca = "ca.crt"\n')

    def test_kazoo_is_optional(self):
        script = ('import sys; sys.modules["kazoo"] = None\n'
                  'import metaring.zookeeper\n'
                  f'metaring.zookeeper.get_node_list("{C}")')
        self.assertRegex(run(sys.executable, '-B', '-c', script, status=1, env=ENVIRONMENT),
                         'Unsupported: .*install python3-kazoo')

    def test_the_man_page_has_every_option(self):
        page = (ROOT / 'man/metaring-zookeeper.8').read_text()
        self.assertEqual(set(re.findall(r'^\.It .*?Fl -([a-z-]+)', page, re.M)),
                         set(re.findall(r'--([a-z-]+)', run(*AGENT, '--help', env=ENVIRONMENT))))


if __name__ == '__main__':
    main()
