#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""How long an upgrade and a crash of a mount's daemon pause a program that keeps calling it."""

import argparse
import errno
import json
import os
import pathlib
import signal
import statistics
import subprocess
import time
from typing import Any

import fs_report
import sides
from snapshots import Bench, positive, timed

ROUNDS = 3


def status_of(fusefs: object, top: pathlib.Path) -> Any:
    return json.loads(subprocess.check_output([str(fusefs), "status", "-o", "json", top]))


def upgrade_pause(fusefs: object, top: pathlib.Path) -> float:
    """The longest statfs call, which the kernel never caches."""
    longest = 0.0
    with subprocess.Popen([str(fusefs), "upgrade", top], stdout=subprocess.DEVNULL) as command:
        while command.poll() is None:
            longest = max(longest, timed(lambda: os.statvfs(top)))
            time.sleep(0.001)
    if command.returncode != 0:
        raise sides.BenchError("the upgrade failed")
    return longest


def crash_pause(fusefs: object, top: pathlib.Path) -> float:
    os.kill(status_of(fusefs, top)["pid"], signal.SIGKILL)
    began = time.monotonic()
    while True:
        try:
            os.statvfs(top)
            return time.monotonic() - began
        except OSError as error:
            # EIO if the dying daemon could not copy the request (fuse_dev_do_read, fs/fuse/dev.c).
            if error.errno not in (errno.ECONNABORTED, errno.EIO) or time.monotonic() > began + 0.5:
                raise


def measure(name: str, fusefs: object, top: pathlib.Path, files: int) -> list[str]:
    for number in range(files):
        if number % 1000 == 0:
            os.mkdir(f"{top}/{number // 1000}")
        os.mknod(f"{top}/{number // 1000}/file-{number}")
    cached = status_of(fusefs, top)["cached_inodes"]
    row = [name, f"{cached:,}"]
    for pause in upgrade_pause, crash_pause:
        times = [1000 * pause(fusefs, top) for _ in range(ROUNDS)]
        row.append(f"{statistics.median(times):,.0f} ({max(times):,.0f})")
    return row


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--files", type=positive, default=100_000, help="(default: %(default)s)")
    sides.add_setup_arguments(parser)
    args = parser.parse_args()
    setup = sides.setup_from(args)
    fusefs = setup.binary("fusefs")
    with sides.dev_cluster(setup, 3) as config:
        bench = Bench(setup, config)
        bench.create_volume("cluster", 0)
        # The mount's own defaults: a restart waits until the kernel's caches have expired.
        timeouts = "attr_timeout=1,entry_timeout=1,negative_timeout=0"
        with bench.mounted("cluster", f"restart,writeback,{timeouts}") as top:
            rows = [measure("cluster", fusefs, top, args.files)]
        top = bench.scratch / "embedded"
        options = ",".join(filter(None, ["restart,writeback,log_level=warn", setup.fusefs_options]))
        with sides.mounted([fusefs, "-f", "-o", options, f"embedded:{top}.data"], top):
            rows.append(measure("embedded", fusefs, top, args.files))
    print(fs_report.table(["Median (longest) ms", "Cached inodes", "Upgrade", "Crash"], rows))


if __name__ == "__main__":
    sides.run_main(main)
