# SPDX-License-Identifier: Apache-2.0
"""Clusters with eventual keyspaces. Requests go to one named node through the raw client, so a
test decides who coordinates."""

from harness import wait_until
from kv_wire import I32, UNAVAILABLE, Refused
from lifecycle_harness import LifecycleTest

ONE, QUORUM, ALL = 1, 2, 3
UNKNOWN_OUTCOME = 24
# Fields of SlotStatusReply, KeyCopy, NodeStatusReply and EventualStatus.
COPIES = 110
NODE, ANSWERED, INCOMING, VERSION, VALUES, DIGEST = 1, 2, 3, 5, 6, 7
EVENTUAL = 110
HINTS, AGREED_AT = 1, 3
# Values of store.anti_entropy_interval_ms.
OFTEN, NEVER = 300, 86_400_000


def target(keyspace, level=None):
    return {1: keyspace, **({100: I32(level)} if level else {})}


def when_available(action):
    """On a busy machine a node may take a live peer for unreachable for a moment."""
    results = []

    def succeeds():
        try:
            results.append(action())
        except Refused as refused:
            if refused.code not in (UNAVAILABLE, UNKNOWN_OUTCOME):
                raise
        return results
    wait_until(succeeds, 'enough replicas answer')
    return results[0]


class EventualTest(LifecycleTest):
    def start(self, count=3, anti_entropy_ms=OFTEN, store=None, **options):
        self.start_cluster(count, store={'anti_entropy_interval_ms': anti_entropy_ms,
                                         **(store or {})}, **options)

    def create(self, name, *options):
        """Only the node that created it is sure to have the new map, so it waits for the rest."""
        self.kvctl('keyspace', 'create', name, '--mode', 'eventual', *options)

        def keyspaces_at(node):
            with node.connect() as client:
                return repr(when_available(lambda: client.call('keyspace_list', {})).get(1))
        wait_until(lambda: len({keyspaces_at(node) for node in self.running()}) == 1,
                   f'every node has the keyspace {name}')

    def write(self, number, keyspace, records, level=QUORUM):
        """`records` maps keys to values; None deletes."""
        with self.node(number).connect() as client:
            for key, value in records.items():
                request = {1: target(keyspace, level), 2: key}
                if value is None:
                    when_available(lambda: client.call('delete_key', request))
                else:
                    when_available(lambda: client.call('put', {**request, 3: value}))

    def read(self, number, keyspace, level=QUORUM):
        """All records. At level one, a node that has every slot answers from its own copy."""
        def scan():
            found, request = {}, {1: target(keyspace, level)}
            with self.node(number).connect() as client:
                while True:
                    page = client.call('scan', request)
                    found.update({item.get(1, b''): item[2].get(1, b'')
                                  for item in page.get(1, [])})
                    if 2 not in page:
                        return found
                    request[5] = page[2]
        return when_available(scan)

    def copies(self, number, keyspace, key):
        """By node. Unlike a read, this repairs nothing."""
        with self.node(number).connect() as client:
            status = when_available(lambda: client.call('slot_status', {1: {1: keyspace}, 2: key}))
        return {copy[NODE]: copy for copy in status[COPIES]}

    def await_agreement(self, number, keyspace, keys, replicas=3):
        def agree(key):
            copies = self.copies(number, keyspace, key).values()
            return (len(copies) == replicas
                    and all(copy.get(ANSWERED) and not copy.get(INCOMING) for copy in copies)
                    and len({copy[DIGEST] for copy in copies}) == 1)
        for key in keys:
            wait_until(lambda: agree(key), f'the replicas of {key} agree')

    def metric(self, number, name):
        with self.node(number).connect() as client:
            return when_available(client.stats).get(f'metaring_eventual_{name}', 0)

    def repair(self, keyspace):
        reports = []

        def is_complete():
            reports.append(self.kvctl_json('repair', keyspace))
            return reports[-1]['complete']
        wait_until(is_complete, 'a repair reaches every replica')
        return sum(report['records'] for report in reports)


def records(prefix, count):
    return {f'{prefix}/{number}'.encode(): f'{prefix}-{number}'.encode() for number in range(count)}
