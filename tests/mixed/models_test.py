# SPDX-License-Identifier: Apache-2.0
"""The models accept what the manual allows, and reject lost, stale, resurrected and reordered
results. The tests start no processes. Each write takes one second from the time that they give."""

import itertools
import unittest

import schedule
from append_model import AppendModel
from outcome import MEMORY_SECONDS, Outcome, Span, Violation, Write
from register_model import RegisterModel
from replay_model import Event, ReplayModel
from sibling_model import SiblingModel
from snapshot_model import SnapshotModel
from tree_model import Change, TreeModel, applied
from version_model import Entry, VersionModel

DONE, REFUSED, UNKNOWN = Outcome.DONE, Outcome.REFUSED, Outcome.UNKNOWN
LATER = Span(100, 101)


def write(value: bytes | None, call: float, outcome: Outcome = DONE) -> Write:
    result = Write(value, call)
    result.finish(outcome, call + 1)
    return result


class ModelTest(unittest.TestCase):
    def assert_finds(self, text: str, violation: Violation | None) -> None:
        self.assertIn(text, violation.summary if violation else 'no violation')


class Snapshot(ModelTest):
    def setUp(self) -> None:
        self.model = SnapshotModel({'a': None, 'b': None})
        self.model.begin('a', write(b'1', 0))
        self.model.begin('b', write(b'2', 2))
        self.model.begin('a', write(None, 4))

    def test_any_instant_of_the_creation_is_right(self) -> None:
        for seen in {}, {'a': b'1'}, {'a': b'1', 'b': b'2'}, {'b': b'2'}:
            self.assertIsNone(self.model.check(seen, Span(0, 5)))

    def test_two_instants_are_wrong(self) -> None:
        self.assert_finds('one instant', self.model.check({'b': b'2'}, Span(0, 3)))

    def test_lost_later_and_stray_values_are_wrong(self) -> None:
        for seen in {}, {'a': b'1', 'b': b'2'}, {'a': b'1', 'c': b'1'}:
            self.assert_finds('not current', self.model.check(seen, Span(1.2, 1.8)))

    def test_an_unknown_write_may_appear_late_but_a_refused_one_never(self) -> None:
        for each in write(b'3', 6, UNKNOWN), write(b'4', 8), write(b'5', 10, REFUSED):
            self.model.begin('b', each)
        self.assertIsNone(self.model.check({'b': b'3'}, LATER))
        self.assertIsNone(self.model.check({'b': b'4'}, LATER))
        self.assert_finds('not current', self.model.check({'b': b'5'}, LATER))


class Register(ModelTest):
    def model(self, *writes: Write, monotonic: bool = False, lag: float = 0) -> RegisterModel:
        model = RegisterModel(None, monotonic, lag)
        for each in writes:
            model.begin(each)
        return model

    def test_only_the_last_acknowledged_value_is_right(self) -> None:
        model = self.model(write(b'a', 0), write(b'b', 2), write(b'c', 4, REFUSED))
        self.assertIsNone(model.check(b'b', LATER))
        self.assert_finds('stale', model.check(b'a', LATER))
        self.assert_finds('lost', model.check(None, LATER))
        self.assert_finds('refused', model.check(b'c', LATER))
        self.assert_finds('never written', model.check(b'd', LATER))

    def test_a_deleted_value_must_not_return(self) -> None:
        model = self.model(write(b'a', 0), write(None, 2))
        self.assertIsNone(model.check(None, LATER))
        self.assert_finds('came back', model.check(b'a', LATER))

    def test_overlapping_operations_can_have_either_order(self) -> None:
        model = self.model(write(b'a', 0), write(b'b', 0.5), write(b'c', 100))
        for value in b'a', b'b', b'c':
            self.assertIsNone(model.check(value, LATER))

    def test_an_unknown_write_may_apply_late_or_never(self) -> None:
        model = self.model(write(b'a', 0, UNKNOWN), write(b'b', 2))
        for value in b'b', b'a', b'b':
            self.assertIsNone(model.check(value, LATER))

    def test_monotonic_reads_do_not_go_back(self) -> None:
        model = self.model(write(b'a', 0), write(b'b', 2, UNKNOWN), monotonic=True)
        self.assertIsNone(model.check(b'b', Span(10, 11)))
        self.assert_finds('stale', model.check(b'a', LATER))

    def test_a_replaced_value_is_visible_only_within_the_lag(self) -> None:
        model = self.model(write(b'a', 0), write(b'b', 2), lag=1)
        self.assertIsNone(model.check(b'a', Span(3.5, 5)))
        self.assert_finds('stale', model.check(b'a', Span(4.5, 5)))

    def test_a_wrong_value_is_accepted_after_resynchronising(self) -> None:
        model = self.model(write(b'a', 0), write(b'b', 2))
        model.resynchronise(b'a', Span(10, 11))
        self.assertIsNone(model.check(b'a', LATER))
        self.assert_finds('lost', model.check(None, LATER))

    def test_only_replaced_values_are_forgotten(self) -> None:
        late = 10 * MEMORY_SECONDS
        model = self.model(write(b'a', 0), write(b'b', 2), write(b'c', late, REFUSED))
        self.assertIsNone(model.check(b'b', Span(late, late)))
        self.assert_finds('long ago', model.check(b'a', Span(late, late)))


class Appends(ModelTest):
    def setUp(self) -> None:
        self.model = AppendModel()
        for each in (write(b'a\n', 0), write(b'b\n', 2),
                     write(b'r\n', 4, REFUSED), write(b'u\n', 6, UNKNOWN)):
            self.model.begin(each)

    def test_an_unknown_line_is_optional(self) -> None:
        self.assertIsNone(self.model.check(b'a\nb\n', LATER))
        self.assertIsNone(self.model.check(b'a\nb\nu\n', LATER))

    def test_wrong_content_is_found(self) -> None:
        for content, text in ((b'a\n', 'missing'), (b'b\na\n', 'out of order'),
                              (b'a\nb\nb\n', 'twice'), (b'a\nb\nr\n', 'refused'),
                              (b'a\n\0\0', 'NUL'), (b'a\nb', 'nobody appended')):
            self.assert_finds(text, self.model.check(content, LATER))

    def test_a_line_that_was_read_must_stay(self) -> None:
        self.assertIsNone(self.model.check(b'a\nb\nu\n', Span(10, 11)))
        self.assert_finds('vanished', self.model.check(b'a\nb\n', LATER))


class Trees(ModelTest):
    def setUp(self) -> None:
        self.model = TreeModel(atomic_writes=False)
        changes = (Change('mkdir', 'd'), Change('create', 'd/a', b'old'),
                   Change('create', 'd/b', b'new'), Change('rename', 'd/b', target='d/a'))
        for number, change in enumerate(changes):
            self.model.begin(change, write(None, 2 * number))

    def test_changes_have_their_posix_effect(self) -> None:
        tree = {'d': None, 'd/a': b'abc', 'dd': b''}
        self.assertEqual(applied(tree, Change('rename', 'd', target='e')),
                         {'e': None, 'e/a': b'abc', 'dd': b''})
        self.assertEqual(applied(tree, Change('write', 'd/a', b'x', 4))['d/a'], b'abc\0x')
        self.assertEqual(applied(tree, Change('truncate', 'd/a', offset=1))['d/a'], b'a')

    def test_wrong_trees_are_found(self) -> None:
        self.assertIsNone(self.model.check({'d': None, 'd/a': b'new'}))
        for files, text in (({'d/a': b'old', 'd/b': b'new'}, 'lost'), ({'d/a': b''}, 'content'),
                            ({'d/a': b'new', 'd/b': b'new'}, 'removed'),
                            ({'d/b': b'new'}, 'missing')):
            self.assert_finds(text, self.model.check({'d': None, **files}))

    def test_a_refused_change_must_have_no_effect(self) -> None:
        self.model.begin(Change('unlink', 'd/a'), write(None, 10, REFUSED))
        self.assert_finds('refused unlink', self.model.check({'d': None}))

    def test_an_unknown_write_may_be_applied_in_part(self) -> None:
        self.model.begin(Change('write', 'd/a', b'NEWS'), write(None, 10, UNKNOWN))
        for content in b'new', b'NEw', b'NEWS':
            self.assertIsNone(self.model.check({'d': None, 'd/a': content}))
        for content in b'ne', b'\0\0\0\0':
            self.assert_finds('content', self.model.check({'d': None, 'd/a': content}))


class Siblings(ModelTest):
    def setUp(self) -> None:
        self.model = SiblingModel()
        self.model.begin(write(b'a', 0), [])
        self.model.begin(write(b'b', 2), [])
        self.model.begin(write(b'c', 4), [b'a'])

    def test_a_write_replaces_only_what_it_has_read(self) -> None:
        self.assertIsNone(self.model.check([b'b', b'c'], LATER))
        self.assert_finds('lost', self.model.check([b'c'], LATER))

    def test_only_a_retried_put_may_return(self) -> None:
        self.assertIsNone(self.model.check([b'a', b'b', b'c'], LATER))
        self.model.note_not_retried(b'a')
        self.assert_finds('came back', self.model.check([b'a', b'b', b'c'], LATER))

    def test_an_unknown_delete_may_apply_or_not(self) -> None:
        self.model.begin(write(None, 6, UNKNOWN), [b'b', b'c'])
        self.assertIsNone(self.model.check([], LATER))
        self.assertIsNone(self.model.check([b'b', b'c'], LATER))

    def test_a_refused_put_must_have_no_effect(self) -> None:
        self.model.begin(write(b'd', 6, REFUSED), [b'b'])
        self.assert_finds('refused', self.model.check([b'c', b'd'], LATER))
        self.assert_finds('lost', self.model.check([b'c'], LATER))


class Versions(ModelTest):
    A, GONE, B, UNSURE = Entry(b'a', 1), Entry(None, 2), Entry(b'b', 4), Entry(b'u', 3)

    def check(self, *history: Entry) -> Violation | None:
        model = VersionModel(keep_versions=3)
        for entry in self.A, Entry(None, None), self.B:
            model.note_done(entry)
        model.note_unknown(b'u')
        return model.check(list(history))

    def test_an_unknown_write_is_optional(self) -> None:
        self.assertIsNone(self.check(self.B, self.GONE, self.A))
        self.assertIsNone(self.check(self.B, self.UNSURE, self.GONE))

    def test_wrong_histories_are_found(self) -> None:
        self.assert_finds('skips', self.check(self.GONE, self.A))
        self.assert_finds('skips', self.check(self.B, self.A))
        self.assert_finds('lacks', self.check(self.B, self.GONE))
        self.assert_finds('decrease', self.check(self.B, self.A, self.GONE))
        self.assert_finds('repeated', self.check(Entry(b'u', 5), self.B, self.UNSURE))
        self.assert_finds('more versions', self.check(self.B, self.UNSURE, self.GONE, self.A))


class Replay(ModelTest):
    EVENTS = Event(b'k', 2, 1, b'b'), Event(b'k', 3, 2, None), Event(b'k', 4, 0, b'c')

    def test_the_events_rebuild_the_keyspace_from_any_scan(self) -> None:
        for scanned in {b'k': (1, b'a')}, {b'k': (2, b'b')}, {}, {b'k': (4, b'c')}:
            model = ReplayModel(scanned)
            self.assertEqual([model.apply(event) for event in self.EVENTS], [None] * 3)
            self.assertIsNone(model.check({b'k': (4, b'c')}))

    def test_wrong_sequences_are_found(self) -> None:
        for order, text in (((1,), 'missing'), ((0, 2), 'missing'), ((0, 0), 'repeated'),
                            ((0, 2, 1), 'out of order')):
            model = ReplayModel({b'k': (1, b'a')})
            self.assert_finds(text, [model.apply(self.EVENTS[at]) for at in order][-1])

    def test_a_missing_last_event_is_found(self) -> None:
        self.assert_finds('differ', ReplayModel({b'k': (1, b'a')}).check({}))


class Schedule(unittest.TestCase):
    def first_round(self, seed: int) -> list[schedule.Step]:
        return list(itertools.islice(schedule.steps(seed, schedule.KINDS), len(schedule.KINDS)))

    def test_the_seed_decides_the_schedule(self) -> None:
        self.assertEqual(self.first_round(1), self.first_round(1))
        self.assertNotEqual(self.first_round(1), self.first_round(2))

    def test_a_round_has_every_kind_and_joins_before_it_removes(self) -> None:
        for seed in range(20):
            kinds = [step.kind for step in self.first_round(seed)]
            self.assertCountEqual(kinds, schedule.KINDS)
            self.assertLess(kinds.index('join'), kinds.index('remove'))


if __name__ == '__main__':
    unittest.main()
