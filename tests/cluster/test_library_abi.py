#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Programs that were compiled with the headers of a release run with this libmetaring.so."""

import os
import pathlib
import re
import shutil

from harness import ROOT, main, run
from releases import DEBIAN_CXX, RELEASES, MissingCommit, unpack
from test_mount_cluster import MountTest

LIBRARY = pathlib.Path(os.environ.get('METARING_BUILD', ROOT / 'build/release'), 'fusefs/path')
# The types whose released layout fusefs/path/old_symbols.cc still accepts.
CONVERTED = {'0.2.0': {'FindOptions', 'ImportOptions', 'ImportSummary'}}


class ReleasedHeaders(MountTest):
    def headers_of(self, source):
        """An include directory with the public headers of that source tree."""
        headers = self.directory / f'include-{source.name}/metaring'
        shutil.copytree(source / 'kvnode/client/metaring', headers,
                        ignore=shutil.ignore_patterns('cores.h'))
        shutil.copy(source / 'kvnode/base/outcome.h', headers / 'result.h')
        return headers.parent

    def released_headers(self, name):
        try:
            unpack(RELEASES[name], self.directory / name)
        except MissingCommit as missing:
            self.skipTest(str(missing))
        return self.headers_of(self.directory / name)

    def compiled(self, source, headers):
        run(DEBIAN_CXX, '-std=c++20', '-I', headers, source, '-o', headers / 'program',
            LIBRARY / 'libmetaring.so', f'-Wl,-rpath,{LIBRARY}')
        return headers / 'program'

    def sizes(self, headers):
        text = ''.join(header.read_text() for header in headers.glob('metaring/*.h'))
        names = re.findall(r'(?<!>)\n(?:struct|class) (\w+) \{', text)
        prints = ''.join(f'std::printf("%zu ", sizeof(metaring::{name}));' for name in names)
        source = headers / 'sizes.cc'
        source.write_text('#include <metaring/metaring.h>\n#include <cstdio>\n'
                          f'int main() {{ {prints} }}\n')
        return dict(zip(names, run(self.compiled(source, headers)).split(), strict=True))

    def test_only_converted_types_have_changed_their_size(self):
        current = self.sizes(self.headers_of(ROOT))
        for release in RELEASES:
            released = self.sizes(self.released_headers(release))
            self.assertIn('ClientOptions', released)
            self.assertEqual({name for name, size in released.items() if current[name] != size},
                             CONVERTED.get(release, set()), release)

    def test_a_program_of_0_2_0_imports_and_searches(self):
        program = self.compiled(ROOT / 'tests/cluster/released_program.cc',
                                self.released_headers('0.2.0'))
        mount = self.mounted()
        (mount.path / 'kept.txt').touch()
        mount.end()
        config = self.kvnode.directory / 'kvctl.toml'
        config.write_text(f'endpoints = ["{self.kvnode.address}"]\n'
                          'ca = "pki/ca.crt"\ncert = "pki/root.crt"\nkey = "pki/root.key"\n')
        tree = self.directory / 'tree'
        tree.mkdir()
        for name in 'new.txt', 'new.bin':
            (tree / name).write_text('abc')
        self.assertCountEqual(run(program, config, 'vol', tree).splitlines(),
                              ['2 created, 6 bytes', 'cancelled', '/kept.txt', '/new.txt'])


if __name__ == '__main__':
    main()
