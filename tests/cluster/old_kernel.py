# SPDX-License-Identifier: Apache-2.0
#
# Debian 12 runs Linux 6.1, whose FUSE cannot expire entries or map direct I/O handles. The mount
# has separate code for both, which a newer build machine never runs. Debian's user-mode-linux
# is that kernel as an ordinary process. The guest sees the host's files read-only, and has its own
# /tmp and only a loopback network.
"""Runs the multi-mount tests, or another command, on the kernel of Debian's user-mode-linux.

usage: old_kernel.py [COMMAND...]
Exit status 77: that kernel is not installed or does not boot on this machine.
"""

import ctypes
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile

SKIPPED = 77
SECONDS_MAX = 3500
HERE = pathlib.Path(__file__).resolve()
# Files test_mount_NAME.py, with their cases if not all. System calls are slow in the guest.
TESTS = {
    'coherence': [], 'moves': [], 'model': [], 'size_races': [], 'extras': [], 'locks': [],
    'upgrade': [], 'restart': [],
    'growth': [], 'readonly': [], 'rescue': ['-k', 'mapped_pages'],
    'mapped_losses': ['-k', 'MappedLosses.'], 'lock_holders': ['-k', 'whose_child'],
    'writers': ['-k', 'test_append_handles', '-k', 'test_appends_in_turns'],
}
# In the guest: a directory of the host that holds the job and receives the result.
SHARED = pathlib.Path('/run/job')
INIT = '''#!/bin/sh -e
export PATH=/usr/sbin:/usr/bin
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t tmpfs tmpfs /run
mkdir {shared} /dev/shm
mount -t hostfs -o {directory} hostfs {shared}
mount -t tmpfs tmpfs /dev/shm
ln -s /proc/self/fd /dev/fd
ip link set lo up
exec {python} -B {program} --guest
'''


def guest():
    """The guest's first process."""
    try:
        job = json.loads((SHARED / 'job').read_text())
        with open(f'/usr/lib/uml/modules/{os.uname().release}/kernel/fs/fuse/fuse.ko', 'rb') as ko:
            image = ko.read()
        if ctypes.CDLL(None).init_module(image, ctypes.c_ulong(len(image)), b'') != 0:
            return
        os.chmod('/dev/fuse', 0o666)
        (SHARED / 'booted').touch()
        print(f'Linux {os.uname().release}', flush=True)
        environment = dict(job['environment'], TMPDIR='/dev/shm', METARING_TEST_DIR='/dev/shm')
        statuses = [subprocess.run(command, cwd=job['cwd'], env=environment, check=False).returncode
                    for command in job['commands']]
        if not any(statuses):
            (SHARED / 'passed').touch()
    finally:
        pathlib.Path('/proc/sysrq-trigger').write_text('o', encoding='ascii')
        signal.pause()


def host(commands):
    if not shutil.which('linux.uml'):
        print('skipped: user-mode-linux is not installed')
        return SKIPPED
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with tempfile.TemporaryDirectory(prefix='metaring-kernel-') as name:
        directory = pathlib.Path(name)
        job = {'commands': commands, 'cwd': os.getcwd(), 'environment': dict(os.environ)}
        (directory / 'job').write_text(json.dumps(job))
        init = directory / 'init'
        init.write_text(INIT.format(shared=SHARED, directory=directory, python=sys.executable,
                                    program=HERE))
        init.chmod(0o755)
        # The guest's processes are the host's too, in the kernel's process group.
        with subprocess.Popen(['linux.uml', 'mem=3G', f'uml_dir={directory}', 'rootfstype=hostfs',
                               'rootflags=/', 'ro', 'quiet', 'con=null', 'con0=null,fd:1',
                               f'init={init}'], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, start_new_session=True) as kernel:
            signal.signal(signal.SIGALRM, signal.default_int_handler)
            signal.alarm(SECONDS_MAX)
            try:
                for line in kernel.stdout:
                    print(line.decode(errors='replace').rstrip(), flush=True)
            finally:
                os.killpg(kernel.pid, signal.SIGKILL)
        if not (directory / 'booted').exists():
            print('skipped: user-mode-linux does not boot on this machine')
            return SKIPPED
        return 0 if (directory / 'passed').exists() else 1


def main(arguments):
    if arguments == ['--guest']:
        return guest()
    tests = [[sys.executable, '-B', str(HERE.with_name(f'test_mount_{name}.py')), *cases]
             for name, cases in TESTS.items()]
    return host([arguments] if arguments else tests)


if __name__ == '__main__':
    sys.exit(main(sys.argv[1:]))
