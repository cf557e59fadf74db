# SPDX-License-Identifier: Apache-2.0
"""Mounts that share one volume, with their metrics."""

import pathlib
import re
import signal
import urllib.request

from harness import COMMAND_SECONDS, held_port, wait_until
from mount_harness import ClusterMount

READS = 'metaring_mount_node_reads_total'
LOOKUPS = 'metaring_mount_operations_total{operation="lookup",outcome="done"}'
RECALLED = 'metaring_mount_lease_events_total{event="recalled"}'
FENCED = 'metaring_mount_fenced_files_total'
KEPT = 'metaring_mount_dirty_bytes'
DIRTY = 'metaring_mount_writeback_bytes'
LOST = 'metaring_mount_writeback_lost_changes_total'
# A daemon that is started this way cannot inspect its callers.
OWN_PIDS = 'unshare --pid --fork --kill-child'


class SharingMount(ClusterMount):
    def __init__(self, test, node, name, options='', **arguments):
        self.metrics_address = f'127.0.0.1:{held_port()}'
        super().__init__(node, test.directory / name, **arguments,
                         options=f'metrics={self.metrics_address},{options}'.rstrip(','))
        test.mounts.append(self)
        test.addCleanup(self.destroy)
        test.addCleanup(self.resume)

    def metric(self, name):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        url = f'http://{self.metrics_address}/metrics'
        with opener.open(url, timeout=COMMAND_SECONDS) as page:
            return float(re.search(f'^{re.escape(name)} (.*)$', page.read().decode(), re.M)[1])

    def has_unflushed(self):
        return self.metric(KEPT) > 0 or ('writeback' in self.options and self.metric(DIRTY) > 0)

    def rescued(self, outcome='saved'):
        return self.metric('metaring_mount_rescued_files_total'
                           f'{{directory="{self.rescue_directory}",outcome="{outcome}"}}')

    def thread_states(self):
        """The letters of proc(5)."""
        tasks = pathlib.Path(f'/proc/{self.process.pid}/task').glob('*/stat')
        return {task.read_text().rpartition(')')[2].split()[0] for task in tasks}

    def pause(self):
        """Returns when no thread of the daemon runs any more."""
        self.process.send_signal(signal.SIGSTOP)
        wait_until(lambda: self.thread_states() <= {'T'}, 'the mount is paused')

    def resume(self):
        if self.process:
            self.process.send_signal(signal.SIGCONT)
