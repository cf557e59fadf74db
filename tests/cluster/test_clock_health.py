# SPDX-License-Identifier: Apache-2.0
"""Health, status and doctor report the writes that fail because of a wrong clock, and no others."""

import pathlib

from eventual_harness import EventualTest, target
from harness import main, wait_until
from kv_wire import Refused
from node_harness import KVCTL

LIBRARY = pathlib.Path(KVCTL).with_name('shifted_clock.so')
SET_BACK = 'cannot be written, because a clock was set back'


class WrongClocks(EventualTest):
    def setUp(self) -> None:
        super().setUp()
        self.start()
        for number in (1, 2, 3):
            self.node(number).stop()
            self.node(number).start(LD_PRELOAD=str(LIBRARY),
                                    METARING_CLOCK_AHEAD=str(self.ahead(number)))
        self.create('lww')
        self.create('siblings', '--conflict', 'siblings')
        self.write(1, 'lww', {b'key': b'first'})

    def ahead(self, number: int) -> pathlib.Path:
        return pathlib.Path(self.directory, f'ahead-{number}')

    def health(self) -> str:
        return str(self.kvctl('health', '--cluster', status=None))

    def await_writable(self) -> None:
        self.write(2, 'lww', {b'key': b'value'})
        wait_until(lambda: self.health().startswith('ok'), 'health is ok')
        self.assertNotIn('cannot be written', self.kvctl('doctor', status=None))

    def await_unwritable(self, cause: str, remedy: str) -> None:
        wait_until(lambda: cause in self.health(), 'health names the cause')
        self.assertIn(remedy, self.kvctl('health', '--cluster', status=1))
        self.assertIn(cause, self.kvctl('status', status=1))
        self.assertRegex(self.kvctl('doctor', status=1), f'{cause}.*\n.*{remedy}')
        for node in self.running():
            with node.connect() as client, self.assertRaises(Refused):
                client.call('put', {1: target('lww'), 2: b'key', 3: b'refused'})

    def test_a_node_that_is_down_is_no_alarm(self) -> None:
        self.await_writable()
        self.node(3).kill()
        self.await_writable()

    def test_one_clock_is_ahead_and_then_set_back(self) -> None:
        self.ahead(1).touch()
        # Node 3 must see the wrong clock. It asks for all clocks after a start.
        self.node(3).stop()
        self.node(3).start()
        self.write(3, 'lww', {b'key': b'second'})
        self.await_writable()
        self.node(3).kill()
        self.await_unwritable('the clocks of their replicas differ', 'synchronize the clocks')
        self.ahead(1).unlink()
        self.await_unwritable(f'"lww" {SET_BACK}', 'replace or remove it')
        self.assertNotIn('siblings', self.health())
        self.node(3).start()
        self.await_writable()

    def test_a_key_with_a_future_stamp_needs_every_copy(self) -> None:
        for number in (1, 2, 3):
            self.ahead(number).touch()
        self.write(1, 'lww', {b'key': b'ahead'})
        for number in (1, 2, 3):
            self.ahead(number).unlink()
        wait_until(lambda: 'set back' in self.kvctl('doctor', status=None), 'a node has doubts')
        wait_until(lambda: 'set back' not in self.kvctl('doctor', status=None), 'the doubts end')
        self.await_writable()
        self.node(3).kill()
        self.await_unwritable(f'stamps in the future {SET_BACK}', 'replace or remove it')


if __name__ == '__main__':
    main()
