# SPDX-License-Identifier: Apache-2.0
"""The nodes that a client knows, a pool of connections, and which node is asked.

A request for a key goes to the node that leads its slot, as far as the Router knows; all others go
to one node as long as it is of use, then to the next one. The nodes are the seeds (or those of the
program's function) and those of the cluster map. A connection serves one call at a time: a call
takes an idle one or makes a new one. At most CONNECTIONS_MAX are in use at a time, so that any
number of threads may share a client. On each new connection `hello` is asked first: a node of
another cluster, or of a version that is too far away, gets nothing to do.
"""

import contextlib
import dataclasses
import itertools
import logging
import math
import resource
import threading
import time
from collections.abc import Callable, Iterable
from typing import Any

from . import fork
from .config import Config
from .connection import Connection, check_hello, milliseconds, tls_context
from .errors import (Cancelled, DeadlineExceeded, Error, ErrorCode, Unavailable, UnknownOutcome,
                     Unsupported)
from .node_list import (Endpoint, Entry, find_nodes, may_change, parse_entries, read_nodes)
from .retry import AttemptFailed, Repeatable, Retry
from .ring import Ring
from .router import Place, Router, endpoint_of
from .seed_check import check_seeds_agree
from .wire.kv import constants, ttypes

CONNECTIONS_MAX = 16
_NODES_MAX = 16_384
_LIST_SEARCH_SECONDS_MAX = 6.0
_FETCH_SECONDS = 2.0  # of one fetch of the map, which is tried once
# How long others are asked first when nothing was heard of a node: doubling with each failure.
_DOWN_SECONDS_MIN, _DOWN_SECONDS_MAX = 0.1, 3.0
# An attempt leaves time for others: a third of what is left, and this at least.
_ATTEMPT_SECONDS_MIN = 2.0
# How long a request to an eventual keyspace waits for one replica while others can be asked. A
# write waits for longer than the window of its stamp (eventual_writes.py).
_EVENTUAL_PATIENCE_SECONDS = {'get': 0.2, 'multi_get': 0.5, 'scan': 1.0, 'put': 1.5,
                              'delete_key': 1.5}
# A node that gives no sign of life for so long is left for another. The limit doubles each time
# within one call, so that a slow network still gets the call through.
_SILENCE_SECONDS = 1.0
_log = logging.getLogger('metaring')
Node = str | tuple[str, int]
NodeSource = Callable[[], Iterable[Node]]
# What one attempt does on a connection, given the attempt's end and its limit of silence.
Exchange = Callable[[Connection, float, float | None], Any]


@dataclasses.dataclass
class Route:
    """Where the attempts of a call go. Without a place: to any node, or to whom that one names."""

    place: Place | None = None
    any_replica: bool = False  # a stale read: whichever has it
    keyspace: bool = False     # it is about a keyspace, so the map is of use
    # With `once`: this node, and when it cannot answer its caller makes another plan (Elsewhere).
    node: Endpoint | None = None
    once: bool = False
    tried: list[Endpoint] = dataclasses.field(default_factory=list)  # since the last wait
    asked: Endpoint | None = None  # that the last node has named
    patience: float | None = None  # seconds for one node, while others have not been silent
    silences: int = 0  # attempts that timed out
    long_poll: bool = False  # its connection does not count against CONNECTIONS_MAX


class Elsewhere(Exception):
    """A node could not answer; surely nothing was done. Never leaves the package."""

    def __init__(self, failure: AttemptFailed, asked: Endpoint | None) -> None:
        super().__init__(failure)
        self.failure = failure
        self.asked = asked  # who can, says it


class _IdleConnections:
    """One caller at a time. Each operation takes constant time, however many nodes there are."""

    def __init__(self) -> None:
        self._by_node: dict[Endpoint, list[Connection]] = {}  # the least recently used comes first
        self._count = 0

    def take(self, node: Endpoint) -> Connection | None:
        if node not in self._by_node:
            return None
        connection = self._by_node[node].pop(0)
        if not self._by_node[node]:
            del self._by_node[node]
        self._count -= 1
        return connection

    def add(self, connection: Connection, count_max: int) -> Connection | None:
        """Returns the connection that has to go, if there are too many."""
        node = connection.endpoint
        self._by_node[node] = [*self._by_node.pop(node, ()), connection]
        self._count += 1
        return self.take(next(iter(self._by_node))) if self._count > count_max else None

    def take_all(self) -> list[Connection]:
        by_node, self._by_node, self._count = self._by_node, {}, 0
        return list(itertools.chain.from_iterable(by_node.values()))


class NodeSet:
    """Thread-safe. No lock is held while it talks to a node or calls `source`."""

    def __init__(self, config: Config, client_name: str, source: NodeSource | None) -> None:
        """`source` is asked for the nodes now, and again when one fails; None: those of `config`.
        InvalidArgument for certificates and nodes."""
        self._config = config
        self._client_name = client_name
        self._source = source
        self._lasts = source is None and not may_change(config.endpoints)
        self._context = tls_context(config)
        self.router = Router()
        self._slots = threading.BoundedSemaphore(CONNECTIONS_MAX)
        self._closed = threading.Event()
        self._lock = threading.Lock()  # guards what follows
        self._seeds = read_nodes(self._entries())
        self._looked_up = self._lasts or source is not None  # names are, by the first call
        self._members: tuple[Endpoint, ...] = ()
        self._endpoints = self._seeds  # and members
        self._met: dict[int, Endpoint] = {}  # by node id; no key is removed, as readers share it
        self._down: dict[Endpoint, tuple[float, float]] = {}  # until when, and for how long
        self._silent: set[Endpoint] = set()  # have let a time pass, and not answered since
        self._preferred = 0
        self._idle = _IdleConnections()
        self._descriptors_max = resource.getrlimit(resource.RLIMIT_NOFILE)[0] // 4
        self._cluster_id = config.cluster_id
        self.own_name = ''  # who the nodes take this client for, once one has answered
        fork.register(self)

    def reset_after_fork(self) -> None:
        self.router.reset_after_fork()
        self._lock = threading.Lock()
        self._slots = threading.BoundedSemaphore(CONNECTIONS_MAX)
        was_closed, self._closed = self._closed.is_set(), threading.Event()
        if was_closed:
            self._closed.set()
        # Closing the child's descriptor sends nothing, so the parent's session goes on.
        for connection in self._idle.take_all():
            connection.close()

    def _entries(self) -> tuple[Entry, ...]:
        return self._config.endpoints if self._source is None else parse_entries(self._source())

    def close(self) -> None:
        """Calls in flight go on; waiting ones end with Cancelled."""
        self._closed.set()
        with self._lock:
            idle = self._idle.take_all()
        for connection in idle:
            connection.close()

    def reload_certificates(self) -> None:
        """Reads the files anew, for connections to come. InvalidArgument; then nothing changes."""
        context = tls_context(self._config)
        with self._lock:
            self._context = context
            idle = self._idle.take_all()
        for connection in idle:
            connection.close()

    def call(self, method: str, request: Any, repeatable: Repeatable, seconds: float,
             route: Route | None = None, maybe_done: bool = False) -> Any:
        """The reply struct, within `seconds`, retries included; Error. With a route that is `once`
        also Elsewhere. `maybe_done`: the caller has sent this write before."""
        fork.check()
        began = time.monotonic()
        deadline = began + seconds
        route = route or Route()
        retry = Retry(repeatable, began, deadline, maybe_done)
        exchange = _one_call(method, request)
        patience = route.patience
        if getattr(getattr(request, 'target', None), 'consistency', None) is not None:
            patience = _EVENTUAL_PATIENCE_SECONDS.get(method)
        while True:
            if self._closed.is_set():
                raise retry.final(Cancelled('the client is closed'))
            try:
                return self._attempt(exchange, deadline, route, repeatable, patience)
            except AttemptFailed as failure:
                self._note_failure(failure, route)
                wait = self._judge(retry, failure, route)
                if wait > 0 and failure.said and failure.elsewhere and self.router.ring() is None:
                    # All endpoints may be cut off from the cluster. Their map names other nodes.
                    self.refresh_map(deadline - time.monotonic(), at_once=True)
            self._closed.wait(wait)
            retry.check_age()

    def call_for_list(self, method: str, request: Any, seconds: float, route: Route) -> Any:
        """As call. The reply of a node that is cut off from the cluster map is used only if the
        other nodes have no better one within a few seconds."""
        def ask(end: float) -> Any:
            return self.call(method, request, Repeatable.ALWAYS, max(end - time.monotonic(), 0.001),
                             dataclasses.replace(route, tried=[]))
        deadline = time.monotonic() + seconds
        reply = ask(deadline)
        if not reply.unconfirmed:
            return reply
        now = time.monotonic()
        deadline = now + min((deadline - now) / 3, _LIST_SEARCH_SECONDS_MAX)
        # The endpoints may name only this node. Even its old map names others.
        self.refresh_map(deadline - now, at_once=True)
        count = max(len(self._nodes()), 1)
        # Neighbours in the list often share a rack, and are cut off together.
        stride = next(each for each in itertools.count(count // 4) if math.gcd(each, count) == 1)
        with contextlib.suppress(Error):
            for _ in range(1, count):
                with self._lock:
                    self._preferred = (self._preferred + stride) % len(self._endpoints)
                if not (other := ask(deadline)).unconfirmed:
                    return other
        return reply

    def try_once(self, node: Endpoint | None, exchange: Exchange, deadline: float) -> None:
        """One attempt of writes with request ids, at `node` (None: any). A failure only affects
        which nodes are asked later; the caller repeats what got no reply."""
        if self._closed.is_set():
            return
        route = Route(keyspace=True, node=node)
        try:
            self._attempt(exchange, deadline, route, Repeatable.UNDER_ONE_ID)
        except AttemptFailed as failure:
            self._note_failure(failure, route)

    def _judge(self, retry: Retry, failure: AttemptFailed, route: Route) -> float:
        if route.once and (failure.error.code is ErrorCode.UNAVAILABLE or (
                failure.maybe_done and failure.error.code is ErrorCode.UNKNOWN_OUTCOME)):
            raise Elsewhere(failure, route.asked)
        nodes = self._nodes()
        round_size = None if route.place is None else min(len(nodes), route.place.replicas + 1)
        wait = retry.wait_after(failure, time.monotonic(), nodes, round_size)
        if wait > 0:
            route.tried.clear()
            route.asked = None
        return wait

    def _note_failure(self, failure: AttemptFailed, route: Route) -> None:
        node = failure.node
        if node is None:
            return
        route.tried.append(node)
        route.asked = endpoint_of(failure.error.ask) if failure.error.ask else None
        if route.asked == node or (route.asked is not None and self._is_down(route.asked)):
            route.asked = None
        failure.redirected = route.asked is not None
        if failure.said:
            if failure.elsewhere and route.keyspace:
                self.router.note_elsewhere(route.place, node, route.asked,
                                           lambda each: each in self._nodes())
            # That it does not lead one slot does not tell against it elsewhere.
            if failure.elsewhere and route.place is None and route.asked is None:
                self._avoid(node)
        # That an answer is too large is not the node's fault.
        elif failure.elsewhere or (failure.maybe_done
                                   and failure.error.code is not ErrorCode.TOO_BIG):
            timed_out = isinstance(failure.__cause__, TimeoutError)
            self._note_down(node, timed_out)
            self._avoid(node)
            if timed_out:
                self._silent.add(node)
                route.silences += 1
            if route.keyspace:
                self.router.note_down(route.place, node)

    def _attempt(self, exchange: Exchange, deadline: float, route: Route, repeatable: Repeatable,
                 patience: float | None = None) -> Any:
        if not self._looked_up:
            self._looked_up = True
            self._ask_source()
        slots = threading.Semaphore() if route.long_poll else self._slots
        if not slots.acquire(timeout=max(deadline - time.monotonic(), 0)):
            raise AttemptFailed(DeadlineExceeded('timed out waiting for a free connection'))
        try:
            endpoint, first_choice = self._choose(route)

            def end_from_now() -> float:
                return min(self._attempt_end(deadline, route, repeatable),
                           time.monotonic() + self._patience(patience, endpoint))
            end = end_from_now()
            silence = self._silence_max(endpoint, route, patience)
            checks_seeds = not self._cluster_id
            connection = self._take(endpoint, deadline, end, silence)
            if checks_seeds:  # waiting for other seeds must not use up this node's time
                end = end_from_now()
            try:
                may_leave = repeatable is not Repeatable.IF_NOT_BEGUN
                reply = exchange(connection, end, silence if may_leave else None)
            except AttemptFailed as failure:
                failure.node = connection.endpoint
                left_early = not failure.said and time.monotonic() < deadline
                if failure.error.code is ErrorCode.DEADLINE_EXCEEDED and (
                        end < deadline or left_early):
                    failure.silent = failure.maybe_done
                    failure.elsewhere = left_early and not failure.maybe_done
                    kind = UnknownOutcome if failure.maybe_done else Unavailable
                    failure.error = kind(failure.error.message)
                raise
            finally:
                self._give_back(connection)
        finally:
            slots.release()
        self._down.pop(connection.endpoint, None)
        self._silent.discard(connection.endpoint)
        if route.place is not None and not first_choice and not route.any_replica:
            self.router.note_leads(route.place, connection.endpoint)
        return reply

    def _patience(self, patience: float | None, node: Endpoint | None) -> float:
        if patience is None or node in self._silent or len(self._silent) + 1 >= len(self._nodes()):
            return math.inf
        return patience

    def _attempt_end(self, deadline: float, route: Route, repeatable: Repeatable) -> float:
        if not route.keyspace or repeatable is Repeatable.IF_NOT_BEGUN or len(self._nodes()) == 1:
            return deadline
        now = time.monotonic()
        return min(deadline, now + max((deadline - now) / 3, _ATTEMPT_SECONDS_MIN))

    def _silence_max(self, endpoint: Endpoint | None, route: Route, patience: float | None
                     ) -> float | None:
        """None: there is no other node to turn to."""
        nodes = self._nodes()
        if len(nodes) == 1 and endpoint in (None, nodes[0]):
            return None
        return max(_SILENCE_SECONDS * (1 << min(route.silences, 12)), patience or 0)

    # --- which node ---

    def _choose(self, route: Route) -> tuple[Endpoint | None, bool]:
        """None: the preferred one. And whether it is the first choice of the route."""
        if route.asked is not None:
            asked, route.asked = route.asked, None
            return asked, False
        if route.node is not None and not route.tried:
            return route.node, True
        if route.place is None:
            return None, True
        with self._lock:
            met = self._met
            endpoints = self._endpoints
        order = self.router.order_of(route.place, route.any_replica, met)
        for each in itertools.chain(self._silent_last(order), endpoints):
            if each not in route.tried and not self._is_down(each):
                return each, order[:1] == [each]
        return None, False

    def first_of(self, place: Place, any_replica: bool) -> Endpoint | None:
        """Where a request for it would be sent to; None: to anybody."""
        with self._lock:
            met = self._met
        order = self.router.order_of(place, any_replica, met)
        return next((each for each in self._silent_last(order) if not self._is_down(each)), None)

    def _silent_last(self, replicas: list[Endpoint]) -> list[Endpoint]:
        """To ask one again would take as long, for each of its slots. The others say when it leads
        again."""
        return sorted(replicas, key=lambda each: each in self._silent)

    def is_down(self, node: Endpoint) -> bool:
        return self._is_down(node)

    def _is_down(self, node: Endpoint) -> bool:
        until, _ = self._down.get(node, (0.0, 0.0))
        return until > time.monotonic()

    def _note_down(self, node: Endpoint, timed_out: bool = False) -> None:
        _, hold = self._down.get(node, (0.0, 0.0))
        # The others name a silent leader until they have elected another.
        least = _SILENCE_SECONDS if timed_out else _DOWN_SECONDS_MIN
        hold = min(max(hold * 2, least), _DOWN_SECONDS_MAX)
        self._down[node] = time.monotonic() + hold, hold

    # --- the map ---

    def refresh_map(self, seconds: float, at_once: bool = False) -> None:
        """Fetches the cluster map if it is time for a newer one. That there is none to be had is no
        error: then any node is asked."""
        fork.check()
        if not self.router.is_due(at_once):
            return
        ring = None
        deadline = time.monotonic() + min(seconds, _FETCH_SECONDS)
        try:
            reply = self._attempt(_one_call('cluster_map', ttypes.ClusterMapRequest()), deadline,
                                  Route(), Repeatable.ALWAYS)
            ring = Ring(reply)
        except AttemptFailed as failure:
            _log.debug('cannot fetch the cluster map: %s', failure.error)
            if failure.node is not None and not failure.said:
                self._note_down(failure.node)
                self._avoid(failure.node)
        except Error as error:
            _log.debug('ignoring an invalid cluster map: %s', error)
        if self.router.fetched(ring) and ring is not None:
            self._set_members(ring)

    def _set_members(self, ring: Ring) -> None:
        with self._lock:
            for node in ring.nodes.values():
                # Where it was met it is asked, whatever its address in the map.
                endpoint = endpoint_of(node.address)
                if node.id not in self._met and endpoint is not None:
                    self._met[node.id] = endpoint
            self._met = {node: self._met[node] for node in ring.nodes if node in self._met}
            self._members = tuple(self._met.values())
            self._know(self._seeds)
            known = set(self._endpoints)
            self._down = {node: down for node, down in self._down.items() if node in known}
            self._silent &= known

    def _know(self, seeds: tuple[Endpoint, ...]) -> None:
        """With the lock."""
        current = self._endpoints[self._preferred]
        self._seeds = seeds
        self._endpoints = tuple(dict.fromkeys((*seeds, *self._members)))
        self._preferred = self._endpoints.index(current) if current in self._endpoints else 0

    def pause(self, seconds: float) -> None:
        """Waits, or until it is closed."""
        self._closed.wait(seconds)

    def nodes(self) -> tuple[Endpoint, ...]:
        """All that are known."""
        return self._nodes()

    def _take(self, wanted: Endpoint | None, deadline: float, end: float, silence: float | None
              ) -> Connection:
        while True:
            with self._lock:
                endpoint = wanted or self._endpoints[self._preferred]
                # Those to other nodes stay: they were good, and may be again.
                connection = self._idle.take(endpoint)
            if connection is None:
                connect_by = min(end, time.monotonic() + (silence or math.inf))
                return self._connect(endpoint, deadline, connect_by)
            if connection.alive():
                return connection
            connection.close()
            self._ask_source()  # that node has been restarted, or is gone

    def _connect(self, endpoint: Endpoint, deadline: float, connect_by: float) -> Connection:
        with self._lock:
            context = self._context
        try:
            connection = Connection(endpoint, self._config, context, connect_by)
            try:
                self._greet(connection, connect_by, deadline)
            except AttemptFailed:
                connection.close()
                raise
        except AttemptFailed as failure:
            # Nothing that was asked for has been sent.
            failure.maybe_done = False
            failure.node = endpoint
            if isinstance(failure.__cause__, TimeoutError) and time.monotonic() >= deadline:
                failure.error = DeadlineExceeded(f'{endpoint}: the connection attempt timed out')
            raise
        return connection

    def _greet(self, connection: Connection, connect_by: float, deadline: float) -> None:
        with self._lock:
            cluster_id, seeds, context = self._cluster_id, self._seeds, self._context
        request = ttypes.HelloRequest(
            version_min=constants.PROTOCOL_VERSION_MIN, version_max=constants.PROTOCOL_VERSION,
            cluster_id=cluster_id or None, client_name=self._client_name)
        try:
            reply = connection.call('hello', request, connect_by)
        except AttemptFailed as failure:
            failure.elsewhere = True
            failure.error = greeting_refused(failure.error)
            raise
        check_hello(reply, connection.endpoint, cluster_id)
        if not cluster_id:
            check_seeds_agree(connection, seeds,
                              lambda seed, end: Connection(seed, self._config, context, end),
                              connect_by, deadline)
        with self._lock:
            self._cluster_id = self._cluster_id or reply.cluster_id
            self.own_name = reply.peer_name or ''
            if reply.node_id and len(self._met) < _NODES_MAX:
                self._met[reply.node_id] = connection.endpoint

    def _give_back(self, connection: Connection) -> None:
        with self._lock:
            keep = connection.usable and not self._closed.is_set()
            # A large cluster needs one for each node. Those to former nodes make room.
            idle_max = max(CONNECTIONS_MAX, min(2 * len(self._endpoints), self._descriptors_max))
            surplus = self._idle.add(connection, idle_max) if keep else None
        if not keep:
            connection.close()
        if surplus is not None:
            surplus.close()

    def _nodes(self) -> tuple[Endpoint, ...]:
        with self._lock:
            return tuple(self._endpoints)

    def _avoid(self, endpoint: Endpoint) -> None:
        """That node was of no use: another one is asked from now on."""
        self._ask_source()
        with self._lock:
            if self._endpoints[self._preferred] == endpoint:
                self._preferred = (self._preferred + 1) % len(self._endpoints)

    def _ask_source(self) -> None:
        """For the nodes as of now. If it fails, those that are known must do."""
        if self._lasts:
            return
        try:
            fresh = find_nodes(self._entries())
        except (Error, OSError) as error:
            _log.warning('cannot refresh the node list, keeping the previous one: %s', error)
            return
        with self._lock:
            self._know(fresh)


def _one_call(method: str, request: Any) -> Exchange:
    def exchange(connection: Connection, end: float, silence: float | None) -> Any:
        set_deadline(request, end - time.monotonic())
        return connection.call(method, request, end, silence)
    return exchange


def greeting_refused(error: Error) -> Error:
    """What it means for the calls that wait for it: they were not sent, so it is never what would
    leave their outcome open, nor is it their own fault."""
    if error.code in (ErrorCode.BUSY, ErrorCode.PERMISSION_DENIED, ErrorCode.UNSUPPORTED,
                      ErrorCode.FORMAT_MISMATCH):
        return error
    # One that finds it wrong does not understand the question.
    kind = Unsupported if error.code is ErrorCode.INVALID_ARGUMENT else Unavailable
    return kind(error.message, error.retry_after_ms)


def set_deadline(request: Any, seconds: float) -> None:
    """Tells the node how long the answer is waited for, where the request has a field for it."""
    target = getattr(request, 'target', None)
    holder = request if target is None and hasattr(request, 'deadline_ms') else target
    if holder is not None:
        holder.deadline_ms = milliseconds(seconds)
