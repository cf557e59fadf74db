# SPDX-License-Identifier: Apache-2.0
"""The attributes of a file and the entries of a directory."""

import dataclasses
import stat
from typing import Any, NamedTuple

NANOS = 1_000_000_000
_U64 = (1 << 64) - 1


@dataclasses.dataclass(frozen=True)
class Stat:
    """What stat(2) says. Times are nanoseconds since 1970."""

    ino: int
    mode: int     # type and permission bits, as st_mode; the module stat takes it apart
    nlink: int    # directories: 2 and their subdirectories
    uid: int
    gid: int
    rdev: int     # devices only
    size: int     # bytes; directories: number of entries
    blocks: int   # of 512 bytes
    atime_ns: int
    mtime_ns: int
    ctime_ns: int
    symlink_target: str  # symbolic links only
    # For `if_version`. It changes with the attributes, xattrs, content and name, but not with the
    # entries of a directory. Versions can only be compared for equality.
    version: int = dataclasses.field(default=0, compare=False)
    content_absent: bool = False  # imported without its content, so reading it raises NoData
    # A directory with a quota of its own.
    has_quota: bool = dataclasses.field(default=False, compare=False)

    def is_dir(self) -> bool:
        return stat.S_ISDIR(self.mode)

    def is_file(self) -> bool:
        return stat.S_ISREG(self.mode)

    def is_symlink(self) -> bool:
        return stat.S_ISLNK(self.mode)


class DirectoryEntry(NamedTuple):
    name: str   # what is not UTF-8 in it comes as surrogates (os.fsencode takes it back)
    ino: int
    type: int   # S_IFMT bits, as stat.S_IFMT(mode)
    stat: Stat | None  # with attributes=True; None when it went meanwhile


def text(raw: bytes | None) -> str:
    """Names need not be UTF-8: what is not comes as surrogates, as os.fsdecode has it."""
    return (raw or b'').decode('utf-8', 'surrogateescape')


def stat_of(sent: Any) -> Stat:
    """From a FileStat of thrift/files.thrift."""
    return Stat((sent.ino or 0) & _U64, sent.mode or 0, sent.nlink or 0, sent.uid or 0,
                sent.gid or 0, (sent.rdev or 0) & _U64, sent.size or 0,
                ((sent.bytes_allocated or 0) + 511) // 512,
                (sent.atime_seconds or 0) * NANOS + (sent.atime_nanos or 0),
                (sent.mtime_seconds or 0) * NANOS + (sent.mtime_nanos or 0),
                (sent.ctime_seconds or 0) * NANOS + (sent.ctime_nanos or 0),
                text(sent.symlink_target), sent.version or 0, bool(sent.content_absent),
                bool(sent.has_quota))


def entry_of(sent: Any) -> DirectoryEntry:
    """From a FileEntry of thrift/files.thrift."""
    return DirectoryEntry(text(sent.name), (sent.ino or 0) & _U64, sent.type or 0,
                          None if sent.stat is None else stat_of(sent.stat))
