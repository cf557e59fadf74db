# SPDX-License-Identifier: Apache-2.0
"""A cluster with keyspaces of many kinds, and what must hold for them during and after any
incident."""

import concurrent.futures

from harness import wait_until
from incident_kinds import KEYS, OUTAGES, Subject
from repair_harness import RepairTest
from runbooks import kvctl_commands

# A request to a slot without a leader waits this long.
TIMEOUT_SECONDS = 3
THREADS = 32


def nothing(_kind):
    return False


def everything(_kind):
    return True


def sole_copies(kind):
    return kind.replicas == 1


class IncidentTest(RepairTest):
    def begin(self, kinds, count=3, **options):
        """Creates and fills the keyspaces, and takes a backup of each."""
        self.start_cluster(count, **options)
        self.kvctl('keyspace', 'drop', 'ks')
        self.cluster.classes = None  # there are several, so await_healthy asks only kvctl
        for kind in kinds:
            for command in kind.commands():
                self.kvctl(*command)
        self.kvctl('cluster', 'wait')
        self.impatient = self.cluster.client(timeout=TIMEOUT_SECONDS)
        self.addCleanup(self.impatient.close)
        self.subjects = [Subject(kind, self.impatient) for kind in kinds]
        self.write_all('first')
        self.write_all('backed-up')
        self.settle()
        for subject in self.subjects:
            self.back_up(subject)

    def _failures(self, subjects, call):
        """The kinds for which `call(subject, key)` has reported an outage."""
        with concurrent.futures.ThreadPoolExecutor(THREADS) as pool:
            calls = [(subject.kind, pool.submit(call, subject, key))
                     for key in KEYS for subject in subjects]
            return {kind for kind, result in calls if not result.result()}

    def unreadable(self, subjects):
        return self._failures(subjects, lambda subject, key: (
            subject.read(key) and (key != KEYS[0] or subject.scan())))

    def unwritable(self, subjects, tag):
        return self._failures(subjects, lambda subject, key: subject.write(key, tag))

    def those(self, chosen):
        return [subject for subject in self.subjects if chosen(subject.kind)]

    def _await_none(self, failures, what):
        failed = []

        def is_empty():
            failed[:] = sorted(kind.name for kind in failures())
            return not failed
        try:
            wait_until(is_empty, what)
        except AssertionError as error:
            raise AssertionError(f'{error}; it failed for {failed}') from error

    def write_all(self, tag, chosen=everything):
        self._await_none(lambda: self.unwritable(self.those(chosen), tag), 'all writes succeed')

    def read_all(self, chosen=everything):
        self._await_none(lambda: self.unreadable(self.those(chosen)), 'all reads succeed')

    def settle(self):
        """Until every replica has every write."""
        self.await_verified()
        for subject in self.those(lambda kind: kind.is_eventual):
            self.await_success('repair', subject.kind.name)

    def await_success(self, *command):
        try:
            wait_until(lambda: self.kvctl(*command, status=None).returncode == 0, 'it succeeds')
        except AssertionError:
            self.kvctl(*command)  # shows why

    def await_said(self, words, *command):
        wait_until(lambda: words in self.kvctl(*command, status=None).stdout,
                   f'kvctl {command[0]} says "{words}"')

    def follow(self, title):
        for command in kvctl_commands(title):
            self.kvctl(*command)

    def _backup_options(self, subject):
        return '--volume' if subject.kind.engine == 'volume' else '--keyspace'

    def back_up(self, subject):
        path = self.directory / f'{subject.kind.name}.backup'
        path.unlink(missing_ok=True)
        self.kvctl('backup', self._backup_options(subject), subject.kind.name, path)
        subject.backed_up = {key: set(values) for key, values in subject.allowed.items()}

    def restore(self, chosen):
        """Replaces the chosen keyspaces by their backups, under the same names."""
        for subject in self.those(chosen):
            name = subject.kind.name
            self.kvctl('keyspace', 'drop', name, '--volume')
            self.kvctl('restore', self.directory / f'{name}.backup',
                       self._backup_options(subject), name)
            subject.allowed = subject.backed_up

    def _the_rest_is_readable(self):
        """Old versions, and every slot of a volume: a subject's files are in only one of them."""
        try:
            for subject in self.those(lambda kind: kind.engine == 'volume'):
                list(self.impatient.scan(subject.kind.name))
            for subject in self.those(lambda kind: kind.has_history):
                for key in KEYS:
                    list(subject.access.keyspace.history(key))
        except OUTAGES:
            return False
        return True

    def check_during(self, affected, is_reported=True):
        """No answer is wrong, the other keyspaces work, and the diagnosis is true."""
        def others(kind):
            return not affected(kind)
        self.unreadable(self.those(affected))
        self.write_all('during', others)
        self.read_all(others)

        def health_is_true():
            is_healthy = self.kvctl('health', '--cluster', status=None).returncode == 0
            failed = self.unwritable(self.subjects, 'checked') | self.unreadable(self.subjects)
            return is_healthy == (not failed and self._the_rest_is_readable())
        wait_until(health_is_true, '`kvctl health --cluster` agrees with the requests')
        if is_reported:
            wait_until(lambda: self.kvctl('status', status=None).returncode == 1,
                       '`kvctl status` reports the incident')
            wait_until(self.findings, '`kvctl doctor` reports the incident')

    def check_after(self):
        self.read_all()
        self.write_all('after')
        self.read_all()
        for command in (('status',), ('health', '--cluster'), ('cluster', 'verify')):
            self.await_success(*command)
        wait_until(lambda: not self.findings(), '`kvctl doctor` reports no problem')
