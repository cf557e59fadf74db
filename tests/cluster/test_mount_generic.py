# SPDX-License-Identifier: Apache-2.0
"""The generic options of mount(8), synchronous writes, and whose mount an ending daemon removes."""

import ctypes
import mmap
import os
import platform
import signal
import struct
import unittest

from harness import READY_SECONDS, ClusterTest, main, needs_root, run

# io_setup, io_submit, io_getevents, io_destroy
AIO_CALLS = {'x86_64': (206, 209, 208, 207), 'aarch64': (0, 2, 4, 1)}.get(platform.machine())


def write_asynchronously(descriptor, data):
    """Writes at offset 0 with Linux's native AIO and returns the result of the completion."""
    call = ctypes.CDLL(None).syscall
    setup, submit, get_events, destroy = AIO_CALLS
    context, one = ctypes.c_ulong(), ctypes.c_long(1)
    aligned = mmap.mmap(-1, len(data))
    aligned.write(data)
    address = ctypes.addressof(ctypes.c_char.from_buffer(aligned))
    request = ctypes.create_string_buffer(
        struct.pack('QIIHhIQQqQII', 0, 0, 0, 1, 0, descriptor, address, len(data), 0, 0, 0, 0))
    event = ctypes.create_string_buffer(32)
    assert call(setup, one, ctypes.byref(context)) == 0
    assert call(submit, context, one, ctypes.byref(ctypes.pointer(request))) == 1
    assert call(get_events, context, one, one, event, None) == 1
    call(destroy, context)
    return struct.unpack('QQqq', event.raw)[2]


class SynchronousWrites(ClusterTest):
    def survives_a_crash(self, options, flags, write):
        mount = self.mount(options)
        path = mount.path / 'f'
        path.write_bytes(b'o' * 8192)
        descriptor = os.open(path, os.O_WRONLY | flags)
        self.assertEqual(write(descriptor, b'n' * 4096), 4096)
        mount.kill()
        self.assertRaises(OSError, os.close, descriptor)
        mount.start()
        self.assertEqual(path.read_bytes(), b'n' * 4096 + b'o' * 4096)

    @unittest.skipUnless(AIO_CALLS, 'the system call numbers of this machine are not known')
    def test_asynchronous_direct_write_with_o_dsync(self):
        self.survives_a_crash('', os.O_DIRECT | os.O_DSYNC, write_asynchronously)

    def test_any_write_on_a_sync_mount(self):
        self.survives_a_crash('sync,dirsync', 0, os.write)


class Options(ClusterTest):
    def atimes_move(self, options):
        """For a file and a directory: whether a first and a second access move the time."""
        mount = self.mount(options, name=options)
        file, directory = mount.path / 'f', mount.path / 'd'
        file.write_text('x')
        directory.mkdir()
        seen = [[path.stat().st_atime_ns for path in (file, directory)]]
        for _ in range(2):
            file.read_bytes()
            os.listdir(directory)
            mount.remount()
            seen.append([path.stat().st_atime_ns for path in (file, directory)])
        return [(first > start, second > first) for start, first, second in zip(*seen)]

    def test_access_time_options(self):
        never, once, always = (False, False), (True, False), (True, True)
        self.assertEqual(self.atimes_move('strictatime'), [always, always])
        self.assertEqual(self.atimes_move('noatime,atime,lazytime,async'), [once, once])
        self.assertEqual(self.atimes_move('nodiratime'), [once, never])

    @unittest.skipIf(os.path.exists('/sys/fs/selinux/enforce'), 'the policy may refuse the context')
    def test_a_context_is_accepted_without_selinux(self):
        mount = self.mount('context="system_u:object_r:fusefs_t:s0:c1,c2"')
        self.assertIn('SELinux is disabled', mount.said())

    def test_only_the_mount_that_creates_a_volume_says_so(self):
        mount = self.mount(f'volume=hoem,log_level=error,log_file={self.directory}/other.log')
        mount.remount()
        mount.end()
        self.assertEqual(mount.said().count("volume 'hoem' did not exist; created it"), 1)


@needs_root
class OtherMounts(ClusterTest):
    def test_the_end_of_a_lazily_unmounted_daemon_leaves_the_next_mount(self):
        old = self.mount()
        user = os.open(old.path, os.O_PATH)
        self.addCleanup(os.close, user)
        run('umount', '--lazy', old.path)
        new = self.mount(data=self.directory / 'new.data')
        (new.path / 'f').touch()
        old.process.send_signal(signal.SIGTERM)
        self.assertEqual(old.process.wait(READY_SECONDS), 0)
        old.process = None
        self.assertEqual(os.listdir(new.path), ['f'])


if __name__ == '__main__':
    main()
