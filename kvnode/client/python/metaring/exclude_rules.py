# SPDX-License-Identifier: Apache-2.0
"""The arguments of rsync's --exclude. fusefs/path/exclude_rules.h has their grammar."""

import re
import string
from collections.abc import Iterable

from .errors import InvalidArgument

_BYTES_MAX = 4095
_SLASH = ord('/')
_ANY = frozenset(range(256))
_CLASSES = {name: frozenset(members.encode()) for name, members in {
    b'alnum': string.ascii_letters + string.digits, b'alpha': string.ascii_letters,
    b'blank': ' \t', b'cntrl': ''.join(map(chr, [*range(32), 127])), b'digit': string.digits,
    b'graph': ''.join(map(chr, range(33, 127))), b'lower': string.ascii_lowercase,
    b'print': ''.join(map(chr, range(32, 127))), b'punct': string.punctuation,
    b'space': string.whitespace, b'upper': string.ascii_uppercase,
    b'xdigit': string.hexdigits}.items()}
_MEMBER = re.compile(rb'\[:([a-z]*):\]|(\\.|[^\\])(?:-(\\.|[^\\\]]))?', re.DOTALL)

Token = tuple[frozenset[int], bool]  # the bytes that it matches, and whether it repeats


class ExcludeRules:
    """Immutable. The first rule that matches decides."""

    def __init__(self, rules: Iterable[bytes]) -> None:
        self._rules: list[_Rule] = []
        for text in rules:
            if text == b'!':
                self._rules.clear()
            elif text:
                self._rules.append(_Rule(text))

    def excludes(self, path: bytes, is_directory: bool) -> bool:
        """`path` is relative to the top of the tree."""
        for rule in self._rules:
            if rule.matches(path, is_directory):
                return not rule.includes
        return False


class _Rule:
    def __init__(self, rule: bytes) -> None:
        self.includes = rule.startswith(b'+ ')
        text = rule[2:] if rule.startswith((b'+ ', b'- ')) else rule
        self._needs_directory = len(text) > 1 and text.endswith(b'/')
        if self._needs_directory:
            text = text[:-1]
        self._prefix = b'/' if text.startswith(b'**') else b''
        self._suffix = b'/' if text.endswith(b'***') else b''
        self._spans_names = b'/' in text or b'**' in text
        self._is_anchored = text.startswith(b'/')
        try:
            self._tokens = _tokens(text.removeprefix(b'/'))
        except ValueError as error:
            raise InvalidArgument(f'invalid exclude pattern {rule[:200]!r}: {error}') from None

    def matches(self, path: bytes, is_directory: bool) -> bool:
        """Follows all ways through the pattern at once, so it cannot take exponential time."""
        if self._needs_directory and not is_directory:
            return False
        subject = self._prefix + (path if self._spans_names else path.rpartition(b'/')[2])
        subject += self._suffix if is_directory else b''
        reached = self._skipping({0})  # numbers of tokens that match up to here
        for at, byte in enumerate(subject, 1):
            reached = {index + (not self._tokens[index][1]) for index in reached
                       if index < len(self._tokens) and byte in self._tokens[index][0]}
            if byte == _SLASH and not self._is_anchored and at < len(subject):
                reached.add(0)
            reached = self._skipping(reached)
        return len(self._tokens) in reached

    def _skipping(self, reached: set[int]) -> set[int]:
        # Two tokens that repeat are never adjacent.
        return reached | {index + 1 for index in reached
                          if index < len(self._tokens) and self._tokens[index][1]}


def _tokens(pattern: bytes) -> list[Token]:
    if len(pattern) > _BYTES_MAX or b'\0' in pattern:
        raise ValueError(f'it may have at most {_BYTES_MAX} bytes, and no NUL')
    if not any(wildcard in pattern for wildcard in b'*?['):
        return [(frozenset([byte]), False) for byte in pattern]
    tokens: list[Token] = []
    while pattern:
        stars = len(pattern) - len(pattern.lstrip(b'*'))
        length = stars or 1
        if stars or pattern.startswith(b'?'):
            members = _ANY if stars > 1 else _ANY - {_SLASH}
        elif pattern.startswith(b'['):
            members, length = _bracket(pattern)
        elif pattern == b'\\':
            raise ValueError('it ends with a backslash')
        else:
            length += pattern.startswith(b'\\')
            members = frozenset([pattern[length - 1]])
        tokens.append((members, stars > 0))
        pattern = pattern[length:]
    return tokens


def _bracket(pattern: bytes) -> tuple[frozenset[int], int]:
    """The bytes of the bracket expression that the pattern begins with, and its length."""
    is_negated = pattern[1:2] in (b'!', b'^')
    first = at = 1 + is_negated
    members: frozenset[int] = frozenset()
    while at == first or pattern[at:at + 1] != b']':
        found = _MEMBER.match(pattern, at)
        if found is None:
            raise ValueError('a [ is not closed; write \\[')
        name, low, high = found.groups()
        if name is None:
            members |= frozenset(range(low[-1], (high or low)[-1] + 1))
        elif name in _CLASSES:
            members |= _CLASSES[name]
        else:
            raise ValueError('it has an unknown character class')
        at = found.end()
    return (_ANY - members if is_negated else members) - {_SLASH}, at + 1
