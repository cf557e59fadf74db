# SPDX-License-Identifier: Apache-2.0
"""The Python client's read cache, without a node."""

import unittest
from unittest import mock

from metaring import InvalidArgument, Record
from metaring.read_cache import ReadCache


class ReadCacheTest(unittest.TestCase):
    def setUp(self):
        self.now = 0.0
        self.reads = 0
        self.enterContext(mock.patch('metaring.read_cache.time.monotonic', lambda: self.now))
        self.cache = ReadCache(10_000, 1.0)

    def is_cached(self, key, value=b'v', keyspace='ks', meanwhile=lambda: None):
        def read():
            self.reads += 1
            meanwhile()
            return None if value is None else Record(value, 1)
        before = self.reads
        record = self.cache.get(keyspace, key, read)
        self.assertEqual(record and record.value, value)
        return self.reads == before

    def test_records_and_missing_keys_are_cached_for_each_keyspace(self):
        for key, value in ((b'a', b'v'), (b'b', None)):
            self.assertEqual([self.is_cached(key, value) for _ in range(2)], [False, True])
        self.assertFalse(self.is_cached(b'a', keyspace='other'))

    def test_the_age_counts_from_the_start_of_the_read(self):
        self.is_cached(b'a', meanwhile=lambda: setattr(self, 'now', 0.9))
        self.assertTrue(self.is_cached(b'a'))
        self.now = 1.0
        self.assertFalse(self.is_cached(b'a'))

    def test_a_write_drops_its_key_and_the_reads_that_overlap_it(self):
        for write in (lambda: self.cache.drop('ks', [b'a']), self.cache.clear):
            self.is_cached(b'a')
            write()
            self.assertFalse(self.is_cached(b'a', meanwhile=write))
            self.assertFalse(self.is_cached(b'a'))
            self.assertTrue(self.is_cached(b'a'))

    def test_the_least_recently_used_go_first(self):
        for number in range(100):
            self.is_cached(b'%d' % number, b'v' * 1000)
            self.assertEqual(self.is_cached(b'hot'), number > 0)
        self.assertTrue(self.is_cached(b'99', b'v' * 1000))
        self.assertFalse(self.is_cached(b'90', b'v' * 1000))
        self.assertEqual([self.is_cached(b'large', b'v' * 2500) for _ in range(2)], [False, False])

    def test_options(self):
        self.cache = ReadCache(0, 1.0)
        self.assertEqual([self.is_cached(b'a') for _ in range(2)], [False, False])
        for wrong in ((-1, 1), ('1M', 1), (1, 0), (1, float('nan')), (1, None)):
            self.assertRaises(InvalidArgument, ReadCache, *wrong)


if __name__ == '__main__':
    unittest.main()
