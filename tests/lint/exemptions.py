# SPDX-License-Identifier: Apache-2.0
"""Code that is older than a check of clang-tidy is exempt from it."""

import functools
import os
import pathlib
import re
from collections.abc import Callable

import changes
from tree import read_tree

# The last commit that clang-tidy 14 checked, and the checks that version 22 added.
BASELINE = 'c405090d'
NEWER_CHECKS = frozenset("""
    bugprone-assignment-in-if-condition bugprone-bitwise-pointer-cast
    bugprone-capturing-this-in-member-variable bugprone-casting-through-void
    bugprone-chained-comparison bugprone-command-processor
    bugprone-compare-pointer-to-member-virtual-function bugprone-copy-constructor-mutates-argument
    bugprone-crtp-constructor-accessibility bugprone-default-operator-new-on-overaligned-type
    bugprone-derived-method-shadowing-base-method bugprone-empty-catch
    bugprone-exception-copy-constructor-throws bugprone-float-loop-counter
    bugprone-inc-dec-in-conditions bugprone-incorrect-enable-if
    bugprone-incorrect-enable-shared-from-this bugprone-invalid-enum-default-initialization
    bugprone-misleading-setter-of-reference bugprone-multi-level-implicit-pointer-conversion
    bugprone-multiple-new-in-one-expression bugprone-non-zero-enum-to-bool-conversion
    bugprone-nondeterministic-pointer-iteration-order bugprone-optional-value-conversion
    bugprone-pointer-arithmetic-on-polymorphic-object bugprone-random-generator-seed
    bugprone-raw-memory-call-on-non-trivial-type bugprone-return-const-ref-from-parameter
    bugprone-shared-ptr-array-mismatch bugprone-standalone-empty
    bugprone-std-namespace-modification bugprone-suspicious-realloc-usage
    bugprone-suspicious-stringview-data-usage bugprone-switch-missing-default-case
    bugprone-tagged-union-member-count bugprone-unchecked-string-to-number-conversion
    bugprone-unintended-char-ostream-output bugprone-unique-ptr-array-mismatch
    bugprone-unsafe-functions bugprone-unused-local-non-trivial-variable performance-avoid-endl
    performance-noexcept-destructor performance-noexcept-swap
    """.split())
# Version 14 had these, and version 22 finds more with them. Only unchanged lines are exempt.
EXTENDED_CHECKS = frozenset("""
    performance-inefficient-vector-operation performance-unnecessary-copy-initialization
    performance-unnecessary-value-param performance-no-automatic-move
    bugprone-too-small-loop-variable
    """.split())

_FINDING_START = re.compile(r'^(?=(?:.+:\d+:\d+: )?(?:fatal )?error: )', re.M)
_FINDING = re.compile(
    r'(?P<path>.+?):(?P<line>\d+):\d+: error: .* \[(?P<check>[\w.-]+),-warnings-as-errors]')


@functools.cache
def new_files(root: pathlib.Path) -> frozenset[str]:
    """The full paths of the files added since BASELINE; none if the history is unavailable."""
    added = changes.added(root, read_tree(root), BASELINE) or []
    return frozenset(str(root / file.path) for file in added)


def is_new_line(root: pathlib.Path, path: str, line: int) -> bool:
    return line in changes.changed_lines(root, path, BASELINE)


def remaining(output: str, is_new: Callable[[str], bool],
              is_new_line: Callable[[str, int], bool]) -> str:
    """The output of clang-tidy without the findings of newer checks in older code."""
    def is_exempt(finding: str) -> bool:
        found = _FINDING.match(finding)
        if not found or is_new(path := os.path.normpath(found['path'])):
            return False
        if found['check'] in EXTENDED_CHECKS:
            return not is_new_line(path, int(found['line']))
        return found['check'] in NEWER_CHECKS

    return ''.join(finding for finding in _FINDING_START.split(output) if not is_exempt(finding))
