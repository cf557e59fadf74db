#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""What directory quotas cost on three nodes: creates, and `quota set` and `get` at two sizes."""

import argparse
import statistics

import fs_report
import fs_steps
import sides
from snapshots import THREADS, Bench, positive, timed


def measure_creates(bench: Bench, rounds: int) -> str:
    rows = []
    for mode, option, files in ("default", "", 500), ("write-back", "writeback", 2000):
        rates: dict[str, list[float]] = {"plain": [], "limited": []}
        bench.create_volume(mode, 0)
        with bench.mounted(mode, option) as top:
            for name in rates:
                (top / name).mkdir()
            bench.kvctl("quota", "set", mode, "limited", "--max-inodes", "1M", "--max-bytes", "10G")
            for number in range(rounds):
                for name in list(rates)[::-1 if number % 2 else 1]:
                    results = fs_steps.bench_fs(bench.setup, sides.Side(name, top / name), THREADS,
                                                files, "--phases", "create")
                    rates[name].append(results["create"]["ops_per_second"])
        rows.append([mode, *(f"{statistics.median(each):,.0f}" for each in rates.values()),
                     f"{fs_report.median_ratio(rates['limited'], rates['plain']):.2f}"])
    return fs_report.table(["Creates per second", "No quota", "Quota", "Ratio"], rows)


def measure_commands(bench: Bench, files: int) -> list[str]:
    volume = f"files-{files}"
    bench.create_volume(volume, files)
    first = timed(lambda: bench.kvctl("quota", "set", volume, "/"))
    gets = [timed(lambda: bench.kvctl("quota", "get", volume, "/")) for _ in range(5)]
    return [f"{files:,} files", f"{first:.3f}", f"{statistics.median(gets):.3f}"]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=positive, default=8, help="(default: %(default)s)")
    sides.add_setup_arguments(parser)
    args = parser.parse_args()
    setup = sides.setup_from(args)
    with sides.dev_cluster(setup, 3) as config:
        bench = Bench(setup, config)
        print(measure_creates(bench, args.rounds), end="\n\n", flush=True)
        print(fs_report.table(["Seconds", "`quota set`", "`quota get`"],
                              [measure_commands(bench, files) for files in (1000, 100_000)]))


if __name__ == "__main__":
    sides.run_main(main)
