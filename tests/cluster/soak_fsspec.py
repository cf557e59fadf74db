# SPDX-License-Identifier: Apache-2.0
"""The Python client on the current Python and fsspec of conda-forge: fsspec's abstract test suite,
and our own tests of the filesystem. Each run installs them anew, with micromamba."""

import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

from files_harness import FilesTest
from harness import main, run

import metaring

HERE = pathlib.Path(__file__).resolve().parent
PACKAGES = ('python', 'fsspec', 'pytest', 'thrift', 'python-xxhash')
SKIPPED = 77


class CondaForge(FilesTest):
    @classmethod
    def setUpClass(cls) -> None:
        prefix = pathlib.Path(cls.enterClassContext(
            tempfile.TemporaryDirectory(prefix='metaring-conda-'))) / 'environment'
        run('micromamba', 'create', '--yes', '--prefix', prefix, '--override-channels',
            '--channel', 'conda-forge', *PACKAGES)
        cls.python = (prefix / 'bin/python', '-B', '-s')
        print(run(*cls.python, '-c', 'import fsspec, sys; print(fsspec.__version__, sys.version)'))
        super().setUpClass()

    def test_the_abstract_suite_passes_whole(self) -> None:
        config = self.directory / 'kvctl.toml'
        config.write_text(f'endpoints = "{self.cluster.endpoints}"\n' + ''.join(
            f'{field} = "{path}"\n' for field, path in self.certificates().items()))
        environment = {**os.environ, 'PYTHONPATH': os.path.dirname(metaring.__path__[0]),
                       'METARING_CONFIG': str(config), 'METARING_VOLUME': self.name}
        # Not `run`, whose time limit is too short on a busy machine.
        done = subprocess.run([*self.python, '-m', 'pytest', '-q', '-p', 'no:cacheprovider',
                               '--basetemp', self.directory / 'pytest', HERE / 'fsspec_suite.py'],
                              env=environment, text=True, stdout=subprocess.PIPE, check=False)
        print(done.stdout)
        self.assertEqual(done.returncode, 0)
        self.assertRegex(done.stdout.splitlines()[-1], r'^\d{3,} passed(, \d+ warnings?)? in ',
                         'no test may be skipped')

    def test_our_own_tests_pass(self) -> None:
        run(*self.python, HERE / 'test_python_fsspec.py')
        run(*self.python, HERE / 'test_python_file_races.py')


if __name__ == '__main__':
    if not shutil.which('micromamba'):
        print('micromamba is not installed')
        sys.exit(SKIPPED)
    main()
