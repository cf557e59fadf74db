#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs `kvctl bench fs` on several filesystems in turn and prints medians and ratios per phase.

The sides alternate (A B A B ...), each time on a fresh, empty filesystem with the same caching
timeouts, so that a machine that is slow for a while is slow for both; each figure is the median of
its rounds, and each ratio, to the first side, is the median of the ratios within the rounds. Only
ratios within one run mean something. `ratio` is of operations a second, `p50 ratio` of the first
side's median latency to this one's: above 1 is faster in both. The first counts every stall of the
machine, the second none: on a busy machine only the second is of use.

With one thread it also measures one fdatasync between the rounds and prints the budget of a durable
operation: the first side's median latency + 1.3 times that.

--overview, which docs/performance.md reports, and --growth run a fixed survey instead. They keep a
second mount busy, and need root for cold caches, MooseFS, SeaweedFS and --delay-ms.
"""

import argparse
import contextlib
import json
import os
import statistics
import sys

import fs_steps
import fs_surveys
import network
import sides
from fs_report import median_ratio

DURABLE = {
    "mkdir", "create", "setxattr", "chmod", "rename", "rename-across", "unlink", "rmdir",
}  # fmt: skip
FDATASYNC_SHARE = 1.3
OVERVIEW_SIDES = ["fusefs-three", "writeback", "previous", "moosefs", "moosefs-three", "seaweedfs",
                  "ceiling"]
SIDES_HELP = """nullfs, nullfs-flush (told of each close, as fusefs is), nullfs-durable (and each
change on disk before its answer), fusefs (embedded), fusefs-writeback, ceiling (embedded on tmpfs),
fusefs-tls (on one node), fusefs-three (on three), writeback (on three, with -o writeback), previous
and previous-writeback (three nodes of --previous-dir), moosefs, moosefs-three (three copies, with
fsync), seaweedfs, plain (a directory in the scratch directory); +fsync after a name passes --fsync
(default: nullfs fusefs)"""


def bench(setup, side, args, fsync):
    """Phase -> result of one run, in order."""
    options = ["--shared"] if args.shared else []
    options += ["--phases", args.phases] if args.phases else []
    options += ["--fsync"] if fsync else []
    return fs_steps.bench_fs(setup, side, args.threads, args.files, *options)


def measure(setup, args):
    """Side -> phase -> list of results; the fdatasync times of the rounds; the machine's load."""
    results = {name: {} for name in args.sides}
    syncs, loads = [], []
    for number in range(args.rounds):
        for name in args.sides:
            base, _, flag = name.partition("+")
            print(f"round {number + 1} of {args.rounds}: {name}", file=sys.stderr)
            loads.append(os.getloadavg()[0])
            with sides.open_side(base, setup) as side:
                for phase, result in bench(setup, side, args, flag == "fsync").items():
                    results[name].setdefault(phase, []).append(result)
        syncs.append(sides.fdatasync_us(setup))
    return results, syncs, loads


def summary(results, syncs, loads, args):
    """What is printed: one row a phase."""
    sync_us = statistics.median(syncs)
    first = args.sides[0]
    rows = []
    for phase in results[first]:
        row = {"phase": phase, "sides": {}}
        for name in args.sides:
            runs = [r for r in results[name].get(phase, []) if not r["skipped"]]
            if not runs:
                continue
            row["sides"][name] = {
                "ops_per_second": statistics.median(r["ops_per_second"] for r in runs),
                "p50_us": statistics.median(r["latency_us"]["p50"] for r in runs),
                "p99_us": statistics.median(r["latency_us"]["p99"] for r in runs),
                "rounds": [r["ops_per_second"] for r in runs],
                "rounds_p50_us": [r["latency_us"]["p50"] for r in runs],
                "cold": runs[0].get("cold"),
            }
        if first not in row["sides"]:
            continue
        base = row["sides"][first]
        for own in row["sides"].values():
            own["ratio"] = median_ratio(own["rounds"], base["rounds"])
            own["p50_ratio"] = median_ratio(base["rounds_p50_us"], own["rounds_p50_us"])
        if args.threads == 1 and phase in DURABLE:
            row["budget_us"] = row["sides"][first]["p50_us"] + FDATASYNC_SHARE * sync_us
        rows.append(row)
    return {
        "fdatasync_us": sync_us,
        "load_max": max(loads),
        "threads": args.threads,
        "files": args.files,
        "shared": args.shared,
        "rounds": args.rounds,
        "rows": rows,
    }


def print_markdown(report, names):
    budget = any("budget_us" in row for row in report["rows"])
    head = ["phase"]
    for i, name in enumerate(names):
        head += [f"{name} ops/s", "p50 us", "p99 us"] + (["ratio", "p50 ratio"] if i else [])
    head += ["budget us"] if budget else []
    print(f"{report['threads']} threads, {report['files']} files each"
          f"{', one shared directory' if report['shared'] else ''}, median of {report['rounds']} "
          f"rounds; one fdatasync: {report['fdatasync_us']:.0f} us; load average at most "
          f"{report['load_max']:.1f}\n")  # fmt: skip
    print("| " + " | ".join(head) + " |")
    print("|---|" + "---:|" * (len(head) - 1))
    for row in report["rows"]:
        cells = [row["phase"]]
        for i, name in enumerate(names):
            v = row["sides"].get(name)
            if v is None:
                cells += ["-"] * (5 if i else 3)
                continue
            cells += [f"{v['ops_per_second']:.0f}", f"{v['p50_us']:.1f}", f"{v['p99_us']:.1f}"]
            cells += [f"{v['ratio']:.2f}", f"{v['p50_ratio']:.2f}"] if i else []
        if budget:
            cells.append(f"{row['budget_us']:.0f}" if "budget_us" in row else "")
        print("| " + " | ".join(cells) + " |")


def side_name(text):
    base, plus, flag = text.partition("+")
    if base not in sides.SIDES or (plus and flag != "fsync"):
        raise argparse.ArgumentTypeError(f"no side is named '{text}'")
    return text


def two_sizes(text: str) -> list[int]:
    sizes = [int(size) for size in text.split(",")]
    if len(sizes) != 2 or not 0 < sizes[0] < sizes[1]:
        raise argparse.ArgumentTypeError("give two rising numbers of files, such as 100000,1000000")
    return sizes


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("sides", nargs="*", type=side_name, help=SIDES_HELP)
    parser.add_argument("--threads", type=int, default=8, help="(default: %(default)s)")
    parser.add_argument("--files", type=int,
                        help="for each thread (default: 5000, or 250 for --overview and --growth)")
    parser.add_argument("--rounds", type=int, default=3, help="(default: %(default)s)")
    parser.add_argument("--shared", action="store_true", help="all threads in one directory")
    parser.add_argument("--phases", help="as kvctl takes them (default: all)")
    parser.add_argument("--json", action="store_true", help="print JSON instead of Markdown")
    parser.add_argument("--delay-ms", type=float, default=0, metavar="MS",
                        help="add this to every network round trip, also between the nodes")
    survey = parser.add_mutually_exclusive_group()
    survey.add_argument("--overview", action="store_true",
                        help="time metadata operations, tar, rm and a large file (default sides: "
                        f"{' '.join(OVERVIEW_SIDES)})")
    survey.add_argument("--growth", type=two_sizes, metavar="FEW,MANY",
                        help="compare the time per file at two numbers of files (default side: "
                        "writeback)")
    parser.add_argument("--large-mib", type=int, default=128, metavar="N",
                        help="size of the large file (default: %(default)s)")
    sides.add_setup_arguments(parser)
    args = parser.parse_args()
    is_survey = args.overview or args.growth
    if is_survey and (args.shared or args.phases or args.json or "+" in "".join(args.sides)):
        parser.error("--overview and --growth take no --shared, --phases, --json or +fsync")
    if args.overview:
        args.sides = args.sides or [name for name in OVERVIEW_SIDES
                                    if name != "previous" or args.previous_dir]
    args.sides = args.sides or (["writeback"] if args.growth else ["nullfs", "fusefs"])
    args.files = args.files or (250 if is_survey else 5000)
    return args


def main():
    args = parse_arguments()
    setup = sides.setup_from(args)
    with network.delayed(args.delay_ms) if args.delay_ms else contextlib.nullcontext():
        if args.overview:
            print(fs_surveys.overview(setup, args))
        elif args.growth:
            print(fs_surveys.growth(setup, args))
        elif args.json:
            print(json.dumps(summary(*measure(setup, args), args), indent=2))
        else:
            print_markdown(summary(*measure(setup, args), args), args.sides)


if __name__ == "__main__":
    sides.run_main(main)
