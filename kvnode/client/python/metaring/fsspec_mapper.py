# SPDX-License-Identifier: Apache-2.0
"""The mapper of `metaring://` URLs.

fsspec's FSMap turns every error of `del` into KeyError, ignores errors in `pop` and `clear`, and
takes a key such as '*' for a pattern. This subclass does none of that.
"""

import secrets
from collections.abc import Iterable
from typing import Any

from fsspec.implementations.cached import CachingFileSystem
from fsspec.implementations.dirfs import DirFileSystem
from fsspec.mapping import FSMap


class MetaringMap(FSMap):  # type: ignore[misc]
    """Only `missing_exceptions` mean that a key is missing."""

    def __init__(self, root: str, fs: Any, check: bool = False, create: bool = False,
                 missing_exceptions: Any = None) -> None:
        # The check of older versions overwrites and deletes the key 'a'.
        super().__init__(root, fs, False, False, missing_exceptions)
        self.check, self.create = check, create
        current = self._linearizable() if check or create else self
        if create and not current.fs.exists(current.root):
            fs.mkdir(root)
        if check:
            if not current.fs.exists(current.root):
                raise ValueError(f'{root!r} does not exist; pass create=True to create it')
            probe = f'{self.root}/.fsspec-{secrets.token_hex(8)}'
            fs.touch(probe)
            fs.rm_file(probe)

    def __getitem__(self, key: str, default: Any = None) -> Any:
        try:
            return self.fs.cat_file(self._key_to_str(key))
        except self.missing_exceptions as error:
            if default is not None:
                return default
            raise KeyError(key) from error

    def getitems(self, keys: Iterable[str], on_error: str = 'raise') -> dict[str, Any]:
        found = {}
        for key in keys:
            try:
                found[key] = self[key]
            except KeyError as error:
                if on_error == 'raise':
                    raise
                if on_error == 'return':
                    found[key] = error
        return found

    def setitems(self, values_dict: dict[str, Any]) -> None:
        """Creates missing parents, as the assignment of one key does."""
        self.update(values_dict)

    def __contains__(self, key: str) -> bool:
        """A cache would answer False after any error."""
        fs, path = _unwrapped(self.fs, self._key_to_str(key))
        return bool(super().__contains__(key) or (fs is not self.fs and fs.isfile(path)))

    def __delitem__(self, key: str) -> None:
        try:
            self.fs.rm_file(self._key_to_str(key))
        except self.missing_exceptions as error:
            raise KeyError(key) from error

    def delitems(self, keys: Iterable[str]) -> None:
        for path in dict.fromkeys(map(self._key_to_str, keys)):
            self.fs.rm_file(path)

    def clear(self) -> None:
        """The directory itself stays, with its attributes."""
        fs, root = _unwrapped(self.fs, self.root)
        if fs.linearizable().exists(root):
            fs.empty_directory(root)

    def pop(self, key: str, default: Any = None) -> Any:
        return FSMap.pop(self._linearizable(), key, default)

    def popitem(self) -> Any:
        return FSMap.popitem(self._linearizable())

    def setdefault(self, key: str, default: Any = None) -> Any:
        return FSMap.setdefault(self._linearizable(), key, default)

    def _linearizable(self) -> 'MetaringMap':
        fs, root = _unwrapped(self.fs, self.root)
        view = fs.linearizable()
        if view is fs:
            return self
        return MetaringMap(root, view, missing_exceptions=self.missing_exceptions)


def _unwrapped(fs: Any, path: str) -> tuple[Any, str]:
    """The filesystem below any caches and DirFileSystems, and the path in it."""
    while isinstance(fs, (CachingFileSystem, DirFileSystem)):
        fs, path = fs.fs, fs._join(path) if isinstance(fs, DirFileSystem) else path
    return fs, path


def register_mapper(filesystem: type) -> None:
    """Makes FSMap(root, fs) a MetaringMap if `fs` is or wraps a `filesystem`. fsspec has no hook
    for this: fsspec.get_mapper and unpickling name FSMap directly."""
    previous = FSMap.__new__

    def new(kind: type, *arguments: Any, **options: Any) -> Any:
        fs = arguments[1] if len(arguments) > 1 else options.get('fs')
        if kind is FSMap and isinstance(_unwrapped(fs, '')[0], filesystem):
            return object.__new__(MetaringMap)
        if previous is object.__new__:
            return previous(kind)
        return previous(kind, *arguments, **options)

    FSMap.__new__ = staticmethod(new)
