# SPDX-License-Identifier: Apache-2.0
#
# A machine for a test: a real systemd as process 1 over a clean Debian, on a host of a Network. All
# that is mounted is so in namespaces of its own: nothing of it is seen here, and all is gone when
# its process is.
"""Debian machines that boot."""

import os
import pathlib
import platform
import subprocess

from harness import COMMAND_SECONDS, READY_SECONDS, run, wait_until

# A namespace begins with copies of all mounts, and what is mounted in a copy does not end: mounts
# of other tests are not to wait for this one.
_LET_GO = ('umount --internal-only --no-mtab --lazy --all '
           '--types fuse.fusefs,fuse.metaring,fuse.nullfs 2>/dev/null || true')
# $1: the clean root, $2: a directory for what this machine writes, $3: a name for its cgroup, $4: a
# directory that all machines have at /mnt. Without a cgroup of its own its services would be in
# those of others that have the same names.
_PREPARE = """set -e
%s
mount -t cgroup2 cgroup $2/root
mkdir -p $2/root/$3
echo $$ >$2/root/$3/cgroup.procs
umount $2/root
rm -rf --one-file-system $2/work  # what a volatile overlay leaves keeps it from being used again
mkdir $2/work
mount -t overlay -o lowerdir=$1,upperdir=$2/upper,workdir=$2/work,volatile overlay $2/root
mount --bind $4 $2/root/mnt
exec unshare --mount --pid --uts --ipc --cgroup --fork --kill-child bash -c "$BOOT" boot $2/root
""" % _LET_GO
_BOOT = """set -e
cd $1
mount -t proc proc proc
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup sys/fs/cgroup
mount -t tmpfs tmpfs run
mount -t tmpfs tmpfs tmp
mount -t tmpfs -o mode=755 tmpfs dev
mkdir dev/pts dev/shm
mount -t devpts -o newinstance,ptmxmode=0666 devpts dev/pts
mount -t tmpfs tmpfs dev/shm
for device in null zero full random urandom tty fuse; do
  cp -a /dev/$device dev/
  chmod 666 dev/$device
done
ln -s pts/ptmx dev/ptmx
ln -s /proc/self/fd dev/fd
mkdir .old
pivot_root . .old
umount -l /.old
rmdir /.old
mount --make-rshared /  # as systemd does outside containers, so that unmounts reach its services
exec env -i container=metaring PATH=/usr/sbin:/usr/bin /lib/systemd/systemd --log-target=console
"""


def make_root(directory, packages):
    """A clean Debian of this machine's release, for which the packages were built.

    `packages` are installed in it. They come over the network that this process was
    started in, which it may have left for one of its own. What is mounted for that is mounted in a
    namespace. It may take minutes: the time limit is that of the whole test."""
    suite = platform.freedesktop_os_release()['VERSION_CODENAME']
    done = subprocess.run(
        ['unshare', '--mount', '--propagation', 'private', '--',
         'sh', '-c', f'{_LET_GO}; exec "$@"', 'sh',
         'nsenter', f'--net=/proc/{os.getppid()}/ns/net', '--',
         'mmdebstrap', '--quiet', '--variant=minbase', '--dpkgopt=force-unsafe-io',
         '--include=' + ','.join(packages), suite, directory,
         'http://deb.debian.org/debian'], capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise AssertionError(f'mmdebstrap ended with {done.returncode}:\n{done.stderr}')


class Machine:
    """`root`: what all machines begin with. `place`: of this one, where its changes are. `shared`:
    a directory that it has at /mnt."""

    def __init__(self, test, root, name, host, shared):
        self.name, self.host = name, host
        self._place = test.directory / name
        self.log = self._place / 'console.log'
        self._arguments = [root, self._place, f'metaring-{os.getpid()}-{name}', shared]
        self._process, self._within = None, []
        for folder in ('upper/etc', 'root'):
            (self._place / folder).mkdir(parents=True)
        (self._place / 'upper/etc/hostname').write_text(f'{name}\n')
        test.addCleanup(self._leave_no_cgroup)
        test.addCleanup(self.power_off)

    def boot(self):
        with open(self.log, 'ab') as log:
            self._process = subprocess.Popen(  # pylint: disable=consider-using-with
                [*self.host.within, 'unshare', '--mount', '--propagation', 'private', 'bash', '-c',
                 _PREPARE, 'prepare', *self._arguments], stdin=subprocess.DEVNULL, stdout=log,
                stderr=log, env={**os.environ, 'BOOT': _BOOT})
        wait_until(lambda: self._process.poll() is not None or self._is_up(), f'{self.name} is up')
        if self._process.poll() is not None:
            raise AssertionError(f'{self.name} did not boot:\n{self.log.read_text()}')
        return self

    def _is_up(self):
        first = self._first()
        self._within = ['nsenter', f'--target={first}', '--all', '--'] if first else ['false']
        said = run(*self._within, 'systemctl', 'is-system-running', status=None)
        return said.strip() in ('running', 'degraded')

    def run(self, script, status=0):
        """As root types it at home, line by line; a line that fails ends it."""
        return run(*self._within, 'env', '-i', 'HOME=/root', 'LC_ALL=C.UTF-8',
                   'PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin', 'bash', '-ec',
                   f'cd\n{script}', status=status)

    def power_off(self):
        """As by its switch. All that ran there is gone then."""
        if self._process:
            first = self._first()
            self._process.kill()
            self._process.wait(timeout=READY_SECONDS)
            self._process = None
            wait_until(lambda: not first or self._is_over(first), f'{self.name} is off')

    def _first(self):
        """What is process 1 there, once it has booted."""
        process = self._process.pid
        try:
            children = pathlib.Path(f'/proc/{process}/task/{process}/children').read_text()
        except FileNotFoundError:
            return None
        return next(iter(children.split()), None)

    @staticmethod
    def _is_over(process):
        """Process 1 of a machine ends as the last."""
        try:
            stat = pathlib.Path(f'/proc/{process}/stat').read_text()
        except (FileNotFoundError, ProcessLookupError):
            return True
        return stat.rpartition(') ')[2].startswith('Z')

    def _leave_no_cgroup(self):
        cgroup = f'/mnt/{self._arguments[2]}'
        script = f'mount -t cgroup2 cgroup /mnt && find {cgroup} -depth -type d -delete'
        subprocess.run(['unshare', '--mount', '--propagation', 'private', 'sh', '-c', script],
                       check=False, timeout=COMMAND_SECONDS, stderr=subprocess.DEVNULL)
