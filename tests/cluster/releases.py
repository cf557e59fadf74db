# SPDX-License-Identifier: Apache-2.0
"""The released versions, and their programs for the upgrade tests.

A release is built from git once, and kept in $XDG_CACHE_HOME/metaring-releases (by default under
~/.cache). METARING_RELEASE_CACHE names another cache directory. A variable such as
METARING_RELEASE_0_2_0 names a prebuilt release instead: a directory with bin/, python/ and, for
the package test, packages/."""

import dataclasses
import fcntl
import importlib
import os
import pathlib
import shutil
import subprocess
import sys

from harness import ROOT, run

PROGRAMS = ('kvnode', 'kvctl', 'fusefs')
DEBIAN_CXX = '/usr/bin/c++'


class MissingCommit(Exception):
    """The release cannot be built here, as in a shallow clone or a source archive."""


@dataclasses.dataclass(frozen=True)
class Release:
    name: str
    commit: str
    cluster_version: int  # the highest that it supports

    @property
    def variable(self):
        return f'METARING_RELEASE_{self.name.replace(".", "_")}'

    @property
    def directory(self):
        prebuilt = os.environ.get(self.variable)
        return pathlib.Path(prebuilt).resolve() if prebuilt else _cache() / self.commit

    def program(self, name):
        return self.directory / 'bin' / name

    def python_client(self):
        """The release's package `metaring`. The process must not have imported another one."""
        if 'metaring' not in sys.modules:
            sys.path.insert(0, str(self.directory / 'python'))
        metaring = importlib.import_module('metaring')
        assert pathlib.Path(metaring.__file__).is_relative_to(self.directory), metaring.__file__
        return metaring

    def provide(self):
        """Builds the release unless it is cached or prebuilt, and checks that its programs run."""
        self._build_once(self.directory, _keep_programs)
        for name in PROGRAMS:
            version = run(self.program(name), '--version')
            if self.name not in version:
                raise AssertionError(f'{self.program(name)} is not release {self.name}: {version}')

    def packages(self):
        """The directory of its Debian packages, as its own build-deb.sh makes them."""
        self.provide()
        self._build_once(self.directory / 'packages', _keep_packages)
        return self.directory / 'packages'

    def _build_once(self, result, keep):
        if os.environ.get(self.variable):
            return
        _cache().mkdir(parents=True, exist_ok=True)
        with open(_cache() / f'{self.commit}.lock', 'wb') as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)  # another checkout may be building it
            if not result.exists():
                _build(self, result, keep)


RELEASES = {release.name: release for release in (
    Release('0.1.0', '30762f6bc96b152e563ff291502a4155ae651abd', cluster_version=1),
    Release('0.2.0', 'fa676b5c7b4c1e311c97def6480fd4d353540421', cluster_version=2))}


def _cache():
    caches = pathlib.Path(os.environ.get('XDG_CACHE_HOME') or pathlib.Path.home() / '.cache')
    chosen = os.environ.get('METARING_RELEASE_CACHE') or caches / 'metaring-releases'
    return pathlib.Path(chosen).resolve()


def unpack(release, source):
    git = ['git', '-C', ROOT]
    if not shutil.which('git') or subprocess.run(
            [*git, 'cat-file', '-e', release.commit], capture_output=True, check=False).returncode:
        raise MissingCommit(
            f'git cannot read commit {release.commit[:7]} of release {release.name} in {ROOT}; '
            f'fetch the full history, or set {release.variable} to a build of that release')
    archive = subprocess.run([*git, 'archive', release.commit], stdout=subprocess.PIPE, check=True)
    source.mkdir(exist_ok=True)
    subprocess.run(['tar', '-x', '-C', source], input=archive.stdout, check=True)


def _make(source, *targets):
    subprocess.run(['cmake', '--build', '--preset', 'release', '--target', *targets], cwd=source,
                   check=True)


def _keep_programs(source, kept):
    for folder in ('bin', 'python'):
        shutil.copytree(source / 'build/release' / folder, kept / folder, dirs_exist_ok=True)


def _keep_packages(source, kept):
    _make(source, 'metaring', 'metaring_static')
    # dpkg-shlibdeps must find Debian's libstdc++, even if the loader prefers another compiler's.
    libraries = '/usr/lib/' + run(DEBIAN_CXX, '-print-multiarch').strip()
    subprocess.run(['packaging/build-deb.sh', '--build', 'build/release', '--output', kept],
                   cwd=source, env={**os.environ, 'LD_LIBRARY_PATH': libraries}, check=True)


def _build(release, result, keep):
    """An interrupted build continues in the next run. Only a complete one enters the cache."""
    source = _cache() / f'{release.commit}.source'
    unpack(release, source)
    print(f'building release {release.name} in {source}', flush=True)
    # The release's own preset uses ccache, with the flags of any earlier build of that commit.
    # Releases were built with Debian's compiler, and a newer one fails on their -Werror.
    subprocess.run(['cmake', '--preset', 'release', f'-DCMAKE_CXX_COMPILER={DEBIAN_CXX}'],
                   cwd=source, check=True)
    _make(source, *PROGRAMS, 'python_client')
    kept = source / 'build/kept'  # build-deb.sh writes nowhere else in its tree
    keep(source, kept)
    kept.rename(result)
    shutil.rmtree(source)
