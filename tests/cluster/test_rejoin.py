# SPDX-License-Identifier: Apache-2.0
"""Nodes that get back slots which they had erased, next to a node that missed all of it."""

from admin_harness import GROUP, VOTERS, AdminTest
from harness import main, wait_until

DEDICATED = 256  # the first id of a dedicated class
LAST_INDEX = 3  # field of ReplicaReport


class Rejoin(AdminTest):
    def replicas(self, node):
        return {each[GROUP]: each for each in self.reports(node) if each[GROUP] >> 16 == DEDICATED}

    def test_an_erased_replica_does_not_elect_an_outdated_one(self):
        self.start(ring_size=8)
        outdated, erased, holder = self.nodes
        keyspace = self.create('ks')
        for replicas in (4, 3):
            self.alter('ks', replicas)
        self.await_voters(3)

        outdated.kill()
        self.kvctl('keyspace', 'alter', 'ks', '--replicas', 1)
        alone = set()

        def has_shrunk():
            alone.update(group for group, each in self.replicas(holder).items()
                         if each[VOTERS] == [3])
            return len(alone) >= 2 and not alone & set(self.replicas(erased))
        wait_until(has_shrunk, 'node 3 has slots to itself')
        for number in range(40):
            keyspace.put(f'key-{number}', f'value-{number}')

        # Node 1 still takes nodes 1 and 2 for a majority of those slots.
        holder.kill()
        outdated.start()
        self.kvctl('keyspace', 'alter', 'ks', '--replicas', 3)
        wait_until(lambda: alone <= set(self.replicas(erased)), 'node 2 has empty replicas')
        # Each round lasts until nodes 1 and 2 have held elections for other groups.
        for number in range(2):
            outdated.kill()
            outdated.start()
            self.kvctl('keyspace', 'create', f'probe-{number}')
            self.keyspace(f'probe-{number}').put('key', 'value')
        self.assertEqual([group for group, each in self.replicas(erased).items()
                          if group in alone and each[LAST_INDEX]], [], 'they have a second leader')

        holder.start()
        self.alter('ks', 3)
        self.assert_keys('ks', 40)
        self.await_status()


if __name__ == '__main__':
    main()
