# SPDX-License-Identifier: Apache-2.0
"""Keeps a client from adopting the empty cluster that a node creates after losing its disk.

A client without a configured cluster id adopts the cluster of the first node that answers. If that
node is empty and has `node.start_alone` set, whatever is written to it is lost when the node is
repaired. The other seeds reveal that case. The C++ client has the same check.
"""

import contextlib
import time
from collections.abc import Callable, Iterable, Sequence
from typing import Any

from .connection import Connection
from .errors import FormatMismatch, Unavailable
from .node_list import Endpoint
from .parallel import THREADS_MAX, run_parts
from .retry import AttemptFailed
from .wire.kv import ttypes

_SEED_ANSWER_SECONDS = 2.0


def _map_of(connection: Connection, deadline: float) -> Any:
    """None if the node refuses. AttemptFailed if the connection fails."""
    try:
        return connection.call('cluster_map', ttypes.ClusterMapRequest(), deadline)
    except AttemptFailed as failure:
        if connection.usable:
            return None
        # The caller's own request was not sent, and may have time left for another node.
        raise AttemptFailed(Unavailable(failure.error.message),
                            elsewhere=True) from failure.__cause__


def check_seeds_agree(connection: Connection, seeds: Sequence[Endpoint],
                      connect: Callable[[Endpoint, float], Connection], connect_by: float,
                      deadline: float) -> None:
    """AttemptFailed if the connected node is alone in its cluster, and another seed belongs to a
    different cluster of several nodes. That node must answer by `connect_by`. Other seeds are
    ignored if they do not answer well before `deadline`."""
    others = [seed for seed in seeds if seed != connection.endpoint][:THREADS_MAX]
    own = _map_of(connection, connect_by) if others else None
    if own is None or len(own.nodes or []) != 1:
        return
    now = time.monotonic()
    end = now + min(_SEED_ANSWER_SECONDS, (deadline - now) / 2)

    def compare(seed: Endpoint) -> Iterable[Endpoint]:
        other = None
        with contextlib.suppress(AttemptFailed), contextlib.closing(connect(seed, end)) as to_seed:
            other = _map_of(to_seed, end)
        if other is None or other.cluster_id == own.cluster_id or len(other.nodes or []) < 2:
            return ()
        raise AttemptFailed(FormatMismatch(
            f'the endpoints belong to different clusters: {connection.endpoint} is alone in '
            f'cluster {own.cluster_id!r}, but {seed} is in cluster {other.cluster_id!r}; if that '
            'node lost its disk, stop it, set node.start_alone to false, and start it on an empty '
            'data directory'), said=True)
    run_parts(others, compare)
