# SPDX-License-Identifier: Apache-2.0
"""Loops that run a few times in CI, and for METARING_SECONDS as soak tests."""

import itertools
import os
import time
from collections.abc import Iterator

SOAK_SECONDS = float(os.environ.get('METARING_SECONDS', '0'))


def rounds(count: int, share: float = 1) -> Iterator[int]:
    """Yields 0, 1, 2 and so on: `count` numbers, and more until this loop's share of the soak
    time is over. The shares of a file's loops add up to 1."""
    end = time.monotonic() + share * SOAK_SECONDS
    return itertools.takewhile(lambda number: number < count or time.monotonic() < end,
                               itertools.count())
