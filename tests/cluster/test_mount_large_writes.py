# SPDX-License-Identifier: Apache-2.0
"""Flushes that take several transactions, whose home is the slot of the file's blocks."""

import errno
import os
import random
import threading
from concurrent.futures import ThreadPoolExecutor

from cluster_harness import Cluster
from harness import ClusterTest, main
from sharing_harness import SharingMount

MIB = 1 << 20


class LargeWrites(ClusterTest):
    def test_large_writes(self):
        self.cluster = Cluster(self)
        self.content = random.Random(1).randbytes(6 * MIB + 123)
        self.other = self.mount('other')
        self.cluster.await_whole()
        for case in (self.a_fenced_flush_stores_nothing, self.readers_see_a_prefix_as_nodes_die):
            with self.subTest(case.__name__):
                case()

    def mount(self, name, options=''):
        return SharingMount(self, self.cluster.nodes[0], name, options,
                            endpoints=self.cluster.endpoints).start()

    def a_fenced_flush_stores_nothing(self):
        paused = self.mount('paused', 'lease=4')
        with open(paused.path / 'fenced', 'wb', buffering=0) as file:
            file.write(self.content)
            paused.pause()
            # A slow machine may have flushed some of it, or all, before the pause.
            is_lost = os.stat(self.other.path / 'fenced').st_size < len(self.content)
            (self.other.path / 'fenced').write_bytes(b'theirs')
            paused.resume()
            error = None
            try:
                file.close()
            except OSError as raised:
                error = raised.errno
        self.assertIn(error, [errno.EIO] if is_lost else [errno.EIO, None])
        self.assertEqual(len(paused.rescue_entries()), 1 if error else 0)
        self.assertEqual((self.other.path / 'fenced').read_bytes(), b'theirs')

    def readers_see_a_prefix_as_nodes_die(self):
        writer = self.mount('writer')
        for number, node in enumerate(self.cluster.nodes):
            name = f'file-{number}'
            (writer.path / name).touch()
            begun = threading.Event()

            def write(path=writer.path / name, begun=begun):
                with open(path, 'wb') as file:
                    file.write(self.content)
                    begun.set()

            with ThreadPoolExecutor(1) as pool:
                writing = pool.submit(write)
                writing.add_done_callback(lambda _, begun=begun: begun.set())
                begun.wait()
                node.kill()
                self.assertTrue(self.content.startswith((self.other.path / name).read_bytes()))
                writing.result()
            self.assertTrue((self.other.path / name).read_bytes() == self.content)
            node.start()
            self.cluster.await_whole()


if __name__ == '__main__':
    main()
