# SPDX-License-Identifier: Apache-2.0
"""The timed steps of compare.py. Each ends with an fsync of a directory, which is part of its time,
because a write-back mount has not stored anything for certain before that."""

import concurrent.futures
import contextlib
import functools
import json
import os
import pathlib
import subprocess
import tempfile
import time
from collections.abc import Callable
from typing import Any

import sides
import workloads

PIECE_BYTES = 1 << 20
COPIES = 3
TAR_SECONDS_MAX = 10


def bench_fs(setup: sides.Setup, side: sides.Side, threads: int, files: int,
             *options: str) -> dict[str, dict[str, Any]]:
    """Runs `kvctl bench fs` with `files` files per thread. Returns its results by phase."""
    command = [setup.binary("kvctl"), "bench", "fs", "-o", "json", str(side.directory),
               "--threads", str(threads), "--files", str(files), *options]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise sides.BenchError(f"kvctl failed on {side.name}: {done.stderr.strip()}")
    return {result["phase"]: result for result in json.loads(done.stdout)["results"]}


def phase_rates(setup: sides.Setup, side: sides.Side, threads: int, files: int, phases: str,
                *options: str) -> dict[str, float]:
    """Operations per second by phase. The files stay."""
    results = bench_fs(setup, side, threads, files, "--keep", "--phases", phases, *options)
    return {phase: result["ops_per_second"] for phase, result in results.items()}


def durable_seconds(directory: pathlib.Path, action: Callable[[], object]) -> float:
    begin = time.monotonic()
    action()
    descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
    return time.monotonic() - begin


def tree_rates(side: sides.Side, tar: pathlib.Path, files: int) -> dict[str, float]:
    """Files per second of `tar x` and of `rm -rf`. A slow tar is stopped early."""
    work = side.directory / "unpacked"
    work.mkdir()

    def unpack() -> None:
        with contextlib.suppress(subprocess.TimeoutExpired):
            workloads.run(["tar", "xf", tar, "-C", work], timeout=TAR_SECONDS_MAX)

    unpacking = durable_seconds(work, unpack)
    if unpacking >= TAR_SECONDS_MAX:
        files = sum(len(names) for _, _, names in os.walk(work))
    removing = durable_seconds(work, lambda: workloads.run(["rm", "-rf", work / "tree"]))
    return {"tar-x": files / unpacking, "rm-rf": files / removing}


def _write_and_sync(path: pathlib.Path, content: bytes) -> None:
    with open(path, "wb") as file:
        for begin in range(0, len(content), PIECE_BYTES):
            file.write(memoryview(content)[begin:begin + PIECE_BYTES])
        file.flush()
        os.fsync(file.fileno())


def write_rate(side: sides.Side, content: bytes) -> float:
    """Megabytes per second into one new file."""
    write = functools.partial(_write_and_sync, side.directory / "large", content)
    return len(content) / 1e6 / durable_seconds(side.directory, write)


def read_rate(side: sides.Side) -> float:
    """Megabytes per second from the file of write_rate, through a new mount if there can be one."""
    with (side.mount_again() if side.mount_again else contextlib.nullcontext(side) as reader,
          open(reader.directory / "large", "rb", buffering=0) as file):
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        piece = bytearray(PIECE_BYTES)
        begin = time.monotonic()
        while file.readinto(piece):
            pass
        return file.tell() / 1e6 / (time.monotonic() - begin)


def plain_copies_rate(setup: sides.Setup, content: bytes) -> float:
    """The same for one plain file per replica, written concurrently to the scratch disk."""
    with (tempfile.TemporaryDirectory(prefix="metaring-bench-", dir=setup.scratch) as name,
          concurrent.futures.ThreadPoolExecutor(COPIES) as pool):
        directory = pathlib.Path(name)
        paths = [directory / str(number) for number in range(COPIES)]
        seconds = durable_seconds(
            directory, lambda: list(pool.map(_write_and_sync, paths, [content] * COPIES)))
    return len(content) / 1e6 / seconds
