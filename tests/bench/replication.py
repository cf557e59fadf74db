#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What replication costs: `kvctl bench kv` on one node and on three, in turn.

Mutual TLS, keys of 40 B, values of 256 B; all nodes and the client share the machine. Each figure
is the median of its rounds, each ratio the median of the ratios within the rounds.
"""

import argparse
import json
import statistics
import subprocess
import sys

import sides

# In flight, phases, and how they read.
LOADS = (
    (64, "put,create", "lease"),
    (256, "put", "lease"),
    (64, "get", "lease"),
    (64, "get", "read_index"),
    (1, "put,txn,txn-across", "lease"),
)


def kvctl(setup, config, *arguments):
    command = [setup.binary("kvctl"), "--config", config, *map(str, arguments)]
    return subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout


def measure(setup, config, load, args):
    """Name -> figure: a time with one in flight, else a rate."""
    in_flight, phases, read_mode = load
    # All keys are written first, and deleted last, with as many in flight.
    keys = min(args.keys, 1000 * in_flight)
    report = kvctl(setup, config, "bench", "kv", "bench", "-o", "json", "--phases", phases,
                   "--connections", 1, "--in-flight", in_flight, "--read-mode", read_mode,
                   "--keys", keys, "--value-bytes", 256, "--seconds", args.seconds)  # fmt: skip
    return figures_of(report, in_flight, read_mode)


def figures_of(report, in_flight, read_mode):
    figures = {}
    for result in json.loads(report)["results"]:
        phase = f"get by {read_mode}" if result["phase"] == "get" else result["phase"]
        if in_flight == 1:
            figures[f"{phase}, 1 in flight, p50 us"] = result["latency_us"]["p50"]
        else:
            figures[f"{phase}, {in_flight} in flight, ops/s"] = result["ops_per_second"]
    return figures


def add_arguments(parser):
    parser.add_argument("--rounds", type=int, default=3, help="(default: %(default)s)")
    parser.add_argument("--seconds", type=int, default=2, help="each (default: %(default)s)")
    parser.add_argument("--keys", type=int, default=10_000, help="(default: %(default)s)")
    sides.add_setup_arguments(parser)


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add_arguments(parser)
    args = parser.parse_args()
    setup = sides.setup_from(args)
    rows = {}
    with sides.dev_cluster(setup, 1) as one, sides.dev_cluster(setup, 3) as three:
        for config in (one, three):
            kvctl(setup, config, "keyspace", "create", "bench")
        for number in range(args.rounds):
            print(f"round {number + 1} of {args.rounds}", file=sys.stderr)
            for load in LOADS:
                alone, replicated = (measure(setup, config, load, args) for config in (one, three))
                for name, figure in alone.items():
                    rows.setdefault(name, []).append((figure, replicated[name]))
    print("| | one node | three | ratio |\n|---|---:|---:|---:|")
    for name, rounds in rows.items():
        alone, replicated = map(statistics.median, zip(*rounds))
        ratio = statistics.median(b / a for a, b in rounds)
        print(f"| {name} | {alone:,.0f} | {replicated:,.0f} | {ratio:.2f} |")


if __name__ == "__main__":
    sides.run_main(main)
