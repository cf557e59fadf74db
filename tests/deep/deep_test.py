# SPDX-License-Identifier: Apache-2.0
"""The runner of the deep checks: it shares the time, and no failure or skip goes unreported."""

import collections
import heapq
import json
import pathlib
import random
import re
import select
import signal
import sys
import tempfile
import unittest
from unittest import mock

import output
import report
from execution import Execution
from history import History
from jobs import Job, Kind, Run, parse_jobs
from parts import SUITES, Suite
from schedule import Schedule
from unfinished import unfinished
from verdict import KnownFailure, judge, read_known_failures

UNITTEST = '''
import sys, unittest
class Cases(unittest.TestCase):
    def test_lost(self):
        """With a description."""
        raise OSError(5, 'Input/output error')
    def test_wrong(self):
        with self.subTest(number=3):
            self.assertEqual('old', 'new')
    @unittest.skip('zsh is not installed')
    def test_zsh(self):
        """Completion."""
    def test_good(self):
        with self.subTest(shell='fish'):
            self.skipTest('no fish')
        print('noise', file=sys.stderr)
        self.skipTest('no root')
unittest.main(verbosity=2)
'''
GTEST = '''[ RUN      ] Disk.Fills
a_test.cc:7: Skipped
needs root
[  SKIPPED ] Disk.Fills (0 ms)
[  FAILED  ] All/Plant.IsFound/One, where GetParam() = One (3 ms)
[==========] 12 tests from 2 test suites ran. (9 ms total)
[  FAILED  ] 1 test, listed below:
[  FAILED  ] All/Plant.IsFound/One, where GetParam() = One
'''
DAEMONIZE = '''
import os, signal
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
ready, says_ready = os.pipe()
if os.fork():
    os.read(ready, 1)
    os._exit(0)
os.setsid()
os.write(says_ready, b'.')
'''
SANITIZED_DAEMON = '''
import os, re
path = re.search('log_path=([^:]*)', os.environ['TSAN_OPTIONS']).group(1)
open(path + '.17', 'w').write('WARNING\\nSUMMARY: ThreadSanitizer: data race a.cc:1 in F\\n')
'''


def suite(title, minutes=1, is_sampled=False):
    return Suite(title, title, 'release', minutes, lambda job: True, is_sampled)


def jobs(prefix, count, kind=Kind.FIXED, slots=1):
    return [Job('release', f'{prefix}{number}', kind, slots=slots) for number in range(count)]


class InDirectory(unittest.TestCase):
    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))


class Sharing(InDirectory):
    def play(self, suites, seconds, seed=1, slots=4, fails=(), fixed_seconds=40):
        """The runs and the total time, in virtual time."""
        history = History(self.directory / 'history.json')
        schedule = Schedule(suites, seconds, slots, seed, history)
        now, running, runs = 0, [], []
        while True:
            while run := schedule.start(seconds - now):
                took = run.seconds if run.job.is_timed else fixed_seconds
                heapq.heappush(running, (now + took, len(runs), took, run))
                runs.append(run)
                self.assertLessEqual(sum(min(each[3].job.slots, slots) for each in running), slots)
            if not running:
                return runs, now
            now, _, took, run = heapq.heappop(running)
            schedule.end(run, took, run.job.test in fails)
            history.record(run.job, took, passed=run.job.test not in fails)

    def test_every_timed_job_runs_beside_more_tests_than_fit(self):
        suites = {suite('real', 4, is_sampled=True): jobs('real', 500),
                  suite('fuzz', 1): jobs('fuzz', 16, Kind.FUZZER, slots=2),
                  suite('mixed', 1): jobs('mixed', 1, Kind.MIXED, slots=2)}
        for seed in range(5):
            runs, seconds = self.play(suites, 3600, seed)
            counts = collections.Counter(run.job.kind for run in runs)
            self.assertEqual(len({run.job for run in runs if run.job.is_timed}), 17)
            self.assertAlmostEqual(counts[Kind.FIXED] * 40, 4 * 3600 * 4 / 6, delta=1200)
            self.assertAlmostEqual(seconds, 3600, delta=60)

    def test_so_it_does_if_long_and_wide_jobs_leave_slots_empty(self):
        suites = {suite('real', 16, is_sampled=True): jobs('real', 200),
                  suite('unit', 22): jobs('unit', 100, slots=3),
                  suite('fuzz', 5): jobs('fuzz', 18, Kind.FUZZER, slots=2),
                  suite('sim', 5): jobs('sim', 13, Kind.SIMULATOR, slots=2)}
        runs, _ = self.play(suites, 3600, fixed_seconds=200)
        self.assertEqual(len({run.job for run in runs if run.job.is_timed}), 31)

    def test_spare_time_repeats_timed_jobs_with_new_seeds(self):
        suites = {suite('unit', 5): jobs('unit', 2), suite('sim'): jobs('sim', 3, Kind.SIMULATOR)}
        runs, seconds = self.play(suites, 600)
        self.assertEqual(sum(run.job.kind == Kind.FIXED for run in runs), 2)
        self.assertEqual(len({run.seed for run in runs}), len(runs))
        self.assertAlmostEqual(seconds, 600, delta=3)

    def test_the_next_run_starts_with_what_failed_and_what_did_not_run(self):
        suites = {suite('real', is_sampled=True): jobs('real', 12)}
        everything = {job.test for job in jobs('real', 12)}
        first = [run.job.test for run in self.play(suites, 100, fails=everything)[0]]
        self.assertEqual(len(first), 8)
        second = [run.job.test for run in self.play(suites, 100, seed=2)[0]]
        self.assertCountEqual(second, first)
        third = [run.job.test for run in self.play(suites, 100, seed=3)[0]]
        self.assertEqual(set(third[:4]), everything - set(first))

    def test_a_job_that_hung_runs_first_next_time_even_if_it_passed_later(self):
        hung, other = jobs('real', 2)
        history = History(self.directory / 'history.json')
        history.record(hung, 1200, passed=False)
        self.assertLessEqual(history.seconds(hung), 100)
        history.record(hung, 40, passed=True)
        self.assertEqual(self.play({suite('real'): [other, hung]}, 100)[0][0].job, hung)

    def test_a_timed_job_that_failed_is_not_repeated(self):
        suites = {suite('sim'): jobs('sim', 2, Kind.SIMULATOR), suite('a', 9): jobs('a', 1)}
        runs, _ = self.play(suites, 600, slots=1, fails=['sim0'])
        counts = collections.Counter(run.job.test for run in runs)
        self.assertEqual(counts['sim0'], 1)
        self.assertGreater(counts['sim1'], 1)

    def test_a_job_that_is_wider_than_the_machine_runs_alone(self):
        self.assertEqual(len(self.play({suite('wide'): jobs('wide', 2, slots=8)}, 100)[0]), 2)

    def test_a_damaged_history_is_ignored(self):
        for text in ('', '[1]', '{"release/a0": 3}', '{"release/a0": [null, "x"]}', '\0',
                     '{"release/a0": [1, NaN]}', '{"release/a0": [1, 1e999]}'):
            (self.directory / 'history.json').write_text(text)
            self.assertEqual(len(self.play({suite('a'): jobs('a', 1)}, 100)[0]), 1)

    def test_two_runs_at_once_keep_each_others_entries(self):
        path, (first, second) = self.directory / 'history.json', jobs('a', 2)
        one, other = History(path), History(path)
        one.record(first, 5, passed=True)
        other.record(second, 7, passed=True)
        self.assertEqual([History(path).seconds(job) for job in (first, second)], [5, 7])

    def test_the_default_is_an_hour(self):
        self.assertEqual(sum(each.minutes for each in SUITES), 60)


class Verdicts(InDirectory):
    def verdict(self, program, known=(), **job):
        job = Job('tsan', 'cluster_x', command=(sys.executable, '-c', program), **job)
        ending = Execution(Run(job, 7, 1), self.directory / 'run').wait()
        return judge(ending, [KnownFailure('A fault.', re.compile(name), re.compile(finding))
                              for name, finding in known])

    def test_failed_and_skipped_cases_are_named(self):
        verdict = self.verdict(UNITTEST)
        self.assertEqual(verdict.findings, [
            'ERROR: test_lost (__main__.Cases.test_lost): OSError: [Errno 5] Input/output error',
            "FAIL: test_wrong (__main__.Cases.test_wrong) (number=3): "
            "AssertionError: 'old' != 'new'"])
        self.assertEqual(verdict.skips, ['test_good: no fish', 'test_good: no root',
                                         'test_zsh: zsh is not installed'])
        self.assertEqual(output.amounts(verdict.ending.output), {'cases': 4})

    def test_a_known_failure_does_not_hide_another(self):
        lost, wrong = ('.*/cluster_x', 'test_lost.*Errno 5'), ('.*', 'test_wrong')
        self.assertEqual(self.verdict(UNITTEST, [lost]).word, 'FAILED')
        self.assertEqual(self.verdict(UNITTEST, [('asan/.*', 'test_lost'), wrong]).word, 'FAILED')
        self.assertEqual(self.verdict(UNITTEST, [lost, wrong]).word, 'known failure')
        crash = 'print("FINDING: lost"); raise SystemExit(3)'
        self.assertEqual(self.verdict(crash, [('.*', '')]).findings,
                         ['exit status 3: FINDING: lost'])

    def test_a_sanitizer_report_fails_a_test_that_exits_with_0(self):
        self.assertEqual(self.verdict(SANITIZED_DAEMON, [('.*', '')]).findings,
                         ['ThreadSanitizer: data race a.cc:1 in F'])

    def test_a_daemon_that_outlives_the_job_is_awaited(self):
        def wake_and_wait(pidfds, *others, wait=select.select):
            signal.pidfd_send_signal(pidfds[0], signal.SIGUSR1)
            return wait(pidfds, *others)
        with mock.patch('select.select', wake_and_wait):
            late = self.verdict(DAEMONIZE + 'signal.sigwait([signal.SIGUSR1])' + SANITIZED_DAEMON)
        self.assertEqual(late.findings, ['ThreadSanitizer: data race a.cc:1 in F'])
        with mock.patch('execution.CLEANUP_SECONDS', 0.1):
            stray = self.verdict(DAEMONIZE + 'signal.pause()')
        self.assertRegex(stray.findings[0], '^it left a process running: ')

    def test_a_silent_failure_and_a_hang_fail(self):
        self.assertEqual(self.verdict('raise SystemExit(1)').findings, ['exit status 1: '])
        self.assertEqual(self.verdict('raise SystemExit(77)').word, 'FAILED')
        hang = self.verdict('import signal; signal.pause()', hang_seconds=0.1)
        self.assertRegex(hang.findings[0], '^stopped after')

    def test_a_job_that_has_run_nothing_fails(self):
        for line in 'Ran 0 tests in 0s', '[==========] 0 tests from 0 test suites ran.':
            self.assertEqual(self.verdict(f'print({line!r})').word, 'FAILED')
        self.assertEqual(self.verdict('pass', kind=Kind.FUZZER).word, 'FAILED')
        self.assertEqual(self.verdict('print("Ran 1 test in 0s")').word, 'passed')

    def test_a_repeat_keeps_the_logs_of_the_failure(self):
        failed = self.verdict('print("lost"); raise SystemExit(1)')
        self.verdict('pass')
        self.assertEqual((failed.ending.directory / 'output').read_text(), 'lost\n')

    def test_the_summary_says_what_was_left_out_and_how_to_repeat(self):
        failed = self.verdict('import os; print("seed " + os.environ["METARING_SEED"] + ": lost\\n'
                              '  alone: simulate keys 7"); raise SystemExit(1)')
        skipped = self.verdict('print("no kernel"); raise SystemExit(77)', skip_status=77)
        suites = {suite('real'): [failed.ending.run.job, Job('tsan', 'cluster_y')]}
        known = [KnownFailure('A fault.', re.compile(''), re.compile(''))]
        text = '\n'.join(report.summary(suites, [failed, skipped], known))
        for line in ('real: 1 of 2 tests', 'real: cluster_y', 'tsan/cluster_x: no kernel',
                     '0 A fault.', 'seed 7: lost', 'alone:  simulate keys 7',
                     'repeat: packaging/test.sh deep --job tsan/cluster_x --seed 7\n',
                     'deep: 0 passed, 1 failed, 1 skipped'):
            self.assertIn(line, text)

    def test_no_known_failure_excuses_everything(self):
        for known in read_known_failures():
            self.assertIsNone(known.finding.search('FINDING: FAIL: ERROR: x'), known.fault)


class Parsing(unittest.TestCase):
    def test_googletest(self):
        self.assertEqual(output.failures(GTEST), ['[  FAILED  ] All/Plant.IsFound/One'])
        self.assertEqual(output.skips(GTEST), ['a_test.cc:7: needs root'])
        self.assertEqual(output.amounts(GTEST), {'cases': 12})

    def test_the_seed_that_crashed_the_simulator_is_named(self):
        begun = 'running simulate keys 4\nrunning simulate keys 5\n'
        self.assertEqual(output.reproducers(begun + 'CHECK failed\n'), ['simulate keys 5'])
        self.assertEqual(output.reproducers(begun + '0 of 2 seeds failed\n'), [])

    def test_each_kind_of_test_gets_its_seed_and_time(self):
        def test(name, labels, environment=''):
            properties = {'LABELS': labels, 'WORKING_DIRECTORY': '.', 'ENVIRONMENT': [environment]}
            return {'name': name, 'command': ['program', 'keys', '1', '250'],
                    'properties': [{'name': k, 'value': v} for k, v in properties.items()]}
        tests = [test('simulate_keys', ['sim']), test('fuzz_log', ['fuzz']),
                 test('mixed_workload', ['soak', 'mixed']),
                 test('soak_crash', ['soak'], 'METARING_SECONDS=120'), test('log_test', ['unit'])]
        runs = [Run(job, 7, 30) for job in parse_jobs('asan', json.dumps({'tests': tests}))]
        self.assertEqual([' '.join(run.command()[2:]) for run in runs],
                         ['7 1000000 30', '1 250 -seed=7 -max_total_time=30',
                          '1 250 --seed 7 --seconds 30', '1 250', '1 250'])
        self.assertEqual([run.environment().get('METARING_SECONDS') for run in runs],
                         [None, None, None, '30', None])

    def test_ctests_skips_and_the_skips_inside_passed_tests_are_listed(self):
        junit = ('<testsuite><testcase name="a" status="run"><system-out>fine</system-out>'
                 f'</testcase><testcase name="b" status="run"><system-out>{GTEST}</system-out>'
                 '</testcase><testcase name="c" status="notrun"/></testsuite>')
        self.assertEqual(unfinished(junit), ['  b: a_test.cc:7: needs root', '  c: not run'])

    def test_mangled_output_is_parsed_without_an_error(self):
        chance = random.Random(1)
        pieces = [*GTEST.splitlines(True), '=' * 70 + '\n', '-' * 70 + '\n', 'FAIL: a (b)\n', '\n',
                  'Traceback (most recent call last):\n', 'SUMMARY: ', 'seed 1: ', 'Ran 3 tests',
                  "x (y) ... skipped 'z'\n", '\0\ufffd\r', 'running ', '  alone: ']
        parsers = (output.failures, output.skips, output.reproducers, output.sanitizer_summaries)
        for _ in range(2000):
            text = ''.join(chance.choices(pieces, k=chance.randrange(40)))
            output.amounts(text)
            for line in (line for parser in parsers for line in parser(text)):
                self.assertNotIn('\n', line)


if __name__ == '__main__':
    unittest.main(verbosity=2)
