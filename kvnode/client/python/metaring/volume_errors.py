# SPDX-License-Identifier: Apache-2.0
"""Errors about a file. Each is both a metaring.Error and the OSError that os would raise."""

import errno

from . import errors


class FileNotFound(errors.NotFound, FileNotFoundError):
    pass


class FileExists(errors.Exists, FileExistsError):
    pass


class FileNotDirectory(errors.NotDirectory, NotADirectoryError):
    pass


class FileIsDirectory(errors.IsDirectory, IsADirectoryError):
    pass


class FileNotPermitted(errors.NotPermitted, PermissionError):
    pass


class FilePermissionDenied(errors.PermissionDenied, PermissionError):
    pass


class FileNotEmpty(errors.NotEmpty, OSError):
    pass


class FileNameTooLong(errors.NameTooLong, OSError):
    pass


class FileTooManyLinks(errors.TooManyLinks, OSError):
    pass


class FileNoData(errors.NoData, OSError):
    pass


class FileNoSpace(errors.NoSpace, OSError):
    pass


class FileInvalidArgument(errors.InvalidArgument, OSError):
    pass


_FILE_ERRORS = {each.code: each for each in (
    FileNotFound, FileExists, FileNotDirectory, FileIsDirectory, FileNotPermitted,
    FilePermissionDenied, FileNotEmpty, FileNameTooLong, FileTooManyLinks, FileNoData, FileNoSpace,
    FileInvalidArgument)}
# Of the errors that the client finds by itself.
_ERRNOS = {errors.ErrorCode.IS_DIRECTORY: errno.EISDIR, errors.ErrorCode.STALE: errno.ESTALE,
           errors.ErrorCode.CONFLICT: errno.EAGAIN, errors.ErrorCode.NOT_DIRECTORY: errno.ENOTDIR,
           errors.ErrorCode.INVALID_ARGUMENT: errno.EINVAL}


def about_path(error: errors.Error, path: bytes) -> errors.Error:
    """The same error, naming the path."""
    name = path.decode('utf-8', 'surrogateescape')
    kind = _FILE_ERRORS.get(error.code, type(error))
    named = kind(f'{name[:200]!a}: {error.message}', error.retry_after_ms, error.ask)
    named.errno = error.errno or _ERRNOS.get(error.code)
    if isinstance(named, OSError):
        named.filename = name
        named.strerror = error.message
    return named
