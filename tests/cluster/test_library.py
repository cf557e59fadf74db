#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
#
# libmetaring as a program gets it: installed, found by CMake and by pkg-config, and used by the
# example program against a real kvnode.
"""The installed C++ library."""

import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

from harness import ROOT, held_port, main, run
from releases import DEBIAN_CXX
from test_mount_cluster import MountTest  # pylint: disable=wrong-import-order

BUILD = pathlib.Path(os.environ.get('METARING_BUILD', ROOT / 'build/release'))
EXAMPLE = ROOT / 'kvnode/client/examples'
SHOWN = ['alice lives at 1 Main Street', 'bob lives at 2 Main Street', '2 added',
         '100 put at once']
# Each Use runs after something that the library might have relied on was destroyed: the thread's
# variables, static objects, or OpenSSL's state.
LATE_CALLS = """
#include <metaring/metaring.h>
#include <cstdio>
#include <cstdlib>
#include <thread>
const char* config;
const char* dead_endpoint;
void Use(const std::string& name) {
  auto client = metaring::Client::Open({.config_file = config}).value();
  auto volume = metaring::Volume::Open(client, "vol").value();
  volume.Create("/" + name).value();
  auto dead = metaring::Client::Open({.config_file = config, .endpoints = {dead_endpoint},
                                      .deadline = std::chrono::milliseconds(200)}).value();
  if (!dead.HealthCheck()) std::puts(name.c_str());
}
struct UseAtEnd {
  const char* name;
  ~UseAtEnd() { Use(name); }
} global{"global"};
int main(int, char** argv) {
  config = argv[1];
  dead_endpoint = argv[2];
  // The node refuses this client, which must not have initialized OpenSSL by then.
  if (metaring::Client::Open({.endpoints = {argv[3]}, .insecure_plain_text = true,
                              .deadline = std::chrono::milliseconds(200)})->HealthCheck()) return 1;
  Use("main");
  std::thread([] {
    thread_local UseAtEnd local{"thread_local"};
    Use("thread");
  }).join();
  std::atexit([] { Use("atexit"); });
}
"""
PLUGIN = """
#include <metaring/metaring.h>
#include <cstdlib>
extern "C" bool IsHealthy() {
  auto client = metaring::Client::Open({.config_file = std::getenv("CONFIG")});
  return client && client->HealthCheck();
}
extern const bool healthy_at_load = IsHealthy();
"""
# The loader holds its lock while the plugin's constructor runs. The thread exits after the unload.
# The library is loaded first, or its dependencies would bind to the plugin's symbols and pin it.
PLUGIN_HOST = """
import _ctypes, concurrent.futures, ctypes, sys
library = ctypes.CDLL('libmetaring.so.0')
plugin = ctypes.CDLL(sys.argv[1])
plugin.IsHealthy.restype = ctypes.c_bool
print(ctypes.c_bool.in_dll(plugin, 'healthy_at_load').value)
with concurrent.futures.ThreadPoolExecutor(1) as thread:
    print(thread.submit(plugin.IsHealthy).result())
    _ctypes.dlclose(plugin._handle)
    _ctypes.dlclose(library._handle)
    print(sys.argv[1] not in open('/proc/self/maps').read())
"""


class InstalledLibrary(MountTest):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.prefix = pathlib.Path(tempfile.mkdtemp(prefix='metaring-prefix-'))
        cls.addClassCleanup(shutil.rmtree, cls.prefix)
        run('cmake', '--install', BUILD, '--component', 'libmetaring', '--prefix', cls.prefix)
        cls.lib = next(cls.prefix.rglob('libmetaring.so')).parent

    def setUp(self):
        super().setUp()
        mount = self.mounted()
        (mount.path / 'by_the_mount').touch()
        mount.end()
        self.config = self.kvnode.directory / 'kvctl.toml'
        self.config.write_text(f'endpoints = ["{self.kvnode.address}"]\n'
                               'ca = "pki/ca.crt"\ncert = "pki/root.crt"\nkey = "pki/root.key"\n')

    def check(self, program):
        environment = {**os.environ, 'LD_LIBRARY_PATH': str(self.lib)}
        for again in (False, True):
            ended = subprocess.run([program, self.config, 'book', 'vol'], env=environment,
                                   capture_output=True, text=True, timeout=60, check=False)
            self.assertEqual(ended.returncode, 0, ended.stderr)
            lines = ended.stdout.splitlines()
            self.assertEqual([line for line in lines if line in SHOWN], SHOWN)
            self.assertEqual(sorted(lines[-2:]), ['040755 letters', '100644 by_the_mount'])
            self.assertEqual('alice is there already: 1 Main Street' in lines, again)

    def test_the_package_lists_every_exported_symbol(self):
        """Otherwise build-deb.sh fails."""
        listed = (ROOT / 'packaging/debian/libmetaring0.symbols').read_text()
        exported = run('nm', '-D', '--defined-only', '-j', self.lib / 'libmetaring.so').split()
        self.assertGreater(len(exported), 100)
        self.assertEqual([name for name in exported
                          if name.startswith('_Z') and name.replace('@@', '@') not in listed], [])

    def test_cmake_finds_both_libraries(self):
        build = self.directory / 'build'
        # This compiler may be newer than Debian's, and its programs then need its own runtime.
        runtime = pathlib.Path(run('c++', '-print-file-name=libstdc++.so.6').strip()).resolve()
        run('cmake', '-S', EXAMPLE, '-B', build, f'-DCMAKE_PREFIX_PATH={self.prefix}',
            f'-DCMAKE_BUILD_RPATH={runtime.parent}')
        run('cmake', '--build', build)
        self.check(build / 'address_book_metaring')

    def test_the_static_library_needs_no_shared_one(self):
        build = self.directory / 'build'
        run('cmake', '-S', EXAMPLE, '-B', build, f'-DCMAKE_PREFIX_PATH={self.prefix}',
            f'-DCMAKE_CXX_COMPILER={DEBIAN_CXX}')
        run('cmake', '--build', build, '--target', 'address_book_static')
        needed = run('readelf', '-d', build / 'address_book_static')
        self.assertNotIn('libmetaring', needed)
        self.check(build / 'address_book_static')

    def test_the_static_library_has_no_relocations_that_an_older_linker_may_corrupt(self):
        """See packaging/toolchain.cmake. The example runs only a part of the library's code."""
        stripped = self.directory / 'stripped.a'
        run('objcopy', '--strip-debug', self.lib / 'libmetaring.a', stripped)
        kinds = set(re.findall(r'\bR_\w+', run('readelf', '--relocs', '--wide', stripped)))
        self.assertGreater(len(kinds), 3)
        self.assertEqual([kind for kind in kinds if kind.endswith('GOTPCRELX')], [])

    def test_the_static_library_shares_no_code_with_a_programs_own_asio(self):
        symbols = run('nm', '--defined-only', '--extern-only', '--demangle', '-j',
                      self.lib / 'libmetaring.a').splitlines()
        of_asio = [name for name in symbols if 'asio' in name]
        self.assertGreater(len(of_asio), 100)
        self.assertEqual([name for name in of_asio if 'metaring' not in name][:10], [])

    def compile(self, source, *options, status=0):
        """Builds `program` with the flags of pkg-config, and returns the compiler's output."""
        flags = run('pkg-config', f'--define-variable=prefix={self.prefix}', '--cflags', '--libs',
                    'metaring', env={**os.environ, 'PKG_CONFIG_PATH': str(self.lib / 'pkgconfig')})
        return run(DEBIAN_CXX, '-std=c++20', '-Wall', '-Wextra', '-Werror', source, *options,
                   '-o', self.directory / 'program', *flags.split(), status=status)

    def test_pkg_config_finds_it(self):
        self.compile(EXAMPLE / 'address_book.cc')
        self.check(self.directory / 'program')

    def test_the_debug_mode_of_libstdcxx_is_refused(self):
        self.assertIn('changes the layout',
                      self.compile(EXAMPLE / 'address_book.cc', '-E', '-D_GLIBCXX_DEBUG', status=1))

    def test_it_works_while_a_thread_or_the_program_exits(self):
        source = self.directory / 'late_calls.cc'
        source.write_text(LATE_CALLS)
        self.compile(source)
        # glibc overwrites freed memory, so that its use does not go unnoticed.
        environment = {**os.environ, 'LD_LIBRARY_PATH': str(self.lib),
                       'GLIBC_TUNABLES': 'glibc.malloc.perturb=165:glibc.malloc.tcache_count=0'}
        names = ['main', 'thread', 'thread_local', 'atexit', 'global']
        printed = run(self.directory / 'program', self.config, f'127.0.0.1:{held_port()}',
                      self.kvnode.address, env=environment)
        self.assertEqual([line for line in printed.splitlines() if line in names], names)
        self.assertCountEqual(os.listdir(self.mounted().path), [*names, 'by_the_mount'])

    def test_a_plugin_can_use_it_while_it_is_loaded_and_can_be_unloaded(self):
        source = self.directory / 'plugin.cc'
        source.write_text(PLUGIN)
        self.compile(source, '-shared', '-fPIC', '-fno-gnu-unique')  # unique symbols would pin it
        environment = {**os.environ, 'LD_LIBRARY_PATH': str(self.lib), 'CONFIG': str(self.config)}
        printed = run(sys.executable, '-c', PLUGIN_HOST, self.directory / 'program',
                      env=environment)
        self.assertEqual(printed.split(), ['True', 'True', 'True'])

    def test_headers_show_nothing_of_ours(self):
        for header in self.prefix.rglob('metaring/*.h'):
            for line in header.read_text().splitlines():
                if line.startswith('#include'):
                    self.assertNotIn('kvnode', line, header)
                    self.assertNotIn('"', line, header)


if __name__ == '__main__':
    main()
