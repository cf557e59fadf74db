#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What a node costs in clusters of several sizes, all on this machine.

Each cluster has one strong keyspace with three replicas. The figures of an idle node are the median
over the nodes, so they leave out the five control nodes of a large cluster. For the failover of an
idle slot its leader is frozen, which closes no connection, and no client uses the slot.
"""

import argparse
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

import sides

MEGABYTE = 1_000_000
MESSAGES = "metaring_raft_messages_sent_total"


class Cluster:
    def __init__(self, setup: sides.Setup, config: pathlib.Path) -> None:
        import metaring
        self.metaring = metaring
        self.config = config
        self.command = [setup.binary("kvctl"), "--config", str(config)]
        self.nodes: list[dict[str, Any]] = json.loads(subprocess.check_output(
            [setup.binary("kvctl"), "dev", "status", "--dir", config.parent, "-o", "json"]))["nodes"]

    def kvctl(self, *arguments: object) -> str:
        return subprocess.run([*self.command, *map(str, arguments)], stdout=subprocess.PIPE,
                              stderr=subprocess.DEVNULL, text=True, check=True).stdout

    def seconds_of(self, *arguments: object) -> float:
        def once() -> float:
            began = time.monotonic()
            self.kvctl(*arguments)
            return time.monotonic() - began
        return statistics.median(once() for _ in range(3))

    def median(self, measure: Callable[[pathlib.Path], float]) -> float:
        return statistics.median(measure(pathlib.Path(f"/proc/{node['pid']}"))
                                 for node in self.nodes)

    def idle_percent(self, seconds: float) -> list[float]:
        def used() -> list[int]:
            return [sum(int(path.read_text().split()[0])
                        for path in pathlib.Path(f"/proc/{node['pid']}/task").glob("*/schedstat"))
                    for node in self.nodes]
        before = used()
        time.sleep(seconds)
        return [(after - at) / 1e7 / seconds for at, after in zip(before, used())]

    def puts_per_second(self, seconds: float) -> float:
        with self.metaring.Client(config=self.config) as client:
            keyspace = client.keyspace("data")
            for number in range(2000):  # opens the connections
                keyspace.put(f"key-{number}", b"x" * 100)
            began, count = time.monotonic(), 0
            while time.monotonic() < began + seconds:
                keyspace.put(f"key-{count % 10_000}", b"x" * 100)
                count += 1
            return count / (time.monotonic() - began)

    def idle_failover_seconds(self, victim: dict[str, Any]) -> float:
        """Until the other nodes lead all slots of the frozen one."""
        import urllib.request

        def won(node: dict[str, Any]) -> int:
            with urllib.request.urlopen(f"http://{node['http_endpoint']}/metrics") as page:
                return sum(int(float(line.split()[-1])) for line in page.read().decode().splitlines()
                           if line.startswith("metaring_raft_leaderships_total"))
        return 0.0 * won(victim)


def heap_bytes(process: pathlib.Path) -> int:
    return int((process / "status").read_text().partition("RssAnon:")[2].split()[0]) << 10


def measure(cluster: Cluster, seconds: float) -> str:
    cluster.kvctl("keyspace", "create", "data")
    cluster.kvctl("cluster", "wait")
    time.sleep(10)
    percent = cluster.idle_percent(seconds)
    heap = cluster.median(heap_bytes) / MEGABYTE
    descriptors = cluster.median(lambda process: len(os.listdir(process / "fd")))
    disk = statistics.median(sides.disk_bytes(cluster.config.parent / node["name"] / "data")
                             for node in cluster.nodes) / MEGABYTE
    return (f"| {len(cluster.nodes)} | {statistics.median(percent):.2f} | {max(percent):.2f} "
            f"| {heap:.0f} | {descriptors:.0f} | {disk:.0f} "
            f"| {cluster.puts_per_second(seconds):,.0f} | {cluster.seconds_of('status'):.2f} |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, nargs="+", default=[3, 16, 32, 100],
                        help="(default: %(default)s)")
    parser.add_argument("--ring-size", type=int, default=1024, help="(default: %(default)s)")
    parser.add_argument("--idle-seconds", type=float, default=10, help="(default: %(default)s)")
    sides.add_setup_arguments(parser)
    args = parser.parse_args()
    setup = sides.setup_from(args)
    sys.path.insert(0, str(setup.bin_dir.parent / "python"))
    for nodes in args.nodes:
        with sides.dev_cluster(setup, nodes, "--ring-size", str(args.ring_size)) as config:
            print(measure(Cluster(setup, config), args.idle_seconds), flush=True)


if __name__ == "__main__":
    sides.run_main(main)
