#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
#
# What operators see of real nodes and a real mount: /metrics after known work, and packaging/
# monitoring with a real Prometheus.
"""Tests of metrics and alerts."""

import re
import urllib.error
import urllib.request

from cluster_harness import Cluster
from harness import ROOT, ClusterTest, held_port, main, run, wait_until
from node_harness import KVCTL
from prometheus import Prometheus, program

FILES = ROOT / 'packaging/monitoring'
_SAMPLE = re.compile(r'^(\w+(?:\{.*\})?) (\S+)$', re.M)


def read(address, path='/metrics'):
    """(status, text)"""
    try:
        with urllib.request.urlopen(f'http://{address}{path}', timeout=60) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def numbers(address):
    status, text = read(address)
    if status != 200:
        raise AssertionError(f'{status}: {text}')
    return {name: float(value) for name, value in _SAMPLE.findall(text)}


class Monitoring(ClusterTest):
    def cluster(self):
        """Three nodes with a keyspace, "known"."""
        cluster = Cluster(self)
        with cluster.client() as client:
            client.keyspace_create('known')
        cluster.await_whole()
        return cluster

    def test_nodes_count_what_was_done(self):
        cluster = self.cluster()
        with cluster.client() as client:
            before = [numbers(node.http_address) for node in cluster.nodes]
            keyspace = client.keyspace('known')
            for number in range(60):
                keyspace.put(f'key-{number}', b'value')
            for number in range(30):
                keyspace.get(f'key-{number}')
        after = [numbers(node.http_address) for node in cluster.nodes]

        def grown(name):
            return sum(late.get(name, 0) - early.get(name, 0)
                       for early, late in zip(before, after))
        self.assertEqual(grown('metaring_requests_total{method="put",outcome="done"}'), 60)
        self.assertEqual(grown('metaring_requests_total{method="get",outcome="done"}'), 30)
        for labels, count in (('kind="write"', 60), ('kind="read"', 30)):
            for of in ('keyspace="known"', 'client="root"'):
                name = of.partition('=')[0]
                self.assertEqual(grown(f'metaring_{name}_requests_total{{{of},{labels},'
                                       'outcome="done"}'), count)
        # Each is an entry on three nodes, on two of them a little later; there may be others.
        applied = 'metaring_raft_entries_applied_total'
        wanted = sum(early[applied] for early in before) + 180
        wait_until(lambda: sum(numbers(node.http_address)[applied]
                               for node in cluster.nodes) >= wanted, 'all replicas have all')
        self.assertGreaterEqual(grown('metaring_log_sync_duration_seconds_count'), 1)
        # `kvctl stats` has the same, over the clients' port.
        said = run(KVCTL, 'stats', '-e', cluster.nodes[0].address, *self.identity(cluster))
        self.assertRegex(said, r'metaring_requests_total\{method="put",outcome="done"\} +\d')
        self.assertIn('process_cpu_microseconds_total', said)

    def identity(self, cluster):
        pki = cluster.nodes[0].pki
        return '--ca', pki / 'ca.crt', '--cert', pki / 'root.crt', '--key', pki / 'root.key'

    def test_a_node_that_is_cut_off_lives_and_is_not_ready(self):
        cluster = self.cluster()
        last, *others = cluster.nodes
        wait_until(lambda: read(last.http_address, '/readyz') == (200, 'ok\n'), 'it is ready')
        for node in others:
            node.kill()
        wait_until(lambda: 'have no leader' in read(last.http_address, '/readyz')[1],
                   'it says that it is not ready')
        self.assertEqual(read(last.http_address, '/readyz')[0], 503)
        self.assertEqual(read(last.http_address, '/healthz'), (200, 'ok\n'))

    def test_a_mount_counts_what_the_kernel_asks(self):
        port = held_port()
        mount = self.mount(f'metrics=127.0.0.1:{port}')
        for number in range(20):
            (mount.path / f'file-{number}').write_text('content')
        self.assertFalse((mount.path / 'missing').exists())
        # The kernel does not wait for the answers of what ends a use of a file.
        wait_until(lambda: numbers(f'127.0.0.1:{port}')['metaring_mount_operations_in_flight'] == 0,
                   'all is answered')
        now = numbers(f'127.0.0.1:{port}')
        self.assertEqual(now['metaring_mount_operations_total{operation="create",outcome="done"}'],
                         20)
        self.assertGreaterEqual(
            now['metaring_mount_operation_duration_seconds_count{operation="write"}'], 20)
        self.assertEqual(now['metaring_mount_dirty_bytes'], 0)

    def test_the_rules_pass_their_tests(self):
        run(program('promtool'), 'check', 'config', FILES / 'prometheus.yml')
        run(program('promtool'), 'test', 'rules', FILES / 'metaring.rules.test.yml')

    def test_prometheus_reads_all_nodes_and_warns_when_one_is_killed(self):
        # The last is read as over a network.
        cluster = self.cluster()
        remote = cluster.nodes[2]
        remote.stop()
        remote.context('prometheus')
        cluster.options = {'listen': {'http': '0.0.0.0:0', 'http_clients': ['prometheus']}}
        cluster.configure(2, remote.address, remote.node_address)
        remote.start()
        local = [node.http_address for node in cluster.nodes[:2]]
        last = remote.http_address.replace('0.0.0.0', '127.0.0.1')
        prometheus = Prometheus(self, self.config(local, last, remote.pki))
        all_up = {address: ('up', '') for address in (*local, last)}
        wait_until(lambda: prometheus.targets() == all_up, f'all are up: {prometheus.targets()}')
        wait_until(lambda: len(prometheus.values('metaring_ready == 1')) == 3, 'all are ready')
        wait_until(lambda: not prometheus.firing(), 'no alert is left of the start')
        cluster.nodes[0].kill()

        def down():  # also for a moment who was slow to answer
            return [instance for name, instance in prometheus.firing()
                    if name == 'MetaringNodeDown']
        wait_until(lambda: down() == [local[0]], 'an alert fires for that node alone')

    def config(self, local, remote, pki):
        """packaging/monitoring's, for these nodes, and impatient."""
        rules = (FILES / 'metaring.rules.yml').read_text()
        (self.directory / 'rules.yml').write_text(re.sub(r'for: \w+', 'for: 0s', rules))
        config = self.directory / 'prometheus.yml'
        config.write_text(f'''
global: {{scrape_interval: 500ms, scrape_timeout: 500ms, evaluation_interval: 500ms}}
rule_files: [rules.yml]
scrape_configs:
  - job_name: metaring
    static_configs: [{{targets: {local}}}]
  - job_name: remote
    scheme: https
    tls_config: {{ca_file: {pki}/ca.crt, cert_file: {pki}/prometheus.crt,
                  key_file: {pki}/prometheus.key}}
    static_configs: [{{targets: ["{remote}"]}}]
''')
        return config


if __name__ == '__main__':
    main()
