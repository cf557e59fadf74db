# SPDX-License-Identifier: Apache-2.0
"""Adds metaring.wire to the build. It is generated from the IDL, which needs `thrift` on PATH.

Everything else about the package is in pyproject.toml.
"""

import pathlib
import shutil
import subprocess
import tempfile

from setuptools import setup
from setuptools.command.build_py import build_py
from setuptools.command.sdist import sdist

HERE = pathlib.Path(__file__).resolve().parent
IDL_FILES = ('kv.thrift', 'history.thrift', 'files.thrift', 'records.thrift', 'snapshot.thrift',
             'watch.thrift')


def put_wire(package: pathlib.Path) -> None:
    """Creates package/wire."""
    wire = package / 'wire'
    shutil.rmtree(wire, ignore_errors=True)
    if (HERE / 'PKG-INFO').exists():  # a source distribution has the generated code, not the IDL
        shutil.copytree(HERE / 'metaring/wire', wire)
        return
    if shutil.which('thrift') is None:
        raise SystemExit('metaring: building from the repository needs the Thrift compiler. '
                         'Install it (Debian: thrift-compiler), or install a wheel.')
    with tempfile.TemporaryDirectory() as generated:
        for name in IDL_FILES:
            idl = HERE.parents[2] / 'thrift' / name
            subprocess.run(['thrift', '--gen', 'py', '-out', generated, idl], check=True)
        shutil.copytree(pathlib.Path(generated, 'metaring/wire'), wire)


class BuildWithWire(build_py):
    def run(self) -> None:
        super().run()
        editable = getattr(self, 'editable_mode', False)
        if not (editable and (HERE / 'PKG-INFO').exists()):
            put_wire((HERE if editable else pathlib.Path(self.build_lib)) / 'metaring')


class SdistWithWire(sdist):
    def make_release_tree(self, base_dir: str, files: list[str]) -> None:
        super().make_release_tree(base_dir, files)
        put_wire(pathlib.Path(base_dir, 'metaring'))


setup(cmdclass={'build_py': BuildWithWire, 'sdist': SdistWithWire})
