# SPDX-License-Identifier: Apache-2.0
"""Nodes, mounts, kvctl and Python programs that know of a cluster only through ZooKeeper."""

import resource

from cluster_harness import RING_SIZE, TIMEOUT_SECONDS, metaring
from harness import Worker, held_port, main, run, wait_until
from lifecycle_harness import LifecycleTest
from mount_harness import ClusterMount
from node_harness import KVCTL
from zookeeper_harness import Agent, ZooKeeper, await_listed, listed

from metaring import zookeeper

LONG_LIST = 1200


class Discovery(LifecycleTest):
    def setUp(self):
        super().setUp()
        self.zookeeper = ZooKeeper(self.directory)
        self.addCleanup(self.zookeeper.kill)
        self.zookeeper.start()
        self.clients, self.peers = self.directory / 'clients', self.directory / 'peers'
        self.lister = Agent(self, self.zookeeper, 'lister', '--clients-file', self.clients,
                            '--peers-file', self.peers, '--linger', 0)
        self.start_cluster(3, node={'seeds': ['file:../peers']})
        self.agents = {}
        for node in self.cluster.nodes:
            self.register(node)
        self.await_lists()
        self.files = {name: str(self.node(1).pki / file) for name, file in
                      (('ca', 'ca.crt'), ('cert', 'root.crt'), ('key', 'root.key'))}
        self.watcher = self.enterContext(zookeeper.NodeWatcher(self.zookeeper.address))
        self.listed_kvctl('keyspace', 'create', 'ks')

    def register(self, node):
        self.agents[node] = Agent(self, self.zookeeper, node.name, '--client-address', node.address,
                                  '--peer-address', node.node_address,
                                  '--ready-at', node.http_address)

    def await_lists(self):
        await_listed(self.clients, [node.address for node in self.running()])
        await_listed(self.peers, [node.node_address for node in self.running()])

    def listed_kvctl(self, *arguments, **options):
        files = [word for name, file in self.files.items() for word in (f'--{name}', file)]
        return run(KVCTL, *arguments, '-e', f'file:{self.clients}', *files, **options)

    def python_clients(self):
        """One that asks ZooKeeper and one that reads the file. Both have been connected."""
        store = self.enterContext(metaring.DistributedKVStore(
            'test', self.watcher.get_node_list, keyspace='ks', timeout=TIMEOUT_SECONDS,
            **self.files))
        client = self.enterContext(metaring.Client(f'file:{self.clients}',
                                                   timeout=TIMEOUT_SECONDS, **self.files))
        both = store, client.keyspace('ks')
        for each in both * 2:
            each.put('colour', 'red')
        return both

    def listed_mount(self):
        mount = ClusterMount(self.node(1), self.directory / 'mnt', endpoints=f'file:{self.clients}')
        self.mounts.append(mount)
        self.addCleanup(mount.destroy)
        return mount.start()

    def test_every_node_is_replaced_under_running_clients(self):
        # The idle clients never see a map with a new node, so only discovery can help them.
        idle, (store, _) = self.python_clients(), self.python_clients()
        mount = self.listed_mount()
        workers = [Worker(self, 'program', lambda turn: store.put(f'key-{turn}', str(turn))),
                   Worker(self, 'mount', lambda turn: (mount.path / str(turn)).touch())]
        for number in (1, 2, 3):
            newcomer = self.start_new_node()
            self.register(newcomer)
            wait_until(lambda: newcomer.node_address in listed(self.peers), 'it is registered')
            self.assertNotIn(newcomer.address, listed(self.clients), 'it serves nobody yet')
            self.listed_kvctl('cluster', 'replace', number, newcomer.node_address, '--yes',
                              '--wait')
            self.node(number).kill()
            await_listed(self.clients, [node.address for node in self.running()])
            self.agents[self.node(number)].stop()
            for worker in workers:
                worker.goes_on()
        self.await_lists()

        self.zookeeper.kill()
        self.lister.await_said('cannot connect')
        for worker in workers:
            worker.goes_on()
            worker.join()
        self.assertEqual(listed(self.clients), {self.node(number).address for number in (4, 5, 6)})
        self.assertEqual([each.get('colour') for each in idle], [b'red', b'red'])
        self.assertEqual(len(list(idle[1].scan('key-'))), workers[0].done)
        self.assertEqual(len(list(mount.path.iterdir())), workers[1].done)
        self.assertEqual(self.listed_kvctl('get', 'ks', 'colour').strip(), 'red')

    def test_all_nodes_move_at_once(self):
        """No address in anybody's cluster map works, so each program must read its list again."""
        programs = self.python_clients()
        mount = self.listed_mount()
        self.await_replicas(3 * RING_SIZE + 3)
        for node in self.cluster.nodes:
            node.kill()
            self.agents[node].stop()
        for at, node in enumerate(self.cluster.nodes):
            self.cluster.configure(at, **node.own_ports())
            node.start()
        for node in self.cluster.nodes:
            self.register(node)
        self.await_lists()
        self.assertEqual([each.get('colour') for each in programs], [b'red', b'red'])
        self.assertEqual(self.listed_kvctl('get', 'ks', 'colour').strip(), 'red')
        (mount.path / 'file').write_text('after the move')
        self.assertEqual((mount.remount().path / 'file').read_text(), 'after the move')

    def test_a_long_list(self):
        """Only three of its entries are nodes. The other ports are held, and refuse connections."""
        _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
        others = [f'127.0.0.1:{held_port()}' for _ in range(LONG_LIST)]
        self.zookeeper.create('/metaring/clients', others)
        everything = others + [node.address for node in self.running()]
        await_listed(self.clients, everything)
        wait_until(lambda: self.watcher.get_node_list() == sorted(everything), 'all are listed')
        for program in self.python_clients():
            self.assertEqual(program.get('colour'), b'red')
        self.assertEqual(self.listed_kvctl('get', 'ks', 'colour').strip(), 'red')
        self.assertIn('node-3', self.listed_kvctl('status', status=None))
        self.assertIn('3 of 3 nodes', self.listed_kvctl('doctor', status=None))
        mount = self.listed_mount()
        (mount.path / 'file').write_text('found')
        self.assertEqual((mount.remount().path / 'file').read_text(), 'found')


if __name__ == '__main__':
    main()
