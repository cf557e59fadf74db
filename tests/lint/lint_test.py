#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
#
# The rules themselves are tested: each has an example that it finds and one that it leaves alone.
"""Tests of the lint rules."""

import pathlib
import tempfile
import unittest

import cpp
import edges
import exemptions
import mdoc
import sizes
import text
import tidy
import wire
from tree import File

MANUAL = r""".Sh OPTIONS
.It Fl h , -help
.Ss more
.It Fl o , -output Cm table | json
.It Cm volume Ns = Ns Ar NAME
.Sh EXIT STATUS
.It 0
.It 128 + N
"""
HELP = """Does it
Usage: tool [OPTIONS] PLACE

Positionals:
  PLACE TEXT REQUIRED         Where

Options:
  -o,--output TEXT:{table,json}=table
                              table or json
  --keep{false}               Keep it

Subcommands:
  go-on                       Go on

Exit status: 0 done, 128 + N ended by signal N.
"""
HEAD = '// SPDX-License-Identifier: Apache-2.0\n//\n// Says what it is.\n'


def lines_of(source):
    return {function.name: function.lines for function in cpp.functions(source)}


class Manual(unittest.TestCase):
    def test_a_page_is_read_by_its_lists(self):
        page = mdoc.Page(File('man/tool.1', MANUAL))
        self.assertEqual(page.flags('OPTIONS'), {'-h', '--help', '-o', '--output'})
        self.assertEqual(page.flags('OPTIONS', ''), {'-h', '--help'})
        self.assertEqual(page.names('OPTIONS'), {'volume'})
        self.assertEqual(page.statuses(), {'0', '128 + N'})

    def test_help_is_read_by_its_parts(self):
        said = mdoc.Help(HELP)
        self.assertEqual(said.flags, {'-o', '--output', '--keep'})
        self.assertEqual(said.positionals, {'PLACE'})
        self.assertEqual(said.subcommands, ['go-on'])
        self.assertEqual(said.statuses(), {'0', '128 + N'})


class Functions(unittest.TestCase):
    def test_counts_from_brace_to_brace(self):
        self.assertEqual(lines_of('int F(int a,\n      int b) {\n  return a;\n}\n'), {'F': 3})

    def test_finds_members_and_names_them(self):
        source = ('namespace a {\nclass B : public C<int()> {\n public:\n'
                  '  int D() const { return 1; }\n};\n}')
        self.assertEqual(lines_of(source), {'D': 1})
        self.assertEqual(lines_of('Status A::B::Do(int x) {\n}'), {'A::B::Do': 2})

    def test_constructor_with_braced_initializers(self):
        source = 'A::A(int x) noexcept : a_{x}, b_(2) {\n  Do();\n}\nint G() {\n}'
        self.assertEqual(lines_of(source), {'A::A': 3, 'G': 2})

    def test_initializers_are_not_functions(self):
        source = 'const int kA[] = {\n1, 2};\nFoo kB = Make({\n1});\nint c{Make(3)};\nint F() {}\n'
        self.assertEqual(lines_of(source), {'F': 1})

    def test_annotated_classes_are_scopes(self):
        source = 'class CAPABILITY("mutex") M {\n  void Lock() ACQUIRE() { a(); }\n};'
        self.assertEqual(lines_of(source), {'Lock': 1})

    def test_braces_in_literals_and_comments_do_not_count(self):
        source = 'int F() {  // {\n  return "{"[0] + \'{\' + R"({{)"[0];  /* { */\n}\nint G() {}'
        self.assertEqual(lines_of(source), {'F': 3, 'G': 1})

    def test_digit_separators_are_not_characters(self):
        self.assertEqual(lines_of("int F() { return 1'000'000; }\nint G() {}"), {'F': 1, 'G': 1})

    def test_gtest_cases_have_their_own_names(self):
        self.assertEqual(lines_of('TEST(Log, Opens) {\n}'), {'Log.Opens': 2})

    def test_trailing_return_types(self):
        self.assertEqual(lines_of('auto F() -> std::vector<int> {\n}'), {'F': 2})


def rules_hit(check, *files):
    return [finding.message for finding in check(list(files))]


class Edges(unittest.TestCase):
    def check(self, path, body, *others):
        return rules_hit(edges.check, File(path, body),
                         *(File(other, '') for other in others))

    def test_an_edge_that_is_not_in_the_table(self):
        hit = self.check('kvnode/store/a.cc', '#include "kvnode/log/log.h"\n')
        self.assertEqual(hit, ['kvnode/store may not include kvnode/log/log.h'])

    def test_edges_of_the_table_and_to_itself(self):
        body = '#include "kvnode/store/store.h"\n#include "kvnode/base/bytes.h"\n'
        self.assertEqual(self.check('kvnode/state/a.cc', body), [])

    def test_one_header_of_a_folder_is_not_the_folder(self):
        good = self.check('fusefs/ops/a.cc', '#include "kvnode/client/kv.h"\n',
                          'kvnode/client/kv.h')
        bad = self.check('fusefs/ops/a.cc', '#include "kvnode/client/embedded/embedded.h"\n')
        self.assertEqual((good, len(bad)), ([], 1))

    def test_libraries_have_their_places(self):
        self.assertEqual(len(self.check('fusefs/ops/a.cc', '#include <fuse_lowlevel.h>\n')), 1)
        self.assertEqual(self.check('fusefs/mount/a.cc', '#include <fuse_lowlevel.h>\n'), [])

    def test_lmdb_has_one_includer(self):
        hit = rules_hit(edges.check, File('kvnode/store/a.cc', '#include <lmdb.h>\n'),
                        File('kvnode/store/b.cc', '#include <lmdb.h>\n'))
        self.assertEqual(hit, ['kvnode/store/a.cc includes lmdb.h already'])

    def test_own_header_first(self):
        body = '#include <string>\n#include "kvnode/log/a.h"\n'
        self.assertEqual(len(self.check('kvnode/log/a.cc', body, 'kvnode/log/a.h')), 1)
        body = '#include "kvnode/log/a.h"\n#include <string>\n'
        self.assertEqual(self.check('kvnode/log/a.cc', body, 'kvnode/log/a.h'), [])

    def test_folders_that_include_each_other(self):
        hit = rules_hit(edges.check,
                        File('kvnode/state/a.cc', '#include "kvnode/store/s.h"\n'),
                        File('kvnode/store/b.cc', '#include "kvnode/state/c.h"\n'))
        self.assertIn('kvnode/state and kvnode/store include each other', hit)

    def test_a_cycle_through_subfolders(self):
        files = [File('kvnode/ctl/a/a.cc', '#include "kvnode/ctl/b/b.h"\n'),
                 File('kvnode/ctl/b/b.cc', '#include "kvnode/ctl/c.h"\n')]
        back = '#include "kvnode/ctl/a/a.h"\n'
        self.assertEqual(rules_hit(edges.check, *files, File('kvnode/ctl/main.cc', back)), [])
        hit = rules_hit(edges.check, *files, File('kvnode/ctl/c.cc', back))
        self.assertEqual(len(hit), 1)
        self.assertIn('kvnode/ctl/a -> kvnode/ctl/b', hit[0])


class Sizes(unittest.TestCase):
    def check(self, path, body):
        return rules_hit(sizes.check, File(path, body))

    def test_long_files_want_a_reason_and_very_long_ones_fail(self):
        self.assertEqual(self.check('a.cc', '\n' * 600), [])
        self.assertEqual(len(self.check('a.cc', '\n' * 601)), 1)
        self.assertEqual(self.check('a.cc', '// Why so long: a table.\n' + '\n' * 601), [])
        self.assertEqual(len(self.check('a.cc', '// Why so long: a table.\n' + '\n' * 1000)), 1)

    def test_functions(self):
        self.assertEqual(self.check('a.cc', 'void F() {' + '\n' * 69 + '}\n'), [])
        self.assertEqual(len(self.check('a.cc', 'void F() {' + '\n' * 70 + '}\n')), 1)
        self.assertEqual(len(self.check('a.py', 'def f():\n' + '  a = 1\n' * 70)), 1)

    def test_columns(self):
        self.assertEqual(self.check('a.cc', 'x' * 100), [])
        self.assertEqual(len(self.check('a.cc', 'x' * 101)), 1)


class Text(unittest.TestCase):
    def hits(self, path, body):
        files = [File(path, body), File(path.rpartition('/')[0] + '/README.md', '')]
        return rules_hit(text.check, *files)

    def test_a_good_file(self):
        self.assertEqual(self.hits('kvnode/log/a.cc', HEAD), [])

    def test_licence_and_head(self):
        self.assertEqual(len(self.hits('kvnode/log/a.cc', '//\n// What it is.\n')), 1)
        guarded = '#ifndef METARING_KVNODE_LOG_A_H_\n#define METARING_KVNODE_LOG_A_H_\n#endif\n'
        self.assertEqual(self.hits('kvnode/log/a.h', HEAD + guarded), [])
        licence = HEAD.splitlines()[0] + '\n'
        self.assertEqual(len(self.hits('kvnode/log/a.h', licence + guarded)), 1)

    def test_guard(self):
        good = HEAD + '#ifndef METARING_KVNODE_LOG_A_H_\n#define METARING_KVNODE_LOG_A_H_\n#endif\n'
        self.assertEqual(len(self.hits('kvnode/log/a.h', good.replace('_LOG', ''))), 1)

    def test_words_that_say_nothing(self):
        self.assertEqual(len(self.hits('kvnode/log/log_util.cc', HEAD)), 1)
        self.assertEqual(len(self.hits('kvnode/log/a.cc', HEAD + 'class LogManager {};\n')), 1)
        self.assertEqual(self.hits('kvnode/log/a.cc', HEAD + 'class Commonly {};\n'), [])

    def test_todo_with_a_date_and_a_reason(self):
        self.assertEqual(len(self.hits('kvnode/log/a.cc', HEAD + '// TODO: later\n')), 1)
        dated = HEAD + '// TODO(2026-11-21): when the kernel has it\n'
        self.assertEqual(self.hits('kvnode/log/a.cc', dated), [])

    def test_a_subfolder_is_described_by_its_parent(self):
        source = File('kvnode/ctl/data/a.cc', '')
        for body, findings in (('`data/` has it.', 0), ('Nothing.', 1)):
            hit = rules_hit(text.check_readmes, source, File('kvnode/ctl/README.md', body))
            self.assertEqual(len(hit), findings)

    def test_folders_with_code_have_a_readme(self):
        hit = rules_hit(text.check, File('kvnode/log/a.cc', HEAD))
        self.assertEqual(hit, ['kvnode/log has no README.md'])

    def test_links_lead_somewhere(self):
        readme = File('kvnode/README.md', 'See [the log](log/README.md) and [x](gone.md).\n')
        hit = rules_hit(text.check, readme, File('kvnode/log/README.md', ''))
        self.assertEqual(hit, ['the link to gone.md leads nowhere'])

    def test_links_to_sections_name_a_heading(self):
        page = File('docs/a.md', '## A node\'s disk\n[x](#a-nodes-disk) [y](../README.md#gone)\n')
        hit = rules_hit(text.check_section_links, page, File('README.md', '# Here\n'))
        self.assertEqual(hit, ['README.md has no section #gone'])

    def test_quickstart_builds_what_the_readme_runs(self):
        readme = File('README.md', 'kvnode is a daemon.\n\n    kvctl get\n    import metaring\n')
        script = File('packaging/quickstart.sh', 'cmake --build --target kvctl fusefs\n')
        self.assertEqual(rules_hit(text.check_quickstart, readme, script),
                         ['README.md uses python_client, which is not built here'])


class Wire(unittest.TestCase):
    RELEASED = (
        'const i32 PROTOCOL_VERSION = 1\n'
        'enum Kind {\n  PUT = 1,\n  ADD = 2,\n}\n'
        'struct A {\n  1: optional i64 version\n  2: optional string key\n}\n'
        'exception E {\n  1: optional string message\n}\n'
        'service S {\n  A get(1: A request) throws (1: E error)\n}\n')

    def hits(self, *replaced):
        """What the rule says when each pair's first text has become its second."""
        now = self.RELEASED
        for before, after in replaced:
            self.assertIn(before, now)
            now = now.replace(before, after)
        return rules_hit(wire.check, File('thrift/released/s.thrift', self.RELEASED),
                         File('thrift/s.thrift', now))

    def test_what_is_the_same_or_only_more(self):
        self.assertEqual(self.hits(), [])
        more = [('2: optional string key', '2: optional string key\n  3: optional A next'),
                ('ADD = 2,', 'ADD = 2,\n  MAX = 3,'),
                ('service S {', 'struct B {\n}\nservice S {\n  B ping(1: B request)'),
                ('PROTOCOL_VERSION = 1', 'PROTOCOL_VERSION = 2')]
        self.assertEqual(self.hits(*more), [])
        self.assertEqual(self.hits(('struct A', '// Nothing is required here.\nstruct A')), [])

    def test_a_field_that_is_gone_or_another(self):
        for before, after in (('  2: optional string key\n', ''),
                              ('1: optional i64 version', '1: optional i32 version'),
                              ('2: optional string key', '3: optional string key'),
                              ('1: optional i64 version', '1: required i64 version'),
                              ('2: optional string key',
                               '2: optional string key\n  3: required bool b'),
                              ('i64 version', 'i64 revision'),
                              ('i64 version', 'i64 version = 7')):
            self.assertNotEqual(self.hits((before, after)), [], after)

    def test_a_value_method_or_file_that_is_gone_or_another(self):
        for before, after in (('  ADD = 2,\n', ''), ('PUT = 1', 'PUT = 3'),
                              ('PUT = 1,\n  ADD = 2', 'ADD = 1,\n  PUT = 2'),
                              ('A get(', 'A fetch('), ('(1: A request)', '(2: A request)'),
                              (' throws (1: E error)', '')):
            self.assertNotEqual(self.hits((before, after)), [], after)
        gone = rules_hit(wire.check, File('thrift/released/s.thrift', self.RELEASED))
        self.assertEqual(gone, ['thrift/s.thrift was released and is gone'])

    def test_required_before_any_release(self):
        hit = rules_hit(wire.check, File('thrift/s.thrift', 'struct A {\n  1: required i64 a\n}\n'))
        self.assertEqual(len(hit), 1)

    def test_what_does_not_compile(self):
        self.assertEqual(len(self.hits(('struct A {', 'struct A [['))), 1)


class TidyExemptions(unittest.TestCase):
    def kept(self, path, check):
        finding = (f'{path}:3:1: error: bad [{check},-warnings-as-errors]\n'
                   '    3 | code\n/old.h:1:1: note: here\n')
        other = '/old.cc:9:1: error: unknown type [clang-diagnostic-error]\n'
        left = exemptions.remaining(other + finding + other, '/new.cc'.__eq__,
                                    lambda path, line: (path, line) == ('/edited.cc', 3))
        self.assertIn(left, (other + finding + other, other + other))
        return finding in left

    def test_cover_only_newer_checks_in_older_files(self):
        self.assertFalse(self.kept('/old.cc', 'bugprone-empty-catch'))
        self.assertTrue(self.kept('/build/../new.cc', 'bugprone-empty-catch'))
        self.assertTrue(self.kept('/old.cc', 'bugprone-use-after-move'))

    def test_an_extended_check_covers_the_new_lines_of_older_files(self):
        self.assertFalse(self.kept('/old.cc', 'performance-unnecessary-value-param'))
        self.assertTrue(self.kept('/edited.cc', 'performance-unnecessary-value-param'))
        self.assertFalse(self.kept('/edited.cc', 'bugprone-empty-catch'))


class TidyFingerprints(unittest.TestCase):
    def fingerprint(self, header, *flags):
        with tempfile.TemporaryDirectory() as directory:
            pathlib.Path(directory, 'a.h').write_text(header)
            pathlib.Path(directory, 'a.cc').write_text('#include "a.h"\n')
            return tidy.fingerprint(['clang++-22', *flags, 'a.cc', '-M'], directory)

    def test_do_not_depend_on_the_directory(self):
        self.assertEqual(self.fingerprint('int a;\n'), self.fingerprint('int a;\n'))

    def test_change_with_all_that_has_findings(self):
        before = self.fingerprint('int a;\n')
        self.assertNotEqual(self.fingerprint('int b;\n'), before)
        self.assertNotEqual(self.fingerprint('int a;\n#define UNUSED(x) x + 1\n'), before)
        self.assertNotEqual(self.fingerprint('int a;  // NOLINT\n'), before)
        self.assertNotEqual(self.fingerprint('int a;\n', '-DNDEBUG'), before)

    def test_none_without_a_source_to_look_at(self):
        self.assertIsNone(self.fingerprint('#include "gone.h"\n'))


if __name__ == '__main__':
    unittest.main()
