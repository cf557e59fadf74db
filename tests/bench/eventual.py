#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Eventual keyspaces on three nodes, with mutual TLS and values of 256 bytes.

rates   Puts and gets at each level, next to a strong keyspace and to Redis with two replicas,
        appendfsync always and WAIT 1. Needs the package redis-server.
pause   The longest gap between quorum writes around the kill of a node.
repair  The bytes that a repair sends when 100 of --keys keys differ.
heap    The nodes' heap with a tenth of --keys and with all of them, as records and as hints.

The nodes, their clients and this program share the machine.
"""

import argparse
import json
import pathlib
import signal
import statistics
import subprocess
import time
from typing import Any

from three_nodes import KEYSPACE, Run, summary, writing  # also puts tests/cluster on the path

import redis_side
from cluster_harness import Cluster
from harness import wait_until
from node_harness import KVCTL, Kvnode

VALUE_BYTES = 256
IN_FLIGHT = 64
DIFFERING = 100
Figures = dict[str, Any]


class Bench:
    def __init__(self, run: Run, args: argparse.Namespace, **store: Any) -> None:
        self.cluster = Cluster(run, ring_size=args.ring_size, store=store)
        self.nodes: list[Kvnode] = self.cluster.nodes
        self.nodes[0].context("root")
        self.kvctl("keyspace", "create", KEYSPACE, "--mode", "eventual")

    def kvctl(self, *arguments: object) -> bytes:
        pki = self.nodes[0].pki
        command = [KVCTL, *arguments, "--endpoints", self.cluster.endpoints, "--ca", pki / "ca.crt",
                   "--cert", pki / "root.crt", "--key", pki / "root.key"]
        return subprocess.run([str(word) for word in command], stdout=subprocess.PIPE,
                              check=True).stdout

    def load(self, keyspace: str, *options: object) -> dict[str, float]:
        """Operations per second, by phase."""
        report = self.kvctl("bench", "kv", keyspace, "-o", "json", "--connections", 1, "--keep",
                            "--in-flight", IN_FLIGHT, "--value-bytes", VALUE_BYTES, *options)
        return {each["phase"]: each["ops_per_second"] for each in json.loads(report)["results"]}

    def fill(self, keys: int, level: str) -> None:
        self.load(KEYSPACE, "--keys", keys, "--operations", 1, "--phases", "get",
                  "--consistency", level)

    def total(self, metric: str) -> int:
        total = 0
        for node in self.nodes:
            if node.process:
                with node.connect() as connection:
                    total += connection.stats().get(f"metaring_eventual_{metric}", 0)
        return total

    def heap_mib(self) -> float:
        """The largest anonymous resident size of a running node."""
        texts = [pathlib.Path(f"/proc/{node.process.pid}/status").read_text()
                 for node in self.nodes if node.process]
        return round(max(int(text.partition("RssAnon:")[2].split()[0]) for text in texts) / 1024, 1)


def rates(args: argparse.Namespace, run: Run) -> Figures:
    bench = Bench(run, args)
    bench.kvctl("keyspace", "create", "strong")
    redis = redis_side.Redis(run, bench.nodes[0].pki)
    common = ("--phases", "put,get", "--keys", min(args.keys, 10_000), "--seconds", args.seconds)
    rounds = []
    for _ in range(args.rounds):
        sides = {"strong": bench.load("strong", *common, "--read-mode", "lease"),
                 "quorum": bench.load(KEYSPACE, *common, "--consistency", "quorum"),
                 "one": bench.load(KEYSPACE, *common, "--consistency", "one"),
                 "redis": {"put": redis.puts_per_second(IN_FLIGHT, VALUE_BYTES, args.seconds)}}
        found = {f"{side} {phase}/s": rate for side, phases in sides.items()
                 for phase, rate in phases.items()}
        for side, other, phase in (("quorum", "strong", "put"), ("quorum", "redis", "put"),
                                   ("one", "strong", "put"), ("one", "strong", "get")):
            found[f"{phase}: {side} / {other}"] = sides[side][phase] / sides[other][phase]
        rounds.append(found)
    return {name: round(statistics.median(each[name] for each in rounds), 2) for name in rounds[0]}


def pause(args: argparse.Namespace, run: Run) -> Figures:
    bench = Bench(run, args)
    client = run.enter_context(bench.cluster.client(timeout=30))
    gaps = []
    for number in range(args.rounds):
        victim = bench.nodes[number % 3]
        with writing(client, [f"key-{each}" for each in range(8)], 0.002) as writers:
            wait_until(lambda: all(len(writer.puts) > 20 for writer in writers), "writes run")
            killed = time.monotonic()
            victim.kill()
            wait_until(lambda: all(writer.gap_after(killed + 1) for writer in writers),
                       "writes go on")
        gaps.append(1000 * max(end - last for writer in writers
                               for (_, last), (_, end) in zip(writer.puts, writer.puts[1:])
                               if end > killed))
        victim.start()
        wait_until(lambda: bench.total("hints") == 0, "the hints are delivered")
    return summary(gaps)


def repair(args: argparse.Namespace, run: Run) -> Figures:
    bench = Bench(run, args, hint_bytes_max=0, anti_entropy_interval_ms=86_400_000)
    bench.fill(args.keys, "all")
    bench.nodes[2].stop()
    with bench.nodes[0].connect() as connection:
        for number in range(DIFFERING):
            connection.put(KEYSPACE, f"differs-{number}", "x" * VALUE_BYTES)
    bytes_before, records_before = (bench.total(f"sync_{each}_total")
                                    for each in ("bytes", "records"))
    began = time.monotonic()
    bench.nodes[2].start()

    def is_repaired() -> bool:
        try:
            bench.kvctl("repair", KEYSPACE)
        except subprocess.CalledProcessError:  # the others have not reconnected to the node yet
            return False
        return True
    wait_until(is_repaired, "a repair is complete")
    sent = bench.total("sync_bytes_total") - bytes_before
    return {"seconds": round(time.monotonic() - began, 1), "bytes_sent": sent,
            "records_sent": bench.total("sync_records_total") - records_before,
            "percent_of_values": round(100 * sent / (args.keys * VALUE_BYTES), 3)}


def heap(args: argparse.Namespace, run: Run) -> Figures:
    bench = Bench(run, args, hint_bytes_max="4G")
    figures = {}
    for what in ("keys", "hints"):
        if what == "hints":
            bench.nodes[2].stop()
        for count in (args.keys // 10, args.keys):
            bench.fill(count, "quorum")
            time.sleep(args.settle)
            figures[f"MiB with {count} {what}"] = bench.heap_mib()
    return {**figures, "hints": bench.total("hints")}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    measures = {each.__name__: each for each in (rates, pause, repair, heap)}
    parser.add_argument("what", nargs="+", choices=measures)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=2, help="of each rate")
    parser.add_argument("--keys", type=int, default=1_000_000)
    parser.add_argument("--ring-size", type=int, default=64)
    parser.add_argument("--settle", type=float, default=15, help="seconds before the heap is read")
    parser.add_argument("--scratch", help="where the nodes' directories are created")
    args = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    for name in args.what:
        with Run(args.scratch) as run:
            print(json.dumps({name: measures[name](args, run)}, indent=2), flush=True)


if __name__ == "__main__":
    main()
