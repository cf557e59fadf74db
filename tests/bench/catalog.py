#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Search and metadata import on three nodes, with a tenth of --files and with all of them.

Search is compared with find(1) on a new mount and on the scratch filesystem, which should be ext4.
The kernel's caches are dropped before each of the three; the nodes keep running. Import is compared
with `cp -a --attributes-only` through a mount, by files per second, because cp copies only
--copy-files. From the small tree to the large one, times should grow tenfold and heaps not at all.
Heap is the highest anonymous RSS during a command.
"""

import argparse
import dataclasses
import os
import pathlib
import subprocess
import tempfile
import time
from collections.abc import Iterator

import sides

MEGABYTE = 1_000_000
SAMPLE_SECONDS = 0.01
DEEP_LEVELS = 500
SEARCHES = {"by name": ("name", "*777.dat"), "by size": ("size", "+990k")}
Command = list[str | pathlib.Path]


@dataclasses.dataclass
class Run:
    seconds: float
    lines: int
    client_heap: int
    node_heap: int


def directories(shape: str, files: int) -> Iterator[str]:
    """The directory of each file."""
    for number in range(files):
        if shape == "wide":  # one directory with files, and one with directories
            yield "files" if number % 10 else f"directories/{number}"
        elif shape == "deep":
            chain, level = divmod(number // 20, DEEP_LEVELS)
            yield f"{chain}" + "/d" * level
        else:
            yield f"{number // 10_000}/{number // 500 % 20}/{number // 25 % 20}"


def make_tree(top: pathlib.Path, shape: str, files: int) -> None:
    made = None
    for number, directory in enumerate(directories(shape, files)):
        if directory != made:
            os.makedirs(f"{top}/{directory}", exist_ok=True)
            made = directory
        with open(f"{top}/{directory}/file-{number}.dat", "wb") as file:
            file.truncate(number % 1000 << 10)


def heap_bytes(pid: int) -> int:
    """0 once the process has ended."""
    after = pathlib.Path(f"/proc/{pid}/status").read_text().partition("RssAnon:")[2]
    return int(after.split()[0]) << 10 if after else 0


class Bench:
    def __init__(self, setup: sides.Setup, config: pathlib.Path, cold: bool) -> None:
        self.setup, self.config, self.cold = setup, config, cold
        self.nodes = [int(path.read_text()) for path in config.parent.glob("node-*/pid")]
        self.mountpoint = config.parents[1] / "mount"
        self.timed(self.kvctl("volume", "create", "files", "--catalog"))
        self.timed(self.kvctl("cluster", "wait"))

    def kvctl(self, *arguments: str | pathlib.Path) -> Command:
        return [self.setup.binary("kvctl"), "--config", self.config, *arguments]

    def timed(self, command: Command) -> Run:
        client_heap = node_heap = 0
        with tempfile.TemporaryFile() as output, tempfile.TemporaryFile() as errors:
            began = time.monotonic()
            with subprocess.Popen(command, stdout=output, stderr=errors) as process:
                try:
                    while process.poll() is None:
                        client_heap = max(client_heap, heap_bytes(process.pid))
                        node_heap = max(node_heap, *map(heap_bytes, self.nodes))
                        time.sleep(SAMPLE_SECONDS)
                finally:
                    process.kill()
            seconds = time.monotonic() - began
            output.seek(0)
            errors.seek(0)
            if process.returncode != 0:
                raise sides.BenchError(f"{command} failed: {errors.read()[-500:]!r}")
            return Run(seconds, sum(1 for _ in output), client_heap, node_heap)

    def timed_cold(self, command: Command) -> Run:
        if self.cold:
            os.sync()
            pathlib.Path("/proc/sys/vm/drop_caches").write_text("3")
        return self.timed(command)

    def on_new_mount(self, command: Command) -> Run:
        options = ",".join(filter(None, [f"config={self.config}", self.setup.fusefs_options]))
        with sides.mounted([self.setup.binary("fusefs"), "-f", "-o", options, "/files"],
                           self.mountpoint):
            return self.timed_cold(command)


def compare_search(bench: Bench, tree: pathlib.Path, what: str) -> Run:
    test, value = SEARCHES[what]
    ours = bench.timed_cold(bench.kvctl("fs", "find", "files", "/tree", "--type", "f",
                                        f"--{test}", value))
    mount = bench.on_new_mount(["find", bench.mountpoint / "tree", "-type", "f", f"-{test}", value])
    local = bench.timed_cold(["find", tree, "-type", "f", f"-{test}", value])
    if ours.lines != mount.lines or ours.lines != local.lines:
        raise sides.BenchError(f"{what}: {ours.lines}, {mount.lines} and {local.lines} matches")
    print(f"  search {what}: {ours.seconds:.2f} s, {ours.lines:,} matches; find on a mount "
          f"{mount.seconds:.2f} s, ratio {mount.seconds / ours.seconds:.1f}; local "
          f"find {local.seconds:.2f} s, ratio {local.seconds / ours.seconds:.1f}",
          flush=True)
    return ours


def measure(bench: Bench, scratch: pathlib.Path, args: argparse.Namespace, files: int
            ) -> dict[str, Run]:
    tree, sample, copied = scratch / "tree", scratch / "sample", min(files, args.copy_files)
    make_tree(tree, args.shape, files)
    make_tree(sample, args.shape, copied)
    print(f"{files:,} files", flush=True)
    load = bench.kvctl("fs", "import", "files", tree, "/tree", "--metadata-only")
    runs = {"import": bench.timed(load), "second import": bench.timed(load),
            "second import with --delete": bench.timed([*load, "--delete"])}
    for what in list(runs)[1:]:
        print(f"  {what}: {files / runs[what].seconds:,.0f} files/s, ratio to the first "
              f"{runs['import'].seconds / runs[what].seconds:.2f}", flush=True)
    copy = bench.on_new_mount(["cp", "-a", "--attributes-only", sample, bench.mountpoint / "copy"])
    rate, copy_rate = files / runs["import"].seconds, copied / copy.seconds
    print(f"  import: {rate:,.0f} files/s; cp {copy_rate:,.0f} files/s, ratio "
          f"{rate / copy_rate:.1f}", flush=True)
    for what in SEARCHES:
        runs[f"search {what}"] = compare_search(bench, tree, what)
    runs["search for all"] = bench.timed(bench.kvctl("fs", "find", "files", "/tree"))
    runs["du"] = bench.timed(bench.kvctl("fs", "du", "files", "/tree"))
    return runs


def print_growth(small: dict[str, Run], large: dict[str, Run]) -> None:
    print("\n| Command | Seconds, small and large | Ratio | Client heap, MB | Node heap, MB |")
    print("|---|---|---|---|---|")
    for what, first in small.items():
        second = large[what]
        print(f"| {what} | {first.seconds:.2f}, {second.seconds:.2f} "
              f"| {second.seconds / first.seconds:.1f} "
              f"| {first.client_heap / MEGABYTE:.1f}, {second.client_heap / MEGABYTE:.1f} "
              f"| {first.node_heap / MEGABYTE:.0f}, {second.node_heap / MEGABYTE:.0f} |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--files", type=int, default=1_000_000, help="(default: %(default)s)")
    parser.add_argument("--copy-files", type=int, default=10_000, help="(default: %(default)s)")
    parser.add_argument("--shape", choices=("balanced", "wide", "deep"), default="balanced")
    parser.add_argument("--keep-caches", action="store_true",
                        help="do not drop the kernel's caches, which needs root")
    sides.add_setup_arguments(parser)
    args = parser.parse_args()
    setup = sides.setup_from(args)
    if not args.keep_caches and os.geteuid() != 0:
        raise sides.BenchError("only root can drop the kernel's caches; or use --keep-caches")
    kind = subprocess.check_output(["findmnt", "-no", "FSTYPE", "-T", setup.scratch], text=True)
    print(f"local filesystem: {kind.strip()}; caches are {'warm' if args.keep_caches else 'cold'}")
    results = []
    for files in (args.files // 10, args.files):
        with sides.open_side("plain", setup) as local, sides.dev_cluster(setup, 3) as config:
            bench = Bench(setup, config, not args.keep_caches)
            results.append(measure(bench, local.directory, args, files))
    print_growth(*results)


if __name__ == "__main__":
    sides.run_main(main)
