#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Watches on three kvnodes and on three etcds, in turn.

Keys of 40 B, values of 256 B, fsync on, mutual TLS. A delay is the time from the start of a put to
its event at one watcher. Needs the packages etcd-server, golang-go and golang-etcd-server-dev,
unless --no-etcd is given. For a short run: --rounds 1 --seconds 1 --watchers 3.
"""

import argparse
import contextlib
import json
import statistics
import subprocess
import sys
from typing import Any, NamedTuple

import peers
import replication
import sides


class Load(NamedTuple):
    name: str
    watchers: int
    writers: int
    pause_us: int
    figures: tuple[str, ...]
    keyspace: str = "watched"


TITLES = {"p50": "median delay, us", "p99": "p99 delay, us", "events": "events/s", "puts": "puts/s"}


def loads(many: int) -> list[Load]:
    return [
        Load("1 watcher, paced puts", 1, 1, 5000, ("p50", "p99")),
        Load(f"{many} watchers, paced puts", many, 1, 20_000, ("p50", "p99")),
        Load(f"{many} watchers, 16 writers", many, 16, 0, ("events", "p50", "p99")),
        Load("1 watcher, 16 writers", 1, 16, 0, ("puts",)),
        Load("never watched, 16 writers", 0, 16, 0, ("puts",), "unwatched"),
    ]


def measure(command: list[Any]) -> dict[str, float]:
    done = subprocess.run(list(map(str, command)), capture_output=True, timeout=600, check=False)
    if done.returncode != 0:
        raise sides.BenchError(done.stderr.decode()[-500:])
    figures: dict[str, float] = json.loads(done.stdout)
    return figures


def print_table(rows: dict[str, list[list[float]]], with_etcd: bool) -> None:
    titles = ["Metaring", "etcd", "ratio"] if with_etcd else ["Metaring"]
    print(f"| | {' | '.join(titles)} |\n|---{'|---:' * len(titles)}|")
    for name, rounds in rows.items():
        cells = [f"{statistics.median(side):,.0f}" for side in zip(*rounds)]
        if with_etcd:
            cells.append(f"{statistics.median(own / theirs for own, theirs in rounds):.2f}")
        print(f"| {name} | {' | '.join(cells)} |")


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--rounds", type=int, default=3, help="(default: %(default)s)")
    parser.add_argument("--seconds", type=int, default=3, help="each (default: %(default)s)")
    parser.add_argument("--watchers", type=int, default=100, help="(default: %(default)s)")
    parser.add_argument("--no-etcd", action="store_true", help="measure Metaring alone")
    sides.add_setup_arguments(parser)
    args = parser.parse_args()
    setup = sides.setup_from(args)
    rows: dict[str, list[list[float]]] = {}
    with sides.dev_cluster(setup, 3) as config, contextlib.ExitStack() as stack:
        for keyspace in ("watched", "unwatched"):
            replication.kvctl(setup, config, "keyspace", "create", keyspace)
        if not args.no_etcd:
            program = peers.build_load(config.parents[1], "watch_load.go")
            _, pki, *endpoints = peers.start_etcd(stack, config.parents[1])
        for number in range(args.rounds):
            print(f"round {number + 1} of {args.rounds}", file=sys.stderr)
            for load in loads(args.watchers):
                shape = [load.watchers, load.writers, load.pause_us, args.seconds]
                reports = [measure([setup.binary("watch_bench"), config, load.keyspace, *shape])]
                if not args.no_etcd:
                    reports.append(measure([program, pki, *shape, *endpoints]))
                for figure in load.figures:
                    row = rows.setdefault(f"{load.name}: {TITLES[figure]}", [])
                    row.append([report[figure] for report in reports])
    print_table(rows, not args.no_etcd)


if __name__ == "__main__":
    sides.run_main(main)
