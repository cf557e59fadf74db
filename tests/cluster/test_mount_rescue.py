# SPDX-License-Identifier: Apache-2.0
"""Acknowledged changes that cannot be stored give EIO, and are saved in the rescue directory."""

import errno
import functools
import json
import os
import shutil
import signal
from concurrent.futures import ThreadPoolExecutor

from harness import FUSEFS, READY_SECONDS, main, run, run_unmount, sync_directory, wait_until
from loss_harness import ATTEMPTS, LossTest, assert_no_loss
from sharing_harness import FENCED
from test_mount_coherence import SHORT_LEASE
from test_writeback import files_of, fill

BEFORE = bytes(range(256)) * 800  # several blocks
WRITTEN_AT, MAPPED_AT = 10, 150_000
LONG_LEASE = 'lease=3600'
WRITES = 'metaring_mount_operations_total{operation="write",outcome="done"}'


def edited(content, offset, data):
    return content[:offset] + data + content[offset + len(data):]


class Rescue(LossTest):
    def open_file(self, directory, first):
        (directory / 'file').write_bytes(BEFORE)
        writer, bystander = self.holder(directory / 'file'), self.holder(directory / 'clean')
        self.assertIsNone(bystander.do('os.write(fd, b"stored"); os.fsync(fd)'))
        self.assertIsNone(writer.do(f'{first}; os.pwrite(fd, b"\\0", 0); os.fsync(fd)'))
        return writer, bystander

    def write_file(self, directory, first='pass'):
        """Returns a process with an unflushed write to `file`, and one that has `clean` open."""
        writer, bystander = self.open_file(directory, first)
        self.assertIsNone(writer.do(f'os.pwrite(fd, b"mine", {WRITTEN_AT})'))
        return writer, bystander

    def write_mapped_file(self, mount, directory, first='pass'):
        """As write_file, and the kernel has not sent the mapped page yet. If it sent the page
        between the fault and the store, two versions of it would be rescued."""
        for _ in range(ATTEMPTS):
            writer, bystander = self.open_file(directory, first)
            writes = mount.metric(WRITES)
            self.assertIsNone(writer.do('import mmap; pages = mmap.mmap(fd, 0); '
                                        f'pages[{MAPPED_AT}:{MAPPED_AT + 6}] = b"mapped"'))
            if mount.metric(WRITES) == writes:
                self.assertIsNone(writer.do(f'os.pwrite(fd, b"mine", {WRITTEN_AT})'))
                return writer, bystander
            self.end_holders()
        raise AssertionError('the kernel never kept the page')

    def is_unflushed(self, name):
        return self.stored(f'{name}/file') == BEFORE

    def assert_rescued(self, mount, directory, holders, stored, maps):
        """`mount` is paused, and `stored` is what the file must still contain afterwards."""
        writer, bystander = holders
        mount.resume()
        for statement in ('os.fsync(fd)', 'os.pwrite(fd, b"late", 0)', 'os.fsync(fd)'):
            self.assertEqual(writer.do(statement), 'EIO', statement)
        self.assertTrue((directory / 'file').read_bytes() == stored)
        for statement in ('os.pread(fd, 1, 0)', f'os.pread(fd, 1, {len(stored)})',
                          'os.lseek(fd, 0, os.SEEK_END)', 'os.lseek(fd, 0, os.SEEK_DATA)'):
            self.assertEqual(writer.do(statement), 'EIO', statement)
        self.assertIsNone(bystander.do('os.write(fd, b", later"); os.fsync(fd)'))
        (directory / 'new').write_bytes(b'new')
        self.end_holders()
        wait_until(lambda: mount.rescued() > 0, 'the metric counts the file')
        self.assertGreater(mount.metric(FENCED), 0)
        self.assertEqual(mount.rescued('lost'), 0)
        self.assertIn(f'changes to "{directory.name}/file" could not be stored', mount.said())
        self.assertEqual(mount.rescue_directory.stat().st_mode & 0o777, 0o700)
        listed = mount.rescue('list', mount.rescue_entries()[0])
        self.assertIn(f'{directory.name}/file: bytes ', listed)
        self.consume_loss(mount)
        sync_directory(mount.path)

        self.recover(mount, mount.path)
        mine = edited(BEFORE, WRITTEN_AT, b'mine')
        expected = {'file': stored, 'clean': b'stored, later', 'new': b'new',
                    'file.rescued': edited(mine, MAPPED_AT, b'mapped') if maps else mine}
        self.assertCountEqual(os.listdir(directory), expected, listed)
        for name, content in expected.items():
            self.assertTrue(self.stored(f'{directory.name}/{name}') == content, name)
            self.assertTrue((directory / name).read_bytes() == content, name)

    def conflict(self, maps):
        one, two = self.victim(SHORT_LEASE), self.sharing('two')
        change = functools.partial(self.write_mapped_file, one) if maps else self.write_file
        directory, holders = self.pause_after(one, change, self.is_unflushed)
        with open(two.path / directory.name / 'file', 'r+b') as file:
            os.pwrite(file.fileno(), b'THEM', WRITTEN_AT)
        self.assert_rescued(one, directory, holders, edited(BEFORE, WRITTEN_AT, b'THEM'), maps)

    def test_a_conflict(self):
        self.conflict(maps=False)

    def test_a_conflict_with_dirty_mapped_pages(self):
        self.conflict(maps=True)

    def evict_after(self, mount, change):
        def is_unflushed(name):
            self.evict(mount)
            return self.is_unflushed(name)
        return self.pause_after(mount, change, is_unflushed)

    def test_an_eviction_with_dirty_mapped_pages(self):
        one = self.victim(LONG_LEASE)
        directory, holders = self.evict_after(one, lambda top: self.write_mapped_file(one, top))
        self.assert_rescued(one, directory, holders, BEFORE, maps=True)
        self.assertIn('an operator evicted this mount', one.said())

    def test_a_write_is_unreadable_once_fsync_has_reported_its_loss(self):
        one = self.victim(LONG_LEASE)
        for name in map(str, range(10)):
            (one.path / name).mkdir()
            writer, _ = self.write_file(one.path / name)
            self.assertIsNone(writer.do('os.pread(fd, 99, 0)'))
            one.pause()
            self.evict(one)
            is_lost = self.is_unflushed(name)
            one.resume()
            if is_lost:
                self.assertIsNone(writer.do(
                    'import contextlib\nwith contextlib.suppress(OSError): os.fsync(fd)\n'
                    f'with open(path, "rb") as again: assert again.read(99) == {BEFORE[:99]!r}'))
            self.end_holders()
            self.await_new_session(one)
        self.assertGreater(one.rescued(), 0)
        self.consume_loss(one)

    def await_new_session(self, mount):
        """A temporary file needs a session, so an evicted mount starts one at once."""
        os.close(os.open(mount.path, os.O_TMPFILE | os.O_RDWR))

    def test_temporary_files_made_just_after_an_eviction_survive(self):
        one, two = self.victim(LONG_LEASE), self.sharing('two', SHORT_LEASE)
        self.evict(one)
        holder = self.temporary_file(one)
        mounts = json.loads(self.kvctl('volume', 'show', 'vol', '-o', 'json'))['mounts']
        self.assertCountEqual([each['mountpoint'] for each in mounts],
                              [str(one.path), str(two.path)])
        self.assertIsNone(holder.do('os.fsync(fd); assert os.pread(fd, 99, 0) == b"stored"'))
        assert_no_loss(self, one)

    def test_a_file_with_several_links_is_rescued_under_a_name_that_it_has(self):
        def change(directory):
            (directory / 'first').write_bytes(BEFORE)
            os.link(directory / 'first', directory / 'second')
            os.link(directory / 'first', directory / 'third')
            (directory / 'first').unlink()
            (directory / 'second').rename(directory / 'file')
            writer = self.holder(directory / 'file')
            self.assertIsNone(writer.do('os.pwrite(fd, b"\\0", 0); os.fsync(fd); '
                                        f'os.pwrite(fd, b"mine", {WRITTEN_AT})'))
            return writer
        one = self.victim(LONG_LEASE)
        directory, writer = self.evict_after(one, change)
        one.resume()
        self.assertEqual(writer.do('os.fsync(fd)'), 'EIO')
        self.end_holders()
        wait_until(one.rescued, 'the metric counts the file')
        self.consume_loss(one)
        self.recover(one, one.path)
        copies = [path.read_bytes() for path in directory.glob('*.rescued')]
        self.assertTrue(copies == [edited(BEFORE, WRITTEN_AT, b'mine')], os.listdir(one.path))

    def expired_mounts(self):
        return json.loads(self.kvctl('volume', 'show', 'vol', '-o', 'json'))['expired_mounts']

    def test_an_eviction_after_the_session_has_expired(self):
        one, _ = self.victim(SHORT_LEASE), self.sharing('two')
        directory, holders = self.pause_after(one, self.write_file, self.is_unflushed)
        wait_until(self.expired_mounts, 'the session expires')
        self.evict(one)
        self.assertEqual(self.expired_mounts(), [])
        self.assert_rescued(one, directory, holders, BEFORE, maps=False)
        self.assertIn('an operator evicted this mount', one.said())

    def test_a_new_mount_ends_the_session_of_its_crashed_predecessor(self):
        one, _ = self.victim(SHORT_LEASE), self.sharing('two')
        one.kill()
        wait_until(self.expired_mounts, 'the session expires')
        one.start()
        self.assertEqual(self.expired_mounts(), [])
        self.evict(one)

    def test_a_name_means_the_running_mount_rather_than_an_expired_one(self):
        one = self.victim(SHORT_LEASE)
        one.kill()
        shutil.rmtree(one.rescue_directory)  # with the proof that it is dead
        one.start()
        wait_until(self.expired_mounts, 'the session expires')
        crashed = self.expired_mounts()
        self.evict(one)
        self.assertEqual(self.expired_mounts(), crashed)
        self.kvctl('volume', 'evict', 'vol', crashed[0]['session'])
        self.assertEqual(self.expired_mounts(), [])

    def temporary_file(self, mount):
        """A holder whose `fd` was unlinked while it was empty, and has content now."""
        holder = self.holder(mount.path / 'unlinked')
        self.assertIsNone(holder.do(
            f'os.unlink("{mount.path}/unlinked"); os.write(fd, b"stored"); os.fsync(fd)'))
        return holder

    def test_an_unlinked_file_does_not_look_empty_during_an_outage(self):
        holder = self.temporary_file(self.victim(f'{SHORT_LEASE},op_timeout=1'))
        self.kvnode.kill()
        asked = 'assert os.lseek(fd, 0, os.SEEK_END) == os.fstat(fd).st_size == 6'
        wait_until(lambda: holder.do(asked), 'its lease ends')
        self.assertIn(holder.do(asked), ('EIO', 'ETIMEDOUT'))
        self.kvnode.start()
        wait_until(lambda: holder.do(asked) is None, 'the node is back')

    def test_an_unlinked_file_of_an_evicted_mount_fails_and_is_rescued(self):
        one, two = self.victim('lease=8'), self.sharing('two', SHORT_LEASE)
        stored, dirty = self.temporary_file(one), self.temporary_file(one)
        self.assertIsNone(dirty.do('os.write(fd, b"!"); os.fsync(fd); os.write(fd, b"buffered"); '
                                   f'os.kill({one.process.pid}, {signal.SIGSTOP:d})'))
        self.evict(one)
        wait_until(lambda: ' 0 files' in two.check(status=None), 'its files are swept')
        one.resume()
        wait_until(lambda: stored.do('os.fsync(fd)') == 'ESTALE', 'it finds its file gone')
        self.assertEqual(stored.do('os.fstat(fd)'), 'ESTALE')
        self.assertIn(dirty.do('os.fsync(fd)'), ('EIO', 'ESTALE'))
        wait_until(one.rescue_entries, 'the buffered write is rescued')
        self.consume_loss(one)

    def test_a_temporary_file_that_has_lost_writes_does_not_read_short(self):
        one = self.victim(LONG_LEASE)
        for _ in range(ATTEMPTS):
            holder = self.temporary_file(one)
            self.assertIsNone(holder.do(
                'os.write(fd, b"!"); os.fsync(fd); os.write(fd, b"buffered"); '
                f'os.kill({one.process.pid}, {signal.SIGSTOP:d})'))
            self.evict(one)
            one.resume()
            if holder.do('os.fsync(fd)'):
                break
        for statement in ('os.pread(fd, 99, 0)', 'os.pread(fd, 99, 7)', 'os.fstat(fd)'):
            self.assertIn(holder.do(statement), ('EIO', 'ESTALE'), statement)
        self.end_holders()
        self.consume_loss(one)

    def test_failed_descriptors_share_no_pages_and_no_size_with_new_ones(self):
        def change(directory):
            writer, _ = self.write_mapped_file(one, directory)
            self.assertIsNone(writer.do(f'os.pwrite(fd, b"longer", {len(BEFORE)})'))
            return writer
        one = self.victim(LONG_LEASE)
        directory, writer = self.evict_after(one, change)
        one.resume()
        # Write-back mode fails one more fsync if the first came before the loss was complete.
        for _ in range(2):
            self.assertEqual(writer.do('os.fsync(fd)'), 'EIO')
        self.assertEqual(writer.do('os.fstat(fd)'), 'ESTALE')
        self.assertIsNone(self.holder(directory / 'file').do(
            f'assert len(os.read(fd, 10**6)) == os.lseek(fd, 0, os.SEEK_END) == {len(BEFORE)}; '
            'os.write(fd, b"new"); os.fsync(fd); os.close(fd)'))
        for offset in (0, len(BEFORE) + 3):
            self.assertEqual(writer.do(f'os.sendfile(os.pipe()[1], fd, {offset}, 1)'), 'EIO')
        self.assertIsNone(writer.do(
            'child = os.fork() or os._exit(pages[0])\n'
            'assert os.WTERMSIG(os.waitpid(child, 0)[1]) == signal.SIGBUS'))
        self.assertTrue(self.stored(f'{directory.name}/file') == BEFORE + b'new')
        self.end_holders()
        self.consume_loss(one)

    def lose_an_append(self, mount, locking):
        """Returns the file and its holder, who has lost the append together with a lock."""
        def change(directory):
            writer, _ = self.write_file(directory, locking)
            self.assertIsNone(writer.do(f'os.pwrite(fd, b"longer", {len(BEFORE)})'))
            return writer
        directory, writer = self.evict_after(mount, change)
        mount.resume()
        self.assertEqual(writer.do('os.fsync(fd)'), 'EIO')
        wait_until(mount.rescued, 'the append is rescued')
        self.consume_loss(mount)
        return directory / 'file', writer

    def test_a_file_that_has_lost_an_append_under_flock_can_be_read(self):
        file, _ = self.lose_an_append(self.victim(LONG_LEASE), 'flock(fd, LOCK_EX)')
        self.assertTrue(file.read_bytes() == BEFORE)

    def test_a_close_releases_the_fcntl_locks_of_a_file_that_has_lost_changes(self):
        one = self.victim(LONG_LEASE)
        file, writer = self.lose_an_append(one, 'kept = os.dup(fd); lock(fd, F_WRLCK)')
        self.assertTrue(file.read_bytes() == BEFORE)
        self.assertEqual(writer.do('os.close(fd)'), 'EIO')
        self.assertEqual(writer.do('lock(kept, F_WRLCK)'), 'EIO')
        self.assertIsNone(self.holder(file).do('lock(fd, F_WRLCK); os.pread(fd, 1, 0)'))
        self.assertCountEqual(os.listdir(file.parent), ['file', 'clean'])

    def test_a_lock_that_is_taken_after_an_eviction_excludes_others(self):
        one, two = self.victim(LONG_LEASE), self.sharing('two')
        first = self.holder(one.path / 'opened')
        (two.path / 'opened').rename(two.path / 'lock')  # which ends the mount's leases
        self.evict(one)
        self.assertIsNone(first.do('flock(fd, LOCK_EX)'))
        second = self.holder(two.path / 'lock')
        self.assertEqual(second.do('flock(fd, LOCK_EX | LOCK_NB)'), 'EAGAIN')

    def test_an_evicted_mount_changes_nothing_that_its_lock_file_protected(self):
        one, two = self.victim(LONG_LEASE), self.sharing('two')
        changes = ('os.mkdir(top + "/new")', 'os.unlink(top + "/file")',
                   'os.write(os.open(top + "/file", os.O_WRONLY | os.O_SYNC), b"late")')
        for number, change in enumerate(changes):
            directory, lock = two.path / str(number), f'lock-{number}'
            directory.mkdir()
            (directory / 'file').write_bytes(b'theirs')
            (two.path / lock).touch()
            holder = self.holder(one.path / lock)
            self.assertIsNone(holder.do('flock(fd, LOCK_EX)'))
            # Without leases, only the session's record can tell the mount of its eviction.
            (two.path / lock).rename(two.path / f'{lock}.held')
            self.evict(one)
            self.assertEqual(holder.do(f'top = "{one.path}/{number}"; {change}'), 'EIO', change)
            self.end_holders()
            self.assertEqual(os.listdir(directory), ['file'])
            self.assertEqual((directory / 'file').read_bytes(), b'theirs')

    def test_recovery_fails_while_the_existing_file_cannot_be_read(self):
        one = self.victim(LONG_LEASE)
        file, _ = self.lose_an_append(one, 'flock(fd, LOCK_EX)')
        self.end_holders()
        reader = self.holder(file, 'os.O_RDONLY')
        self.assertIsNone(reader.do('flock(fd, LOCK_SH); os.pread(fd, 1, 0)'))
        self.evict(one)
        os.truncate(self.sharing('two').path / file.relative_to(one.path), 0)
        wait_until(lambda: reader.do('os.pread(fd, 1, 0)') == 'EIO', 'the lock is lost')
        self.assertIn('cannot recover', run(FUSEFS, 'rescue', '--dir', one.rescue_directory,
                                            'recover', one.rescue_entries()[0], one.path, status=1))
        self.assertCountEqual(os.listdir(file.parent), ['file', 'clean'])

    def test_all_names_of_a_file_that_has_lost_changes_agree(self):
        def change(directory):
            (directory / 'file').touch()
            for name in ('second', 'third'):
                os.link(directory / 'file', directory / name)
            return self.write_file(directory)[0]
        one = self.victim(LONG_LEASE)
        directory, writer = self.evict_after(one, change)
        one.resume()
        self.assertEqual(writer.do('os.fsync(fd)'), 'EIO')
        self.assertEqual(os.stat(directory / 'file').st_nlink, 3)
        os.setxattr(directory / 'second', 'user.name', b'value')
        (directory / 'third').unlink()
        self.assertEqual(os.stat(directory / 'file').st_nlink, 2)
        self.assertEqual(os.stat(directory / 'second'), os.stat(directory / 'file'))
        self.assertEqual(os.getxattr(directory / 'file', 'user.name'), b'value')
        self.assertTrue((directory / 'second').read_bytes() == BEFORE)
        self.end_holders()
        self.consume_loss(one)

    def test_a_lost_shared_lock_never_reads_what_it_should_have_excluded(self):
        one, two = self.victim(LONG_LEASE), self.sharing('two')
        for name, later in (('changed', b'later'), ('emptied', b'')):
            (two.path / name).write_bytes(b'first')
            reader = self.holder(one.path / name, 'os.O_RDONLY')
            neighbour = self.holder(one.path / name, 'os.O_RDONLY')
            self.assertIsNone(reader.do('flock(fd, LOCK_SH); os.pread(fd, 9, 0)'))
            self.evict(one)  # it runs on, and renews its session only after 15 minutes
            self.assertIsNone(self.holder(two.path / name).do(
                f'flock(fd, LOCK_EX); os.ftruncate(fd, 0); os.write(fd, {later!r}); os.fsync(fd); '
                'flock(fd, LOCK_UN)'))
            # Others share the kernel's pages and attributes with the reader.
            unchanged_or_failed = 'assert os.pread(fd, 9, 0) == b"first"'
            neighbour.do('os.fstat(fd); os.pread(fd, 9, 0)')
            wait_until(lambda: reader.do(unchanged_or_failed) == 'EIO', 'its reads fail')
            if later:
                self.assertEqual((one.path / name).read_bytes(), later)
            else:
                self.assert_errno(errno.EIO, os.stat, one.path / name)
            neighbour.do('os.pread(fd, 9, 0)')
            for statement in ('os.pread(fd, 9, 0)', 'os.sendfile(os.pipe()[1], fd, 0, 9)'):
                self.assertEqual(reader.do(statement), 'EIO', statement)
            self.assertEqual(reader.do('flock(fd, LOCK_UN)'), 'EIO')
            self.assertIsNone(neighbour.do(f'assert os.pread(fd, 9, 0) == {later!r}'))

    def test_temporary_files_survive_an_expired_session(self):
        one, two = self.victim(SHORT_LEASE), self.sharing('two', SHORT_LEASE)
        holder = self.holder(one.path / 'unlinked')
        self.assertIsNone(holder.do(
            f'os.unlink("{one.path}/unlinked"); '
            f'unnamed = os.open("{one.path}", os.O_TMPFILE | os.O_RDWR); '
            '[(os.write(each, b"stored"), os.fsync(each), os.write(each, b", buffered")) '
            'for each in (fd, unnamed)]'))
        one.pause()
        wait_until(self.expired_mounts, 'the session expires')
        # A mount on the same machine does not take the paused one for dead.
        self.sharing('three', f'{SHORT_LEASE},rescue_dir={one.rescue_directory}')
        for _ in range(3):  # each lasts until `two` has swept
            (two.path / 'probe').touch()
            sync_directory(two.path)
            (two.path / 'probe').unlink()
            wait_until(lambda: ' 2 files' in two.check(status=None), 'the probe is swept')
        one.resume()
        wait_until(lambda: not self.expired_mounts(), 'the mount has a new session')
        self.assertIsNone(holder.do(
            'os.fsync(fd); assert os.pread(fd, 99, 0) == b"stored, buffered"'))
        self.assertIsNone(holder.do(
            f'os.link(f"/proc/self/fd/{{unnamed}}", "named", follow_symlinks=True, '
            f'dst_dir_fd=os.open("{one.path}", os.O_PATH))'))
        self.assertEqual((two.path / 'named').read_bytes(), b'stored, buffered')
        assert_no_loss(self, one)

    def test_a_lost_lock_with_dirty_mapped_pages(self):
        one, two = self.victim(SHORT_LEASE), self.sharing('two')
        directory, holders = self.pause_after(
            one, lambda top: self.write_mapped_file(one, top, 'flock(fd, LOCK_EX)'),
            self.is_unflushed)
        successor = self.holder(two.path / directory.name / 'file')
        self.assertIsNone(successor.do('flock(fd, LOCK_EX)'))
        self.assert_rescued(one, directory, holders, BEFORE, maps=True)

    def test_rescued_pages_keep_what_another_mount_added_after_the_open(self):
        one, two = self.victim(SHORT_LEASE), self.sharing('two')

        def change(directory):
            (directory / 'file').write_bytes(BEFORE[:4096])
            holder = self.holder(directory / 'file')
            with open(two.path / directory.name / 'file', 'ab') as file:
                file.write(BEFORE[4096:])
            self.assertIsNone(holder.do('flock(fd, LOCK_EX); import mmap; '
                                        'pages = mmap.mmap(fd, 0); pages[:4] = b"mine"'))
            return holder
        directory, holder = self.pause_after(one, change, self.is_unflushed)
        self.assertIsNone(self.holder(two.path / directory.name / 'file').do('flock(fd, LOCK_EX)'))
        one.resume()
        self.assertEqual(holder.do('os.fsync(fd)'), 'EIO')
        self.end_holders()
        wait_until(lambda: one.rescued() > 0, 'the page is saved')
        self.consume_loss(one)
        self.recover(one, one.path)
        self.assertTrue((directory / 'file.rescued').read_bytes() == edited(BEFORE, 0, b'mine'))

    def test_a_lost_lock_stays_fenced_until_a_large_mapping_is_rescued(self):
        """The kernel sends the pages one by one, which takes longer than an unlock waits."""
        size = 24 << 20
        one, two = self.victim(SHORT_LEASE), self.sharing('two')
        holder = self.holder(one.path / 'file')
        self.assertIsNone(holder.do(f'os.ftruncate(fd, {size}); flock(fd, LOCK_EX); import mmap; '
                                    f'pages = mmap.mmap(fd, 0); pages[:] = b"x" * {size}'))
        one.pause()
        successor = self.holder(two.path / 'file')
        self.assertIsNone(successor.do(f'flock(fd, LOCK_EX); os.pwrite(fd, b"THEM", {size - 4}); '
                                       'flock(fd, LOCK_UN)'))
        one.resume()
        self.assertEqual(holder.do('flock(fd, LOCK_UN)'), 'EIO')
        holder.do('pages.flush()')
        self.end_holders()
        self.assertIsNone(self.holder(two.path / 'file').do(
            f'flock(fd, LOCK_EX); assert os.pread(fd, 9, {size - 4}) == b"THEM"'))
        self.consume_loss(one)

    def test_what_exceeds_rescue_size_is_reported_as_lost(self):
        def change(directory):
            writer, _ = self.write_file(directory)
            self.assertIsNone(writer.do('os.pwrite(fd, b"x" * 150_000, 0)'))
            return writer
        limit, elsewhere = 64 << 10, self.directory / 'elsewhere'
        one = self.victim(f'{LONG_LEASE},rescue_dir={elsewhere},rescue_size={limit}')
        one.rescue_directory = elsewhere
        _, writer = self.evict_after(one, change)
        one.resume()
        self.assertEqual(writer.do('os.fsync(fd)'), 'EIO')
        self.end_holders()
        self.assertEqual((one.rescued(), one.rescued('lost')), (0, 1))
        self.assertRegex(one.said(), r'/file" are lost: .*\(option rescue_size\)')
        self.assertLessEqual(sum(map(len, files_of(elsewhere).values())), limit)
        self.assertFalse(one.state.exists())
        if self.mode == 'writeback':  # no fsync of the root has reported the loss
            self.assertIn('neither stored nor saved',
                          run_unmount(FUSEFS, 'unmount', one.path, status=32))
            self.assertEqual(one.process.wait(READY_SECONDS), 1)
            one.destroy()


class WritebackRescue(Rescue):
    mode = 'writeback'

    def assert_recovers(self, statement, expected):
        one = self.victim(LONG_LEASE)

        def change(directory):
            writer, _ = self.open_file(directory, 'import ctypes')
            self.assertIsNone(writer.do(statement))
            return writer
        directory, writer = self.evict_after(one, change)
        one.resume()
        self.assertEqual(writer.do('os.fsync(fd)'), 'EIO')
        self.end_holders()
        self.consume_loss(one)
        self.recover(one, one.path)
        self.assertTrue((directory / 'file.rescued').read_bytes() == expected)

    def test_bytes_that_were_cut_off_do_not_come_back(self):
        self.assert_recovers(f'os.ftruncate(fd, 10); os.ftruncate(fd, {len(BEFORE)})',
                             BEFORE[:10].ljust(len(BEFORE), b'\0'))

    def test_a_punched_hole_is_recovered(self):
        punch_hole, length = 3, 150_000
        self.assert_recovers(f'assert ctypes.CDLL(None).fallocate(fd, {punch_hole}, '
                             f'ctypes.c_long(10), ctypes.c_long({length})) == 0',
                             edited(BEFORE, 10, bytes(length)))


class Outage(LossTest):
    def kill_node_with_unflushed_changes(self, default, buffering):
        """Returns the process that has a file of `default` open, and all acknowledged files."""
        for attempt in range(ATTEMPTS):
            self.end_holders()
            (default.path / f'open{attempt}').mkdir()
            (buffering.path / f'closed{attempt}').mkdir()
            sync_directory(buffering.path)
            writer = self.holder(default.path / f'open{attempt}/file')
            self.assertIsNone(writer.do('os.write(fd, b"buffered")'))
            tree = fill(buffering.path / f'closed{attempt}', directories=2, files=5)
            self.kvnode.kill()
            if default.has_unflushed() and buffering.has_unflushed():
                return writer, {f'open{attempt}/file': b'buffered',
                                **{f'closed{attempt}/{name}': data for name, data in tree.items()}}
            self.kvnode.start()
        raise AssertionError('the mounts never buffered their changes')

    def test_an_unmount_in_either_mode_saves_what_it_cannot_store(self):
        mounts = [self.sharing(name, f'{SHORT_LEASE},op_timeout=4,{mode}')
                  for name, mode in (('default', ''), ('buffering', 'writeback'))]
        writer, expected = self.kill_node_with_unflushed_changes(*mounts)
        with ThreadPoolExecutor() as threads:
            other = threads.submit(run_unmount, FUSEFS, 'unmount', mounts[1].path)
            self.assertIn(writer.do('os.close(fd)'), ('EIO', 'ETIMEDOUT'))
            said = [run_unmount(FUSEFS, 'unmount', mounts[0].path), other.result()]
        for mount, text in zip(mounts, said):
            self.assertIn(f'they are saved in {mount.rescue_directory}', text)
            self.assertEqual(mount.process.wait(READY_SECONDS), 1)
            mount.destroy()
        self.kvnode.start()
        fresh = self.sharing('fresh')
        for mount in mounts:
            self.recover(mount, fresh.path)
        found = files_of(fresh.path)
        self.assertEqual({name: found.get(f'{name}.rescued', found.get(name)) for name in expected},
                         expected)

    def test_a_file_whose_flush_hangs_is_saved_when_the_daemon_ends(self):
        mount = self.sharing('one', 'lease=2,op_timeout=1')
        writer = self.holder(mount.path / 'file')
        for _ in range(ATTEMPTS):
            self.kvnode.thaw()
            self.assertIsNone(writer.do('os.pwrite(fd, b"stored..", 0); os.fsync(fd)'))
            self.assertIsNone(writer.do('os.pwrite(fd, b"buffered", 0)'))
            self.kvnode.freeze()
            if mount.has_unflushed():
                break
        for _ in range(3):  # they outlast the lease, after which the mount keeps trying by itself
            self.assertIn(writer.do('os.fsync(fd)'), ('EIO', 'ETIMEDOUT'))
        mount.process.terminate()
        self.assertEqual(mount.process.wait(READY_SECONDS), 1)
        self.end_holders()
        mount.destroy()
        self.kvnode.thaw()
        self.recover(mount, self.sharing('fresh').path)
        self.assertEqual(self.stored('file.rescued'), b'buffered')


if __name__ == '__main__':
    main()
