#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests of what counts as changed, and of the sources that clang-tidy gets for it."""

import pathlib
import shutil
import subprocess
import tempfile
import unittest

import changes
import tidy_changed
from tree import File, read_tree


def header(folder, includes, body='int Answer();'):
    guard = f'METARING_{folder.upper()}_A_H_'
    lines = [f'#ifndef {guard}', f'#define {guard}', *(f'#include "{name}"' for name in includes)]
    return '\n'.join(lines + [body, f'#endif  // {guard}\n'])


class Changes(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.write('old/a.h', header('old', ['old/b.h', 'old/c.h']))
        self.write('old/tool.py', 'print("a script")\n')
        self.git('init')
        self.git('add', '.')
        self.git('-c', 'user.name=test', '-c', 'user.email=test@localhost', 'commit', '-m', 'base')

    def git(self, *arguments):
        subprocess.run(['git', *arguments], cwd=self.root, check=True, capture_output=True)

    def write(self, path, text):
        (self.root / path).parent.mkdir(exist_ok=True)
        (self.root / path).write_text(text)

    def changed(self, baseline='HEAD', **options):
        files = changes.changed_code(self.root, read_tree(self.root), baseline=baseline, **options)
        return [file.path for file in files]

    def test_a_moved_file_is_unchanged(self):
        self.git('mv', 'old', 'new')
        self.write('new/a.h', header('new', ['a/c.h', 'new/b.h']))
        self.assertEqual(self.changed(), [])
        self.assertEqual(self.changed(with_includes=True), [])

    def test_a_removed_include_counts_only_on_request(self):
        self.write('old/a.h', header('old', ['old/b.h']))
        self.assertEqual(self.changed(), [])
        self.assertEqual(self.changed(with_includes=True), ['old/a.h'])

    def test_edited_and_untracked_files_are_changed(self):
        self.write('old/a.h', header('old', ['old/b.h', 'old/c.h'], 'long Answer();'))
        self.write('old/a.cc', 'int x;\n')
        self.assertEqual(self.changed(), ['old/a.cc', 'old/a.h'])

    def test_changed_lines_are_those_that_were_added_or_edited(self):
        self.write('old/a.h', header('old', ['old/c.h', 'old/d.h'], 'long Answer();\nint x;'))
        self.write('old/tool.py', 'print("edited")\n')
        self.assertEqual(changes.changed_lines(self.root, 'old/a.h', 'HEAD'), {4, 5, 6})
        self.assertEqual(changes.changed_lines(self.root, 'old/tool.py', 'HEAD'), {1})
        self.assertEqual(changes.changed_lines(self.root, 'old/a.h', '0123456'), set())

    def test_a_renamed_file_is_not_added(self):
        self.git('mv', 'old', 'new')
        self.write('new/fresh.py', 'pass\n')
        added = changes.added(self.root, read_tree(self.root), 'HEAD')
        self.assertEqual([file.path for file in added], ['new/fresh.py'])

    def test_without_the_baseline_everything_is_changed(self):
        self.assertEqual(self.changed('0123456'), ['old/a.h'])
        self.assertIsNone(changes.added(self.root, read_tree(self.root), '0123456'))
        shutil.rmtree(self.root / '.git')
        self.assertEqual(self.changed('0123456'), ['old/a.h'])


class SourcesToCheck(unittest.TestCase):
    FILES = [File('a.h', '#include "inline.h"\n'), File('a.cc', '#include "a.h"\n'),
             File('b.cc', '#include "a.h"\n'), File('c.cc', ''), File('inline.h', '')]

    def chosen(self, *changed):
        return tidy_changed.sources_to_check(set(changed), {'a.cc', 'b.cc', 'c.cc'}, self.FILES)

    def test_a_header_is_checked_with_its_own_source(self):
        self.assertEqual(self.chosen('a.h', 'c.cc'), {'a.cc', 'c.cc'})

    def test_a_header_without_a_source_is_checked_with_one_user(self):
        self.assertEqual(self.chosen('inline.h'), {'a.cc'})
        self.assertEqual(self.chosen('inline.h', 'b.cc'), {'b.cc'})


if __name__ == '__main__':
    unittest.main()
