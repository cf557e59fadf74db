# SPDX-License-Identifier: Apache-2.0
"""A Python client that was opened before a fork works in the parent and in every child."""

import ctypes
import os
import signal
import threading
import traceback

from harness import main
from input_harness import TIMEOUT_SECONDS, InputTest


class Fork(InputTest):
    def setUp(self):
        super().setUp()
        self.kvnode.start()
        self.shared = self.client(self.write_config())
        self.shared.keyspace_create('ks')
        self.shared.put('ks', 'k', 'parent')

    def start_child(self, work, fork=os.fork):
        child = fork()
        if child != 0:
            return child
        try:
            signal.alarm(TIMEOUT_SECONDS)
            work()
            self.shared.close()
            os._exit(0)
        except BaseException:
            traceback.print_exc()
        finally:
            os._exit(1)

    def join(self, child):
        self.assertEqual(os.waitpid(child, 0)[1], 0)

    def test_every_write_is_stored(self):
        # The second runs no fork hooks, like a server that forks in C.
        for number, fork in enumerate((os.fork, ctypes.PyDLL(None).fork) * 2):
            self.join(self.start_child(lambda: self.shared.put('ks', 'k', f'child {number}'), fork))
            self.assertEqual(self.shared.get('ks', 'k'), b'child %d' % number)
            self.shared.put('ks', 'k', f'parent {number}')
            self.assertEqual(self.shared.get('ks', 'k'), b'parent %d' % number)

    def test_children_work_side_by_side_with_busy_threads_of_the_parent(self):
        def write(name):
            for number in range(20):
                self.shared.put('ks', f'{name}/{number}', name)
        threads = [threading.Thread(target=write, args=(f'thread-{n}',)) for n in range(4)]
        for thread in threads:
            thread.start()
        children = [self.start_child(lambda: write(f'child-{os.getpid()}')) for _ in range(4)]
        for thread in threads:
            thread.join()
        for child in children:
            self.join(child)
        self.assertEqual(len(list(self.shared.scan('ks'))), 1 + 8 * 20)

    def test_a_child_connects_although_threads_of_the_parent_were_connecting(self):
        def put():
            self.shared.put('ks', 'k', 'connected')
        for _ in range(200):
            self.shared.reload_certificates()
            threads = [threading.Thread(target=put) for _ in range(4)]
            for thread in threads:
                thread.start()
            children = [self.start_child(put) for _ in range(4)]
            for thread in threads:
                thread.join()
            for child in children:
                self.join(child)

    def test_a_child_changes_files_under_request_ids_of_its_own(self):
        self.kvctl('volume', 'create', 'files')
        self.kvctl('fs', 'mkdir', 'files', '/d')
        volume = self.shared.volume('files')
        volume.set_xattr('/d', 'user.parent', b'1')
        self.join(self.start_child(lambda: volume.set_xattr('/d', 'user.child', b'2')))
        self.assertEqual(volume.get_xattr('/d', 'user.child'), b'2')
        volume.set_xattr('/d', 'user.parent', b'3')
        self.assertEqual(volume.get_xattr('/d', 'user.parent'), b'3')


if __name__ == '__main__':
    main()
