#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
#
# Between choosing a port and the node listening on it, `kvctl dev up` must keep other programs
# from getting it. kvctl starts the kvnode next to it, so the test puts a script there that acts as
# such a program before it starts the real node.
"""The ports of `kvctl dev up`, and its restarts."""

import json
import pathlib
import shutil

from harness import ClusterTest, main, run
from node_harness import KVCTL, KVNODE

COMPETITOR = """#!/usr/bin/python3
import os, socket, sys, tomllib
with open(sys.argv[2], 'rb') as config:
    listen = tomllib.load(config)['listen']
with open({report!r}, 'a') as report:
    for key in ('clients', 'nodes', 'http'):
        with socket.socket() as other:
            try:
                other.bind(('127.0.0.1', int(listen[key].split(':')[1])))
                print('free', file=report)
            except OSError:
                print('reserved', file=report)
os.execv({kvnode!r}, ['kvnode'] + sys.argv[1:])
"""


class DevPorts(ClusterTest):
    def up(self, kvctl, nodes):
        """Starts a cluster and returns its ports."""
        where = ['--dir', self.directory / 'dev']
        self.addCleanup(run, KVCTL, 'dev', 'down', *where, status=None)
        run(kvctl, 'dev', 'up', '--nodes', nodes, *where)
        status = json.loads(run(KVCTL, 'dev', 'status', '-o', 'json', *where))
        return [int(node[key].split(':')[1]) for node in status['nodes']
                for key in ('endpoint', 'peer_endpoint', 'http_endpoint')]

    def test_ports_stay_reserved_until_the_nodes_listen(self):
        report = self.directory / 'report'
        kvnode = self.directory / 'kvnode'
        kvnode.write_text(COMPETITOR.format(report=str(report),
                                            kvnode=str(pathlib.Path(KVNODE).resolve())))
        kvnode.chmod(0o755)
        ports = self.up(shutil.copy(KVCTL, self.directory / 'kvctl'), 2)
        self.assertEqual(report.read_text().split(), ['reserved'] * 6)
        self.assertEqual(len(set(ports)), 6)

    def test_ports_are_below_the_ephemeral_range_so_a_stopped_node_can_restart(self):
        for port in self.up(KVCTL, 1):
            self.assertIn(port, range(20000, 30000))

    def test_the_nodes_after_a_deleted_one_are_still_listed(self):
        self.up(KVCTL, 2)
        where = ['--dir', self.directory / 'dev']
        run(KVCTL, 'dev', 'down', *where)
        shutil.rmtree(self.directory / 'dev/node-1')
        self.assertIn('node-2', run(KVCTL, 'dev', 'status', *where, status=None))

    def test_a_node_that_waits_for_its_old_directory_does_not_fail_the_start(self):
        self.up(KVCTL, 3)
        dev = self.directory / 'dev'
        kvctl = (KVCTL, '--config', dev / 'kvctl.toml')
        run(*kvctl, 'keyspace', 'create', 'ks', '--replicas', 1, '--placement', 'whole')
        run(*kvctl, 'put', 'ks', 'key', 'value')
        run(KVCTL, 'dev', 'down', '--dir', dev)
        (dev / 'node-2/data').rename(self.directory / 'away')
        self.assertIn('--give-up-old-directory', run(KVCTL, 'dev', 'up', '--dir', dev))
        run(KVCTL, 'dev', 'down', '--dir', dev)
        shutil.rmtree(dev / 'node-2/data', ignore_errors=True)
        (self.directory / 'away').rename(dev / 'node-2/data')
        run(KVCTL, 'dev', 'up', '--dir', dev)
        self.assertEqual(run(*kvctl, 'get', 'ks', 'key').strip(), 'value')


if __name__ == '__main__':
    main()
