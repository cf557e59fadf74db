#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Three kvnodes, three etcds and three ZooKeepers under the same load, in turn.

Keys of 40 B, values of 256 B, fsync on; mutual TLS but for ZooKeeper, whose gets are not
linearizable either. A first round, in which Java compiles, is not counted. Needs the packages
etcd-server, zookeeper, golang-go, golang-etcd-server-dev, golang-github-samuel-go-zookeeper-dev.
"""

import argparse
import contextlib
import os
import pathlib
import socket
import statistics
import subprocess
import sys

import replication
import sides
from harness import held_port, wait_until  # on the path that sides has added

PHASES = ["put", "create", "get"]
ZOOKEEPER = "org.apache.zookeeper.server.quorum.QuorumPeerMain"
QUIETLY = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}


def start(stack, command):
    stack.callback(stack.enter_context(subprocess.Popen(command, **QUIETLY)).kill)


def addresses():
    return [f"127.0.0.1:{held_port()}" for _ in range(3)]


def start_etcd(stack, scratch):
    """The arguments by which peer_load reaches it. Its client waits until it is there."""
    certificate, key = scratch / "peer.crt", scratch / "peer.key"
    subprocess.run(["openssl", "req", "-x509", "-nodes", "-newkey", "ec", "-pkeyopt",
                    "ec_paramgen_curve:P-256", "-subj", "/CN=peer", "-addext",
                    "subjectAltName=IP:127.0.0.1", "-out", certificate, "-keyout", key],
                   check=True, **QUIETLY)  # fmt: skip
    tls = ["client-cert-auth", f"trusted-ca-file={certificate}", f"cert-file={certificate}",
           f"key-file={key}"]  # fmt: skip
    clients, peers = ([f"https://{each}" for each in addresses()] for _ in range(2))
    members = ",".join(f"{number}={peer}" for number, peer in enumerate(peers))
    for number, (client, peer) in enumerate(zip(clients, peers)):
        options = [f"name={number}", f"data-dir={scratch}/etcd-{number}",
                   f"listen-client-urls={client}", f"advertise-client-urls={client}",
                   f"listen-peer-urls={peer}", f"initial-advertise-peer-urls={peer}",
                   f"initial-cluster={members}", *tls, *(f"peer-{each}" for each in tls)]
        start(stack, ["etcd", *(f"--{option}" for option in options)])
    return ["-etcd", scratch, *clients]


def zookeeper_serves(address):
    with contextlib.suppress(OSError), socket.create_connection(address.split(":"), 5) as asked:
        asked.sendall(b"srvr")
        return b"Mode:" in asked.makefile("rb").read()
    return False


def start_zookeeper(stack, scratch):
    """As start_etcd."""
    clients = addresses()
    members = "".join(f"server.{number}={peer}:{held_port()};{client}\n"
                      for number, (client, peer) in enumerate(zip(clients, addresses()), 1))
    for number in (1, 2, 3):
        directory = scratch / f"zookeeper-{number}"
        directory.mkdir()
        (directory / "myid").write_text(str(number))
        (directory / "zoo.cfg").write_text(
            f"dataDir={directory}\ninitLimit=10\nsyncLimit=5\nadmin.enableServer=false\n{members}"
        )
        jar = "/usr/share/java/zookeeper.jar"
        start(stack, ["java", "-cp", jar, ZOOKEEPER, directory / "zoo.cfg"])
    wait_until(lambda: all(map(zookeeper_serves, clients)), "ZooKeeper serves")
    return clients


def build_load(scratch, name="peer_load.go"):
    source = pathlib.Path(__file__).resolve().with_name(name)
    environment = {**os.environ, "GO111MODULE": "off", "GOPATH": "/usr/share/gocode"}
    subprocess.run(["go", "build", "-o", scratch / "load", source], env=environment, check=True)
    return scratch / "load"


def run_load(program, peer, load, args):
    in_flight, phase = load
    command = [program, "-phase", phase, "-in-flight", in_flight, "-keys", args.keys,
               "-seconds", args.seconds, *peer]  # fmt: skip
    done = subprocess.run(list(map(str, command)), capture_output=True, timeout=600, check=False)
    if done.returncode != 0:
        raise sides.BenchError(done.stderr.decode()[-500:])
    return done.stdout


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--phases", nargs="+", choices=PHASES, default=PHASES)
    parser.add_argument("--in-flight", nargs="+", type=int, default=[1, 16, 64, 256], metavar="N",
                        help="(default: %(default)s)")
    replication.add_arguments(parser)
    args = parser.parse_args()
    loads = [(in_flight, phase) for phase in args.phases for in_flight in args.in_flight]
    setup = sides.setup_from(args)
    rows = {}
    with sides.dev_cluster(setup, 3) as config, contextlib.ExitStack() as stack:
        scratch = config.parents[1]
        program = build_load(scratch)
        replication.kvctl(setup, config, "keyspace", "create", "bench")
        peers = [start_etcd(stack, scratch), start_zookeeper(stack, scratch)]
        for peer in peers:
            run_load(program, peer, (64, "fill"), args)
        for number in range(args.rounds + 1):
            print(f"round {number} of {args.rounds}", file=sys.stderr)
            for load in loads:
                ((name, own),) = replication.measure(setup, config, (*load, "lease"), args).items()
                reports = [run_load(program, peer, load, args) for peer in peers]
                theirs = [replication.figures_of(each, load[0], "lease")[name] for each in reports]
                if number > 0:
                    rows.setdefault(name, []).append((own, *theirs))
    print("| | Metaring | etcd | ZooKeeper | to etcd | to ZooKeeper |\n|---" + "|---:" * 5 + "|")
    for name, rounds in rows.items():
        cells = [f"{statistics.median(side):,.0f}" for side in zip(*rounds)]
        cells += [f"{statistics.median(each[0] / each[i] for each in rounds):.2f}" for i in (1, 2)]
        print(f"| {name} | {' | '.join(cells)} |")


if __name__ == "__main__":
    sides.run_main(main)
