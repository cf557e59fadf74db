#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The file service from Python on three nodes: a deep stat, and the memory of a long listing.

A stat of a path eight levels deep alternates with a get; the target is at most twice the get. It is
measured with a generated client that knows one node, and with the Python library, whose get goes
straight to the leader. The listing's memory is the growth of the anonymous RSS after its first
tenth, which must stay flat.
"""

import argparse
import concurrent.futures
import contextlib
import pathlib
import socket
import ssl
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any

import sides
from thrift.protocol.TBinaryProtocol import TBinaryProtocolAccelerated
from thrift.transport.TSocket import TSocket
from thrift.transport.TTransport import TFramedTransport

DEPTH = 8
MEGABYTE = 1_000_000
Call = Callable[[str], object]


def heap_bytes(pid: str) -> int:
    status = pathlib.Path(f"/proc/{pid}/status").read_text()
    return int(status.partition("RssAnon:")[2].split()[0]) << 10


def micros(action: Call, argument: str) -> float:
    began = time.perf_counter()
    action(argument)
    return (time.perf_counter() - began) * 1e6


def file_requests(clients: list[Any]) -> int:
    return sum(count for client in clients for name, count in client.stats().items()
               if name.startswith('metaring_requests_total{method="file_'))


@contextlib.contextmanager
def stock_calls(config: pathlib.Path) -> Iterator[tuple[Call, Call]]:
    """A get and a stat of a generated client on the first node."""
    import metaring
    from metaring.wire.files import Files
    from metaring.wire.files.ttypes import FileStatRequest
    from metaring.wire.kv.ttypes import GetRequest, Target
    settings = metaring.load_config(config)
    context = ssl.create_default_context(cafile=settings.ca)
    context.load_cert_chain(settings.cert, settings.key)
    host, port = settings.endpoints[0][:2]
    with context.wrap_socket(socket.create_connection((host, port)), server_hostname=host) as tls:
        tls.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        transport = TSocket()
        transport.setHandle(tls)
        client = Files.Client(TBinaryProtocolAccelerated(TFramedTransport(transport)))
        yield (lambda key: client.get(GetRequest(Target("records"), key.encode())),
               lambda path: client.file_stat(FileStatRequest(Target("files"), path.encode())))


def measure_stat(client: Any, config: pathlib.Path, nodes: list[Any], rounds: int) -> None:
    volume, records = client.volume("files"), client.keyspace("records")
    # Several trees and keys, so that all leaders take part.
    paths = [f"/tree{number}" + "/d" * (DEPTH - 2) + "/f" for number in range(12)]
    for path in paths:
        volume.makedirs(path.rpartition("/")[0])
        volume.touch(path)
        records.put(path, b"x" * 64)
    with stock_calls(config) as stock:
        for name, (get, stat) in (("generated client", stock),
                                  ("Python library", (records.get, volume.stat))):
            before = file_requests(nodes)
            pairs = [(micros(get, path), micros(stat, path)) for path in paths * rounds]
            requests = (file_requests(nodes) - before) / len(pairs)
            get_us, stat_us = (statistics.median(column) for column in zip(*pairs))
            print(f"{name}: get {get_us:.0f} us; stat {DEPTH} levels deep {stat_us:.0f} us; ratio "
                  f"{stat_us / get_us:.2f} (target 2); {requests:.2f} requests per stat (target 1)",
                  flush=True)


def fill(setup: sides.Setup, config: pathlib.Path, entries: int) -> None:
    """Through a mount, which creates files faster than one Python client."""
    mountpoint = config.parent / "mount"
    command = [setup.binary("fusefs"), "-f", "-o", f"config={config}", "/files"]
    with sides.mounted(command, mountpoint):
        (mountpoint / "many").mkdir()

        def create(first: int) -> None:
            for number in range(first, entries, 16):
                (mountpoint / f"many/file-{number}").touch(exist_ok=False)
        with concurrent.futures.ThreadPoolExecutor(16) as pool:
            list(pool.map(create, range(16)))


def measure_listing(client: Any, pids: list[str], entries: int) -> None:
    began, count = time.monotonic(), 0
    first: dict[str, int] = {}
    growth = dict.fromkeys(["self", *pids], 0)
    for count, _ in enumerate(client.volume("files").list("/many", attributes=True), 1):
        if count % 1000 == 0 and count >= entries // 10:
            for pid in growth:
                heap = heap_bytes(pid)
                growth[pid] = max(growth[pid], heap - first.setdefault(pid, heap))
    if count != entries:
        raise sides.BenchError(f"listed {count} of {entries} entries")
    own = growth.pop("self")
    print(f"listed {count:,} entries with attributes in {time.monotonic() - began:.1f} s; heap "
          f"growth: client {own / MEGABYTE:.1f} MB, nodes {max(growth.values()) / MEGABYTE:.1f} MB")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--entries", type=int, default=1_000_000, help="(default: %(default)s)")
    parser.add_argument("--stats", type=int, default=500,
                        help="stats of each of 12 paths (default: %(default)s)")
    sides.add_setup_arguments(parser)
    args = parser.parse_args()
    setup = sides.setup_from(args)
    sys.path.insert(0, str(pathlib.Path(setup.binary("kvctl")).parents[1] / "python"))
    import metaring
    with sides.dev_cluster(setup, 3) as config, metaring.Client(config=config) as client:
        for command in (["volume", "create", "files"], ["keyspace", "create", "records"],
                        ["cluster", "wait"]):
            subprocess.run([setup.binary("kvctl"), "--config", config, *command], check=True,
                           capture_output=True)
        nodes = [metaring.Client(node.address, config=config)
                 for node in client.cluster_map().nodes]
        measure_stat(client, config, nodes, args.stats)
        fill(setup, config, args.entries)
        pids = [path.read_text().strip() for path in config.parent.glob("node-*/pid")]
        measure_listing(client, pids, args.entries)


if __name__ == "__main__":
    sides.run_main(main)
