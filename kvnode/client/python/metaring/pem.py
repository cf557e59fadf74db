# SPDX-License-Identifier: Apache-2.0
"""PEM files, read within a size limit as in kvnode/rpc/pem_files.cc, and what they revoke."""

import base64
import codecs
import contextlib
import os
import re
from collections.abc import Iterator

from .errors import InvalidArgument, NotFound
from .user_input import read_text_file, resolve_path

PEM_BYTES_MAX = 16 << 20
_CRL = re.compile(rb'^-----BEGIN X509 CRL-----\n([^-]*)-----END', re.MULTILINE)
_SEQUENCE, _EXPLICIT_VERSION = 0x30, 0xA0
_MFD_CLOEXEC = 1

# The DER of an issuer's name and of a serial number; together they identify a certificate.
CertificateId = tuple[bytes, bytes]


def read_pem(file: str) -> bytes:
    """The content without indentation and byte order marks, which make OpenSSL skip a block
    silently. InvalidArgument, also for a missing file."""
    try:
        content = read_text_file(resolve_path(file), PEM_BYTES_MAX)
    except NotFound as error:
        raise InvalidArgument(error.message) from None
    content = content.replace(codecs.BOM_UTF8, b'').replace(b'\r\n', b'\n').replace(b'\r', b'\n')
    return re.sub(rb'(?m)^(?:[ \t]|\xc2\xa0)+', b'', content)


@contextlib.contextmanager
def as_file(content: bytes, origin: str) -> Iterator[str]:
    """A path for the ssl module, which loads keys and CRLs from nothing else. No disk is used.
    Without /proc or memfd_create it is `origin`, the file that `content` was read from."""
    descriptor = _memory_file() if os.path.isdir('/proc/self/fd') else None
    if descriptor is None:
        yield str(resolve_path(origin))
        return
    with open(descriptor, 'wb') as file:
        file.write(content)
        file.flush()
        yield f'/proc/self/fd/{file.fileno()}'


def _memory_file() -> int | None:
    """A Python that was built for an old C library, such as conda-forge's, lacks os.memfd_create
    even where the installed library has the function."""
    try:
        if hasattr(os, 'memfd_create'):
            return os.memfd_create('metaring-pem')
        import ctypes
        descriptor: int = ctypes.CDLL(None).memfd_create(b'metaring-pem', _MFD_CLOEXEC)
    except (ImportError, AttributeError, OSError):
        return None
    return descriptor if descriptor >= 0 else None


def revoked_by(pem: bytes) -> frozenset[CertificateId]:
    """Every entry of every CRL (RFC 5280, 5.1) in a file that OpenSSL has accepted."""
    revoked: set[CertificateId] = set()
    for block in _CRL.findall(pem):
        # The signature algorithm, the issuer, and the entries if there are any.
        parts = [value for tag, value in _signed_fields(base64.b64decode(block))
                 if tag == _SEQUENCE]
        for _, entry in _elements(parts[2]) if len(parts) > 2 else ():
            revoked.add((parts[1], next(_elements(entry))[1]))
    return frozenset(revoked)


def id_of(certificate: bytes) -> CertificateId:
    """Of a certificate in DER (RFC 5280, 4.1) that OpenSSL has accepted."""
    serial, _, issuer, *_ = (value for tag, value in _signed_fields(certificate)
                             if tag != _EXPLICIT_VERSION)
    return issuer, serial


def _signed_fields(der: bytes) -> Iterator[tuple[int, bytes]]:
    _, whole = next(_elements(der))
    _, signed = next(_elements(whole))
    return _elements(signed)


def _elements(der: bytes) -> Iterator[tuple[int, bytes]]:
    """The tag and the content of each DER element in a row."""
    at = 0
    while at + 2 <= len(der):
        tag, length = der[at], der[at + 1]
        at += 2
        if length & 0x80:
            width = length & 0x7F
            length = int.from_bytes(der[at:at + width], 'big')
            at += width
        yield tag, der[at:at + length]
        at += length
