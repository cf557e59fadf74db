# SPDX-License-Identifier: Apache-2.0
#
# In a network of its own, since the README names a port; what it has in /tmp is in the test's
# directory.
"""What README.md says of nodes, mounts and programs, typed as it stands there (root only)."""

import os

from harness import ROOT, ClusterTest, commands, main, needs_root, run
from network import enter_own_network

BUILD = os.environ.get('METARING_BUILD', str(ROOT / 'build/release'))
BEGIN = '''set -e
trap 'kill $(jobs -p) 2>/dev/null || true' EXIT
export PATH=$PWD/build/release/bin:$PATH
'''


@needs_root
class Readme(ClusterTest):
    def typed(self, *titles):
        """What the commands of these sections print, in one shell."""
        run('ip', 'link', 'set', 'lo', 'up')
        self.addCleanup(run, f'{BUILD}/bin/kvctl', 'dev', 'down', '--dir', self.directory / 'three',
                        status=None)
        self.addCleanup(run, 'umount', '-l', self.directory / 'mnt', status=None)
        script = BEGIN + ''.join(block for title in titles for block in commands(title))
        script = script.replace('/tmp/', f'{self.directory}/').replace('$PWD/build/release', BUILD)
        # Its exit status tells of the node that was killed.
        script = script.replace('kvctl.toml status\n', 'kvctl.toml status || true\n')
        return run('bash', '-c', script)

    def test_a_node_and_a_program(self):
        mode = os.stat('/etc/apt/sources.list.d').st_mode
        self.assertIn(f'\n{mode}\n', self.typed('A node', 'Use it from a program'))

    def test_three_nodes_and_a_mount(self):
        said = self.typed('Three nodes', 'Three nodes and a mount')
        self.assertIn("5000 puts, the last is b'value-4999'", said)
        self.assertIn('the same\n', said)
        self.assertIn('home is clean', said)


if __name__ == '__main__':
    enter_own_network()
    main()
