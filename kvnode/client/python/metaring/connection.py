# SPDX-License-Identifier: Apache-2.0
"""One connection to one node: TLS 1.3, frames, one call or one pipeline at a time.

How a call fails is an AttemptFailed, which says whether the node may have received it: a frame that
was not written to its end was not.

A node that is stopped, or whose machine is off, closes no connection. A call may therefore have a
limit of `silence`, in seconds: after a third of it without a byte, `hello` is sent on the same
connection, and the call times out if that gets no reply either. A slow request is not affected.
"""

import ipaddress
import logging
import math
import select
import socket
import ssl
import struct
import time
from collections.abc import Callable
from typing import Any

from . import fork, pem
from .config import DEADLINE_MS_MAX, Config
from .errors import (DeadlineExceeded, Error, ErrorCode, FormatMismatch, InvalidArgument,
                     PermissionDenied, TooBig, Unavailable, UnknownOutcome, Unsupported,
                     error_of)
from .node_list import Endpoint
from .protocol import FRAME_BYTES_MAX, DecodeError, decode_reply, encode_call
from .retry import AttemptFailed
from .wire.files import Files
from .wire.history import Versions
from .wire.kv import Kv, constants, ttypes
from .wire.snapshot import Snapshots
from .wire.watch import Watches

CONNECT_SECONDS_MAX = 5.0  # with handshake and greeting
_CHUNK_BYTES = 64 << 10
_WORDS_OF_ANOTHER_PROTOCOL = 256 << 20  # what a length over it most likely is
_PROBE_SEQUENCE = 0  # calls begin at 1
_PROBE = encode_call('hello', _PROBE_SEQUENCE, Kv.hello_args(request=ttypes.HelloRequest()))
_PROBE_NAME = struct.pack('!i5si', 5, b'hello', _PROBE_SEQUENCE)  # follows the message type
_log = logging.getLogger('metaring')


class _Context(ssl.SSLContext):
    # OpenSSL checks the leaf. Its check of the whole chain would demand a CRL from every CA, so
    # intermediate CAs are looked up here (kvnode/rpc/revocation.h).
    revoked: frozenset[pem.CertificateId] = frozenset()


def tls_context(config: Config) -> ssl.SSLContext | None:
    """The certificates as the files have them now; None for plain text. InvalidArgument."""
    if config.insecure_plain_text:
        _log.warning('INSECURE: TLS is disabled; use this only for experiments on one machine')
        return None
    with fork.delayed():
        context = _Context(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.hostname_checks_common_name = False  # only SANs count (RFC 6125)
    file = config.ca
    try:
        bundle = pem.read_pem(config.ca)
        with pem.as_file(bundle, config.ca) as path, fork.delayed():
            context.load_verify_locations(path)
        if config.crl:
            file = config.crl
            lists = pem.read_pem(config.crl)
            with pem.as_file(lists, config.crl) as path, fork.delayed():
                context.load_verify_locations(path)
            context.revoked = pem.revoked_by(bundle + b'\n' + lists)
            context.verify_flags |= ssl.VERIFY_CRL_CHECK_LEAF
        file = f'{config.cert}, {config.key}'
        with (pem.as_file(pem.read_pem(config.cert), config.cert) as cert,
              pem.as_file(pem.read_pem(config.key), config.key) as key, fork.delayed()):
            context.load_cert_chain(cert, key, password=_no_password)
    except (OSError, ValueError) as error:
        raise InvalidArgument(f'{file}: {error}') from None
    return context


def _no_password() -> str:
    raise ValueError('encrypted keys are not supported; decrypt it with `openssl pkey`')


def _failed_connecting(endpoint: Endpoint, error: OSError) -> AttemptFailed:
    """A node that is not there may come back; a certificate that is wrong does not get better."""
    text = f'{endpoint}: {error}'
    if isinstance(error, ssl.SSLCertVerificationError):
        text = f'{endpoint}: the node certificate was rejected: {error.verify_message}'
        return AttemptFailed(PermissionDenied(text), elsewhere=True)
    if isinstance(error, ssl.SSLError) and 'ALERT' in (error.reason or ''):
        text = f'{endpoint}: the node rejected the certificate or the connection: {error.reason}'
        return AttemptFailed(PermissionDenied(text), elsewhere=True)
    return AttemptFailed(Unavailable(text), elsewhere=True)


def _handshake(secured: ssl.SSLSocket, deadline: float) -> None:
    """Waits outside OpenSSL, so that a slow node does not delay a fork."""
    secured.setblocking(False)
    ready = select.poll()
    while True:
        try:
            with fork.delayed():
                return secured.do_handshake()
        except ssl.SSLWantReadError:
            ready.register(secured, select.POLLIN)
        except ssl.SSLWantWriteError:
            ready.register(secured, select.POLLOUT)
        if not ready.poll(_left(deadline) * 1000):
            raise TimeoutError('the TLS handshake timed out')


def _has_revoked_ca(secured: ssl.SSLSocket) -> bool:
    context = secured.context
    if not isinstance(context, _Context) or not context.revoked:
        return False
    # SSLSocket.get_verified_chain wraps this from Python 3.13 on.
    chain = secured._sslobj.get_verified_chain()  # type: ignore[attr-defined]
    return any(pem.id_of(ssl.PEM_cert_to_DER_cert(ca.public_bytes())) in context.revoked
               for ca in chain[1:-1])


def _is_node(certificate: Any) -> bool:
    subject = {name: value for part in certificate.get('subject', ()) for name, value in part}
    return (subject.get('organizationName'), subject.get('organizationalUnitName')) == (
        'Metaring', 'node')


class Connection:
    """One caller at a time. When `usable` is False it can only be closed."""

    def __init__(self, endpoint: Endpoint, config: Config, context: ssl.SSLContext | None,
                 deadline: float) -> None:
        """AttemptFailed. `deadline` is of time.monotonic(), here and below."""
        self.endpoint = endpoint
        self.usable = True
        self._sequence = 0
        self._unread = memoryview(b'')  # received, and not part of a returned frame yet
        self._probing = False  # a `hello` for a sign of life has no reply yet
        deadline = min(deadline, time.monotonic() + CONNECT_SECONDS_MAX)
        try:
            plain = socket.create_connection(endpoint, timeout=_left(deadline))
        except OSError as error:
            raise _failed_connecting(endpoint, error) from error
        self._socket: socket.socket = plain
        try:
            plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self._secure(config, context, deadline)
        except OSError as error:
            self.close()
            raise _failed_connecting(endpoint, error) from error
        except AttemptFailed:
            self.close()
            raise

    def _secure(self, config: Config, context: ssl.SSLContext | None, deadline: float) -> None:
        if context is None:
            if not ipaddress.ip_address(self._socket.getpeername()[0]).is_loopback:
                raise AttemptFailed(InvalidArgument(
                    f'{self.endpoint}: plain text is allowed only on loopback addresses'))
            return
        name = config.server_name or self.endpoint.certificate_name
        try:
            with fork.delayed():
                secured = context.wrap_socket(self._socket, do_handshake_on_connect=False,
                                              server_hostname=name)
        except (ValueError, TypeError) as error:
            raise AttemptFailed(InvalidArgument(f'server_name {name!r}: {error}')) from None
        self._socket = secured
        _handshake(secured, deadline)
        if _has_revoked_ca(secured):
            raise AttemptFailed(PermissionDenied(
                f'{self.endpoint}: the node certificate was rejected: CA certificate revoked'),
                elsewhere=True)
        if not _is_node(secured.getpeercert()):
            raise AttemptFailed(PermissionDenied(
                f'{self.endpoint}: the certificate is not a node certificate'), elsewhere=True)

    def close(self) -> None:
        self.usable = False
        self._socket.close()

    def alive(self) -> bool:
        """Whether the node has not closed it while it was idle."""
        self._socket.settimeout(0)
        try:
            self._socket.recv(1)
        except (ssl.SSLWantReadError, BlockingIOError):
            return True
        except OSError:
            pass
        return False  # closed, or something that nobody asked for

    def call(self, method: str, request: Any, deadline: float, silence: float | None = None
             ) -> Any:
        """The reply struct; AttemptFailed."""
        self._sequence = self._sequence % 0x7fff_ffff + 1
        arguments = getattr(_service_of(method), f'{method}_args')(request=request)
        try:
            message = encode_call(method, self._sequence, arguments)
        except InvalidArgument as error:
            raise AttemptFailed(error) from None
        if len(message) > FRAME_BYTES_MAX:
            raise AttemptFailed(TooBig(f'{method}: the request exceeds {FRAME_BYTES_MAX} bytes'))
        replies: list[bytes] = []
        self.pipeline(_framed(message), 1, deadline, silence, replies.append)
        return self.answer(method, self._sequence, replies[0])

    def pipeline(self, frames: bytes, count: int, deadline: float, silence: float | None,
                 take: Callable[[bytes], None]) -> None:
        """Sends `count` frames, then gives each reply to `take`, in the order of their arrival.
        AttemptFailed, whose `maybe_done` is about the last frame."""
        self.usable = False  # until all replies are there, however this ends
        self._send(frames, deadline, silence)
        for _ in range(count):
            take(self._receive(deadline, silence))
        self.usable = not self._probing and not self._unread

    def _send(self, frames: bytes, deadline: float, silence: float | None) -> None:
        try:
            self._send_bytes(frames, deadline, silence)
        except TimeoutError as error:
            self.close()
            raise AttemptFailed(DeadlineExceeded('timed out sending the request')) from error
        except OSError as error:
            self.close()
            raise _failed_connecting(self.endpoint, error) from error

    def _send_bytes(self, frames: bytes, deadline: float, silence: float | None) -> None:
        data = memoryview(frames)
        while data:
            self._socket.settimeout(min(_left(deadline), silence or math.inf))
            data = data[self._socket.send(data[:_CHUNK_BYTES]):]

    def _receive(self, deadline: float, silence: float | None) -> bytes:
        try:
            raw = self._receive_frame(deadline, silence)
            while self._probing and raw.startswith(_PROBE_NAME, 4):
                self._probing = False
                raw = self._receive_frame(deadline, silence)
            return raw
        except TimeoutError as error:
            self.close()
            raise AttemptFailed(DeadlineExceeded(f'{self.endpoint}: the reply timed out'),
                                maybe_done=True) from error
        except OSError as error:
            self.close()
            raise self._broken(error) from error

    def _receive_frame(self, deadline: float, silence: float | None) -> bytes:
        size = int.from_bytes(self._receive_bytes(4, deadline, silence), 'big')
        if size > _WORDS_OF_ANOTHER_PROTOCOL:
            raise self.garbage(f'a frame of {size} bytes')
        if size > FRAME_BYTES_MAX:
            self.close()
            raise AttemptFailed(TooBig(f'{self.endpoint}: reply too large: {size} bytes'),
                                maybe_done=True)
        return self._receive_bytes(size, deadline, silence)

    def _broken(self, error: OSError) -> AttemptFailed:
        failure = _failed_connecting(self.endpoint, error)
        # TLS 1.3: a server that does not accept our certificate says so after the handshake.
        if not isinstance(failure.error, PermissionDenied):
            failure.error = UnknownOutcome(f'{self.endpoint}: connection lost: {error}')
        failure.maybe_done = True
        return failure

    def _receive_bytes(self, count: int, deadline: float, silence: float | None) -> bytes:
        data = bytearray()
        while len(self._unread) < count:
            data += self._unread
            count -= len(self._unread)
            self._unread = memoryview(self._receive_some(deadline, silence))
            if not self._unread:
                raise ConnectionResetError('closed by the peer')
        data += self._unread[:count]
        self._unread = self._unread[count:]
        return bytes(data)

    def _receive_some(self, deadline: float, silence: float | None) -> bytes:
        wait = silence or math.inf
        if silence is not None and not self._probing:
            self._socket.settimeout(min(_left(deadline), silence / 3))
            try:
                return self._socket.recv(_CHUNK_BYTES)
            except TimeoutError:
                wait -= silence / 3
            self._probing = True
            self._send_bytes(_framed(_PROBE), deadline, wait)
        self._socket.settimeout(min(_left(deadline), wait))
        return self._socket.recv(_CHUNK_BYTES)

    def answer(self, method: str, sequence: int, raw: bytes) -> Any:
        """The reply struct in the message `raw`; AttemptFailed."""
        result = getattr(_service_of(method), f'{method}_result')()
        try:
            error = decode_reply(raw, method, sequence, result)
        except DecodeError as wrong:
            raise self.garbage(str(wrong)) from wrong
        if error is not None:
            raise _failed_by_thrift(error)
        if result.error is not None:
            said = result.error
            error = error_of(said.code, said.message, said.retry_after_ms, said.ask)
            error.replicas_needed, error.replicas_alive = said.replicas_needed, said.replicas_alive
            error.errno = said.error_number
            # Its leadership ended, and the next leader knows; without a hint nobody does.
            can_be_settled = (error.code is ErrorCode.UNKNOWN_OUTCOME
                              and error.retry_after_ms > 0)
            raise AttemptFailed(error, elsewhere=error.code is ErrorCode.UNAVAILABLE, said=True,
                                maybe_done=can_be_settled)
        if result.success is None:
            raise self.garbage('the reply is empty')
        return result.success

    def garbage(self, why: str) -> AttemptFailed:
        """Closes the connection after an invalid reply, and returns the failure."""
        self.close()
        return AttemptFailed(UnknownOutcome(f'{self.endpoint}: invalid reply: {why}'),
                             maybe_done=True)


def _service_of(method: str) -> Any:
    if method in ('put_expiring', 'history'):
        return Versions
    if method == 'watch':
        return Watches
    if method.startswith('snapshot_'):
        return Snapshots
    return Files if method.startswith('file_') else Kv


def _failed_by_thrift(error: Error) -> AttemptFailed:
    return AttemptFailed(error, maybe_done=error.code is ErrorCode.INTERNAL,
                         elsewhere=error.code is ErrorCode.UNSUPPORTED)


def _framed(message: bytes) -> bytes:
    return struct.pack('!I', len(message)) + message


def milliseconds(seconds: float) -> int:
    """As a valid `deadline_ms`."""
    return min(max(math.ceil(seconds * 1000), 1), DEADLINE_MS_MAX)


def _left(deadline: float) -> float:
    """Seconds, more than none: a socket that is given 0 would not wait at all."""
    left = deadline - time.monotonic()
    if left <= 0:
        raise TimeoutError('the request timed out')
    return left


def check_hello(reply: Any, endpoint: Endpoint, cluster_id: str) -> None:
    """AttemptFailed unless it is a node of that cluster ('': of any) that speaks our version."""
    if reply.version is None:
        raise AttemptFailed(FormatMismatch(f'{endpoint} is not a Metaring node'), elsewhere=True)
    if not reply.cluster_id:
        raise AttemptFailed(Unavailable(f'{endpoint} has not joined a cluster yet'), elsewhere=True)
    if not constants.PROTOCOL_VERSION_MIN <= reply.version <= constants.PROTOCOL_VERSION:
        raise AttemptFailed(Unsupported(
            f'{endpoint} requires unsupported protocol version {reply.version}'), elsewhere=True)
    if cluster_id and reply.cluster_id != cluster_id:
        raise AttemptFailed(FormatMismatch(
            f'{endpoint} belongs to cluster {reply.cluster_id!r}, not {cluster_id!r}'),
            elsewhere=True)
