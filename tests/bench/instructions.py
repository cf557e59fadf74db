#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Counts the instructions that a mount and its node execute per operation, with callgrind.

The counts depend on the machine's load much less than rates do: only periodic work grows with the
elapsed time. They leave out the kernel and replication. Needs the package valgrind.
"""

import argparse
import contextlib
import os
import pathlib
import subprocess
import time
from collections.abc import Callable, Iterator

import fs_report
import sides

PHASES: dict[str, Callable[[pathlib.Path], object]] = {
    "mkdir": lambda path: path.with_suffix(".d").mkdir(),
    "create": lambda path: os.close(os.open(path, os.O_CREAT | os.O_EXCL | os.O_WRONLY)),
    "chmod": lambda path: path.chmod(0o600),
    "write": lambda path: path.write_bytes(bytes(range(256))),
    "rename": lambda path: path.rename(path.with_suffix(".r")),
    "unlink": lambda path: path.with_suffix(".r").unlink(),
    "rmdir": lambda path: path.with_suffix(".d").rmdir(),
}


def run(*command: object) -> None:
    subprocess.run(list(map(str, command)), check=True, capture_output=True)


def callgrind(profiles: pathlib.Path) -> list[str]:
    return ["valgrind", "-q", "--tool=callgrind", "--fair-sched=yes",
            f"--callgrind-out-file={profiles}/%p"]


def take_count(profiles: pathlib.Path, pid: int) -> int:
    """The instructions since the last call."""
    run("callgrind_control", "--dump", pid)
    newest = max(profiles.glob(f"{pid}.*"), key=lambda path: int(path.suffix[1:]))
    lines = newest.read_bytes().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith(b"totals:"))


@contextlib.contextmanager
def counted_node(setup: sides.Setup, config: pathlib.Path, profiles: pathlib.Path) -> Iterator[int]:
    """Restarts the cluster's only node under callgrind. Yields its process id."""
    kvctl = setup.binary("kvctl")
    run(kvctl, "dev", "down", "--dir", config.parent)
    settings = config.parent / "node-1/kvnode.toml"
    # Valgrind cannot map the default of 1 TiB.
    before, _, after = settings.read_text().partition("[store]")
    settings.write_text(f'{before}\n[store]\nmap_bytes = "4G"\n{after}')
    command = [*callgrind(profiles), setup.binary("kvnode"), "--config", str(settings)]
    with subprocess.Popen(command, stderr=subprocess.DEVNULL) as node:
        try:
            deadline = time.monotonic() + sides.READY_TIMEOUT_S
            status = [kvctl, "status", "--config", str(config)]
            while subprocess.run(status, capture_output=True, check=False).returncode != 0:
                if node.poll() is not None or time.monotonic() > deadline:
                    raise sides.BenchError("the node does not start under valgrind")
                time.sleep(1)
            yield node.pid
        finally:
            node.kill()


def measure(directory: pathlib.Path, files: int, profiles: pathlib.Path,
            pids: list[int]) -> list[list[str]]:
    directory.mkdir()
    for pid in pids:
        take_count(profiles, pid)
    rows = []
    for name, operation in PHASES.items():
        for number in range(files):
            operation(directory / str(number))
        run("sync", directory)
        rows.append([name, *(f"{take_count(profiles, pid) // files:,}" for pid in pids)])
    return rows


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    sides.add_setup_arguments(parser)
    parser.add_argument("--files", type=int, default=300, help="(default: %(default)s)")
    parser.add_argument("--profiles", type=pathlib.Path, metavar="DIR",
                        help="keep the profile of each phase there, for callgrind_annotate")
    args = parser.parse_args()
    setup = sides.setup_from(args)
    # With few slots, the node's periodic work adds little to the counts.
    with sides.dev_cluster(setup, 1, "--ring-size", "2") as config:
        scratch = config.parents[1]
        profiles = (args.profiles or scratch / "profiles").resolve()
        profiles.mkdir(exist_ok=True)
        options = [f"config={config}", "log_level=warn", setup.timeouts(), setup.fusefs_options]
        command = [*callgrind(profiles), setup.binary("fusefs"), "-f", "-o",
                   ",".join(filter(None, options)), "/bench"]
        with (counted_node(setup, config, profiles) as node,
              sides.mounted(command, scratch / "mount") as mount):
            rows = measure(scratch / "mount/work", args.files, profiles, [mount.pid, node])
    print(fs_report.table(["Instructions per operation", "Mount", "Node"], rows))


if __name__ == "__main__":
    sides.run_main(main)
