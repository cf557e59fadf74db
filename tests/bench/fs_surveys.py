# SPDX-License-Identifier: Apache-2.0
"""The two fixed surveys of compare.py, `--overview` and `--growth`. Each returns Markdown."""

import argparse
import os
import pathlib
import platform
import statistics
import sys
import tempfile

import fs_report
import fs_steps
import network
import sides
import workloads

OVERVIEW_PHASES = "mkdir,create,stat-cold,rename,unlink,rmdir"
GROWTH_PHASES = "create,stat-cold,rename,unlink"
FILL_FILES_MAX = 100_000  # of one run of kvctl


def _machine() -> str:
    return f"{os.cpu_count()} cores, Linux {platform.release().partition('-')[0]}"


def _run_steps(setup: sides.Setup, side: sides.Side, args: argparse.Namespace, tar: pathlib.Path,
               content: bytes) -> dict[str, float]:
    with sides.second_writer(side):
        rates = fs_steps.phase_rates(setup, side, args.threads, args.files, OVERVIEW_PHASES)
        rates["create-shared"] = fs_steps.phase_rates(
            setup, side, args.threads, max(1, args.files // 2), "create", "--shared")["create"]
        rates |= fs_steps.tree_rates(side, tar, args.threads * args.files)
        rates["write-large"] = fs_steps.write_rate(side, content)
    rates["read-large"] = fs_steps.read_rate(side)
    return rates


def _large_file_summary(rates: dict[str, list[float]], copies: list[float]) -> str:
    text = (f"Three plain copies of the large file, each with an fsync, were written at "
            f"{statistics.median(copies):,.0f} MB/s.")
    if "fusefs-three" in rates:
        ratio = fs_report.median_ratio(rates["fusefs-three"], copies)
        text += f" The default mode reaches {ratio:.2f} of that."
    return text


def overview(setup: sides.Setup, args: argparse.Namespace) -> str:
    rates: fs_report.Rates = {}
    copies = []
    content = os.urandom(args.large_mib << 20)
    files = args.threads * args.files
    with tempfile.TemporaryDirectory(prefix="metaring-bench-", dir=setup.scratch) as inputs:
        tar = pathlib.Path(inputs) / "small.tar"
        workloads.make_tar(tar, files)
        for number in range(args.rounds):
            copies.append(fs_steps.plain_copies_rate(setup, content))
            for name in args.sides:
                print(f"round {number + 1} of {args.rounds}: {name}", file=sys.stderr)
                with sides.open_side(name, setup) as side:
                    for step, rate in _run_steps(setup, side, args, tar, content).items():
                        rates.setdefault(step, {}).setdefault(name, []).append(rate)
    rounds = "One round" if args.rounds == 1 else f"Medians of {args.rounds} rounds"
    conditions = (f"{rounds} on {_machine()}, with {args.threads} threads, {files:,} small files "
                  f"and a large file of {args.large_mib} MiB.")
    if args.delay_ms:
        conditions += f" A network round trip took {network.round_trip_ms():.1f} ms."
    parts = [fs_report.paragraph(conditions), fs_report.rates_table(rates, args.sides),
             fs_report.paragraph(_large_file_summary(rates["write-large"], copies))]
    return "\n\n".join(parts)


def _rates_by_size(setup: sides.Setup, side: sides.Side,
                   args: argparse.Namespace) -> list[dict[str, float]]:
    by_size = []
    files, seconds = 0, 0.0
    for size in args.growth:
        while files < size:
            print(f"{files:,} of {size:,} files", file=sys.stderr)
            each = max(1, min(size - files, FILL_FILES_MAX) // args.threads)
            rate = fs_steps.phase_rates(setup, side, args.threads, each, "create")["create"]
            files += each * args.threads
            seconds += each * args.threads / rate
        probes = [fs_steps.phase_rates(setup, side, args.threads, args.files, GROWTH_PHASES)
                  for _ in range(args.rounds)]
        by_size.append({"fill": files / seconds} | {
            phase: statistics.median(probe[phase] for probe in probes) for phase in probes[0]})
    return by_size


def growth(setup: sides.Setup, args: argparse.Namespace) -> str:
    rows = []
    for name in args.sides:
        with sides.open_side(name, setup) as side, sides.second_writer(side):
            small, large = _rates_by_size(setup, side, args)
        rows += [[f"{fs_report.side_title(name)}: {fs_report.step_title(step)}",
                  f"{1e6 / small[step]:.1f}", f"{1e6 / large[step]:.1f}",
                  f"{small[step] / large[step]:.2f}"] for step in small]
    head = ["µs per file", *(f"At {size:,} files" for size in args.growth), "Ratio"]
    conditions = (f"One volume is filled by {args.threads} threads on {_machine()}. At each size, "
                  f"the other operations are timed on {args.threads * args.files:,} more files.")
    return f"{fs_report.paragraph(conditions)}\n\n{fs_report.table(head, rows)}"
