# SPDX-License-Identifier: Apache-2.0
"""Where a cluster is and who this client is, as kvctl.toml says it
(kvnode/client/config/client_config.h):
kvctl, the mount and the C++ client read the same file.

A key that is not one of Config's fields is an error that names the file and the key.
"""

import dataclasses
import os
import pathlib
from collections.abc import Mapping

from .admin import ReadMode
from .errors import InvalidArgument
from .node_list import Entry, parse_entries
from .toml_file import read_toml_file
from .user_input import resolve_path

DEADLINE_MS_DEFAULT = 30_000
DEADLINE_MS_MAX = 3_600_000
ENVIRONMENT = 'METARING_CONFIG'
_PATHS = ('ca', 'cert', 'key', 'crl')
_TEXTS = ('server_name', 'cluster_id')


@dataclasses.dataclass(frozen=True)
class Config:
    endpoints: tuple[Entry, ...] = ()  # seeds; any node answers for all (node_list.py)
    ca: str = ''           # PEM: who may sign nodes
    cert: str = ''         # PEM: who this client is
    key: str = ''
    crl: str = ''          # optional: certificates that are taken back
    server_name: str = ''  # optional: that nodes' certificates must have, instead of the host
    cluster_id: str = ''   # optional: that nodes must be of
    deadline_ms: int = DEADLINE_MS_DEFAULT  # of one request, retries included
    insecure_plain_text: bool = False       # no TLS; loopback only
    read_mode: ReadMode | None = None       # of reads; None: as the nodes are set

    def check(self) -> None:
        """InvalidArgument for what is missing or does not go together; endpoints apart."""
        if not 1 <= self.deadline_ms <= DEADLINE_MS_MAX:
            raise InvalidArgument(f'deadline_ms must be from 1 to {DEADLINE_MS_MAX}')
        files = [self.ca, self.cert, self.key]
        if self.insecure_plain_text and (any(files) or self.crl):
            raise InvalidArgument('insecure_plain_text conflicts with ca, cert, key and crl')
        if not self.insecure_plain_text and not all(files):
            raise InvalidArgument('ca, cert and key are all required for TLS')

    def with_absolute_paths(self) -> 'Config':
        """The same files, whatever the working directory is later."""
        ca, cert, key, crl = (path and str(resolve_path(path).absolute())
                              for path in (self.ca, self.cert, self.key, self.crl))
        return dataclasses.replace(self, ca=ca, cert=cert, key=key, crl=crl)


def parse_read_mode(given: object) -> ReadMode:
    """'lease', 'read_index', 'stale' or the ReadMode itself. InvalidArgument."""
    names = {mode.name.lower(): mode for mode in ReadMode}
    if isinstance(given, ReadMode):
        return given
    if not isinstance(given, str) or given not in names:
        raise InvalidArgument(f'read_mode must be one of {", ".join(names)}')
    return names[given]


def default_config_file() -> str:
    """METARING_CONFIG, else kvctl.toml in the user's configuration."""
    if named := os.environ.get(ENVIRONMENT):
        return named
    folder = os.environ.get('XDG_CONFIG_HOME', '')
    if not folder.startswith('/'):
        folder = os.path.expanduser('~/.config')
    return os.path.join(folder, 'metaring', 'kvctl.toml')


def load_config(file: str | os.PathLike[str]) -> Config:
    """NotFound when it cannot be read; InvalidArgument, naming file and key, for its content."""
    path = resolve_path(file)
    table = read_toml_file(path)
    return Config(**_checked(path, table))  # type: ignore[arg-type]


def _checked(path: pathlib.Path, table: Mapping[str, object]) -> dict[str, object]:
    fields: dict[str, object] = {}
    for spelled, value in table.items():
        key = 'cert' if spelled == 'certificate' else spelled
        try:
            if key in fields:
                raise InvalidArgument('cert and certificate are one key; set only one')
            fields[key] = _field(path.parent, key, value)
        except InvalidArgument as error:
            raise InvalidArgument(f'{path}: {error.message}') from None
    return fields


def _field(folder: pathlib.Path, key: str, value: object) -> object:
    if key == 'endpoints':
        if isinstance(value, str):
            return parse_entries(value, folder)
        if not isinstance(value, list) or not all(isinstance(each, str) for each in value):
            raise InvalidArgument('endpoints must be a list of "HOST:PORT"')
        return parse_entries(value, folder)
    if key in _PATHS or key in _TEXTS:
        if not isinstance(value, str) or not value:
            raise InvalidArgument(f'{key} must be a non-empty string')
        # A path is relative to the directory of the file that names it.
        return os.path.normpath(resolve_path(value, folder)) if key in _PATHS else value
    if key == 'deadline_ms':
        if type(value) is not int or not 1 <= value <= DEADLINE_MS_MAX:
            raise InvalidArgument(f'deadline_ms must be an integer from 1 to {DEADLINE_MS_MAX}')
        return value
    if key == 'read_mode':
        return parse_read_mode(value)
    if key == 'insecure_plain_text':
        if not isinstance(value, bool):
            raise InvalidArgument(f'{key} must be true or false')
        return value
    raise InvalidArgument(f"unknown key '{key}'")
