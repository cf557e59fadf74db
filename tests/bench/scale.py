#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What a million files cost fusefs in bytes on disk and in memory.

1. Memory after a mount of an empty volume (RssAnon).
2. --large empty files are made in directories of --large / --threads. Memory again: what it grew
   by, for each inode that the kernel still references (active objects of its fuse_inode cache,
   which only root may see).
3. Unmounted: blocks on disk, less those of a store that was only formatted, for each file.
4. Mounted again: memory, and the time that the mount took.

For the time of an operation, see `compare.py --growth`.
"""

import argparse
import json
import pathlib
import sys
import time

import fs_steps
import sides


def kernel_inodes():
    """Inodes of all FUSE mounts that the kernel holds; None without the right to know."""
    try:
        for line in pathlib.Path("/proc/slabinfo").read_text().splitlines():
            if line.startswith("fuse_inode "):
                return int(line.split()[1])
    except PermissionError:
        pass
    return None


def say(text):
    print(text, file=sys.stderr)


def fill(setup, args, report):
    with sides.kept_store(setup) as store:
        with sides.fusefs_on(setup, store) as side:
            report["rss_anon_empty_bytes"] = side.rss_anon_bytes()
        report["disk_empty_bytes"] = sides.disk_bytes(store)
        say(f"making {args.large} files")
        with sides.fusefs_on(setup, store) as side:
            before, held = side.rss_anon_bytes(), kernel_inodes()
            fs_steps.phase_rates(setup, side, args.threads, args.large // args.threads, "create")
            report["rss_anon_full_bytes"] = side.rss_anon_bytes()
            if held is not None:
                report["kernel_inodes"] = kernel_inodes() - held
                report["rss_anon_per_inode_bytes"] = (side.rss_anon_bytes() - before) / max(
                    report["kernel_inodes"], 1
                )
        report["disk_full_bytes"] = sides.disk_bytes(store)
        grown = report["disk_full_bytes"] - report["disk_empty_bytes"]
        report["disk_per_file_bytes"] = grown / args.large
        begin = time.monotonic()
        with sides.fusefs_on(setup, store) as side:
            report["remount_seconds"] = time.monotonic() - begin
            report["rss_anon_remounted_bytes"] = side.rss_anon_bytes()


def print_markdown(report, args):
    mib = 1 << 20
    print(f"{args.large} empty files, {args.threads} threads\n")
    print("| what | figure |\n|---|---:|")
    print(f"| disk, each file | {report['disk_per_file_bytes']:.0f} B |")
    print(f"| disk, empty store | {report['disk_empty_bytes'] / mib:.1f} MiB |")
    print(f"| RssAnon after mount, empty | {report['rss_anon_empty_bytes'] / mib:.1f} MiB |")
    print(f"| RssAnon with all files | {report['rss_anon_full_bytes'] / mib:.1f} MiB |")
    if "kernel_inodes" in report:
        print(f"| inodes that the kernel holds then | {report['kernel_inodes']} |")
        print(f"| RssAnon, each of those | {report['rss_anon_per_inode_bytes']:.0f} B |")
    again = report["rss_anon_remounted_bytes"] / mib
    print(f"| RssAnon after mounting again | {again:.1f} MiB |")
    print(f"| mounting again | {report['remount_seconds']:.2f} s |")


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--large", type=int, default=1_000_000, help="(default: %(default)s)")
    parser.add_argument("--threads", type=int, default=8, help="(default: %(default)s)")
    parser.add_argument("--json", action="store_true", help="print JSON instead of Markdown")
    sides.add_setup_arguments(parser)
    args = parser.parse_args()
    setup = sides.setup_from(args)
    report = {}
    fill(setup, args, report)
    if args.json:
        print(json.dumps(report, indent=2))
    else:
        print_markdown(report, args)


if __name__ == "__main__":
    sides.run_main(main)
