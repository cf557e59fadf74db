#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
#
# The scripts run in a copy of packaging/, on a machine that seems to have no package installed.
# Stand-ins for apt-get, cmake and ctest record how they are called. fusefs and the mount are real.
"""packaging/quickstart.sh, test.sh, deps.sh and toolchain.sh."""

import os
import pathlib
import shutil

from harness import FUSEFS, ROOT, ClusterTest, is_mountpoint, main, needs_root, run

STAND_IN = """#!/bin/bash
[[ $1 != --version ]] || exec echo cmake version 4.4.0
state=unmounted
grep -q " $MOUNTPOINT " /proc/self/mountinfo && state=mounted
echo "$state ${0##*/} $*" >>"$CALLS"
[[ $* != *--output-junit* ]] || echo "$JUNIT" >"${!#}"
[[ $* != *--build*first-mount* ]] || install -D "$FUSEFS" build/first-mount/bin/fusefs
[[ "${0##*/} $*" != "${FAILING:-none}"* ]]
"""
MICROMAMBA = STAND_IN + """(($? == 0)) || exit
mkdir -p "$TOOLCHAIN/gcc/lib/gcc/target/16"
echo "%{T*} %{!static:-rpath $TOOLCHAIN/gcc/lib}" >"$TOOLCHAIN/gcc/lib/gcc/target/16/specs"
"""
ALL_PROGRAMS = 'fusefs kvctl kvnode python_client'
JUNIT = """<testsuite><testcase name="lint_tidy" status="notrun"><system-out>...
out of time
</system-out></testcase></testsuite>"""


@needs_root
class Scripts(ClusterTest):
    def setUp(self):
        super().setUp()
        self.tree = self.directory / 'tree'
        shutil.copytree(ROOT / 'packaging', self.tree / 'packaging')
        (self.tree / 'tests/lint').mkdir(parents=True)
        shutil.copytree(ROOT / 'tests/deep', self.tree / 'tests/deep')
        (self.tree / 'tests/deep/deep.py').write_text('import sys; print("deep:", *sys.argv[1:])\n')
        (self.tree / 'tests/lint/tidy.py').write_text('print("tidy on the whole tree")\n')
        self.programs = self.tree / 'build/release/bin'
        self.programs.mkdir(parents=True)
        (self.programs / 'fusefs').symlink_to(pathlib.Path(FUSEFS).resolve())
        for name in ('apt-get', 'dpkg-query', 'cmake', 'ctest'):
            (self.programs / name).write_text(STAND_IN)
            (self.programs / name).chmod(0o755)
        self.calls = self.directory / 'calls'
        self.mountpoint = self.directory / 'mnt'

    def script(self, name, *arguments, status=0, failing='', junit=JUNIT):
        self.calls.write_text('')
        environment = dict(os.environ, PATH=f'{self.programs}:{os.environ["PATH"]}',
                           CALLS=str(self.calls), MOUNTPOINT=str(self.mountpoint),
                           FAILING=failing, METARING_JOBS='2', JUNIT=junit, FUSEFS=FUSEFS,
                           TOOLCHAIN=str(self.tree / 'build/toolchain'))
        return run(self.tree / 'packaging' / name, *arguments, status=status, env=environment)

    def quickstart(self, *arguments, **options):
        self.addCleanup(run, 'umount', '-l', self.mountpoint, status=None)
        return self.script('quickstart.sh', '--data', self.directory / 'data', *arguments,
                           self.mountpoint, **options)

    def called(self, words):
        return [line for line in self.calls.read_text().splitlines() if f' {words} ' in line]

    def installed(self):
        return set(self.called('install')[0].split())

    def builds(self):
        """Whether the volume was mounted, and the targets, for each build."""
        return [(line.split()[0], line.partition('--target ')[2])
                for line in self.called('cmake --build')]

    def test_quickstart_installs_little_and_mounts_before_it_builds_the_rest(self):
        self.quickstart()
        self.assertLessEqual({'g++', 'fuse3'}, self.installed())
        self.assertFalse({'chromium-headless-shell', 'lintian', 'clang-22'} & self.installed())
        self.assertEqual(self.builds(),
                         [('unmounted', 'fusefs'), ('mounted', ALL_PROGRAMS)])

    def test_a_first_quickstart_mounts_unoptimized_and_upgrades_the_mount(self):
        (self.programs / 'fusefs').unlink()
        self.quickstart('--mount-only')
        self.assertEqual([line.split()[4] for line in self.called('cmake --build')],
                         ['first-mount'])
        with open(self.mountpoint / 'file', 'w', encoding='utf-8') as file:
            self.assertIn('upgraded', self.quickstart())
            file.write('kept')
        self.assertEqual((self.mountpoint / 'file').read_text(), 'kept')

    def test_a_second_quickstart_keeps_the_mount_and_finishes_the_build(self):
        self.quickstart('--mount-only')
        self.assertEqual(self.builds(), [('unmounted', 'fusefs')])
        (self.mountpoint / 'file').write_text('kept')
        self.assertIn('Already mounted', self.quickstart())
        self.assertEqual(self.builds(), [('mounted', ALL_PROGRAMS)])
        self.assertEqual((self.mountpoint / 'file').read_text(), 'kept')

    def test_the_mount_survives_a_failed_build_of_the_rest(self):
        said = self.quickstart(status=1,
                               failing='cmake --build --preset release -j 2 --target fusefs kvctl')
        self.assertIn('quickstart.log', said)
        self.assertTrue(is_mountpoint(self.mountpoint))

    def test_the_default_test_run_has_linters_but_no_packaging_tools(self):
        self.script('test.sh')
        self.assertLessEqual({'flake8', 'mypy', 'clang-tidy-22', 'shellcheck', 'zsh', 'fish'},
                             self.installed())
        self.assertFalse({'lintian', 'mmdebstrap'} & self.installed())
        self.assertEqual([line.partition(' --output')[0] for line in self.called('ctest')],
                         ['unmounted ctest --preset cluster -j 4',
                          'unmounted ctest --preset non-cluster -j 4'])

    def test_a_failed_background_build_fails_the_run(self):
        said = self.script('test.sh', status=1, failing='cmake --build --preset release')
        self.assertIn('failed: release\n', said)
        self.assertEqual([line.split()[3] for line in self.called('ctest')], ['cluster'])

    def test_the_last_lines_name_what_was_not_checked(self):
        self.assertEqual(self.script('test.sh').splitlines()[-3:],
                         ['NOT CHECKED, because skipped or out of time:',
                          *2 * ['  lint_tidy: out of time']])  # once for each run of ctest

    def test_the_last_lines_repeat_the_end_of_a_failed_test(self):
        junit = JUNIT.replace('notrun', 'fail')
        said = self.script('test.sh', status=1, failing='ctest --preset cluster', junit=junit)
        self.assertEqual(said.splitlines()[-4:], ['FAILED: lint_tidy', '  ...', '  out of time',
                                                  'test.sh: failed: release'])

    def test_parts_and_options_reach_the_deep_checks(self):
        self.assertIn('deep: fuzz sim --minutes 5\n',
                      self.script('test.sh', 'fuzz', 'sim', '--minutes', '5'))
        self.assertEqual(self.called('ctest'), [])
        self.assertIn('usage:', self.script('test.sh', 'tidy', '--minutes', '5', status=2))

    def test_the_full_run_goes_on_after_a_failed_part(self):
        said = self.script('test.sh', 'full', status=1, failing='ctest --preset cluster -j')
        self.assertIn('tidy on the whole tree', said)
        self.assertIn('failed: release\n', said)
        self.assertIn('\ndeep:\n', said)
        self.assertLessEqual({'lintian', 'mmdebstrap', 'libclang-rt-22-dev'}, self.installed())
        self.assertEqual([line.split()[3] for line in self.called('ctest')],
                         ['cluster', 'non-cluster', 'full'])

    def stand_in(self, name: str, text: str) -> None:
        (self.programs / name).write_text(text)
        (self.programs / name).chmod(0o755)

    def test_a_provided_name_counts_as_installed_and_a_foreign_package_does_not(self) -> None:
        native = run('dpkg', '--print-architecture').strip()
        self.stand_in('dpkg-query', f"""#!/bin/sh
echo 'installed {native} libtcmalloc-minimal4t64 other, libtcmalloc-minimal4 (= 2.16-1)'
echo 'installed all libasio-dev'
echo 'installed s390x liblmdb-dev'
echo 'config-files {native} fuse3'
""")
        self.script('deps.sh', 'build')
        self.assertFalse({'libtcmalloc-minimal4', 'libasio-dev'} & self.installed())
        self.assertLessEqual({'liblmdb-dev', 'fuse3'}, self.installed())

    def test_only_the_arm64_part_adds_an_architecture(self) -> None:
        self.stand_in('dpkg', STAND_IN)
        for command in (['deps.sh'], ['test.sh', 'full']):
            self.script(*command)
            self.assertEqual(self.called('--add-architecture'), [])
        (self.tree / 'build/arm64').mkdir()
        self.script('test.sh', 'arm64')
        self.assertEqual(len(self.called('--add-architecture')), 1)
        self.assertLessEqual({'qemu-user', 'prometheus-cpp-dev:arm64'}, self.installed())
        self.assertNotIn('prometheus-cpp-dev', self.installed())
        self.assertEqual([line.split()[3] for line in self.called('ctest')], ['arm64'])

    def with_old_compiler(self) -> None:
        self.stand_in('c++', '#!/bin/sh\necho 12.2.0\n')
        self.stand_in('micromamba', MICROMAMBA)

    def test_a_current_toolchain_is_used_as_it_is(self) -> None:
        self.stand_in('c++', '#!/bin/sh\necho 100.1.0\n')
        self.assertEqual(self.script('toolchain.sh'), '')
        self.assertFalse((self.tree / 'build/toolchain').exists())

    def test_an_old_compiler_is_replaced_once_and_after_a_failed_download(self) -> None:
        self.with_old_compiler()
        self.assertIn('could not install', self.script('deps.sh', status=1, failing='micromamba'))
        self.assertEqual(self.called('install'), [])
        self.script('toolchain.sh')
        self.assertEqual(len(self.called('micromamba create')), 2)
        specs, = self.tree.rglob('specs')
        self.assertEqual(specs.read_text().split(), ['%{T*}'])
        compiler = self.tree / f'build/toolchain/gcc/bin/{os.uname().machine}-conda-linux-gnu-c++'
        compiler.parent.mkdir(parents=True)
        compiler.write_text('#!/bin/sh\necho 16.2.0\n')
        compiler.chmod(0o755)
        self.script('toolchain.sh')
        self.assertEqual(self.called('micromamba create'), [])

    def test_the_toolchain_is_not_installed_over_other_files(self) -> None:
        self.with_old_compiler()
        self.assertIn('not empty',
                      self.script('toolchain.sh', '--into', self.programs.parent, status=1))
        self.assertTrue((self.programs / 'fusefs').exists())

    def test_an_unknown_part_or_group_installs_nothing(self):
        for script in ('test.sh', 'deps.sh'):
            self.assertIn('usage:', self.script(script, 'everything', status=2))
            self.assertEqual(self.calls.read_text(), '')


if __name__ == '__main__':
    main()
