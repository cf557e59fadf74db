# SPDX-License-Identifier: Apache-2.0
"""The disk of one node: ext4 on a loop device, which can fill up, lose power or be replaced."""

import errno
import fcntl
import os
import pathlib
import struct

from harness import is_mountpoint, run, wait_until

_DISK_BYTES = 1 << 30  # the image is sparse
_EXT4_IOC_SHUTDOWN = 0x8004587D
_EXT4_GOING_FLAGS_NOLOGFLUSH = 2


class LoopDisk:
    """The kernel releases the loop device when the filesystem is unmounted."""

    def __init__(self, path: pathlib.Path) -> None:
        self.path = path
        self._image = path.with_suffix('.image')
        self._ballast = path / 'ballast'

    def format(self) -> None:
        """Mounts an empty filesystem in place of the current one."""
        self.unmount()
        self._image.unlink(missing_ok=True)
        with open(self._image, 'wb') as image:
            image.truncate(_DISK_BYTES)
        run('mkfs.ext4', '-q', '-m', '0', '-E', 'lazy_journal_init=1', self._image)
        self.mount()

    def mount(self) -> None:
        run('mount', '-o', 'loop,noinit_itable', self._image, self.path)

    def unmount(self) -> None:
        def is_unmounted() -> bool:
            if is_mountpoint(self.path):
                run('umount', self.path, status=None)
            return not is_mountpoint(self.path)
        wait_until(is_unmounted, f'{self.path} is unmounted')
        # Another program's mount namespace may have a copy of the mount, which the next `mount`
        # would share even after a power cut. Removing the mountpoint detaches such copies.
        if self.path.exists():
            self.path.rmdir()
        self.path.mkdir()
        wait_until(lambda: not run('losetup', '--associated', self._image),
                   f'the loop device of {self.path} is released')

    def destroy(self) -> None:
        if is_mountpoint(self.path):
            run('umount', '-l', self.path)
        self._image.unlink(missing_ok=True)

    def cut_power(self) -> None:
        """Discards all that was not synced. The filesystem fails until it is mounted again."""
        if not is_mountpoint(self.path):  # the call would stop the filesystem below
            raise RuntimeError(f'{self.path} is not mounted')
        descriptor = os.open(self.path, os.O_DIRECTORY)
        try:
            fcntl.ioctl(descriptor, _EXT4_IOC_SHUTDOWN,
                        struct.pack('I', _EXT4_GOING_FLAGS_NOLOGFLUSH))
        finally:
            os.close(descriptor)

    def fill(self) -> None:
        """Takes all free blocks, as another program on the machine might."""
        with open(self._ballast, 'ab') as ballast:
            piece = _DISK_BYTES
            while piece >= 4096:
                try:
                    os.posix_fallocate(ballast.fileno(), os.fstat(ballast.fileno()).st_size, piece)
                except OSError as error:
                    if error.errno != errno.ENOSPC:
                        raise
                    piece //= 4

    def free(self) -> None:
        self._ballast.unlink(missing_ok=True)
