# SPDX-License-Identifier: Apache-2.0
"""Paths and files that users name, by the rules of kvnode/base/user_input.h and input_file.h.

A path can lead to a huge file, a directory, /dev/zero or a FIFO that nobody writes to. Each of
these ends in an error that names the file, in bounded time and memory.
"""

import codecs
import os
import pathlib
import select
import stat
import time

from .errors import InvalidArgument, NotFound

FIFO_WRITER_SECONDS_MAX = 3
PIPE_READ_SECONDS_MAX = 60
_CHUNK_BYTES = 64 << 10


def resolve_path(path: str | os.PathLike[str],
                 folder: pathlib.Path = pathlib.Path()) -> pathlib.Path:
    """Expands a leading '~/', and prefixes any other relative path with `folder`. If the path
    exists below a directory that is really named '~', that one is meant."""
    text = os.fspath(path)
    literal = folder / text
    if (text == '~' or text.startswith('~/')) and not os.path.exists(literal):
        return pathlib.Path(os.path.expanduser(text))
    return literal


def read_text_file(path: str | os.PathLike[str], bytes_max: int) -> bytes:
    """The content without a UTF-8 byte order mark. NotFound if it cannot be read; InvalidArgument
    if it is larger than `bytes_max`, is UTF-16, or is a pipe that does not deliver in time."""
    try:
        # Without O_NONBLOCK, open waits for ever for the writer of a FIFO.
        descriptor = os.open(path, os.O_RDONLY | os.O_NOCTTY | os.O_NONBLOCK)
        try:
            content = _read_up_to(descriptor, bytes_max + 1)
        finally:
            os.close(descriptor)
    except OSError as error:
        raise NotFound(f'{path}: cannot read the file: {error.strerror}') from None
    except ValueError as error:  # also a NUL in the path
        raise InvalidArgument(f'{path}: {error}') from None
    if len(content) > bytes_max:
        raise InvalidArgument(f'{path}: the file is larger than the limit of {bytes_max >> 20} MiB')
    if content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        raise InvalidArgument(f'{path}: the file is encoded in UTF-16; save it as UTF-8')
    return content.removeprefix(codecs.BOM_UTF8)


def _read_up_to(descriptor: int, bytes_max: int) -> bytes:
    deadline = time.monotonic() + PIPE_READ_SECONDS_MAX
    poller = select.poll()
    poller.register(descriptor, select.POLLIN)
    is_fifo = stat.S_ISFIFO(os.fstat(descriptor).st_mode)
    idle = is_fifo and not poller.poll(FIFO_WRITER_SECONDS_MAX * 1000)
    content = bytearray()
    while len(content) < bytes_max:
        try:
            chunk = os.read(descriptor, min(_CHUNK_BYTES, bytes_max - len(content)))
        except BlockingIOError:
            idle = False  # there is a writer
            left = deadline - time.monotonic()
            if left <= 0 or not poller.poll(left * 1000):
                raise ValueError(f'the input did not end in {PIPE_READ_SECONDS_MAX} s') from None
            continue
        if not chunk:
            break
        content += chunk
    if idle and not content:
        raise ValueError('no process writes to this FIFO; start the writer first')
    return bytes(content)
