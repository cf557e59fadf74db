#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Volumes and snapshots in the metrics, in /status.json and in kvctl doctor."""

import json
import os
import re
import subprocess
import time
import urllib.request

from cluster_harness import Cluster, metaring
from harness import ClusterTest, main, run, wait_until
from node_harness import KVCTL
from sharing_harness import RECALLED, SharingMount


def fetch(node, path):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f'http://{node.http_address}{path}', timeout=5) as page:
        return page.read().decode()


def gauges(node):
    found = re.findall(r'^metaring_volume_(\w+)\{volume="vol"\} (.*)$', fetch(node, '/metrics'),
                       re.M)
    return {name: float(value) for name, value in found}


def volumes(node):
    return json.loads(fetch(node, '/status.json'))['volumes']


class VolumeFigures(ClusterTest):
    def start(self, count, *quota, **options):
        self.cluster = Cluster(self, count, ring_size=16, **options)
        self.node = self.cluster.nodes[0]
        pki = self.node.pki
        self.admin = ['-e', self.node.address, '--ca', pki / 'ca.crt',
                      '--cert', pki / 'root.crt', '--key', pki / 'root.key']
        self.kvctl('volume', 'create', 'vol', *quota)
        self.cluster.await_whole()

    def kvctl(self, *arguments):
        return run(KVCTL, *arguments, *self.admin)

    def doctor(self):
        done = subprocess.run([KVCTL, 'doctor', '-o', 'json', *self.admin], capture_output=True,
                              check=False)
        return {each['check']: each['text'] for each in json.loads(done.stdout)['findings']
                if each['check'].startswith('snapshot')}

    def test_one_node_reports_a_volume_without_recalls_until_the_majority_is_lost(self):
        self.start(3, '--max-bytes', '1G', '--max-inodes', 100000)
        nodes = self.cluster.nodes
        self.kvctl('keyspace', 'create', 'paths', '--placement', 'parent')
        self.kvctl('snapshot', 'create', 'vol', 'first')
        mount = SharingMount(self, self.node, 'mnt', 'writeback')
        mount.start()
        (mount.path / 'file').write_bytes(bytes(1000))
        wait_until(lambda: not mount.has_unflushed(), 'the file is stored')
        self.assertNotIn('metaring_volume', self.kvctl('stats'))
        self.assertEqual(self.doctor(), {})
        recalled = mount.metric(RECALLED)
        self.assertEqual(volumes(self.node), [], 'nothing is read before the first request')

        found = []

        def is_reported_once():
            found[:] = filter(None, map(gauges, nodes))
            return [each.get('used_bytes') for each in found] == [1000]
        wait_until(is_reported_once, 'one node reports the volume')
        self.assertAlmostEqual(found[0].pop('newest_snapshot_timestamp_seconds'), time.time(),
                               delta=120)
        self.assertGreater(found[0].pop('snapshot_held_bytes'), 0)
        self.assertEqual(found[0], {'used_bytes': 1000, 'inodes': 2, 'quota_bytes': 1 << 30,
                                    'quota_inodes': 100000, 'mounts': 1, 'snapshots': 1})
        wait_until(lambda: [each.get('mounts') for node in nodes for each in volumes(node)]
                   == [1, 1, 1], 'every page shows it')
        self.assertEqual(mount.metric(RECALLED), recalled)

        mount.end()
        for node in nodes[1:]:
            node.kill()
        wait_until(lambda: volumes(self.node) == [{'name': 'vol'}], 'the figures are unknown')
        self.assertEqual(gauges(self.node), {})

    def test_snapshots_fill_a_node_and_its_schedule_fails(self):
        self.start(1, store={'quota_bytes': '16M', 'reserve_bytes': '4M', 'overlay_age_ms': 100})
        client = self.cluster.client()
        self.addCleanup(client.close)
        client.keyspace_create('ks')
        keyspace = client.keyspace('ks')
        for number in range(45):
            keyspace.put(str(number), os.urandom(100_000))
        self.kvctl('snapshot', 'create', 'ks', 'first')
        self.assertEqual(self.doctor(), {})
        for number in range(45):
            keyspace.delete(str(number))
        self.assertRegex(self.doctor()['snapshot_space'], r'"ks" hold 4\.\dM.* 2\d %')

        def is_full():
            try:
                for _ in range(20):
                    keyspace.put(os.urandom(8).hex(), os.urandom(100_000))
            except metaring.NoSpace:
                return json.loads(fetch(self.node, '/status.json'))['store']['full']
            return False
        wait_until(is_full, 'the node is full')
        self.kvctl('snapshot', 'schedule', 'vol', '--every', '1s', '--keep', 2)
        wait_until(lambda: gauges(self.node).get('snapshot_schedule_failing'), 'the schedule fails')
        found = self.doctor()
        self.assertIn('space is short', found['snapshot_space'])
        self.assertIn('"vol" is failing', found['snapshot_schedule'])

    def test_below_cluster_version_3_snapshots_are_not_mentioned(self):
        self.start(1, version=2)
        self.assertEqual(self.doctor(), {})
        wait_until(lambda: gauges(self.node), 'the volume is reported')
        self.assertEqual(gauges(self.node), {'used_bytes': 0, 'inodes': 1, 'mounts': 0})
        self.node.stop()


if __name__ == '__main__':
    main()
