# SPDX-License-Identifier: Apache-2.0
"""Which processes a mount fences after it has lost the lock of a lock file."""

from harness import main, sync_directory
from loss_harness import LossTest
from sharing_harness import OWN_PIDS

RUN = 'import subprocess; result = subprocess.call({}, stderr=subprocess.DEVNULL, {})'
# As `flock 9` in a shell: the process that takes the lock ends at once.
LOCK_IN_A_CHILD = RUN.format('["flock", str(fd)]', 'pass_fds=[fd]')
LOCK_IN_A_RUNNING_CHILD = (
    'from subprocess import PIPE, Popen; '
    'code = f"import fcntl; fcntl.flock({fd}, fcntl.LOCK_EX); print(flush=True); open(0).read()"; '
    'child = Popen([sys.executable, "-c", code], pass_fds=[fd], stdin=PIPE, stdout=PIPE); '
    'child.stdout.readline()')
LOCK_NEW = 'fd = os.open("{}", os.O_RDWR | os.O_CREAT); flock(fd, LOCK_EX)'
FORBID_INSPECTION = 'import ctypes; ctypes.CDLL(None).prctl(4, 0, 0, 0, 0)'  # PR_SET_DUMPABLE


class LockHolders(LossTest):
    def lose_lock(self, one, take):
        """A process on `one` runs `take` on the file `lock`. Another mount then takes the lock and
        writes the file `data`. Returns that process."""
        two = self.sharing('two')
        holder = self.holder(one.path / 'lock')
        self.assertFalse(holder.do(take))
        sync_directory(one.path)
        self.evict(one)
        self.take_lock_and_write(two)
        return holder

    def take_lock_and_write(self, two, lock='lock'):
        self.assertIsNone(self.holder(two.path / lock).do(
            f'flock(fd, LOCK_EX); put("{two.path}/data", "THEM"); flock(fd, LOCK_UN)'))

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
        (one.path / 'other').write_text('none')
        self.assertIsNone(self.holder(one.path / 'other').do(
            'import mmap; pages = mmap.mmap(fd, 0); pages[:] = b"mine"; pages.flush()'))
        self.assertEqual(self.stored('other'), b'mine')
        self.assert_unlock_ends_the_fence(one, holder)

    def test_a_process_whose_running_child_took_the_lock_is_fenced(self):
        one = self.victim()
        holder = self.lose_lock(one, LOCK_IN_A_RUNNING_CHILD)
        self.assert_fenced(one, holder)
        self.assert_unlock_ends_the_fence(one, holder)
        self.assertIsNone(holder.do('child.communicate()'))

    def pause_after_naming(self, take, lock='lock'):
        """`take` locks a new file that ends up with the name `lock`."""
        one, two = self.victim('lease=2'), self.sharing('two')
        holder = self.holder(one.path, 'os.O_RDONLY')
        self.assertIsNone(holder.do(f'os.chdir(path); {take}'))
        one.pause()
        (two.path / lock).parent.mkdir(exist_ok=True)
        self.take_lock_and_write(two, lock)
        one.resume()
        self.assert_fenced(one, holder)

    def test_a_lock_on_a_new_file_excludes_others_after_a_pause(self):
        self.pause_after_naming(LOCK_NEW.format('lock'))

    def test_a_lock_on_a_renamed_file_excludes_others_after_a_pause(self):
        self.pause_after_naming(LOCK_NEW.format('new') + '; os.rename("new", "lock")')

    def test_a_lock_on_a_linked_file_excludes_others_after_a_pause(self):
        self.pause_after_naming(LOCK_NEW.format('new') + '; os.link("new", "lock")')

    def test_a_lock_in_a_renamed_directory_excludes_others_after_a_pause(self):
        self.pause_after_naming(
            f'os.mkdir("new"); {LOCK_NEW.format("new/lock")}; os.rename("new", "job")', 'job/lock')

    def test_a_process_in_another_pid_namespace_is_fenced(self):
        one = self.confined('one', self.mode, OWN_PIDS)
        holder = self.lose_lock(one, 'flock(fd, LOCK_EX)')
        self.assert_fenced(one, holder)
        self.assert_unlock_ends_the_fence(one, holder)

    def test_a_process_whose_descriptors_cannot_be_inspected_is_fenced(self):
        one = self.confined('one', self.mode,
                            'setpriv --bounding-set=-sys_ptrace --inh-caps=-sys_ptrace')
        holder = self.lose_lock(one, f'{FORBID_INSPECTION}; {LOCK_IN_A_CHILD}')
        self.assert_fenced(one, holder)
        self.assert_unlock_ends_the_fence(one, holder)


class LockHoldersWriteback(LockHolders):
    mode = 'writeback'


if __name__ == '__main__':
    main()
