# SPDX-License-Identifier: Apache-2.0
"""Which processes a mount fences after it has lost the lock of a lock file."""

import shlex

from harness import FUSEFS, IS_ROOT, main, sync_directory
from loss_harness import LossTest
from sharing_harness import SharingMount

RUN = 'import subprocess; result = subprocess.call({}, stderr=subprocess.DEVNULL, {})'
# As `flock 9` in a shell: the process that takes the lock ends at once.
LOCK_IN_A_CHILD = RUN.format('["flock", str(fd)]', 'pass_fds=[fd]')


class LockHolders(LossTest):
    def lose_lock(self, one, take):
        """A process on `one` runs `take` on the file `lock`. Another mount then takes the lock and
        writes the file `data`. Returns that process."""
        two = self.sharing('two')
        holder = self.holder(one.path / 'lock')
        self.assertFalse(holder.do(take))
        sync_directory(one.path)
        self.evict(one)
        self.assertIsNone(self.holder(two.path / 'lock').do(
            f'flock(fd, LOCK_EX); put("{two.path}/data", "THEM"); flock(fd, LOCK_UN)'))
        return holder

    def assert_fenced(self, one, holder):
        data = str(one.path / 'data')
        self.assertEqual(holder.do(f'put({data!r}, "mine")'), 'EIO')
        # The child does not inherit the descriptor.
        self.assertEqual(holder.do(RUN.format(['rm', data], 'close_fds=True')), 1)
        self.assertEqual(self.stored('data'), b'THEM')

    def assert_unlock_ends_the_fence(self, one, holder):
        self.assertEqual(holder.do('flock(fd, LOCK_UN)'), 'EIO')
        self.assertIsNone(holder.do(f'flock(fd, LOCK_EX); put("{one.path}/data", "next")'))
        sync_directory(one.path)
        self.assertEqual(self.stored('data'), b'next')

    def test_a_process_whose_child_took_the_lock_is_fenced(self):
        one = self.victim()
        holder = self.lose_lock(one, LOCK_IN_A_CHILD)
        self.assert_fenced(one, holder)
        (one.path / 'other').write_text('unrelated')
        self.assert_unlock_ends_the_fence(one, holder)

    def test_a_process_that_only_has_the_lock_file_open_goes_on(self):
        one = self.victim()
        bystander = self.holder(one.path / 'lock')
        holder = self.lose_lock(one, 'flock(fd, LOCK_EX)')
        self.assert_fenced(one, holder)
        self.assertIsNone(bystander.do(f'put("{one.path}/other", "unrelated")'))
        self.assert_unlock_ends_the_fence(one, holder)

    def test_a_process_in_another_pid_namespace_is_fenced(self):
        if not IS_ROOT:
            self.skipTest('a PID namespace needs root')
        one = SharingMount(self, self.kvnode, 'one', self.mode)
        one.program = self.directory / 'fusefs-in-namespace'
        one.program.write_text('#!/bin/sh\nexec unshare --pid --fork --kill-child '
                               f'{shlex.quote(str(FUSEFS))} "$@"\n')
        one.program.chmod(0o755)
        # LeakSanitizer needs the /proc of its own namespace.
        one.environment = {'LSAN_OPTIONS': 'detect_leaks=0'}
        holder = self.lose_lock(one.start(), 'flock(fd, LOCK_EX)')
        self.assert_fenced(one, holder)
        self.assert_unlock_ends_the_fence(one, holder)


class LockHoldersWriteback(LockHolders):
    mode = 'writeback'


if __name__ == '__main__':
    main()
