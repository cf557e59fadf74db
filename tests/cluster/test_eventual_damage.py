# SPDX-License-Identifier: Apache-2.0
"""Flipped bytes and unreadable pages in eventual/data.mdb."""

import os
import re

from cluster_harness import metaring
from eventual_harness import ALL, ONE, EventualTest, target
from harness import main, wait_until
from kv_wire import UNAVAILABLE, Refused

PAGE_BYTES = 4096


class Damage(EventualTest):
    def overwrite(self, number, text, damage):
        """Calls `damage(descriptor, offset)` for each copy of the text in the stopped node."""
        path = self.node(number).directory / 'data/eventual/data.mdb'
        self.node(number).stop()
        offsets = [found.start() for found in re.finditer(text, path.read_bytes())]
        self.assertTrue(offsets)
        with open(path, 'r+b') as file:
            for offset in offsets:
                damage(file.fileno(), offset)
        self.node(number).start()

    def test_verify_and_repair_find_a_flipped_byte(self):
        self.start(store={'scrub_interval_seconds': 0})
        self.create('paths')
        self.create('single', '--replicas', '1')
        self.write(1, 'paths', {b'deed': b'REPLICATED'}, ALL)
        self.write(1, 'single', {b'note': b'ONLY-COPY'})
        holder, = self.copies(1, 'single', b'note')
        self.overwrite(holder, b'REPLICATED|ONLY-COPY', lambda fd, at: os.pwrite(fd, b'0', at))
        for number in (1, 2, 3):  # waits until they reach each other
            self.write(number, 'paths', {b'probe': None}, ALL)

        found = {each['keyspace']: (each['outcome'], each['damage_found'], each['damaged'])
                 for each in self.kvctl_json('cluster', 'verify')['eventual']}
        self.assertEqual(found['paths'][:2], ('damaged', 1))
        self.assertEqual(found['single'], ('damaged', 1, 1))
        self.repair('paths')
        self.assertEqual(self.read(holder, 'paths', ALL), {b'deed': b'REPLICATED'})
        self.assertIn('could not be restored', self.kvctl('repair', 'single', status=1))
        wait_until(lambda: 'key "note" of keyspace single' in self.kvctl('doctor', status=None),
                   'doctor names the key')
        self.write(1, 'single', {b'note': b'again'})
        self.repair('single')

    def test_siblings_that_are_damaged_everywhere_are_deleted(self):
        self.start(store={'scrub_interval_seconds': 0})
        self.create('tags', '--conflict', 'siblings')
        self.write(1, 'tags', {b'key': b'EVERYWHERE', b'python': b'EVERYWHERE'}, ALL)
        for number in (1, 2, 3):
            self.overwrite(number, b'EVERYWHERE', lambda fd, at: os.pwrite(fd, b'0', at))
        for number in (1, 2, 3):  # waits until they reach each other
            self.write(number, 'tags', {b'probe': None}, ALL)
        self.assertIn('or delete it', self.kvctl('get', 'tags', 'key', status=None))
        pki = self.node(1).pki
        with metaring.Client(self.node(1).address, ca=pki / 'ca.crt', cert=pki / 'root.crt',
                             key=pki / 'root.key') as client:
            self.assertTrue(client.delete('tags', 'python'))
        self.kvctl('delete', 'tags', 'key')
        wait_until(lambda: 'does not exist' in self.kvctl('get', 'tags', 'key', status=None),
                   'the replicas serve the slot again')

    def test_a_zeroed_page_costs_the_only_replica_just_the_keys_near_it(self):
        self.start(1)
        self.create('single', '--replicas', '1')
        written = {f'k{n}'.encode(): f'<value {n}>'.encode() + b'.' * 400 for n in range(200)}
        self.write(1, 'single', written)
        self.overwrite(1, b'<value 100>',
                       lambda fd, at: os.pwrite(fd, bytes(PAGE_BYTES), at - at % PAGE_BYTES))
        data = self.node(1).directory / 'data'
        wait_until(lambda: list(data.glob('damaged/eventual-*/data.mdb'))
                   and not (data / 'EVENTUAL.lost').exists(), 'the scrub has met the page')

        def failed_keys():
            failed = []
            with self.node(1).connect() as client:
                for key, value in written.items():
                    try:
                        reply = client.call('get', {1: target('single', ONE), 2: key})
                        self.assertEqual(reply[1][1], value)
                    except Refused as refused:
                        self.assertEqual(refused.code, UNAVAILABLE)
                        failed.append(key)
            return failed
        wait_until(lambda: len(failed_keys()) < len(written) / 2, 'the other slots are served')
        self.assertIn(b'k100', failed_keys())


if __name__ == '__main__':
    main()
