#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What a node costs in clusters of several sizes, all on this machine.

Each cluster has one strong keyspace with three replicas. The figures of an idle node are the median
over the nodes, so they leave out the five control nodes of a large cluster. For the failover time,
the last node is frozen, which closes no connection, while no client uses the cluster.

With --files it instead fills a volume on three nodes, and shows what that adds to each.
"""

import argparse
import contextlib
import json
import os
import pathlib
import signal
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from typing import Any

import fs_steps
import sides

MEGABYTE = 1_000_000
SETTLE_SECONDS = 10


def cpu_nanos(process: pathlib.Path) -> int:
    return sum(int(path.read_text().split()[0]) for path in process.glob("task/*/schedstat"))


def heap_megabytes(process: pathlib.Path) -> float:
    kibibytes = int((process / "status").read_text().partition("RssAnon:")[2].split()[0])
    return kibibytes * 1024 / MEGABYTE


class Cluster:
    def __init__(self, setup: sides.Setup, config: pathlib.Path) -> None:
        import metaring
        self.open_client: Callable[..., Any] = metaring.Client
        self.config = config
        self.command = [setup.binary("kvctl"), "--config", str(config)]
        listed = subprocess.check_output(
            [setup.binary("kvctl"), "dev", "status", "--dir", config.parent, "-o", "json"])
        self.nodes: list[dict[str, Any]] = json.loads(listed)["nodes"]
        self.processes = [pathlib.Path(f"/proc/{node['pid']}") for node in self.nodes]

    def kvctl(self, *arguments: object) -> str:
        return subprocess.run([*self.command, *map(str, arguments)], stdout=subprocess.PIPE,
                              stderr=subprocess.DEVNULL, text=True, check=True).stdout

    def seconds_of(self, *arguments: object) -> float:
        def once() -> float:
            began = time.monotonic()
            self.kvctl(*arguments)
            return time.monotonic() - began
        return statistics.median(once() for _ in range(3))

    def disk_megabytes(self) -> float:
        return statistics.median(sides.disk_bytes(self.config.parent / node["name"] / "data")
                                 for node in self.nodes) / MEGABYTE

    def counters(self, node: dict[str, Any]) -> dict[str, int]:
        said = self.kvctl("stats", "-e", node["endpoint"], "-o", "json")
        return dict(json.loads(said))

    def idle_percent(self, seconds: float) -> list[float]:
        before = [cpu_nanos(each) for each in self.processes]
        time.sleep(seconds)
        return [(cpu_nanos(each) - at) / 1e7 / seconds for each, at in zip(self.processes, before)]

    def puts_per_second(self, seconds: float) -> float:
        with self.open_client(config=self.config) as client:
            keyspace = client.keyspace("data")
            for number in range(2000):  # opens the connections
                keyspace.put(f"key-{number}", b"x" * 100)

            def once() -> float:
                began, count = time.monotonic(), 0
                while time.monotonic() < began + seconds / 2:
                    keyspace.put(f"key-{count % 10_000}", b"x" * 100)
                    count += 1
                return count / (time.monotonic() - began)
            return statistics.median(once() for _ in range(3))

    def followers_of_last_node(self) -> list[dict[str, Any]]:
        from metaring.retry import Repeatable
        from metaring.ring import Ring
        from metaring.wire.kv.ttypes import ClusterMapRequest
        with self.open_client(config=self.config) as client:
            ring = Ring(client.call("cluster_map", ClusterMapRequest(), Repeatable.ALWAYS, None))
        slots = (ring.replicas_of(slot, 3) for slot in range(ring.ring_size))
        ids = {each for leader, *rest in slots if leader == len(self.nodes) for each in rest}
        return [self.nodes[each - 1] for each in ids]

    def idle_failover_seconds(self) -> float:
        """Until the other nodes have won as many elections as the frozen one led groups."""
        # Polling all nodes would take a good part of the time that is measured.
        others, victim = self.followers_of_last_node(), self.nodes[-1]
        with contextlib.ExitStack() as stack:
            clients = [stack.enter_context(self.open_client(node["endpoint"], config=self.config))
                       for node in others]

            def won() -> int:
                return sum(each.stats()["metaring_raft_leaderships_total"] for each in clients)
            wanted = won() + self.counters(victim)["metaring_raft_leaders"]
            stack.callback(os.kill, victim["pid"], signal.SIGCONT)
            os.kill(victim["pid"], signal.SIGSTOP)
            began = time.monotonic()
            while won() < wanted and time.monotonic() < began + 120:
                time.sleep(0.05)
            return time.monotonic() - began


def measure(cluster: Cluster, seconds: float) -> str:
    cluster.kvctl("keyspace", "create", "data")
    cluster.kvctl("cluster", "wait")
    time.sleep(SETTLE_SECONDS)
    percent = cluster.idle_percent(seconds)
    heap = statistics.median(map(heap_megabytes, cluster.processes))
    descriptors = statistics.median(len(os.listdir(each / "fd")) for each in cluster.processes)
    row = (f"| {len(cluster.nodes)} | {statistics.median(percent):.2f} | {max(percent):.2f} "
           f"| {heap:.0f} | {descriptors:.0f} | {cluster.disk_megabytes():.0f} "
           f"| {cluster.seconds_of('status'):.2f} | {cluster.puts_per_second(seconds):,.0f} ")
    time.sleep(SETTLE_SECONDS)
    return row + f"| {cluster.idle_failover_seconds():.1f} |"


def measure_files(setup: sides.Setup, cluster: Cluster, files: int) -> str:
    threads = 8
    cluster.kvctl("volume", "create", "files")

    def used() -> tuple[float, float, float]:
        time.sleep(SETTLE_SECONDS)
        stored = cluster.counters(cluster.nodes[0])["metaring_store_used_bytes"] / MEGABYTE
        return heap_megabytes(cluster.processes[0]), stored, cluster.disk_megabytes()
    before = used()
    mountpoint = cluster.config.parent.parent / "mount"
    with sides.mounted([setup.binary("fusefs"), "-f", "-o", f"config={cluster.config},writeback",
                        "/files"], mountpoint) as process:
        fs_steps.phase_rates(setup, sides.Side("files", mountpoint, process.pid), threads,
                             files // threads, "create")
    heap, stored, disk = (after - at for after, at in zip(used(), before))
    return f"{files:,} empty files add, in MB: heap {heap:.0f}, store {stored:.0f}, disk {disk:.0f}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, nargs="+", default=[3, 16, 32, 100],
                        help="(default: %(default)s)")
    parser.add_argument("--ring-size", type=int, default=1024, help="(default: %(default)s)")
    parser.add_argument("--idle-seconds", type=float, default=10, help="(default: %(default)s)")
    parser.add_argument("--files", type=int, default=0)
    sides.add_setup_arguments(parser)
    args = parser.parse_args()
    setup = sides.setup_from(args)
    sys.path.insert(0, str(setup.bin_dir.parent / "python"))
    ring = "--ring-size", str(args.ring_size)
    if args.files:
        with sides.dev_cluster(setup, 3, *ring) as config:
            print(measure_files(setup, Cluster(setup, config), args.files))
        return
    print("| nodes | idle CPU, % | most | heap, MB | descriptors | disk, MB | status, s | puts/s "
          "| idle failover, s |\n|" + "---:|" * 9)
    for nodes in args.nodes:
        with sides.dev_cluster(setup, nodes, *ring) as config:
            print(measure(Cluster(setup, config), args.idle_seconds), flush=True)


if __name__ == "__main__":
    sides.run_main(main)
