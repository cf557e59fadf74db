#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""What snapshots and incremental backups cost on three nodes. Every file has 100 random bytes.

pause: the longest write of a busy mount while a snapshot is created, at two volume sizes. The same
writer is also timed for equally long without a snapshot.

increment: the size of an increment after some files were overwritten, and of the full backup.

speed: two volumes get the same changes, and one of them has many snapshots. Each round begins with
a new snapshot, so that every overwrite must keep the old record. The oldest snapshot is read after
all its files have changed, and is compared with the volume without snapshots.
"""

import argparse
import concurrent.futures
import contextlib
import os
import pathlib
import random
import statistics
import subprocess
import threading
import time
from collections.abc import Callable, Iterator

import fs_report
import fs_steps
import sides

PARTS = ("pause", "increment", "speed")
DIRECTORY_FILES = 100
IMPORT_FILES = 20_000  # of the local tree that is imported repeatedly
THREADS = 8
FILE_BYTES = 100
SETTLE_SECONDS = 0.3


def path_of(number: int) -> str:
    tree, inside = divmod(number, IMPORT_FILES)
    return f"{tree}/{inside // DIRECTORY_FILES}/{inside}"


def timed(action: Callable[[], object]) -> float:
    began = time.monotonic()
    action()
    return time.monotonic() - began


def overwrite(path: pathlib.Path) -> None:
    with open(path, "r+b", buffering=0) as file:
        file.write(os.urandom(FILE_BYTES))


def for_files(top: pathlib.Path, numbers: range | list[int],
              action: Callable[[pathlib.Path], object]) -> None:
    def work(thread: int) -> None:
        begin, end = (len(numbers) * each // THREADS for each in (thread, thread + 1))
        for number in numbers[begin:end]:
            action(top / path_of(number))

    with concurrent.futures.ThreadPoolExecutor(THREADS) as pool:
        list(pool.map(work, range(THREADS)))


class Bench:
    def __init__(self, setup: sides.Setup, config: pathlib.Path) -> None:
        self.setup, self.config = setup, config
        self.scratch = config.parents[1]

    def kvctl(self, *arguments: object) -> None:
        words = list(map(str, arguments))
        done = subprocess.run([self.setup.binary("kvctl"), "--config", self.config, *words],
                              stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
        if done.returncode != 0:
            raise sides.BenchError(f"kvctl {' '.join(words)} failed: {done.stderr.strip()}")

    def create_volume(self, volume: str, files: int) -> None:
        self.kvctl("volume", "create", volume)
        self.kvctl("cluster", "wait")
        for tree, first in enumerate(range(0, files, IMPORT_FILES)):
            count = min(files - first, IMPORT_FILES)
            local = self.scratch / f"tree-{count}"
            for number in () if local.exists() else range(count):
                path = local / path_of(number)
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_bytes(os.urandom(FILE_BYTES))
            self.kvctl("fs", "import", volume, local / "0", f"/{tree}")

    @contextlib.contextmanager
    def mounted(self, volume: str, option: str = "") -> Iterator[pathlib.Path]:
        options = [f"config={self.config}", "log_level=warn", self.setup.timeouts(),
                   self.setup.fusefs_options, option]
        top = self.scratch / f"mount-{volume}"
        with sides.mounted([self.setup.binary("fusefs"), "-f", "-o",
                            ",".join(filter(None, options)), f"/{volume}"], top):
            yield top


def longest_write(top: pathlib.Path, files: int, action: Callable[[], object]
                  ) -> tuple[float, float]:
    """The seconds of the longest write that overlaps the action, and those of the action."""
    stop = threading.Event()

    def write() -> list[float]:
        moments = [time.monotonic()]
        while not stop.is_set():
            overwrite(top / path_of(len(moments) % files))
            moments.append(time.monotonic())
        return moments

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        writing = pool.submit(write)
        try:
            time.sleep(SETTLE_SECONDS)
            began = time.monotonic()
            seconds = timed(action)
        finally:
            stop.set()
    moments = writing.result()
    return max(end - call for call, end in zip(moments, moments[1:]) if end > began), seconds


def measure_pause(bench: Bench, args: argparse.Namespace) -> str:
    sizes = {"small": args.small_files, "large": args.files}
    written = min(sizes.values())
    bench.create_volume("small", args.small_files)
    rows = []
    for mode, option in ("default", ""), ("write-back", "writeback"):
        samples: dict[str, list[tuple[float, float, float]]] = {volume: [] for volume in sizes}
        with bench.mounted("small", option) as small, bench.mounted("large", option) as large:
            for number in range(args.pauses):
                for volume, top in ("small", small), ("large", large):
                    pause, seconds = longest_write(top, written, lambda: bench.kvctl(
                        "snapshot", "create", volume, f"{mode}-{number}"))
                    usual, _ = longest_write(top, written, lambda: time.sleep(seconds))
                    samples[volume].append((pause, usual, seconds))
        for volume, found in samples.items():
            figures = max(found)[0], *map(statistics.median, zip(*found))
            rows.append([f"{sizes[volume]:,} files, {mode} mount",
                         *(f"{each * 1000:.1f}" for each in figures)])
    return fs_report.table(["Milliseconds", "Worst pause", "Median pause", "Without a snapshot",
                            "`snapshot create`"], rows)


def measure_increment(bench: Bench, args: argparse.Namespace) -> str:
    bench.kvctl("snapshot", "create", "large", "old")
    with bench.mounted("large") as top:
        for_files(top, random.Random(1).sample(range(args.files), args.changed), overwrite)
    bench.kvctl("snapshot", "create", "large", "new")
    rows, sizes = [], []
    for title, what in ((f"Full, {args.files:,} files", ["old"]),
                        (f"Increment, {args.changed:,} changed", ["new", "--since", "old"])):
        file = bench.scratch / f"{what[0]}.backup"
        took = timed(lambda: bench.kvctl("backup", "--volume", "large", "--snapshot", *what, file))
        sizes.append(file.stat().st_size)
        rows.append([title, f"{sizes[-1]:,}", f"{100 * sizes[-1] / sizes[0]:.2f}", f"{took:.2f}"])
    return fs_report.table(["Backup", "Bytes", "% of the full one", "Seconds"], rows)


def speed_round(bench: Bench, volume: str, files: int, snapshot: str) -> dict[str, float]:
    """Files per second. Reads use `snapshot` unless it is empty."""
    rates = {}
    with bench.mounted(volume) as top:
        rates["Overwrite"] = files / fs_steps.durable_seconds(
            top, lambda: for_files(top, range(files), overwrite))
        results = fs_steps.bench_fs(bench.setup, sides.Side(volume, top), THREADS,
                                    max(files // THREADS // 4, 1), "--phases", "create")
        rates["Create"] = results["create"]["ops_per_second"]
    with bench.mounted(volume, snapshot and f"snapshot={snapshot}") as top:
        rates["Read the oldest: new mount"] = files / timed(
            lambda: for_files(top, range(files), pathlib.Path.read_bytes))
    at = ["--snapshot", snapshot] if snapshot else []
    rates["Read the oldest: `fs du`"] = files / timed(
        lambda: bench.kvctl("fs", "du", volume, "/", *at))
    return rates


def measure_speed(bench: Bench, args: argparse.Namespace) -> str:
    files, chance = args.speed_files, random.Random(1)
    for volume in "plain", "kept":
        bench.create_volume(volume, files)
    with bench.mounted("plain") as plain, bench.mounted("kept") as kept:
        for number in range(args.snapshots - 1):
            bench.kvctl("snapshot", "create", "kept", f"s{number}")
            changed = chance.sample(range(files), args.changed)
            for top in plain, kept:
                for_files(top, changed, overwrite)
    rounds = []
    for number in range(args.rounds):
        bench.kvctl("snapshot", "create", "kept", f"s{args.snapshots - 1 + number}")
        order = [("plain", ""), ("kept", "s0")][::-1 if number % 2 else 1]
        rounds.append({volume: speed_round(bench, volume, files, at) for volume, at in order})
    rows = []
    for step in rounds[0]["plain"]:
        none, many = ([each[volume][step] for each in rounds] for volume in ("plain", "kept"))
        rows.append([step, f"{statistics.median(none):,.0f}", f"{statistics.median(many):,.0f}",
                     f"{fs_report.median_ratio(many, none):.2f}"])
    return fs_report.table(["Files per second", "No snapshots", f"{args.snapshots} snapshots",
                            "Ratio"], rows)


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError("must be at least 1")
    return int(text)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--parts", nargs="+", choices=PARTS, default=PARTS, help="(default: all)")
    for option, default, what in (
            ("--files", 1_000_000, "pause, increment: files of the large volume"),
            ("--small-files", 1000, "pause: files of the small volume"),
            ("--pauses", 7, "pause: snapshots for each row"),
            ("--changed", 100, "increment, speed: files that change between two snapshots"),
            ("--speed-files", 10_000, "speed: files of each volume"),
            ("--snapshots", 100, "speed: snapshots in the first round"),
            ("--rounds", 3, "speed: rounds")):
        parser.add_argument(option, type=positive, default=default, metavar="N",
                            help=f"{what} (default: %(default)s)")
    sides.add_setup_arguments(parser)
    args = parser.parse_args()
    if args.changed > min(args.files, args.speed_files):
        parser.error("--changed must not exceed --files or --speed-files")
    setup = sides.setup_from(args)
    with sides.dev_cluster(setup, 3) as config:
        bench = Bench(setup, config)
        if "speed" in args.parts:
            print(measure_speed(bench, args), end="\n\n", flush=True)
        if {"pause", "increment"} & set(args.parts):
            bench.create_volume("large", args.files)
        for part, measure in ("increment", measure_increment), ("pause", measure_pause):
            if part in args.parts:
                print(measure(bench, args), end="\n\n", flush=True)


if __name__ == "__main__":
    sides.run_main(main)
