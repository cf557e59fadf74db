# SPDX-License-Identifier: Apache-2.0
"""The advice of `kvctl doctor` when most nodes run from old copies of their directories."""

from harness import main, wait_until
from repair_harness import RepairTest, copy_directory, restore_directory

REMEDY = 'kvctl cluster recover --lost none --dry-run'


class OldCopies(RepairTest):
    def doctor(self) -> str:
        return str(self.kvctl('doctor', status=1).stdout)

    def test_a_recovery_is_advised_only_while_all_nodes_run(self) -> None:
        self.start_cluster()
        current, *restored = self.nodes
        for node in restored:
            node.stop()
            copy_directory(node)
            node.start()
        self.await_healthy()
        self.put_all(count=20)
        self.await_verified()
        for node in self.nodes:
            node.stop()
        current.start()
        for node in restored:
            restore_directory(node)
            node.start()
            node.await_said('older copy')
        self.assertNotIn('systemctl start', self.doctor())
        wait_until(lambda: REMEDY in self.doctor(), 'doctor names the remedy')
        for node in restored:
            node.stop()
            node.start()
        wait_until(lambda: REMEDY in self.doctor(), 'doctor names it after a restart too')
        current.stop()
        advice = self.doctor()
        self.assertIn('systemctl start', advice)
        self.assertNotIn(REMEDY, advice)


if __name__ == '__main__':
    main()
