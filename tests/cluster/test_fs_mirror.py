# SPDX-License-Identifier: Apache-2.0
"""An import with --delete and --exclude follows its source as rsync does."""

import contextlib
import itertools
import json
import os
import pathlib
import random
import resource
import shutil
import stat
import types

from files_harness import FilesTest
from harness import IS_ROOT, main, run
from node_harness import KVCTL
from tree import differences, picture

import metaring
from metaring.import_links import HardLinks
from metaring.local_tree import Local

SEED = int(os.environ.get('METARING_SEED', '1'))
ROUNDS = 25
# Root then obeys file permissions.
WITHOUT_OVERRIDE = ['setpriv', '--bounding-set=-dac_override,-dac_read_search'] if IS_ROOT else []
RSYNC = ('rsync', '-aHX', '--delete', '--modify-window=-1')
PATTERNS = (
    '*.o', 'a', 'a/', '/a', '/a/', 'a/b', '/a/b', 'b/*', '/*/b', '*/b', 'a/**', 'a/***', '**/b',
    '/**/b', 'a**c', '**', '*', '*/', '?', '[ab]', '[!ab]', '[^a-b]*', '[[:digit:]]*', '[]x]',
    r'\*', r'x\y', r'x\\y*', 'a?b', 'a[/]b', '- b', '/', 'b/c/', ('+ a/', '+ b', '*'), ('a', '!'))


class Changer:
    """Changes a tree at random. Content that differs has another mtime."""

    def __init__(self, top, rng):
        self.top, self.rng, self.numbers = top, rng, itertools.count(1)

    def any_existing(self, kind):
        found = [path for path in sorted(self.top.rglob('*')) if kind(path.lstat().st_mode)]
        return self.rng.choice(found) if found else self.top / 'missing'

    def any_name(self):
        folder = self.any_existing(stat.S_ISDIR) if self.rng.random() < 0.6 else self.top
        return folder / self.rng.choice(['a', 'b', 'c', 'd', 'e.o', 'cache'])

    def free_name(self):
        path = self.any_name()
        if path.is_dir() and not path.is_symlink():
            shutil.rmtree(path)
        path.unlink(missing_ok=True)
        return path

    def write(self, path):
        number = next(self.numbers)
        path.write_bytes(b'%d.' % number * self.rng.choice([0, 1, 1, 900, 120_000]))
        os.utime(path, (number, number))

    def split(self, path):
        shutil.copy2(path, self.top / 'copy')
        (self.top / 'copy').chmod(self.rng.choice([0o600, path.stat().st_mode]))
        (self.top / 'copy').rename(path)

    def change(self):
        file = self.any_existing(stat.S_ISREG)
        outside = self.top.with_name(f'outside-{next(self.numbers)}')
        changes = (
            lambda: self.write(self.free_name()), lambda: self.write(file),
            lambda: self.free_name().mkdir(), lambda: self.any_name().mkdir(), self.free_name,
            lambda: self.free_name().symlink_to(f'target-{next(self.numbers)}'),
            lambda: os.mkfifo(self.free_name()), lambda: os.link(file, self.free_name()),
            lambda: os.link(file, self.any_name()), lambda: os.link(file, outside),
            lambda: self.split(file), lambda: file.chmod(self.rng.choice([0o600, 0o755])),
            lambda: self.any_existing(bool).rename(self.free_name()),
            lambda: os.setxattr(file, f'user.source-{next(self.numbers)}', b'value'))
        with contextlib.suppress(OSError):  # an earlier step may have removed what it needs
            self.rng.choice(changes)()


def comparable(tree):
    """Without xattrs, which an import never removes."""
    return {path: fields | {'xattrs': None} for path, fields in tree.items()}


class ByKvctl(FilesTest):
    def setUp(self):
        super().setUp()
        self.source = self.directory / 'source'
        self.source.mkdir()

    def load(self, path='/copy', *, exclude=(), prefix=(), **flags):
        """The summary, with `changes` and the `problems` as one text."""
        options = [f'--{name.replace("_", "-")}' for name, is_set in flags.items() if is_set]
        options += [f'--exclude={pattern}' for pattern in exclude]
        options += [f'--{flag}={file}' for flag, file in self.certificates().items()]
        said = run(*prefix, KVCTL, 'fs', 'import', self.name, self.source, path, '-o', 'json',
                   *options, '-e', self.cluster.endpoints, status=None)
        lines = [json.loads(line) for line in said.splitlines() if line.startswith('{')]
        if not lines:
            raise metaring.InvalidArgument(said)
        changes = [(each['change'], each['path'].replace(r'\x5c', '\\')) for each in lines[:-1]]
        return types.SimpleNamespace(**lines[-1], problems=said, changes=changes)

    def write(self, *paths):
        for path in paths:
            (self.source / path).parent.mkdir(parents=True, exist_ok=True)
            (self.source / path).write_text(path)

    def paths(self, top='/copy'):
        return sorted(each.path[len(top) + 1:] for each in self.volume.find(top, mindepth=1))

    def inodes(self):
        return {each.path: each.stat.ino for each in self.volume.find('/copy', attributes=True)}

    def load_as_predicted(self, exclude=(), delete=True):
        before = self.inodes()
        dry = self.load(delete=delete, exclude=exclude, dry_run=True)
        real = self.load(delete=delete, exclude=exclude)
        after = self.inodes()
        self.assertEqual((dry.errors, real.errors), (0, 0), dry.problems + real.problems)
        for name in ('created', 'updated', 'unchanged', 'deleted'):
            self.assertEqual(getattr(dry, name), getattr(real, name), f'{name} with seed {SEED}')
        if real.changes:  # kvctl only counts real ones
            self.assertCountEqual(dry.changes, real.changes)
        replaced = {path for path, _ in before.items() ^ after.items()}
        self.assertLessEqual(replaced, {path for _, path in dry.changes})

    def test_a_dry_run_predicts_names_that_are_linked_at_random(self):
        rng = random.Random(SEED)
        names = [f'{folder}/{number}' for folder in 'abc' for number in range(8)]
        for folder in 'abc':
            (self.source / folder).mkdir()
            with open(self.source / folder / 'ends-a-batch', 'wb') as file:
                file.truncate(4 << 20)
        self.load()
        for _ in range(ROUNDS):
            for path in (self.source / name for name in rng.sample(names, 10)):
                if path.is_dir():
                    path.rmdir()
                path.unlink(missing_ok=True)
                files = [self.source / name for name in names if (self.source / name).is_file()]
                draw = rng.random()
                if draw < 0.55 and files:
                    os.link(rng.choice(files), path)
                elif draw < 0.85:
                    path.write_text(rng.choice(['', 'same']))
                    os.utime(path, (1, 1))
                elif draw < 0.9:
                    path.mkdir()
            self.load_as_predicted(delete=rng.random() < 0.7)

    def test_a_dry_run_does_not_look_through_a_link_that_becomes_a_directory(self):
        for top, link, folder in (('p', 'a', 'b'), ('q', 'b', 'a')):
            self.write(f'{top}/{folder}/f')
            os.link(self.source / top / folder / 'f', self.source / top / folder / 'g')
            (self.source / top / link).symlink_to(folder)
        self.load()
        for link in ('p/a', 'q/b'):
            (self.source / link).unlink()
            self.write(f'{link}/f')
            os.link(self.source / link / 'f', self.source / link / 'g')
        self.load_as_predicted()

    def test_a_name_of_a_hard_link_becomes_a_tree(self):
        self.write('a')
        os.link(self.source / 'a', self.source / 'b')
        self.load()
        (self.source / 'b').unlink()
        self.write('b/c/d/e')
        self.load_as_predicted()
        self.assertEqual(self.paths(), ['a', 'b', 'b/c', 'b/c/d', 'b/c/d/e'])

    def test_more_files_are_deleted_than_are_removed_at_once(self):
        self.write('d/kept.o', *(f'{folder}/{number}' for folder in '.d' for number in range(300)))
        for number in range(20):
            os.link(self.source / 'd/0', self.source / f'd/link-{number}')
        self.load()
        shutil.rmtree(self.source)
        self.source.mkdir()
        self.load_as_predicted(['*.o'])
        self.assertEqual(self.paths(), ['d', 'd/kept.o'])

    def test_a_changing_tree_is_copied_as_by_rsync_and_tags_survive(self):
        rng = random.Random(SEED)
        changer = Changer(self.source, rng)
        copy, exclude = self.mounted().path / 'copy', ['*.o', 'cache/']
        self.volume.mkdir('/copy')
        tags = {}  # by path
        for number in range(ROUNDS):
            for _ in range(12 if number else 60):
                changer.change()
            self.load_as_predicted(exclude)
            mirror = self.directory / f'mirror-{number}'
            run(*RSYNC, *(f'--exclude={each}' for each in exclude), f'{self.source}/', mirror)
            expected, found = picture(mirror), picture(copy)
            self.assertEqual(differences(comparable(expected), comparable(found)), [],
                             f'round {number} with METARING_SEED={SEED}')
            files = [path for path in found if stat.S_ISREG(int(found[path]['mode'], 8))]
            tags = {path: tags.get(path, {}) for path in files}
            for path in files:
                self.assertLessEqual((expected[path]['xattrs'] | tags[path]).items(),
                                     found[path]['xattrs'].items(), path)
            for path in rng.sample(files, len(files) // 3):
                tags[path][f'user.tag-{number}'] = b'kept'
                self.volume.set_xattr(f'/copy/{path}', f'user.tag-{number}', b'kept')
            again = self.load(delete=True, exclude=exclude, dry_run=True)
            self.assertEqual((again.changes, again.unchanged), ([], len(found) + 1))

    def test_patterns_exclude_and_protect_what_rsync_does(self):
        self.write('a/b/c/x', 'a/c', 'a/x.o', 'b/a', 'b/b', 'c/a/b', 'a.c', '1st', '*', 'x\\y', ']')
        self.load()
        (self.directory / 'empty').mkdir()
        for patterns in (each if isinstance(each, tuple) else (each,) for each in PATTERNS):
            with self.subTest(patterns):
                options = [f'--exclude={each}' for each in patterns]
                mirror = self.directory / 'mirror'
                shutil.rmtree(mirror, ignore_errors=True)
                run(*RSYNC, *options, f'{self.source}/', mirror)
                made = self.load('/new', exclude=patterns, dry_run=True).changes
                self.assertCountEqual([path[5:] for _, path in made], ['', *picture(mirror)])
                run(*RSYNC, f'{self.source}/', mirror)
                run(*RSYNC, *options, f'{self.directory}/empty/', mirror)
                with self.importing(self.directory / 'empty'):
                    gone = self.load(exclude=patterns, delete=True, dry_run=True).changes
                deleted = {path[6:] for change, path in gone if change == 'delete'}
                self.assertCountEqual(set(self.paths()) - deleted, picture(mirror))
        for pattern in ('[ab', '*\\'):
            self.assertRaisesRegex(metaring.InvalidArgument, 'invalid exclude pattern', self.load,
                                   '/new', exclude=[pattern])
        self.assertFalse(self.volume.exists('/new'))

    @contextlib.contextmanager
    def importing(self, source):
        before, self.source = self.source, source
        yield
        self.source = before

    def test_a_dry_run_changes_nothing_and_says_what_the_import_then_does(self):
        self.write('same', 'changed', 'mode', 'gone/deep/file', 'becomes-file/file')
        self.load()
        before = list(self.volume.find('/', attributes=True))
        for name in ('gone', 'becomes-file'):
            shutil.rmtree(self.source / name)
        self.write('new/file', 'becomes-file')
        (self.source / 'changed').write_text('longer than before')
        (self.source / 'mode').chmod(0o600)
        dry = self.load(delete=True, dry_run=True)
        self.assertCountEqual(self.volume.find('/', attributes=True), before)
        self.assertCountEqual([f'{change} {path[5:]}' for change, path in dry.changes], [
            'update ', 'update /changed', 'update /mode', 'create /new', 'create /new/file',
            'create /becomes-file', 'delete /becomes-file', 'delete /becomes-file/file',
            'delete /gone', 'delete /gone/deep', 'delete /gone/deep/file'])
        real = self.load(delete=True)
        for name in ('created', 'updated', 'unchanged', 'deleted', 'errors'):
            self.assertEqual(getattr(dry, name), getattr(real, name), name)
        self.assertEqual(self.volume.stat('/copy').mtime_ns, self.source.stat().st_mtime_ns)

    def load_unprivileged(self, **options):
        return self.load(prefix=WITHOUT_OVERRIDE, **options)

    def test_a_dry_run_knows_that_an_excluded_file_keeps_its_directory_in_the_way(self):
        self.write('name/kept.o', 'name/gone')
        self.load()
        shutil.rmtree(self.source / 'name')
        self.write('name')
        for dry_run in (True, False):
            result = self.load(delete=True, exclude=['*.o'], dry_run=dry_run)
            self.assertEqual((result.created, result.deleted, result.errors), (0, 1, 1))

    def test_nothing_is_deleted_below_a_directory_that_cannot_be_read(self):
        self.write('gone', *(f'{mode}/{name}' for mode in ('000', '111', '444')
                             for name in ('kept', 'gone')))
        self.load()
        for path in list(self.source.rglob('gone')):
            path.unlink()
        for mode in ('000', '111', '444'):
            (self.source / mode).chmod(int(mode, 8))
            self.addCleanup((self.source / mode).chmod, 0o700)
        before = self.paths()
        self.assertGreaterEqual(self.load_unprivileged(delete=True).errors, 3)
        self.assertEqual(self.paths(), [path for path in before if path != 'gone'])

    def test_a_catalog_run_deletes_no_content(self):
        self.name += 'c'
        self.kvctl('volume', 'create', self.name, '--catalog')
        self.volume = self.client.volume(self.name)
        self.write('old/listed')
        self.load(metadata_only=True)
        self.volume.write_text('/copy/old/notes', 'only here')
        shutil.rmtree(self.source / 'old')
        self.assertIn('only copy', self.load(metadata_only=True, delete=True).problems)
        self.assertEqual(self.paths(), ['old', 'old/notes'])

    def test_names_that_swap_their_partners_are_linked_anew(self):
        self.write('a')
        shutil.copy2(self.source / 'a', self.source / 'c')
        for partners in (('ab', 'cd'), ('ad', 'cb')):
            for first, second in partners:
                (self.source / second).unlink(missing_ok=True)
                os.link(self.source / first, self.source / second)
            self.load()
        inos = [self.volume.stat(f'/copy/{name}').ino for name in 'adcb']
        self.assertEqual([inos.index(each) for each in inos], [0, 0, 2, 2])

    def test_a_tag_that_a_new_link_cannot_keep_is_reported(self):
        self.write('a', 'b')
        self.load()
        for name in 'ab':
            self.volume.set_xattr(f'/copy/{name}', 'user.tag', name)
        (self.source / 'b').unlink()
        os.link(self.source / 'a', self.source / 'b')
        for dry_run in (True, False):
            self.assertIn('cannot take its xattr user.tag', self.load(dry_run=dry_run).problems)

    def test_the_import_does_not_copy_or_delete_itself_through_a_mount(self):
        self.volume.makedirs('/copy/inner')
        self.volume.write_text('/other', 'copied')
        with self.importing(self.directory / 'holder'):
            self.source.mkdir()
            mount = self.mounted(path=self.source / 'mount')
            self.assertIn('this is the destination', self.load(exclude=['mount.*']).problems)
        self.assertEqual(self.paths(), ['inner', 'mount', 'mount/other'])
        with self.importing(mount.path / 'copy/inner'):
            self.assertRaisesRegex(metaring.InvalidArgument, 'inside', self.load, delete=True)

    def test_a_mount_of_a_subdirectory_of_the_destination_is_not_deleted(self):
        self.volume.makedirs('/copy/inner')
        self.volume.write_text('/copy/inner/file', 'kept')
        self.name, volume = f'{self.name}/copy/inner', self.name
        mount = self.mounted(path=self.source / 'mount')
        self.name = volume
        for source in (self.source, mount.path):
            with self.importing(source):
                self.assertRaisesRegex(metaring.InvalidArgument, 'inside', self.load, delete=True)
        self.assertEqual(self.paths(), ['inner', 'inner/file'])
        self.mounts.remove(mount)
        mount.end()

    def test_cached_attributes_do_not_hide_that_the_source_would_be_deleted(self):
        self.volume.makedirs('/copy/inner')
        mount = self.mounted('delegation=off,attr_timeout=60,entry_timeout=60')
        with self.importing(mount.path / 'copy/inner'):
            self.source.stat()
            self.volume.write_text('/copy/inner/file', 'kept')
            self.assertRaisesRegex(metaring.InvalidArgument, 'inside', self.load, delete=True)
        self.assertEqual(self.paths(), ['inner', 'inner/file'])

    def test_the_source_does_not_overwrite_itself(self):
        self.volume.makedirs('/copy/p/p')
        self.volume.write_text('/copy/p/file', 'outer')
        self.volume.write_text('/copy/p/p/file', 'inner!')
        with self.importing(self.mounted().path / 'copy/p'):
            self.assertRaisesRegex(metaring.InvalidArgument, 'overwrite', self.load)
            self.load(exclude=['p'])
        self.assertEqual(self.volume.read_text('/copy/file'), 'outer')

    def test_an_empty_pattern_does_not_swallow_the_next_option(self):
        self.volume.makedirs('/copy/kept')
        self.load(delete=True, exclude=['', 'kept'])
        self.assertEqual(self.paths(), ['kept'])

    def test_renamed_directories_fit_into_a_quota_that_has_no_room_for_both(self):
        self.name += 'q'
        self.kvctl('volume', 'create', self.name, '--max-inodes', 10)
        self.volume = self.client.volume(self.name)
        for number in range(6):
            (self.source / f'old{number}').mkdir()
        self.load()
        for number in range(6):
            (self.source / f'old{number}').rename(self.source / f'new{number}')
        self.assertEqual(self.load(delete=True).errors, 0)
        self.assertEqual(self.paths(), [f'new{number}' for number in range(6)])

    def test_a_tree_deeper_than_the_descriptor_limit_is_copied_and_deleted(self):
        depth = 300
        for level in range(1, depth):
            pathlib.Path(self.source, *'d' * level).mkdir()
            if level % 50 == 0:
                self.write('d/' * level + 'before', 'd/' * level + 'after')
        limits = resource.getrlimit(resource.RLIMIT_NOFILE)
        self.addCleanup(resource.setrlimit, resource.RLIMIT_NOFILE, limits)
        resource.setrlimit(resource.RLIMIT_NOFILE, (200, limits[1]))
        self.assertEqual(self.load().errors, 0)
        self.assertEqual(len(self.paths()), depth - 1 + 10)
        (self.source / 'd').rename(self.directory / 'moved')
        self.assertEqual(self.load(delete=True).deleted, depth - 1 + 10)


class ByPython(ByKvctl):
    def load(self, path='/copy', **options):
        changes, problems = [], []
        summary = self.volume.import_tree(
            self.source, path, on_change=lambda *change: changes.append(change),
            on_error=lambda *problem: problems.append(problem), **options)
        return types.SimpleNamespace(**vars(summary), changes=changes, problems=str(problems))

    def test_a_name_is_not_linked_to_the_old_file_of_a_first_name_that_vanishes(self):
        self.write('a', 'b')
        self.load()
        (self.source / 'a').write_text('new')
        (self.source / 'b').unlink()
        os.link(self.source / 'a', self.source / 'b')
        first, second = os.listdir(self.source)
        result = self.load(on_progress=lambda _: (self.source / first).unlink(missing_ok=True))
        self.assertEqual((self.volume.read_text(f'/copy/{second}'), result.errors), (second, 1))

    def test_a_link_does_not_stay_old_silently_when_its_first_name_vanishes(self):
        self.write('a')
        os.link(self.source / 'a', self.source / 'b')
        self.load()
        (self.source / 'a').write_text('new')
        first = self.source / os.listdir(self.source)[0]
        self.assertEqual(self.load(on_progress=lambda _: first.unlink(missing_ok=True)).errors, 1)

    def test_a_source_that_is_moved_meanwhile_is_an_error(self):
        self.write('file')
        with self.assertRaisesRegex(OSError, 'moved'):
            self.load(on_progress=lambda _: self.source.exists()
                      and self.source.rename(self.directory / 'rotated'))

    def test_a_catalog_run_deletes_no_content_that_is_written_meanwhile(self):
        def fill_the_other(_, path):
            for name in self.volume.listdir('/copy/old') if '/old/' in path else ():
                self.volume.write_text(f'/copy/old/{name}', 'only here')
        self.kvctl('volume', 'create', f'{self.name}c', '--catalog')
        self.volume = self.client.volume(f'{self.name}c')
        self.volume.makedirs('/copy/old')
        self.volume.touch('/copy/old/a')
        self.volume.link('/copy/old/a', '/copy/old/b')  # so that they go one after the other
        summary = self.volume.import_tree(self.source, '/copy', metadata_only=True, delete=True,
                                          on_change=fill_the_other, on_error=print)
        self.assertEqual((summary.deleted, summary.errors), (1, 1))

    def test_nothing_is_deleted_through_a_link_that_replaces_a_directory(self):
        def replace_the_other(change, path):
            if change == 'delete' and not self.volume.exists(f'{top}-moved'):
                other = f'{top}/d/b' if '/a/' in path else f'{top}/d/a'
                self.volume.rename(other, f'{top}-moved')
                self.volume.symlink('/outside', other)
        for top in ('/vanished', '/emptied'):
            for path in (f'{top}/d/a', f'{top}/d/b', '/outside'):
                self.volume.makedirs(path, exist_ok=True)
                self.volume.touch(f'{path}/f')
            with self.subTest(top):
                summary = self.volume.import_tree(self.source, top, delete=True,
                                                  on_change=replace_the_other, on_error=print)
                self.assertEqual((self.volume.listdir('/outside'), summary.errors), (['f'], 1))
            self.write('d/a/new', 'd/b/new')

    def test_a_new_file_with_the_inode_number_of_a_deleted_one_is_no_link_to_it(self):
        def listed(path, mtime):
            status = types.SimpleNamespace(st_dev=1, st_ino=7, st_nlink=3, st_mode=stat.S_IFREG,
                                           st_size=1, st_mtime_ns=mtime)
            return Local(types.SimpleNamespace(path=path, link_to=None), status)
        links = HardLinks(None, b'/')
        entries = [listed(b'deleted', 1), listed(b'new', 2), listed(b'link', 2)]
        for each in entries:
            links.note(each)
        self.assertEqual([each.entry.link_to for each in entries], [None, None, b'new'])

    def load_unprivileged(self, **options):
        if not IS_ROOT:
            return self.load(**options)
        self.directory.chmod(0o755)
        os.seteuid(65534)
        try:
            return self.load(**options)
        finally:
            os.seteuid(0)


class ByLibrary(FilesTest):
    def test_it_mirrors_and_has_the_newer_tests_of_find(self):
        source = self.directory / 'source'
        # Each but the first fails one test.
        for path in ('in/file', 'in/other', 'out/file', 'in/file-older', 'in/file-mode',
                     'in/file-size', 'in/deep/file', 'in/file.o', 'reference'):
            (source / path).parent.mkdir(parents=True, exist_ok=True)
            (source / path).write_text('text' if path.endswith('size') else '')
            (source / path).chmod(0o600 if path.endswith('mode') else 0o700)
        for path in ('in/file-older', 'reference'):
            os.utime(source / path, (0, int(source.stat().st_mtime) - 60))
        self.volume.makedirs('/copy/gone')
        self.volume.touch('/copy/kept.o')
        config = self.directory / 'client.toml'
        settings = {'endpoints': self.cluster.endpoints.split(','), **self.certificates()}
        config.write_text(''.join(f'{name} = {each!r}\n' for name, each in settings.items()))
        said = run(pathlib.Path(KVCTL).with_name('mirror_driver'), config, self.name, source)
        self.assertEqual(said.splitlines(), ['delete /copy/gone'] * 2 + ['/copy/in/file'])


if __name__ == '__main__':
    main()
