# SPDX-License-Identifier: Apache-2.0
"""Injects each kind of fault, holds it, and undoes it the way docs/operations.md says.

A step that the cluster does not complete raises AssertionError, as the cluster harnesses do.
"""

import os
import signal
from collections.abc import Callable

from board import Board
from cluster_harness import metaring
from harness import READY_SECONDS
from node_harness import Kvnode
from rig import REPLICAS, Rig
from schedule import Step

BALLAST = 'ballast'  # a strong keyspace, whose values use up the nodes' preallocated space
_BALLAST_VALUE_BYTES = 256 << 10
_BALLAST_KEYS_MAX = 400
_MEMBERS_MAX = 5


class Faults:
    """`hold` waits for some seconds, and watches the daemons meanwhile."""

    def __init__(self, rig: Rig, board: Board, hold: Callable[[float], None]) -> None:
        self._rig = rig
        self._board = board
        self._hold = hold

    def inject(self, step: Step) -> None:
        members = self._rig.members
        kind, _, scope = step.kind.partition('-')
        victims = list(members) if scope else [members[step.victim % len(members)]]
        names = 'a new node' if kind == 'join' else ', '.join(node.name for node in victims)
        held = '' if kind in ('join', 'remove') else f' for {step.hold_seconds} s'
        variant = f' ({step.variant})' if step.variant else ''
        self._board.say(f'fault {step.kind}: {names}{variant}{held}')
        getattr(self, f'_{kind}')(step, *victims)

    def _kill(self, step: Step, node: Kvnode) -> None:
        node.kill()
        self._hold(step.hold_seconds)
        node.start()

    def _pause(self, step: Step, *nodes: Kvnode) -> None:
        for node in nodes:
            node.freeze()
        self._hold(step.hold_seconds)
        for node in nodes:
            node.thaw()

    def _cut(self, step: Step, node: Kvnode) -> None:
        network = self._rig.network
        if step.variant == 'isolated':
            network.isolate(node.host)
        elif step.variant == 'unplugged':
            network.unplug(node.host)
        else:
            for other in self._rig.members:
                if other is not node:
                    network.cut_one_way(other.host, node.host)
        self._hold(step.hold_seconds)
        network.heal()

    def _wipe(self, step: Step, node: Kvnode) -> None:
        node.kill()
        self._rig.disk_of(node).format()
        self._hold(step.hold_seconds)
        node.start()

    def _power(self, step: Step, *nodes: Kvnode) -> None:
        # The nodes stop first: a machine without power does not see its disk fail.
        for node in nodes:
            node.send(signal.SIGSTOP)
        for node in nodes:
            node.freeze()
            self._rig.disk_of(node).cut_power()
        for node in nodes:
            node.kill()
            self._rig.disk_of(node).unmount()
            self._rig.disk_of(node).mount()
        self._hold(step.hold_seconds)
        for node in nodes:
            node.start()

    def _fill(self, step: Step, *nodes: Kvnode) -> None:
        disks = [self._rig.disk_of(node) for node in nodes]
        with self._rig.addresses.client(timeout=20) as client:
            ballast = client.keyspace(BALLAST)
            try:
                for disk in disks:
                    disk.fill()
                keys = self._write_ballast(ballast, _BALLAST_KEYS_MAX // (1 if disks[1:] else 2))
                self._hold(step.hold_seconds)
                self._check_delete(step, ballast, keys[0])
            finally:
                for disk in disks:
                    disk.free()
            try:
                ballast.delete_many(keys, timeout=READY_SECONDS)
            except metaring.Error as error:
                raise AssertionError(f'cannot delete after a full disk: {error}') from error
        # The freed pages would otherwise absorb the ballast of the next fault.
        self._rig.kvctl('cluster', 'wait')
        self._rig.kvctl('cluster', 'compact')

    def _write_ballast(self, ballast: metaring.Keyspace, count: int) -> list[str]:
        """Writes until the cluster refuses several values in a row. Returns the keys it tried."""
        keys: list[str] = []
        refusals = 0
        while len(keys) < count and refusals < 3:
            keys.append(f'ballast-{len(keys)}')
            try:
                ballast.put(keys[-1], os.urandom(_BALLAST_VALUE_BYTES), timeout=5)
                refusals = 0
            except metaring.Error:
                refusals += 1
        self._board.say(f'wrote {len(keys) - refusals} large values, then {refusals} failed')
        return keys

    def _check_delete(self, step: Step, ballast: metaring.Keyspace, key: str) -> None:
        try:
            ballast.get(key)
            ballast.delete(key)
        except metaring.Error as error:
            self._board.report('cluster', step.kind, f'a read or delete on a full disk failed with '
                               f'{type(error).__name__}: {error.message}')

    def _join(self, step: Step, victim: Kvnode) -> None:
        if len(self._rig.members) >= _MEMBERS_MAX:
            self._remove(step, victim)
        node = self._rig.create_node().start()
        self._rig.kvctl('cluster', 'add', node.node_address)
        self._rig.set_members([*self._rig.members, node])

    def _remove(self, step: Step, node: Kvnode) -> None:
        rig = self._rig
        if len(rig.members) <= REPLICAS:
            self._join(step, node)
            rig.kvctl('cluster', 'wait')
        if step.variant == 'dead':
            node.kill()
        rig.set_members([each for each in rig.members if each is not node])
        rig.kvctl('cluster', 'remove', rig.id_of(node), '--yes', '--wait')
        if node.process:
            status = node.process.wait(READY_SECONDS)
            if status != 0:
                self._board.report('node', step.kind, f'a removed node exited with status {status}',
                                   node.said()[-3000:])
            node.kill()
        rig.network.hosts.remove(node.host)
        rig.disk_of(node).destroy()
