# SPDX-License-Identifier: Apache-2.0
"""kill -9 of a mount with -o writeback: the volume keeps everything before the last barrier, and a
prefix of the rest.

The seed, METARING_SEED, selects the work and how far it gets.
Each program runs alone, because any fsync is a barrier for the whole mount.
"""

import contextlib
import io
import os
import random
import socket
import sqlite3
import subprocess
import sys
import tarfile
import time

from harness import ClusterTest, main, needs, run, started, sync_directory
from manifest import Model, actual_tree, choose, describe, perform, write_content
from rounds import rounds
from test_mount_coherence import Sharing

SEED = int(os.environ.get('METARING_SEED', 1))
CASES = 10  # five programs on two kinds of volume
GIT = ('git -c user.name=A -c user.email=a@example.org -c core.fsync=none -c gc.auto=0 '
       '-c commit.gpgsign=false')

# Each program prints the number of a step when it is done, and "barrier" after one.
COMMITS = f'''
{GIT} init -q --template= -b main .
for ((step = 0; ; step++)); do
  mkdir -p "d$((step % 3))"
  seq "$step" "$((step * 300))" > "d$((step % 3))/f$((step % 5))"
  {GIT} add .
  {GIT} commit -q -m "$step"
  echo "$step"
  if ((step % 4 == 0)); then sync .; echo barrier; fi
done
'''
TRANSACTIONS = '''
import itertools, sqlite3, sys
database = sqlite3.connect('app.db', isolation_level=None)
database.executescript(f"""pragma journal_mode = {sys.argv[1]}; pragma synchronous = extra;
    create table log(step, padding); create table total(count); insert into total values(0)""")
for step in itertools.count():
    database.executescript(f"""begin; insert into log values({step}, randomblob(9000));
        update total set count = count + 1; commit""")
    print(step, 'barrier', sep='\\n', flush=True)
'''
REPLACEMENTS = '''
import itertools, os
for step in itertools.count():
    with open('next', 'wb', buffering=0) as file:
        file.write(b'%08d' % step * (1 + step % 7 * 1500))
        if step % 2:
            os.rename('next', 'current')
    if step % 2 == 0:
        os.rename('next', 'current')
    print(step, flush=True)
    if step == 0:
        os.fsync(os.open('.', os.O_DIRECTORY))
        print('barrier', flush=True)
'''


def archive_of(members):
    """`members` maps names to content, or to None for a directory."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode='w', format=tarfile.GNU_FORMAT) as archive:
        for name, content in members.items():
            info = tarfile.TarInfo(name)
            info.mtime, info.mode, info.size = 1000, 0o750, len(content or b'')
            info.type = tarfile.DIRTYPE if content is None else tarfile.REGTYPE
            archive.addfile(info, io.BytesIO(content or b''))
    return buffer.getvalue()


def random_members(chance, top, count):
    members, directories = {top: None}, [top]
    for number in range(count):
        name = f'{chance.choice(directories)}/{number}'
        if chance.randrange(8) == 0:
            directories.append(name)
            members[name] = None
        else:
            members[name] = chance.randbytes(chance.choice((0, 50, 50, 3000, 3000, 80_000)))
    return members


class Crashes:
    """For a test case that has `victim` and `after_kill`."""

    def rounds(self):
        """Yields a new directory that is on disk, and the round's random numbers."""
        self.mounted_volume = mount = self.victim()
        for number in rounds(1, share=1 / CASES):
            seed = SEED + number
            print(f'METARING_SEED={seed}', flush=True)
            # A small buffer makes batches leave more often.
            self.next_options = mount.options + (',writeback_size=1M' if seed % 2 else '')
            (mount.path / str(seed)).mkdir()
            sync_directory(mount.path)
            yield mount.path / str(seed), random.Random(f'{seed} {self.id()}')

    def crash(self, program=None):
        """Returns the rest of the program's output."""
        mount = self.mounted_volume
        mount.process.kill()
        rest = []
        if program:
            program.kill()
            program.wait()
            # The output ends when its children have ended too. None may outlive the dead mount.
            rest = program.stdout.readlines() if program.stdout else []
        mount.kill()
        self.after_kill(mount)
        mount.check()
        mount.start(self.next_options)
        return rest

    def crash_program(self, directory, chance, steps, *command):
        """Returns the last step before a barrier that has returned."""
        with started(*command, cwd=directory, text=True, stdout=subprocess.PIPE,
                     stderr=subprocess.STDOUT) as program, program.stdout:
            lines, last = [], f'{chance.randrange(*steps)}\n'
            while last not in lines[-1:]:
                lines.append(program.stdout.readline())
                self.assertTrue(lines[-1], f'the program has failed: {"".join(lines[-20:])}')
            # The time decides only the moment of the crash. Batches leave once per second.
            time.sleep(chance.uniform(0, 1.3))
            lines += self.crash(program)
        return max(int(step) for step, line in zip(lines, lines[1:]) if line == 'barrier\n')

    def test_tar(self):
        for directory, chance in self.rounds():
            first, second = (random_members(chance, top, count)
                             for top, count in (('first', 20), ('second', 150)))
            subprocess.run(['tar', '-x'], input=archive_of(first), cwd=directory, check=True)
            sync_directory(directory)
            archive = archive_of(second)
            pause, end = sorted(chance.randrange(len(archive)) for _ in range(2))
            with started('tar', '-x', cwd=directory, stdin=subprocess.PIPE, bufsize=0,
                         stderr=subprocess.DEVNULL) as tar, tar.stdin:
                tar.stdin.write(archive[:pause])
                time.sleep(chance.uniform(0.7, 1.1))  # so that a batch leaves in the middle
                tar.stdin.write(archive[pause:end])
                self.crash(tar)
            self.assert_prefix(directory, first | second, len(first))

    def assert_prefix(self, directory, members, durable):
        found = {str(path.relative_to(directory)) for path in directory.rglob('*')}
        print(f'{len(found) - durable} entries were stored after the barrier', flush=True)
        self.assertGreaterEqual(len(found), durable)
        names = list(members)[:len(found)]
        self.assertEqual(found, set(names))
        for number, name in enumerate(names, 1):
            path = directory / name
            if members[name] is None:
                self.assertTrue(path.is_dir(), name)
            elif number == len(names) and number > durable:
                self.assertTrue(members[name].startswith(path.read_bytes()), name)
            else:
                self.assertEqual(path.read_bytes(), members[name], name)
                self.assertEqual(path.stat().st_mtime, 1000, name)

    @needs('git')
    def test_git(self):
        for directory, chance in self.rounds():
            durable = self.crash_program(directory, chance, (1, 5), 'bash', '-ec', COMMITS)
            run('git', '-C', directory, 'fsck', '--strict', '--no-dangling')
            run('git', '-C', directory, 'ls-files', '--stage')
            steps = run('git', '-C', directory, 'log', '--reverse', '--format=%s').split()
            self.assertEqual(steps, [str(step) for step in range(len(steps))])
            self.assertGreater(len(steps), durable)

    def test_sqlite(self):
        for directory, chance in self.rounds():
            durable = self.crash_program(directory, chance, (1, 10), sys.executable, '-c',
                                         TRANSACTIONS, chance.choice(('delete', 'truncate', 'wal')))
            with contextlib.closing(sqlite3.connect(directory / 'app.db')) as database:
                self.assertEqual(database.execute('pragma integrity_check').fetchall(), [('ok',)])
                steps = [step for step, in database.execute('select step from log')]
                self.assertEqual(database.execute('select * from total').fetchone(), (len(steps),))
            self.assertIn(steps, [list(range(durable + more)) for more in (1, 2)])

    def test_a_replaced_file_is_old_or_new(self):
        for directory, chance in self.rounds():
            self.crash_program(directory, chance, (1, 50), sys.executable, '-c', REPLACEMENTS)
            content = (directory / 'current').read_bytes()
            self.assertRegex(content[:8], b'[0-9]{8}')
            self.assertEqual(content, content[:8] * (1 + int(content[:8]) % 7 * 1500))

    def test_random_changes(self):
        for directory, chance in self.rounds():
            model, count = Model(), chance.randrange(100, 200)
            barrier, pause = sorted(chance.sample(range(count), 2))
            allowed = [describe(model)]
            for step in range(count):
                while (change := choose(model, chance)) is None:
                    pass
                if change['do'] == 'write':
                    write_content(directory / change['path'], change['content'], sync=False)
                    model.apply({'do': 'truncate', 'path': change['path'], 'size': 0})
                    allowed.append(describe(model))
                else:
                    perform(directory, change)
                model.apply(change)
                allowed.append(describe(model))
                if step == barrier:
                    sync_directory(directory)
                    del allowed[:-1]
                if step == pause:
                    time.sleep(chance.uniform(0.7, 1.1))
            self.crash()
            self.assertTrue(actual_tree(directory) in allowed, 'the tree is no prefix of the work')


class Embedded(Crashes, ClusterTest):
    def victim(self):
        return self.mount('writeback')

    def after_kill(self, mount):
        pass


class OnNode(Crashes, Sharing):
    def victim(self):
        return self.mounted(options='writeback')

    def after_kill(self, mount):
        """Saves the wait for its lease."""
        self.kvctl('volume', 'evict', 'vol', f'{socket.gethostname()}:{mount.path}')


if __name__ == '__main__':
    main()
