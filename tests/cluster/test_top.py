#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""kvctl top: its lines for scripts, and its screen on a terminal of any size."""

import fcntl
import os
import pty
import re
import signal
import struct
import subprocess
import termios

from harness import main
from node_harness import KVCTL
from test_kvctl_nodes import DevTest

CONTROL = re.compile(r'\x1b\[[?0-9;]*[A-Za-z]')


class Screen:
    """kvctl on a terminal of its own."""

    def __init__(self, *command):
        self.master, terminal = pty.openpty()
        self.resize(24, 80)
        self.before = termios.tcgetattr(terminal)
        self.terminal = terminal
        self.process = subprocess.Popen([KVCTL, *command], stdin=terminal, stdout=terminal,
                                        stderr=terminal, start_new_session=True,
                                        preexec_fn=lambda: fcntl.ioctl(0, termios.TIOCSCTTY, 0))
        self.said = ''

    def resize(self, rows, columns):
        fcntl.ioctl(self.master, termios.TIOCSWINSZ, struct.pack('4H', rows, columns, 0, 0))

    def press(self, key):
        self.said = ''
        os.write(self.master, key.encode())

    def await_picture(self, is_it):
        """The lines of the first whole picture that is it."""
        while True:
            for picture in self.said.split('\x1b[H')[1:]:
                whole, end, _ = picture.partition('\x1b[J')
                lines = CONTROL.sub('', whole).split('\r\n')
                if end and is_it(lines):
                    return lines
            self.said += os.read(self.master, 65536).decode()

    def end(self):
        """Its exit status; it has left the terminal as it was."""
        status = self.process.wait(timeout=60)
        assert termios.tcgetattr(self.terminal) == self.before
        os.close(self.terminal)
        os.close(self.master)
        return status


class Top(DevTest):
    def setUp(self):
        super().setUp()
        self.up('--nodes', '2')
        self.await_well()
        self.kvctl('keyspace', 'create', 'demo', *self.admin)

    def load(self):
        bench = subprocess.Popen([KVCTL, 'bench', 'kv', 'demo', '--seconds', '600',
                                  '--config', self.dev / 'client.toml'],
                                 stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        self.addCleanup(bench.wait)
        self.addCleanup(bench.terminate)

    def test_lines_for_scripts(self):
        self.load()
        while True:
            report = self.kvctl_json('top', '-n', '1', '--interval', '1', *self.admin)
            names = {by: {each['name'] for each in report[f'by_{by}']}
                     for by in ('node', 'keyspace', 'client', 'method')}
            # On a busy machine a node may not answer in time.
            if 'demo' in names['keyspace'] and names['node'] == {'node-1', 'node-2'}:
                break
        self.assertEqual((report['nodes'], report['silent']), (2, 0))
        self.assertIn('client', names['client'])
        self.assertIn('put', names['method'])
        self.assertGreater(report['total']['requests'], 0)
        said = self.kvctl('top', '--batch', '-n', '1', '--interval', '1', *self.admin).decode()
        for head in ('NODE', 'KEYSPACE', 'CLIENT', 'METHOD'):
            self.assertIn(f'\n{head} ', '\n' + said)
        self.kvctl('top', *self.admin, status=2)
        self.assertIn('not a terminal; use --batch', self.said)
        self.kvctl('top', '--batch', '--config', self.dev / 'client.toml', status=1)
        self.assertIn('may not call stats', self.said)

    def test_a_terminal(self):
        self.load()
        screen = Screen('top', '--interval', '1', *self.admin)
        lines = screen.await_picture(lambda lines: '2 of 2 nodes' in lines[0]
                                     and any('node-1 ' in line for line in lines))
        self.assertLessEqual(max(map(len, lines)), 80)
        screen.press('m')
        screen.await_picture(lambda lines: lines[3].startswith('METHOD') and 'put ' in lines[4])
        screen.resize(5, 30)
        lines = screen.await_picture(lambda lines: max(map(len, lines)) <= 30)
        self.assertEqual(len(lines), 5)
        screen.press('q')
        self.assertEqual(screen.end(), 0)

        screen = Screen('top', *self.admin)
        screen.await_picture(lambda lines: True)
        screen.process.send_signal(signal.SIGTERM)
        self.assertEqual(screen.end(), 128 + signal.SIGTERM)


if __name__ == '__main__':
    main()
