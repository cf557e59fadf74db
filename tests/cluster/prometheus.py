# SPDX-License-Identifier: Apache-2.0
#
# A real Prometheus for a test: the installed one, or that of Debian's package, unpacked into a
# folder of the user's cache. The package is not installed: that would start a service.
"""Prometheus for tests."""

import json
import os
import pathlib
import shutil
import subprocess
import urllib.parse
import urllib.request

from harness import READY_SECONDS, held_port, run, wait_until

CACHE = pathlib.Path(os.environ.get('XDG_CACHE_HOME', pathlib.Path.home() / '.cache'),
                     'metaring-prometheus')


def program(name):
    """The path of `prometheus` or `promtool`."""
    if found := shutil.which(name):
        return found
    unpacked = CACHE / 'usr/bin' / name
    # On Debian 12, promtool is a part of the package prometheus.
    for wanted in 'prometheus', name:
        if unpacked.exists():
            break
        CACHE.mkdir(parents=True, exist_ok=True)
        run('apt-get', '-qq', 'download', wanted, cwd=CACHE)
        for package in CACHE.glob(f'{wanted}_*.deb'):
            run('dpkg-deb', '-x', package, CACHE)
            package.unlink()
    return unpacked


class Prometheus:
    """Of a configuration; it has ended when the test has."""

    def __init__(self, test, config):
        self.directory = test.directory / 'prometheus'
        self.address = f'127.0.0.1:{held_port()}'
        self.log = self.directory / 'log'
        self.directory.mkdir()
        run(program('promtool'), 'check', 'config', config)
        with open(self.log, 'wb') as log:
            self.process = subprocess.Popen(
                [program('prometheus'), f'--config.file={config}',
                 f'--storage.tsdb.path={self.directory / "data"}',
                 f'--web.listen-address={self.address}'],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        test.addCleanup(self._end)
        wait_until(self._is_ready, 'Prometheus answers')

    def _end(self):
        self.process.terminate()
        self.process.wait(timeout=READY_SECONDS)

    def _is_ready(self):
        if self.process.poll() is not None:
            raise AssertionError(self.log.read_text())
        try:
            self.ask('query', query='1')
            return True
        except OSError:
            return False

    def ask(self, what, **parameters):
        """Of its API: https://prometheus.io/docs/prometheus/latest/querying/api/."""
        url = f'http://{self.address}/api/v1/{what}?{urllib.parse.urlencode(parameters)}'
        with urllib.request.urlopen(url, timeout=READY_SECONDS) as answer:
            return json.load(answer)['data']

    def targets(self):
        """{address: (health, last error)}"""
        return {target['discoveredLabels']['__address__']: (target['health'], target['lastError'])
                for target in self.ask('targets')['activeTargets']}

    def values(self, query):
        """{instance: value} of a query."""
        return {sample['metric'].get('instance'): float(sample['value'][1])
                for sample in self.ask('query', query=query)['result']}

    def firing(self):
        """{(alert, instance)}"""
        return {(alert['labels']['alertname'], alert['labels'].get('instance'))
                for alert in self.ask('alerts')['alerts'] if alert['state'] == 'firing'}
