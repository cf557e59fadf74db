# SPDX-License-Identifier: Apache-2.0
#
# In a network of its own, since the examples name a port. Their /tmp is the test's directory.
"""The examples of README.md and docs/, run as written (root only)."""

import os
import re
import shlex
import sys

from harness import ROOT, ClusterTest, commands, main, needs_root, run
from network import enter_own_network

BUILD = os.environ.get('METARING_BUILD', str(ROOT / 'build/release'))
PYTHON = os.environ.get('METARING_PYTHON', f'{BUILD}/python')
BEGIN = '''set -e
trap 'kill $(jobs -p) 2>/dev/null || true' EXIT
export PATH=$PWD/build/release/bin:$PATH
'''
GETTING_STARTED = 'docs/getting-started.md'
CLIENTS = 'docs/clients.md'
FILES = 'docs/files-api.md'
WITH_OWN_CA = '''
printf '%s\\n' '[node]' 'data_directory = "data"' 'start_alone = true' '[tls]' 'ca = "ca.crt"' \\
  'certificate = "node-a.crt"' 'key = "node-a.key"' >kvnode.toml
kvnode --config kvnode.toml --check-config
kvnode --config kvnode.toml &
export METARING_ENDPOINTS=127.0.0.1:7400
export METARING_CA=ca.crt METARING_CERT=alice.crt METARING_KEY=alice.key
until kvctl health; do kill -0 $!; ((++tries < 30)); sleep 0.2; done
kvctl keyspace create notes
kvctl put notes key 'stored with an own CA'
kvctl get notes key
'''


def python_example(page, title):
    """The first block of Python in a section."""
    section = (ROOT / page).read_text().partition(f'\n## {title}\n')[2]
    return re.search('^```python\n(.*?)^```', section, re.M | re.S)[1]


@needs_root
class Readme(ClusterTest):
    def typed(self, page, title, then=''):
        """What the commands of a section print, in one shell."""
        return self.shell(''.join(commands(title, page)) + then)

    def programmed(self, page, program):
        """What a program prints on the cluster that the page's section "Python" sets up."""
        setup, = (block for block in commands('Python', page) if block.startswith('kvctl dev up'))
        return self.shell(setup + shlex.join([sys.executable, '-B', '-c', program]),
                          PYTHONPATH=PYTHON)

    def shell(self, script, **environment):
        run('ip', 'link', 'set', 'lo', 'up')
        self.addCleanup(run, f'{BUILD}/bin/kvctl', 'dev', 'down', '--dir', self.directory / 'three',
                        status=None)
        self.addCleanup(run, 'umount', '-l', self.directory / 'mnt', status=None)
        script = BEGIN + script.replace('/tmp/', f'{self.directory}/')
        script = script.replace('$PWD/build/release', BUILD)
        # Its exit status tells of the node that was killed.
        script = script.replace('kvctl.toml status\n', 'kvctl.toml status || true\n')
        return run('bash', '-c', script, env={**os.environ, **environment})

    def test_three_nodes_and_a_mount(self):
        said = self.typed('README.md', 'Three nodes and a mount')
        self.assertIn('identical\n', said)
        self.assertIn('home is clean', said)

    def test_an_embedded_volume(self):
        said = self.typed(GETTING_STARTED, 'An embedded volume')
        for expected in ('default is clean', 'hello\n', 'blue', 'greeting'):
            self.assertIn(expected, said)

    def test_a_node_and_a_program(self):
        mode = os.stat('/etc/apt/sources.list.d').st_mode
        self.assertIn(f'\n{mode}\n', self.typed(GETTING_STARTED, 'One node'))

    def test_three_nodes_and_a_program(self):
        said = self.typed(GETTING_STARTED, 'Three nodes')
        self.assertIn("5000 puts, the last is b'value-4999'", said)

    def test_the_first_example_of_the_python_client(self):
        said = self.programmed(CLIENTS, python_example(CLIENTS, 'Python'))
        self.assertRegex(said, r"\nb'user/ada' b'active' \d+\n5 \['greeting'\]\n")

    def test_the_examples_of_files_by_path(self):
        first, with_fsspec, conditional = (python_example(FILES, title) for title
                                           in ('Python', 'fsspec', 'Conditional updates'))
        said = self.programmed(FILES, f'{first}import metaring.fsspec_filesystem\n{with_fsspec}'
                               f'{conditional}print("counter", home.read_text("/counter"))')
        for expected in ("/reports/2026 ['summary.txt']", 'reports/table.csv', 'counter 1'):
            self.assertIn(expected, said)

    def test_certificates_of_an_own_ca_are_accepted(self):
        said = self.typed('docs/security.md', 'Use your own CA', then=WITH_OWN_CA)
        self.assertIn('stored with an own CA', said)


if __name__ == '__main__':
    enter_own_network()
    main()
