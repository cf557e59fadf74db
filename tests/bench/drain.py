#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What removing one of four nodes costs: client throughput, and the heap of the other nodes.

For each size, a new cluster is filled with so many megabytes. `kvctl bench kv` measures puts before
and during the removal, at the default move-rate. Heap is the highest anonymous RSS of a remaining
node during the removal, less its RSS before.
"""

import argparse
import json
import pathlib
import statistics
import subprocess
import time

import sides

VALUE_BYTES = 64 << 10
MEGABYTE = 1_000_000


class Drain:
    def __init__(self, setup: sides.Setup, config: pathlib.Path) -> None:
        self.command = [setup.binary("kvctl"), "--config", str(config)]
        self.directory = config.parent

    def kvctl(self, *arguments: object) -> str:
        return subprocess.run([*self.command, *map(str, arguments)], stdout=subprocess.PIPE,
                              stderr=subprocess.DEVNULL, text=True, check=True).stdout

    def fill(self, megabytes: int) -> None:
        self.kvctl("bench", "kv", "data", "--phases", "get", "--operations", 1, "--keep",
                   "--in-flight", 8,
                   "--keys", megabytes * MEGABYTE // VALUE_BYTES, "--value-bytes", VALUE_BYTES)

    def puts_per_second(self) -> float:
        report = self.kvctl("bench", "kv", "bench", "-o", "json", "--phases", "put", "--seconds", 1,
                            "--in-flight", 64, "--keys", 1000, "--value-bytes", 256)
        return float(json.loads(report)["results"][0]["ops_per_second"])

    def heap_bytes(self, number: int) -> int:
        pid = (self.directory / f"node-{number}/pid").read_text().strip()
        status = pathlib.Path(f"/proc/{pid}/status").read_text()
        return int(status.partition("RssAnon:")[2].split()[0]) << 10

    def is_moving(self) -> bool:
        said = subprocess.run([*self.command, "status", "-o", "json"], stdout=subprocess.PIPE,
                              stderr=subprocess.DEVNULL, check=False).stdout
        return bool(json.loads(said)["moving"])

    def measure(self, megabytes: int) -> str:
        for name in ("data", "bench"):
            self.kvctl("keyspace", "create", name)
        self.kvctl("cluster", "wait")
        self.fill(megabytes)
        before = statistics.median(self.puts_per_second() for _ in range(3))
        heaps = {number: self.heap_bytes(number) for number in (1, 2, 3)}
        began = time.monotonic()
        self.kvctl("cluster", "remove", 4, "--yes")
        rates, growth = [], 0
        while not rates or self.is_moving():
            rates.append(self.puts_per_second())
            growth = max(growth, *(self.heap_bytes(node) - heap for node, heap in heaps.items()))
        during = statistics.mean(rates)
        return (f"| {megabytes:,} | {time.monotonic() - began:.0f} | {before:,.0f} | {during:,.0f} "
                f"| {during / before:.2f} | {growth / MEGABYTE:.0f} |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--megabytes", type=int, nargs="+", default=[100, 1000],
                        help="(default: %(default)s)")
    sides.add_setup_arguments(parser)
    args = parser.parse_args()
    setup = sides.setup_from(args)
    print("| MB | seconds | puts/s before | during | ratio | heap growth, MB |")
    print("|---:|---:|---:|---:|---:|---:|")
    for megabytes in args.megabytes:
        with sides.dev_cluster(setup, 4) as config:
            print(Drain(setup, config).measure(megabytes), flush=True)


if __name__ == "__main__":
    sides.run_main(main)
