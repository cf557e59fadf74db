# SPDX-License-Identifier: Apache-2.0
"""A private network namespace for a benchmark, optionally with a delay on every packet.

Many kernels lack netem, so the delay is a process. Routing sends all local packets into a TUN
device, and the process writes each one back when it is due. It costs CPU time per packet.
"""

import collections
import contextlib
import ctypes
import fcntl
import functools
import multiprocessing
import os
import select
import socket
import statistics
import struct
import subprocess
import time
from collections.abc import Iterator

# A local address outside 127/8, which MooseFS refuses for chunk servers.
ADDRESS = "10.77.0.1"

CLONE_NEWNET = 0x40000000
PR_SET_TIMERSLACK = 29
TUNSETIFF = 0x400454CA
IFF_TUN_NO_PI = 0x1001
DEVICE = "delay0"
MTU = 65000
ROUND_TRIP_SAMPLES = 100


def _ip(*commands: str) -> None:
    subprocess.run(["ip", "-batch", "-"], input="\n".join(commands), text=True, check=True)


@functools.cache
def isolate() -> None:
    """Moves the calling thread and its future children into a new namespace, once. Needs root."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "cannot create a network namespace; run as root")
    _ip("link set lo up", f"address add {ADDRESS}/32 dev lo",
        "rule add priority 10 table local", "rule delete priority 0")


def _return_packets(device: int, seconds: float) -> None:
    ctypes.CDLL(None).prctl(PR_SET_TIMERSLACK, 1, 0, 0, 0)
    os.nice(-20)
    parent = os.getppid()
    packets: collections.deque[tuple[float, bytes]] = collections.deque()
    while os.getppid() == parent:
        wait = max(0, packets[0][0] - time.monotonic()) if packets else 1
        if select.select([device], [], [], wait)[0]:
            packets.append((time.monotonic() + seconds, os.read(device, MTU)))
        while packets and packets[0][0] <= time.monotonic():
            os.write(device, packets.popleft()[1])


@contextlib.contextmanager
def delayed(round_trip_ms: float) -> Iterator[None]:
    """Adds half of `round_trip_ms` to each IPv4 packet between the processes of the benchmark."""
    isolate()
    with open("/dev/net/tun", "r+b", buffering=0) as tun:
        fcntl.ioctl(tun, TUNSETIFF, struct.pack("16sH22x", DEVICE.encode(), IFF_TUN_NO_PI))
        for name in ("all", DEVICE):
            for setting, value in (("accept_local", 1), ("route_localnet", 1), ("rp_filter", 0)):
                with open(f"/proc/sys/net/ipv4/conf/{name}/{setting}", "w") as file:
                    file.write(str(value))
        _ip(f"link set {DEVICE} up mtu {MTU} txqueuelen 10000",
            f"route add 127.0.0.0/8 dev {DEVICE} src 127.0.0.1 table 77",
            f"route add {ADDRESS} dev {DEVICE} src {ADDRESS} table 77",
            "rule add priority 5 iif lo table 77")
        process = multiprocessing.get_context("fork").Process(
            target=_return_packets, args=(tun.fileno(), round_trip_ms / 2000), daemon=True)
        process.start()
        try:
            yield
        finally:
            process.kill()
            process.join()


def round_trip_ms() -> float:
    """The median time of a small TCP message and its answer."""
    samples = []
    with socket.create_server(("127.0.0.1", 0)) as listener:
        client = socket.create_connection(listener.getsockname(), timeout=10)
        with client, listener.accept()[0] as server:
            for _ in range(ROUND_TRIP_SAMPLES):
                begin = time.monotonic()
                client.sendall(b"x")
                server.sendall(server.recv(1))
                client.recv(1)
                samples.append(time.monotonic() - begin)
    return statistics.median(samples) * 1000
