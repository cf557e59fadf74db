#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""What three kvnodes do when something happens, and when nothing does.

failover  The node that leads most slots is killed (SIGKILL), again and again: for how long no write
          to its slots succeeds.
transfer  The same for a planned hand-over of one slot.
idle      Processor time and messages of a cluster at rest.
catch-up  A node returns that missed --megabytes: how fast it has them, and what that does to puts.
          Against lmdb_bench, in the same run.

All nodes, their clients and this program share the machine. Needs what the Python client needs
(METARING_PYTHON: where it is).
"""

import argparse
import contextlib
import itertools
import json
import os
import pathlib
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import threading
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests/cluster"))
# pylint: disable=wrong-import-position
from cluster_harness import Cluster, metaring  # noqa: E402
from harness import wait_until  # noqa: E402
from kv_wire import I64  # noqa: E402
from node_harness import KVCTL  # noqa: E402

LMDB_BENCH = os.environ.get("METARING_LMDB_BENCH", str(ROOT / "build/release/bin/lmdb_bench"))
KEYSPACE = "bench"
LEADER = 4  # of SlotStatusReply
LAG = 6     # of NodeStatusReply
FEW_ENTRIES = 64  # that are on their way while puts go on
TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")


class Run(contextlib.ExitStack):
    """What Cluster asks of a test."""

    def __init__(self, scratch):
        super().__init__()
        self.directory = pathlib.Path(tempfile.mkdtemp(prefix="metaring-bench-", dir=scratch))
        self.callback(shutil.rmtree, self.directory, ignore_errors=True)
        self.addCleanup = self.callback

    def failed(self):
        return False


def quantile(sorted_values, part):
    return sorted_values[min(len(sorted_values) - 1, int(len(sorted_values) * part))]


def summary(milliseconds):
    ordered = sorted(milliseconds)
    return {"count": len(ordered), "p50_ms": round(statistics.median(ordered), 1),
            "p99_ms": round(quantile(ordered, 0.99), 1), "max_ms": round(ordered[-1], 1)}


class Writer(threading.Thread):
    """Puts one key over and over, and notes when each put that succeeded began and ended."""

    def __init__(self, client, key, pause=0.0):
        super().__init__(daemon=True)
        self.keyspace = client.keyspace(KEYSPACE)
        self.key = key
        self.pause = pause
        self.ended = threading.Event()
        self.puts = []

    def run(self):
        while not self.ended.wait(self.pause):
            began = time.monotonic()
            with contextlib.suppress(metaring.Error):
                self.keyspace.put(self.key, "x" * 256)
                self.puts.append((began, time.monotonic()))

    def gap_after(self, moment):
        """From `moment` to the end of the first put that began after it, or was under way."""
        return next((end - moment for _, end in self.puts if end > moment), None)


@contextlib.contextmanager
def writing(client, keys, pause=0.0):
    writers = [Writer(client, key, pause) for key in keys]
    for writer in writers:
        writer.start()
    try:
        yield writers
    finally:
        for writer in writers:
            writer.ended.set()
        for writer in writers:
            writer.join()


def start(run, ring_size=16, keyspaces=(KEYSPACE,), data=None):
    cluster = Cluster(run, ring_size=ring_size, data=data)
    client = run.enter_context(cluster.client(timeout=30))
    for keyspace in keyspaces:
        client.keyspace_create(keyspace)
    cluster.await_whole()
    return cluster, client


def leader_of(cluster, key):
    """The node that leads the key's slot."""
    with cluster.nodes[0].connect() as connection:
        while True:
            status = connection.call("slot_status", {1: {1: KEYSPACE}, 2: key})
            if LEADER in status:
                return cluster.nodes[status[LEADER] - 1]


def keys_led_by(cluster, node, count):
    keys = (f"key-{number}" for number in itertools.count())
    return list(itertools.islice((key for key in keys if leader_of(cluster, key) is node), count))


def failover(args, run):
    cluster, client = start(run)
    gaps = []
    for _ in range(args.rounds):
        victim = cluster.leaders()[0]
        with writing(client, keys_led_by(cluster, victim, 4), 0.002) as writers:
            time.sleep(0.3)
            killed = time.monotonic()
            victim.kill()
            wait_until(lambda: all(writer.gap_after(killed) for writer in writers), "writes go on")
            gaps.append(max(writer.gap_after(killed) for writer in writers) * 1000)
        victim.start()
        cluster.await_whole()
        print(f"{gaps[-1]:.0f} ms", file=sys.stderr)
    return summary(gaps)


def transfer(args, run):
    cluster, client = start(run)
    gaps = []
    with writing(client, ["key-1"], 0.001) as writers:
        for number in range(args.rounds):
            time.sleep(0.2)
            leader = leader_of(cluster, "key-1")
            target = cluster.nodes[(cluster.nodes.index(leader) + 1 + number % 2) % 3]
            before = len(writers[0].puts)
            with leader.connect() as connection:
                connection.call("transfer_leader", {1: {1: KEYSPACE}, 2: "key-1",
                                                    3: I64(cluster.nodes.index(target) + 1)})
            time.sleep(0.2)
            puts = writers[0].puts[max(0, before - 1):]
            gaps.append(max(end - last for (_, last), (_, end) in zip(puts, puts[1:])) * 1000)
    return summary(gaps)


def cpu_seconds(node):
    fields = pathlib.Path(f"/proc/{node.process.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / TICKS_PER_SECOND


def peer_messages(node):
    with node.connect() as connection:
        stats = connection.stats()
    return sum(stats[f'metaring_requests_total{{method="{method}",outcome="done"}}']
               for method in ("deliver", "heartbeat"))


def idle(args, run):
    cluster, _ = start(run, ring_size=1024, keyspaces=[f"ks-{number}" for number in range(20)])
    time.sleep(args.settle)
    before = [(cpu_seconds(node), peer_messages(node)) for node in cluster.nodes]
    time.sleep(args.seconds)
    after = [(cpu_seconds(node), peer_messages(node)) for node in cluster.nodes]
    cores = [(now[0] - then[0]) / args.seconds for then, now in zip(before, after)]
    messages = sum(now[1] - then[1] for then, now in zip(before, after)) / args.seconds
    return {"core_percent_a_node": [round(100 * core, 2) for core in cores],
            "messages_a_second_a_pair": round(messages / 3, 1)}


def bulk_rate(args, run):
    """What LMDB alone commits of such values, many at a time, in MB/s."""
    directory = run.directory / "lmdb"
    directory.mkdir()
    done = subprocess.run([LMDB_BENCH, directory, "--batch", "256", "--keys", "50000",
                           "--value-bytes", str(args.value_bytes)],
                          stdout=subprocess.PIPE, check=True, text=True)
    puts_a_second = float(done.stdout.splitlines()[-1].split()[1])
    return puts_a_second * args.value_bytes / (1 << 20)


def lag(cluster):
    """Entries that the replica furthest behind lacks."""
    return max(cluster.status(node)[LAG] for node in cluster.nodes)


def has_caught_up(cluster):
    time.sleep(0.25)  # a look takes handshakes: one after the other they took half a processor
    return cluster.is_whole() and lag(cluster) < FEW_ENTRIES


def put_times(writers, begin, end):
    return [(done - began) * 1000 for writer in writers for began, done in writer.puts
            if begin <= began and done <= end]


def catch_up(args, run):
    elsewhere = run.enter_context(Run(args.away_scratch or args.scratch)).directory
    data = [run.directory / "data-1", run.directory / "data-2", elsewhere / "data-3"]
    cluster, client = start(run, data=data)
    away = cluster.nodes[2]
    away.kill()
    pki = cluster.nodes[0].pki
    began = time.monotonic()
    subprocess.run([KVCTL, "bench", "kv", KEYSPACE, "--endpoints", cluster.endpoints,
                    "--ca", pki / "ca.crt", "--cert", pki / "root.crt", "--key", pki / "root.key",
                    "--keys", str((args.megabytes << 20) // args.value_bytes),
                    "--value-bytes", str(args.value_bytes), "--operations", "1", "--keep"],
                   stdout=subprocess.DEVNULL, check=True)
    filled = time.monotonic() - began
    with writing(client, [f"foreground-{number}" for number in range(4)], 0.005) as writers:
        quiet = time.monotonic()
        time.sleep(args.settle)
        returned = time.monotonic()
        away.start()
        wait_until(lambda: has_caught_up(cluster), "it has everything")
        whole = time.monotonic()
    alone = summary(put_times(writers, quiet, returned))
    meanwhile = summary(put_times(writers, returned, whole))
    caught_up = args.megabytes / (whole - returned)
    bulk = bulk_rate(args, run)
    return {"filled_mb_s": round(args.megabytes / filled, 1),
            "caught_up_mb_s": round(caught_up, 1), "lmdb_mb_s": round(bulk, 1),
            "of_lmdb": round(caught_up / bulk, 2),
            "puts_before": alone, "puts_meanwhile": meanwhile,
            "p99_ratio": round(meanwhile["p99_ms"] / alone["p99_ms"], 2)}


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n\n", maxsplit=1)[0])
    parser.add_argument("what", choices=("failover", "transfer", "idle", "catch-up"))
    parser.add_argument("--rounds", type=int, default=50)
    parser.add_argument("--seconds", type=float, default=20)
    parser.add_argument("--settle", type=float, default=5)
    parser.add_argument("--megabytes", type=int, default=1024)
    parser.add_argument("--value-bytes", type=int, default=16_384)
    parser.add_argument("--scratch", help="where the nodes' directories are made")
    parser.add_argument("--away-scratch", help="catch-up: that of who returns, on another disk")
    args = parser.parse_args()
    # So that nothing is left running.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    measure = {"failover": failover, "transfer": transfer, "idle": idle, "catch-up": catch_up}
    with Run(args.scratch) as run:
        print(json.dumps(measure[args.what](args, run), indent=2))


if __name__ == "__main__":
    main()
