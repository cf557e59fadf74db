#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
#
# The compiler is newer than Debian's libstdc++.so.6 (packaging/toolchain.cmake). The loader of the
# build machine may prefer the compiler's own copy, so these tests name Debian's explicitly.
"""The programs and libmetaring run on Debian's C++ runtime."""

import os
import pathlib
import re
import signal
import subprocess

from harness import FUSEFS, ROOT, ClusterTest, main, run
from node_harness import KVCTL, KVNODE

BUILD = pathlib.Path(os.environ.get('METARING_BUILD', ROOT / 'build/release'))
SHIPPED = (FUSEFS, KVCTL, KVNODE, BUILD / 'fusefs/path/libmetaring.so')
PACKAGE = 'libstdc++6:' + run('dpkg', '--print-architecture').strip()
RUNTIME, = re.findall(r'^.*/libstdc\+\+\.so\.6\.0\.\d+$', run('dpkg-query', '-L', PACKAGE), re.M)
PROGRAM = """
#include <iostream>
#include <stdexcept>
#include <string>
struct Early { Early() { std::cout << "early" << std::endl; } } early;
[[gnu::noinline]] void Throw(const std::string& text) { throw std::runtime_error(text); }
void Promise(const std::string& text) noexcept { Throw(text); }
int main() {
  std::string text;
  std::cin >> text;
  text.reserve(100);
  text.replace(0, 1, text.data() + 1, 3);
  Promise(text);
}
"""


def defined(file, kinds, *options):
    """The names of the symbols of those kinds, which are letters of nm(1)."""
    rows = (line.split() for line in run('nm', '--defined-only', *options, file).splitlines())
    return {name.partition('@')[0] for _, kind, name in rows if kind in kinds}


class DebianRuntime(ClusterTest):
    def setUp(self):
        super().setUp()
        (self.directory / 'libstdc++.so.6').symlink_to(RUNTIME)
        self.on_debian = {**os.environ, 'LD_LIBRARY_PATH': str(self.directory)}

    def test_every_symbol_is_found(self):
        for file in SHIPPED:
            loaded = run('ldd', '-r', file, env=self.on_debian)
            self.assertIn(f'{self.directory}/libstdc++.so.6', loaded)
            self.assertNotRegex(loaded, 'not found|undefined symbol', file)

    def test_timed_waits_use_the_monotonic_clock(self):
        for file in SHIPPED:
            self.assertIn('pthread_cond_clockwait', run('nm', '--dynamic', '-uj', file), file)

    def test_no_library_is_looked_for_on_the_build_machine(self):
        for file in SHIPPED:
            self.assertNotRegex(run('readelf', '-d', file), 'RUNPATH|RPATH', file)

    def test_no_part_of_the_runtime_is_linked_in_a_second_time(self):
        """A second copy would have its own locales, streams and exception state."""
        runtime = defined(RUNTIME, 'TDB', '--dynamic')
        self.assertIn('__cxa_throw', runtime)
        # libstdcxx_compat.cc defines these, and so does the runtime of Debian 13.
        runtime -= {'__cxa_call_terminate', '_ZSt21ios_base_library_initv'}
        for file in SHIPPED:
            # A copy relocation moves a variable of the runtime into the program; it stays single.
            own = {line.split()[-1] for line in run('nm', '--defined-only', file).splitlines()}
            copied = {line.split()[4].partition('@')[0]
                      for line in run('readelf', '-rW', file).splitlines() if '_COPY ' in line}
            self.assertEqual((own - copied) & runtime, set(), file)

    def test_streams_strings_and_terminate_work_with_the_added_symbols(self):
        source, program = self.directory / 'program.cc', self.directory / 'program'
        source.write_text(PROGRAM)
        run('c++', '-std=c++23', source, ROOT / 'kvnode/base/libstdcxx_compat.cc', '-o', program,
            '-nostdlib++', RUNTIME)
        ended = subprocess.run([program], input='abcde', env=self.on_debian, cwd=self.directory,
                               capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual((ended.returncode, ended.stdout), (-signal.SIGABRT, 'early\n'))
        self.assertIn('what():  bcdbcde', ended.stderr)


if __name__ == '__main__':
    main()
