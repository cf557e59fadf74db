#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What forwarding costs, and what Python's bulk writes gain, on three nodes.

Gets: one request at a time on a connection without `hello`, of keys that the node leads (direct)
and of keys that it does not (forwarded). They are measured with a generated Python client, and with
prepared frames, where the client takes almost no time. Puts: a loop of `put`, and `put_many`.
Values have 256 B. Each figure is the median of its rounds, each ratio the median of the ratios
within the rounds. Needs Debian's python3-thrift and python3-xxhash.
"""

import argparse
import pathlib
import socket
import ssl
import statistics
import struct
import sys
import time
from collections.abc import Callable
from typing import Any

import sides

VALUE = b'v' * 256


class RawConnection:
    def __init__(self, config: Any, hello: bool) -> None:
        from metaring.wire.kv import ttypes
        context = ssl.create_default_context(cafile=config.ca)
        context.load_cert_chain(config.cert, config.key)
        host, port = config.endpoints[0]
        plain = socket.create_connection((host, port), 60)
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket = context.wrap_socket(plain, server_hostname=host)
        if hello:
            self.succeeds(frame_of('hello', ttypes.HelloRequest()))

    def succeeds(self, frame: bytes) -> bool:
        self.socket.sendall(frame)
        reply = self.socket.recv(65_536)
        while len(reply) < 4 + int.from_bytes(reply[:4], 'big'):
            reply += self.socket.recv(65_536)
        body = 16 + int.from_bytes(reply[8:12], 'big')
        return reply[body + 1:body + 3] == b'\0\0'  # field 0 is the result, field 1 the error

    def generated_client(self) -> Any:
        from metaring.wire.kv import Kv
        from thrift.protocol.TBinaryProtocol import TBinaryProtocolAccelerated
        from thrift.transport.TSocket import TSocket
        from thrift.transport.TTransport import TFramedTransport
        transport = TSocket()
        transport.setHandle(self.socket)
        return Kv.Client(TBinaryProtocolAccelerated(TFramedTransport(transport)))


def median_us(get: Callable[[Any], object], requests: list[Any], count: int) -> float:
    times = []
    for number in range(count):
        began = time.perf_counter()
        if not get(requests[number % len(requests)]):
            raise SystemExit('a get failed')
        times.append(time.perf_counter() - began)
    return statistics.median(times) * 1e6


def frame_of(method: str, request: Any) -> bytes:
    from metaring.protocol import encode_call
    from metaring.wire.kv import Kv
    message = encode_call(method, 1, getattr(Kv, f'{method}_args')(request=request))
    return struct.pack('!I', len(message)) + message


def rate(count: int, action: Callable[[], object]) -> float:
    began = time.perf_counter()
    action()
    return count / (time.perf_counter() - began)


def measure_gets(config: Any, keys: list[bytes], count: int, generated: bool
                 ) -> tuple[float, float]:
    from metaring.wire.kv import ttypes
    routing, plain = RawConnection(config, True), RawConnection(config, False)
    with routing.socket, plain.socket:
        direct: list[Any] = []
        forwarded: list[Any] = []
        for key in keys:
            request = ttypes.GetRequest(ttypes.Target('bench'), key)
            frame = frame_of('get', request)
            (direct if routing.succeeds(frame) else forwarded).append(
                request if generated else frame)
        if not direct or not forwarded:
            raise SystemExit('the leaders are not spread over the nodes yet; raise --settle')
        get = plain.generated_client().get if generated else plain.succeeds
        median_us(get, forwarded, len(forwarded))  # opens the node's connections
        return median_us(get, direct, count), median_us(get, forwarded, count)


def measure_puts(keyspace: Any, count: int) -> tuple[float, float]:
    def loop() -> None:
        for number in range(count):
            keyspace.put(b'loop/%08d' % number, VALUE)

    def bulk() -> None:
        keyspace.put_many((b'bulk/%08d' % number, VALUE) for number in range(20 * count))

    return rate(count, loop), rate(20 * count, bulk)


def print_row(name: str, rounds: list[tuple[float, float]], target: str) -> None:
    first, second = map(statistics.median, zip(*rounds))
    ratio = statistics.median(b / a for a, b in rounds)
    print(f'| {name} | {first:,.0f} | {second:,.0f} | {ratio:.2f} | {target} |')


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('--rounds', type=int, default=5, help='(default: %(default)s)')
    parser.add_argument('--count', type=int, default=2000,
                        help='gets and single puts in a round (default: %(default)s)')
    parser.add_argument('--settle', type=float, default=5,
                        help='seconds for the leaders to spread (default: %(default)s)')
    sides.add_setup_arguments(parser)
    args = parser.parse_args()
    setup = sides.setup_from(args)
    sys.path.insert(0, str(pathlib.Path(setup.binary('kvctl')).parents[1] / 'python'))
    import metaring
    gets, raw_gets, puts = [], [], []
    with sides.dev_cluster(setup, 3) as file, metaring.Client(config=file) as client:
        client.keyspace_create('bench')
        time.sleep(args.settle)
        keys = [b'get/%04d' % number for number in range(300)]
        client.put_many('bench', dict.fromkeys(keys, VALUE))
        for _ in range(args.rounds):
            gets.append(measure_gets(metaring.load_config(file), keys, args.count, True))
            raw_gets.append(measure_gets(metaring.load_config(file), keys, args.count, False))
            puts.append(measure_puts(client.keyspace('bench'), args.count))
    print('| | first | second | ratio | target |\n|---|---:|---:|---:|---|')
    print_row('get by a generated client, direct and forwarded, p50 us', gets, 'at most 2.5')
    print_row('get by prepared frames, direct and forwarded, p50 us', raw_gets, '')
    print_row('Python puts, loop and put_many, ops/s', puts, 'at least 10')


if __name__ == '__main__':
    main()
