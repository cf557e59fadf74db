#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The status page of a real cluster in a real browser, while a node dies and comes back."""

import json
import os
import pathlib
import re
import urllib.request
from urllib.parse import urlsplit

from browser import Browser
from cluster_harness import Cluster
from harness import ClusterTest, main, run, wait_until
from node_harness import KVCTL

# Where pictures of the page are kept, to look at; nowhere: none are made.
PICTURES = os.environ.get('METARING_PICTURES')
WELL = 'Healthy: 3 nodes, and every slot has its 3 replicas.'
HURT = '1 of 3 nodes is unreachable; all data can still be read and written.'


class StatusPage(ClusterTest):
    def setUp(self):
        super().setUp()
        self.cluster = Cluster(self, ring_size=64)
        client = self.cluster.client()
        self.addCleanup(client.close)
        client.keyspace_create('ks')
        self.keyspace = client.keyspace('ks')
        self.put(50)
        self.cluster.await_whole()
        self.browser = Browser(self.directory / 'browser')
        self.addCleanup(self.browser.close)
        self.site = f'http://{self.cluster.nodes[0].http_address}'
        self.browser.look(1280)
        self.browser.open(f'{self.site}/')
        self.browser.await_text('#sentence', WELL)

    def tearDown(self):
        super().tearDown()
        self.assertEqual(self.browser.complaints, [])
        self.assertEqual({urlsplit(address).netloc for address in self.browser.requests
                          if address != 'about:blank'}, {urlsplit(self.site).netloc})

    def put(self, count):
        for number in range(count):
            self.keyspace.put(f'key-{number}', 'value')

    def take_pictures(self, name):
        for width in (1280, 375) if PICTURES else ():
            for dark in (False, True):
                self.browser.look(width, dark=dark, touch=width < 600)
                self.browser.picture(pathlib.Path(PICTURES, f'{name}-{width}-{dark:d}.png'))
        self.browser.look(1280)

    def focused(self):
        return self.browser.run('document.activeElement.innerText')

    def test_a_node_dies_and_comes_back(self):
        browser, second = self.browser, self.cluster.nodes[1]
        self.assertEqual(browser.text('#findings'), '')
        self.take_pictures('well')
        second.kill()
        browser.await_text('#sentence', HURT)
        self.assertIn('node-2 is unreachable: node-1 receives no heartbeats from it',
                      browser.text('#findings'))
        self.assertIn('64\nof 64 slots lack a replica', browser.run(
            '[...document.querySelectorAll("#ring text")].map((text) => text.textContent)'
            '.join("\\n")'))
        browser.await_text('#nodes tbody', 'unreachable')

        browser.click('#nodes tbody tr:nth-child(3) button')
        details = browser.text('#node-2')
        self.assertIn(second.address, details)
        self.assertRegex(details, r'Last heartbeat\s+\d+ \w+ ago')
        self.assertIn('shows the slots of node-2', browser.text('#ring-text'))
        self.take_pictures('hurt')

        second.start()
        browser.await_text('#sentence', WELL)
        self.assertEqual(browser.text('#findings'), '')

    def test_a_larger_cluster_shows_no_figure_that_the_node_cannot_know(self):
        for _ in range(3):
            self.cluster.add(self.cluster.start_node(self))
        self.browser.await_text('#nodes-summary', '6 nodes')
        self.browser.await_text('#leads', 'Should lead')
        leads = self.browser.run('[...document.querySelectorAll("#nodes td:nth-child(5)")]'
                                 '.map((cell) => Number(cell.textContent))')
        self.assertEqual(sum(leads), 64)
        self.cluster.nodes[-1].kill()
        self.browser.await_text('#nodes tbody', 'unreachable')
        self.assertRegex(self.browser.text('#nodes td.bad'), 'unreachable$')

    def test_keyspaces_volumes_and_movement_are_shown(self):
        first = self.cluster.nodes[0]
        admin = ['-e', self.cluster.endpoints, '--ca', first.pki / 'ca.crt',
                 '--cert', first.pki / 'root.crt', '--key', first.pki / 'root.key']
        run(KVCTL, 'volume', 'create', 'home', '--max-bytes', '1G', *admin)
        run(KVCTL, 'keyspace', 'create', 'paths', '--placement', 'parent', *admin)
        wait_until(lambda: re.search(r'home\s+volume.*ks\s+keyspace.*paths\s+keyspace',
                                     self.browser.text('#keyspaces'), re.S), 'all are listed')
        run(KVCTL, 'snapshot', 'create', 'home', 'first', *admin)
        self.browser.await_text('#volumes', 'newest')
        self.assertRegex(self.browser.text('#volumes'),
                         r'home\s+0 bytes of 1 GiB\s+1 inode\s+0\s+1, holding 0 bytes')
        self.browser.await_text('#movement', 'rebuilt after 10 minutes')
        run(KVCTL, 'cluster', 'maintenance', 'on', *admin)
        self.cluster.nodes[1].kill()  # without it the next removal cannot finish
        run(KVCTL, 'cluster', 'remove', 3, '--force', '--yes', *admin)
        self.browser.await_text('#movement', 'Moving 65 slots')
        self.assertIn('suspended for maintenance', self.browser.text('#movement'))
        self.assertRegex(self.browser.text('#nodes tbody'), r'node-3\s+\S+\s+leaving')
        self.take_pictures('moving')

    def test_the_page_outlives_its_node(self):
        first = self.cluster.nodes[0]
        first.kill()
        self.browser.await_text('#sentence', 'node-1 is not responding.')
        self.assertIn('last updated at', self.browser.text('#viewpoint'))
        # What the browser itself notes of requests that nobody answers.
        refused = [text for text in self.browser.complaints if 'ERR_CONNECTION_REFUSED' in text]
        self.assertEqual(self.browser.complaints, refused)
        self.browser.complaints.clear()

    def test_by_keyboard_and_by_screen_reader(self):
        browser = self.browser
        wait_until(lambda: browser.press('Tab') or self.focused() == 'node-1', 'node-1 is reached')
        browser.press('Tab')
        browser.press('Enter')
        browser.await_text('#node-2', self.cluster.nodes[1].address)
        self.assertEqual(self.focused(), 'node-2')
        browser.press('Escape')
        self.assertEqual((browser.text('#node-2'), self.focused()), ('', 'node-2'))

        heard = browser.accessible()
        self.assertIn(('heading', WELL), heard)
        self.assertIn(('button', 'node-3'), heard)
        self.assertIn(('columnheader', 'Leads'), heard)
        picture = next(name for role, name in heard if role in ('img', 'image') and name)
        self.assertIn('The ring of all slots', picture)

    def test_on_a_phone_nothing_is_cut_off(self):
        self.browser.look(320, touch=True)
        self.assertEqual(self.browser.run('document.documentElement.scrollWidth'), 320)
        smallest = self.browser.run('Math.min(...[...document.querySelectorAll("#nodes button")]'
                                    '.map((button) => button.getBoundingClientRect().height))')
        self.assertGreaterEqual(smallest, 40)

    def test_requests_are_counted(self):
        for _ in range(3):
            self.put(20)
        browser = self.browser
        browser.await_text('#rates', 'Writes')

        def status():
            with urllib.request.urlopen(f'{self.site}/status.json') as answer:
                return json.load(answer)
        self.assertGreater(status()['requests']['write']['answered'], 0)
        wait_until(lambda: sum(node['leaders'] for node in status()['nodes']) == 64,
                   'each slot is led')


if __name__ == '__main__':
    main()
