# SPDX-License-Identifier: Apache-2.0
"""`kvctl watch` in the background, and a copy of a keyspace that is built from its events."""

import json
import subprocess
import threading

from harness import wait_until
from node_harness import KVCTL


class KvctlWatch:
    """Runs until the end of the test. It has started watching when it is made."""

    def __init__(self, test, *arguments):
        self.lines = []
        self.process = subprocess.Popen(
            [KVCTL, 'watch', *map(str, arguments), '-o', 'json', '--progress'],
            stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        self._reader = threading.Thread(target=self._read)
        self._reader.start()
        test.addCleanup(self.kill)
        self.wait(lambda: self.lines, 'the watch has started')

    def _read(self):
        for line in self.process.stdout:
            if line.endswith(b'\n'):
                self.lines.append(json.loads(line))

    @property
    def events(self):
        return [line for line in list(self.lines) if line['type'] != 'progress']

    def wait(self, condition, what):
        def holds():
            if not self._reader.is_alive() and not condition():
                raise AssertionError(f'kvctl watch has ended: {self.error()}')
            return condition()
        wait_until(holds, what)

    def await_events(self, count):
        self.wait(lambda: len(self.events) >= count, f'there are {count} events')
        return self.events

    def error(self):
        """Waits for its end; the exit status and what it said."""
        wait_until(lambda: self.process.poll() is not None, 'kvctl watch has ended')
        return self.process.returncode, self.process.stderr.read().decode()

    def kill(self):
        self.process.kill()
        self.process.wait()
        self._reader.join()
        self.process.stdout.close()
        self.process.stderr.close()


def replayed(events):
    """The versions by key after the events of an empty keyspace. Each event names the version that
    it replaces, so this fails at one that follows a gap or is repeated."""
    versions = {}
    for event in events:
        key = event['key']
        if event.get('previous_version', 0) != versions.pop(key, 0):
            raise AssertionError(f'a gap or a repetition before {event}')
        if event['type'] == 'put':
            versions[key] = event['version']
    return versions
