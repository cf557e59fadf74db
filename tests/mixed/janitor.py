# SPDX-License-Identifier: Apache-2.0
"""Removes the mounts and the directory of a run that was killed before it could do so itself.

usage: janitor.py DIRECTORY PIDFD
"""

import contextlib
import os
import pathlib
import select
import shutil
import subprocess
import sys
from collections.abc import Iterator


@contextlib.contextmanager
def watching(directory: pathlib.Path) -> Iterator[None]:
    """Cleans up if this process dies in the block."""
    pidfd = os.pidfd_open(os.getpid())
    # Its own session, so that it outlives a kill of the run's process group.
    with subprocess.Popen([sys.executable, '-B', __file__, directory, str(pidfd)],
                          pass_fds=[pidfd], start_new_session=True) as janitor:
        os.close(pidfd)
        try:
            yield
        finally:
            janitor.kill()


def _mounts_below(directory: str) -> list[str]:
    with open('/proc/self/mountinfo', encoding='utf-8') as mounts:
        points = [line.split()[4] for line in mounts]
    return [point for point in points if point.startswith(f'{directory}/')]


def _clean_up_after(directory: str, pidfd: int) -> None:
    select.select([pidfd], [], [])
    for point in _mounts_below(directory):
        subprocess.run(['umount', '--lazy', '--internal-only', '--no-canonicalize', point],
                       check=False)
    if not _mounts_below(directory):
        shutil.rmtree(directory, ignore_errors=True)


if __name__ == '__main__':
    _clean_up_after(sys.argv[1], int(sys.argv[2]))
