#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures what a second mount of a volume costs, and what a repeated `grep -r` reads.

Each round runs the steps on a new three-node cluster with default mount options:
  sole       one mount
  beside     while a second mount creates --rate files a second in another directory
  previous   one mount of the fusefs in --previous-dir, on the same nodes
  embedded   one mount of an embedded volume
  moosefs    one mount of MooseFS with its default cache times

Each figure is the median of the rounds in operations a second, with its ratio to `sole`.
"""

import argparse
import contextlib
import dataclasses
import json
import os
import pathlib
import re
import statistics
import subprocess
import tempfile
import time
import urllib.request

import sides
import workloads
from harness import held_port

ONLY_COUNTED = "node reads of a repeated grep"


def node_reads(port):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://127.0.0.1:{port}/metrics", timeout=30) as page:
        found = re.search(r"^metaring_mount_node_reads_total (.*)$", page.read().decode(), re.M)
    return float(found[1]) if found else None


def run_steps(root, tar, files, port=None):
    rates = {}

    def timed(step, action):
        begin = time.monotonic()
        action()
        rates[step] = files / (time.monotonic() - begin)

    def each(action):
        return lambda: [action(f"{root}/flat/{number}") for number in range(files)]

    def grep():
        subprocess.run(["grep", "-rl", "struct", root / "tree"], stdout=subprocess.DEVNULL,
                       check=True)

    (root / "flat").mkdir()
    timed("create", each(lambda path: os.close(os.open(path, os.O_WRONLY | os.O_CREAT))))
    each(lambda path: os.setxattr(path, "user.x", b"value"))()
    time.sleep(1.1)  # the kernel's default timeouts
    timed("stat", each(os.stat))
    timed("missing names", each(lambda path: os.path.exists(path + "-missing")))
    timed("getxattr", each(lambda path: os.getxattr(path, "user.x")))
    timed("tar", lambda: workloads.run(["tar", "xf", str(tar), "-C", str(root)]))
    timed("first grep", grep)
    time.sleep(1.1)
    before = node_reads(port) if port else None
    timed("repeated grep", grep)
    if before is not None:
        rates[ONLY_COUNTED] = node_reads(port) - before
    return rates


@contextlib.contextmanager
def cluster_mount(program, config, name, options=""):
    mountpoint = config.parents[1] / name
    command = [program, "-f", "-o", f"config={config},log_level=warn{options}", "/bench"]
    with sides.mounted(command, mountpoint):
        yield mountpoint


@contextlib.contextmanager
def second_writer(program, config, rate):
    with cluster_mount(program, config, "second") as mountpoint:
        with sides.creating_files(mountpoint / "other", rate):
            yield


def measure(side, setup, args, tar):
    program = setup.binary("fusefs")
    with contextlib.ExitStack() as stack:
        port = None
        if side == "embedded":
            parent = stack.enter_context(sides.open_side("fusefs", setup)).directory
        elif side == "moosefs":
            one_second = dataclasses.replace(setup, attr_timeout=1, entry_timeout=1,
                                             negative_timeout=0)
            parent = stack.enter_context(sides.open_side(side, one_second)).directory
        else:
            config = stack.enter_context(sides.dev_cluster(setup, 3))
            port = held_port()
            parent = stack.enter_context(cluster_mount(
                setup.previous_dir / "fusefs" if side == "previous" else program, config,
                "first", f",metrics=127.0.0.1:{port}"))
            if side == "beside":
                stack.enter_context(second_writer(program, config, args.rate))
        root = pathlib.Path(parent) / "work"
        root.mkdir()
        return run_steps(root, tar, args.files, port)


def print_markdown(medians):
    print("| step | " + " | ".join(medians) + " |")
    print("|---|" + "---:|" * len(medians))
    for step, sole in medians["sole"].items():
        cells = []
        for side, rates in medians.items():
            if step not in rates:
                cells.append("-")
            elif side == "sole" or step == ONLY_COUNTED:
                cells.append(f"{rates[step]:.0f}")
            else:
                cells.append(f"{rates[step]:.0f} ({rates[step] / sole:.2f})")
        print(f"| {step} | " + " | ".join(cells) + " |")


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--files", type=int, default=3000, help="(default: %(default)s)")
    parser.add_argument("--rounds", type=int, default=3, help="(default: %(default)s)")
    parser.add_argument("--rate", type=float, default=20, help="(default: %(default)s)")
    parser.add_argument("--moosefs", action="store_true", help="also run on MooseFS; needs root")
    parser.add_argument("--json", action="store_true", help="print JSON instead of Markdown")
    sides.add_setup_arguments(parser)
    args = parser.parse_args()
    setup = sides.setup_from(args)
    names = ["sole", "beside", "embedded"]
    names += ["previous"] if args.previous_dir else []
    names += ["moosefs"] if args.moosefs else []
    rounds = {name: [] for name in names}
    with tempfile.TemporaryDirectory(prefix="metaring-bench-", dir=args.scratch) as inputs:
        tar = pathlib.Path(inputs) / "small.tar"
        workloads.make_tar(tar, args.files)
        for _ in range(args.rounds):
            for name in names:
                rounds[name].append(measure(name, setup, args, tar))
    medians = {name: {step: statistics.median(each[step] for each in runs) for step in runs[0]}
               for name, runs in rounds.items()}
    if args.json:
        print(json.dumps(medians, indent=2))
    else:
        print_markdown(medians)


if __name__ == "__main__":
    sides.run_main(main)
