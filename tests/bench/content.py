#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""What a large file costs on three nodes: time, disk writes, CPU time, memory and space.

It writes a file of random bytes through a mount and syncs it, reads it through a new mount, and
deletes it. Disk writes and CPU time include the flushes that follow the last write. A second
file shows how much a write delays the changes of another mount.
"""

import argparse
import json
import os
import pathlib
import statistics
import subprocess
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import sides

MEBIBYTE = 1 << 20
FLUSHED_AFTER_SECONDS = 7
RECLAIM_SECONDS_MAX = 60


def cpu_seconds(pid: int) -> float:
    fields = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def proc_number(pid: int, file: str, name: str) -> int:
    lines = pathlib.Path(f"/proc/{pid}/{file}").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith(name + ":"))


def allocated_bytes(directory: pathlib.Path) -> int:
    du = subprocess.run(["du", "-sB1", directory], capture_output=True, check=False)
    return int(du.stdout.split()[0])


def write_file(path: pathlib.Path, mebibytes: int) -> float:
    pool = memoryview(os.urandom(2 * MEBIBYTE))
    began = time.monotonic()
    with open(path, "wb", buffering=0) as file:
        for number in range(mebibytes):
            shift = number * 101 % MEBIBYTE
            file.write(pool[shift:shift + MEBIBYTE])
        os.fsync(file.fileno())
    return time.monotonic() - began


def read_file(path: pathlib.Path) -> float:
    began = time.monotonic()
    with open(path, "rb", buffering=0) as file:
        while file.read(MEBIBYTE):
            pass
    return time.monotonic() - began


def measure_write(side: sides.Side, pids: list[int], mebibytes: int) -> None:
    def totals() -> tuple[float, float, int]:
        return (sum(map(cpu_seconds, pids)), cpu_seconds(side.pid),
                sum(proc_number(pid, "io", "write_bytes") for pid in pids))

    before = totals()
    seconds = write_file(side.directory / "large", mebibytes)
    time.sleep(FLUSHED_AFTER_SECONDS)
    nodes_cpu, mount_cpu, written = (now - then for now, then in zip(totals(), before))
    size = mebibytes * MEBIBYTE
    print(f"write: {size / seconds / 1e6:.0f} MB/s")
    print(f"bytes that a node writes per byte of content: {written / len(pids) / size:.2f}")
    print(f"CPU seconds per GiB: nodes {nodes_cpu * 1024 / mebibytes:.1f}, "
          f"mount {mount_cpu * 1024 / mebibytes:.1f}")
    print(f"peak memory of the mount: {proc_number(side.pid, 'status', 'VmHWM') >> 10} MiB")


def p99_of_changes(directory: pathlib.Path, background: Callable[[], object]) -> float:
    """In milliseconds, of one chmod after the other while `background` runs."""
    latencies: list[float] = []
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(background)
        while not running.done() or len(latencies) < 100:
            began = time.monotonic()
            directory.chmod(0o700 + len(latencies) % 2)
            latencies.append(time.monotonic() - began)
        running.result()
    return 1000 * statistics.quantiles(latencies, n=100)[-1]


def measure_interference(path: pathlib.Path, directory: pathlib.Path, mebibytes: int) -> None:
    directory.mkdir()
    idle = p99_of_changes(directory, lambda: time.sleep(2))
    busy = p99_of_changes(directory, lambda: write_file(path, mebibytes))
    print(f"p99 of another mount's chmod: {idle:.1f} ms, during a write {busy:.1f} ms")


def measure_delete(path: pathlib.Path, cluster: pathlib.Path, stored_bytes: int) -> None:
    before = allocated_bytes(cluster)
    path.unlink()
    began, share = time.monotonic(), 0.0
    while share < 0.9 and time.monotonic() - began < RECLAIM_SECONDS_MAX:
        time.sleep(1)
        share = (before - allocated_bytes(cluster)) / stored_bytes
    print(f"free again {time.monotonic() - began:.0f} s after the delete: {share:.0%}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    sides.add_setup_arguments(parser)
    parser.add_argument("--mebibytes", type=int, default=1024, help="(default: %(default)s)")
    parser.add_argument("--write-only", action="store_true", help="skip reading and deleting")
    args = parser.parse_args()
    setup = sides.setup_from(args)
    with sides.open_side("fusefs-three", setup) as side:
        cluster = side.directory.parent / "cluster"
        status = [setup.binary("kvctl"), "dev", "status", "--dir", cluster, "-o", "json"]
        nodes = json.loads(subprocess.run(status, check=True, capture_output=True).stdout)["nodes"]
        measure_write(side, [node["pid"] for node in nodes], args.mebibytes)
        if args.write_only:
            return
        size = args.mebibytes * MEBIBYTE
        with side.mount_again() as other:
            print(f"read: {size / read_file(other.directory / 'large') / 1e6:.0f} MB/s")
            measure_delete(side.directory / "large", cluster, size * len(nodes))
            measure_interference(side.directory / "second", other.directory / "other",
                                 min(args.mebibytes, 256))


if __name__ == "__main__":
    sides.run_main(main)
