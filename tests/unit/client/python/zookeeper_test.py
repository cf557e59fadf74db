# SPDX-License-Identifier: Apache-2.0
"""The parts of discovery that need no ZooKeeper: the address check and the node list file."""

import pathlib
import random
import tempfile
import unittest

from metaring.node_list import parse_entries, read_nodes
from metaring.zookeeper import ADDRESSES_MAX, is_address
from metaring.zookeeper_file import NodeListFile


class NodeListFileTest(unittest.TestCase):
    def setUp(self):
        self.path = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / 'nodes'
        self.file = NodeListFile(self.path, linger=60)

    def listed(self):
        return [str(node) for node in read_nodes([self.path])]

    def test_an_address_is_added_at_once_and_dropped_late(self):
        self.assertTrue(self.file.update(('a:1',), 0))
        self.assertFalse(self.file.update(('a:1',), 1))
        self.file.update(('b:1',), 10)
        self.file.update(('b:1',), 69)
        self.assertEqual(self.listed(), ['b:1', 'a:1'])
        self.file.update(('b:1',), 70)
        self.assertEqual(self.listed(), ['b:1'])

    def test_an_empty_answer_changes_nothing_and_restarts_the_wait(self):
        self.assertFalse(self.file.update((), 0))
        self.assertFalse(self.path.exists())
        self.file.update(('a:1', 'b:1'), 0)
        self.file.update(('b:1',), 1)
        self.assertFalse(self.file.update((), 1000))
        self.file.update(('b:1',), 2000)
        self.assertEqual(self.listed(), ['b:1', 'a:1'])

    def test_a_restart_keeps_what_the_file_lists(self):
        self.file.update(('a:1', 'b:1'), 0)
        NodeListFile(self.path, linger=60).update(('c:1',), 5000)
        self.assertEqual(self.listed(), ['c:1', 'a:1', 'b:1'])

    def test_the_largest_list_can_be_read(self):
        def addresses(port):
            return tuple(f'{number:05}' + f'.{"x" * 61}' * 4 + f':{port}'
                         for number in range(ADDRESSES_MAX))
        self.assertTrue(is_address(addresses(65534)[0]))
        self.file.update(addresses(65534), 0)
        self.file.update(addresses(65535), 1)
        self.assertEqual(sorted(self.listed()), list(addresses(65535)))

    def test_fuzz_an_accepted_name_is_one_endpoint_in_every_kind_of_list(self):
        pieces = ['a', 'file', '7400', '0', '65536', ':', '::', '.', '-', '_', '[', ']', '::1', '#',
                  ',', ' ', '\n', '\0', '/', '~', '%', '٣', 'x' * 62]
        choose = random.Random(1)
        accepted = set()
        for _ in range(50_000):
            name = ''.join(choose.choices(pieces, k=choose.randint(1, 5)))
            name += choose.choice(('', ':7400'))
            if is_address(name):
                accepted.add(name)
                self.assertEqual([str(entry) for entry in parse_entries(name)], [name])
        self.assertGreater(len(accepted), 200)
        self.file.update(tuple(accepted), 0)
        self.assertEqual(set(self.listed()), accepted)


if __name__ == '__main__':
    unittest.main()
