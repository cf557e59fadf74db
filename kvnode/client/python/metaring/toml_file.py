# SPDX-License-Identifier: Apache-2.0
"""Reads a TOML file within the limits of kvnode/client/config/toml_file.cc."""

import pathlib
import re
import tomllib
from typing import Any

from .errors import InvalidArgument
from .user_input import read_text_file

FILE_BYTES_MAX = 1 << 20
LINE_BYTES_MAX = 128 << 10
DEPTH_MAX = 16
ITEMS_MAX = 20_000

# Strings and comments, which may be unterminated, and the characters that give structure.
_TOKEN = re.compile(r'''
      "{3} (?: [^\\"]+ | \\.? | "(?!"") )* "*
    | '{3} (?: [^']+ | '(?!'') )* '*
    | " (?: [^\\"\n]+ | \\.? )* "?
    | ' [^'\n]* '?
    | \# [^\n]*
    | (?P<mark> [][{},=.\n] | [^\x00-\x7f] )
''', re.VERBOSE | re.DOTALL)


def read_toml_file(path: pathlib.Path) -> dict[str, Any]:
    """The root table. NotFound if the file cannot be read; InvalidArgument for its content."""
    content = read_text_file(path, FILE_BYTES_MAX)
    for number, line in enumerate(content.split(b'\n'), 1):
        if len(line) > LINE_BYTES_MAX:
            raise InvalidArgument(f'{path}:{number}: the line is longer than the limit of 128 KiB; '
                                  'put list items on separate lines')
    try:
        text = content.decode()
    except UnicodeDecodeError as error:
        number = content.count(b'\n', 0, error.start) + 1
        raise InvalidArgument(f'{path}:{number}: invalid UTF-8; save the file as UTF-8') from None
    text = text.replace('\r\n', '\n').replace('\r', '\n')
    _check_structure(path, text)
    try:
        return tomllib.loads(text)
    except ValueError as error:  # also an integer with too many digits
        raise InvalidArgument(f'{path}: invalid TOML: {error}') from None


def _check_structure(path: pathlib.Path, text: str) -> None:
    """Counts brackets, the parts of dotted keys and items: tomllib recurses for each level."""
    depth = dots = items = 0
    for token in _TOKEN.finditer(text):
        mark = token['mark']
        if mark is None:
            continue
        if mark in ']}':
            depth = max(depth - 1, 0)
        elif mark == '.':
            dots += 1
        else:
            depth += mark in '[{'
            items += mark != '\n'
            dots = 0
        if not mark.isascii():
            problem = ('non-ASCII character outside a string; look for a no-break space or '
                       'typographic quotes')
        elif depth + dots > DEPTH_MAX:
            problem = f'nested deeper than the limit of {DEPTH_MAX} levels'
        elif items > ITEMS_MAX:
            problem = f'more than the limit of {ITEMS_MAX} keys and values'
        else:
            continue
        number = text.count('\n', 0, token.start()) + 1
        raise InvalidArgument(f'{path}:{number}: {problem}')
