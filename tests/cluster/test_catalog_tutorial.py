# SPDX-License-Identifier: Apache-2.0
"""docs/catalog.md, run as written (root only). METARING_CATALOG_TREE is the part of /usr to use."""

import os
import re

from harness import ROOT, ClusterTest, commands, main, needs, needs_root, run
from network import enter_own_network

BUILD = os.environ.get('METARING_BUILD', str(ROOT / 'build/release'))
TREE = os.environ.get('METARING_CATALOG_TREE', '/usr/include/linux')
PAGE = 'docs/catalog.md'
# Another test's `kvctl doctor` can keep the mount busy for a moment (harness.run_unmount).
BEGIN = '''set -e -o pipefail
retried() { for _ in {1..100}; do "$@" && return; sleep 0.1; done; false; }
trap 'kill $(jobs -p) 2>/dev/null || true' EXIT
'''


@needs_root
@needs('setfattr')
class Tutorial(ClusterTest):
    def test_the_commands_print_what_the_page_shows(self):
        run('ip', 'link', 'set', 'lo', 'up')
        self.addCleanup(run, f'{BUILD}/bin/kvctl', 'dev', 'down', '--dir', self.directory / 'three',
                        status=None)
        self.addCleanup(run, 'umount', '-l', self.directory / 'mnt', status=None)
        text = (ROOT / PAGE).read_text()
        script = ''.join(block for title in re.findall('^## (.*)', text, re.M)
                         for block in commands(title, PAGE))
        for written, used in (('/tmp/', f'{self.directory}/'), ('$PWD/build/release', BUILD),
                              ('fusefs unmount', 'retried fusefs unmount'),
                              ('TREE=/usr\n', f'TREE={TREE}\n')):
            self.assertIn(written, script)
            script = script.replace(written, used)
        said = run('bash', '-c', BEGIN + script, env={**os.environ, 'LC_ALL': 'C'})
        shown = re.findall('^```text\n(.*?)^```', text, re.M | re.S)
        self.assertEqual(len(shown), 2)
        for expected in (*shown, '/usr/include/linux/fuse.h\n'):
            self.assertIn('\n' + expected, said)
        self.assertIn('fuse.h: No data available\n', said)
        self.assertEqual(sorted(re.findall(r'^ *\d+ /usr/include/linux/(.*)', said, re.M)),
                         ['fuse.h', 'stat.h', 'xattr.h'])
        self.assertRegex(said, r'\n[0-9.]+[MG]\t/usr\n')


if __name__ == '__main__':
    enter_own_network()
    main()
