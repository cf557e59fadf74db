# SPDX-License-Identifier: Apache-2.0
#
# A network for a test: each host is a network namespace with one wire to a bridge, the test itself
# is on the bridge. All of it lies in a namespace of the test's own, so names and addresses never
# meet those of anything else, and all is gone when the process is, however it ended.
#
# Packets are dropped where they arrive (nftables), so a cut can be of one direction. What is to be
# late takes the way through delay_line.py.
"""Hosts that can be cut off from each other."""

import os
import pathlib
import subprocess
import sys

from harness import IS_ROOT, run, wait_until

PREFIX = '10.0.0.'
_OWN = 254
_INSIDE = 'METARING_OWN_NETWORK'
_SLOW = 'slow'


def enter_own_network():
    """Begins the program anew in a network namespace of its own. To be called before anything else
    is done."""
    if IS_ROOT and _INSIDE not in os.environ:
        os.environ[_INSIDE] = '1'
        os.execvp('unshare', ['unshare', '--net', '--', sys.executable, '-B', *sys.argv])


class Host:
    """One namespace; it lives as long as the process that holds it."""

    def __init__(self, number):
        self.name = f'host{number}'
        self.address = f'{PREFIX}{number}'
        # Ends by itself when the test's process is gone.
        self._holder = subprocess.Popen(  # pylint: disable=consider-using-with
            ['unshare', '--net', '--', 'cat'], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
        own = os.readlink('/proc/self/ns/net')
        link = f'/proc/{self._holder.pid}/ns/net'
        wait_until(lambda: os.readlink(link) != own, 'the namespace is there')
        self.within = ['nsenter', f'--net={link}', '--']
        run('ip', 'link', 'add', self.name, 'type', 'veth', 'peer', 'name', 'eth0', 'netns',
            self._holder.pid)
        run('ip', 'link', 'set', self.name, 'master', 'bridge', 'up')
        self.run('ip', 'link', 'set', 'lo', 'up')
        self.run('ip', 'address', 'add', f'{self.address}/24', 'dev', 'eth0')
        self.run('ip', 'link', 'set', 'eth0', 'up')
        self.run('nft', 'add table inet faults; add chain inet faults arriving '
                        '{ type filter hook input priority 0; }')

    def run(self, *command):
        return run(*self.within, *command)

    def close(self):
        # The namespace would take its end of the wire along, but later.
        run('ip', 'link', 'delete', self.name, status=None)
        self._holder.stdin.close()
        self._holder.wait()


class Network:
    """`hosts` can all reach each other until they are told otherwise."""

    def __init__(self, test, count):
        run('ip', 'link', 'set', 'lo', 'up')
        run('ip', 'link', 'add', 'bridge', 'type', 'bridge')
        test.addCleanup(run, 'ip', 'link', 'delete', 'bridge', status=None)
        run('ip', 'address', 'add', f'{PREFIX}{_OWN}/24', 'dev', 'bridge')
        run('ip', 'link', 'set', 'bridge', 'up')
        self.hosts = []
        for number in range(1, count + 1):
            self.hosts.append(Host(number))
            test.addCleanup(self.hosts[-1].close)
        self._delay = None
        test.addCleanup(self.speed_up)

    def _drop(self, sender, receiver, when=''):
        receiver.run('nft', f'add rule inet faults arriving ip saddr {sender.address} {when} drop')

    def cut_one_way(self, sender, receiver):
        """What `sender` sends does not arrive; the other way is open."""
        self._drop(sender, receiver)

    def cut_between(self, one, other):
        self.cut_one_way(one, other)
        self.cut_one_way(other, one)

    def close_port(self, host, port, senders=None):
        """Drops what `senders`, by default all other hosts, send to that TCP port of `host`."""
        for other in senders or self.hosts:
            if other is not host:
                self._drop(other, host, f'tcp dport {port}')

    def isolate(self, host):
        """From all other hosts, both ways. The test still reaches it."""
        for other in self.hosts:
            if other is not host:
                self.cut_between(host, other)

    def unplug(self, host):
        """Nothing arrives there, not from the test either."""
        self.isolate(host)
        host.run('nft', 'add rule inet faults arriving drop')

    def lose(self, percent):
        """That much of what hosts send each other."""
        for receiver in self.hosts:
            for sender in self.hosts:
                if sender is not receiver:
                    self._drop(sender, receiver, f'numgen random mod 100 < {percent}')

    def heal(self):
        """Nothing is cut and nothing is lost any more."""
        for host in self.hosts:
            host.run('nft', 'flush chain inet faults arriving')

    def slow_down(self, milliseconds, jitter):
        """What hosts send each other arrives that much later, and out of its order."""
        line = pathlib.Path(__file__).with_name('delay_line.py')
        self._delay = subprocess.Popen(  # pylint: disable=consider-using-with
            [sys.executable, '-B', line, _SLOW, 'bridge', str(milliseconds), str(jitter)],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self._delay.stdout.readline()
        run('ip', 'link', 'set', _SLOW, 'up')
        for sender in self.hosts:
            run('tc', 'qdisc', 'add', 'dev', sender.name, 'ingress')
            for receiver in self.hosts:
                if sender is not receiver:
                    run('tc', 'filter', 'add', 'dev', sender.name, 'ingress', 'protocol', 'ip',
                        'u32', 'match', 'ip', 'dst', f'{receiver.address}/32',
                        'action', 'mirred', 'egress', 'redirect', 'dev', _SLOW)

    def speed_up(self):
        if self._delay is None:
            return
        for host in self.hosts:
            run('tc', 'qdisc', 'delete', 'dev', host.name, 'ingress', status=None)
        self._delay.stdin.close()
        self._delay.stdout.close()
        self._delay.wait()
        self._delay = None
