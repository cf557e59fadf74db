# SPDX-License-Identifier: Apache-2.0
"""The sequence of faults. It depends only on the seed and on the chosen kinds, not on timing.

Each round has every kind once, in a random order. The first round is brief, so that a run of five
minutes completes it. Later rounds also have faults that outlast a mount's lease and op_timeout.
"""

import itertools
import random
from collections.abc import Iterator, Sequence
from typing import NamedTuple

KINDS = ('kill', 'pause', 'pause-all', 'cut', 'fill', 'fill-all', 'wipe', 'join', 'remove', 'power',
         'power-all')
FIRST_QUIET_SECONDS = 15
_VARIANTS = {'cut': ('isolated', 'unplugged', 'one-way'), 'remove': ('running', 'dead')}
_FAULTS_PER_LONG_QUIET = 5


class Step(NamedTuple):
    kind: str
    variant: str
    victim: int  # an index into the current members, modulo their number
    hold_seconds: int
    quiet_seconds: int  # after the cluster has healed


def steps(seed: int, kinds: Sequence[str]) -> Iterator[Step]:
    """Endless, unless there are no kinds."""
    chance = random.Random(f'schedule-{seed}')
    count = 0
    for round_number in itertools.count() if kinds else ():
        for kind in _shuffled(chance, kinds):
            count += 1
            is_long = round_number > 0 and chance.random() < (0.6 if '-all' in kind else 0.2)
            hold = chance.randint(25, 40) if is_long else chance.randint(3, 7)
            long_quiet = 60 if round_number else 25
            yield Step(kind, chance.choice(_VARIANTS.get(kind, ('',))), chance.randrange(60), hold,
                       3 if count % _FAULTS_PER_LONG_QUIET else long_quiet)


def _shuffled(chance: random.Random, kinds: Sequence[str]) -> list[str]:
    """A join comes before a removal, so that there is a node to spare."""
    order = chance.sample(sorted(kinds), len(kinds))
    if 'join' in order and 'remove' in order:
        first, second = sorted((order.index('join'), order.index('remove')))
        order[first], order[second] = 'join', 'remove'
    return order
