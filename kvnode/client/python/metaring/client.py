# SPDX-License-Identifier: Apache-2.0
"""Client: a cluster as one program sees it.

    with metaring.Client(config='kvctl.toml') as client:
        client.put('settings', 'colour', 'red')
        client.get('settings', 'colour')  # b'red'
"""

import copy
import dataclasses
import os
import random
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from types import TracebackType
from typing import Any, TypeVar

from . import admin, fork
from .any_keyspace import EventualOptions, Keyspace, Level
from .bulk import BulkWriter
from .config import (DEADLINE_MS_MAX, Config, default_config_file, load_config, parse_read_mode)
from .errors import Error, Exists, InvalidArgument, Stale, Unsupported
from .eventual import EventualState
from .history import Version
from .keyspace import Item
from .node_list import Endpoint, parse_entries
from .node_set import Node, NodeSet, NodeSource, Route
from .read_cache import ReadCache
from .request_ids import RequestIds
from .retry import Repeatable
from .ring import REPLICAS_MAX
from .router import Place
from .scan_pages import Scan
from .session import Session
from .siblings import Merge
from .slot_reads import SlotReads, bound_target, multi_get, scan_page, scan_request
from .snapshot_keyspace import SnapshotKeyspace
from .snapshots import ClientSnapshots
from .transaction import Duration, Text, Transaction, TransactReply, to_millis
from .volume import Volume
from .volume_format import format_transaction
from .watch import Watcher
from .wire.kv import ttypes

_Value = TypeVar('_Value')

VERSION = '0.3.0'
_NAME_BYTES_MAX = 128  # of thrift/kv.thrift, HelloRequest


class Client(ClientSnapshots):
    """Thread-safe: each call in flight has a connection of its own, of a pool. A forked child may
    go on using it, and gets connections of its own. Connects when something is asked.

    `timeout` of each operation is in seconds, retries included; None: that of the client.
    """

    def __init__(self, endpoints: str | Iterable[Node] | NodeSource | None = None, *,
                 config: str | os.PathLike[str] | None = None, ca: str | None = None,
                 cert: str | None = None, key: str | None = None, crl: str | None = None,
                 server_name: str | None = None, cluster_id: str | None = None,
                 timeout: float | None = None, insecure_plain_text: bool | None = None,
                 read_mode: admin.ReadMode | str | None = None, name: str = '',
                 certificate: str | None = None, consistency: Level = None,
                 session: Session | None = None, merge: Merge | None = None,
                 read_cache_bytes: int = 0, read_cache_ttl: float = 1.0) -> None:
        """`config` names a kvctl.toml (config.py); what is also given as an argument is taken from
        there instead. Without a file, and without endpoints or certificates, the file is that of
        METARING_CONFIG, else ~/.config/metaring/kvctl.toml. Names and lists (node_list.py) are
        looked up again when a node fails. `endpoints` may be a function: it is asked for the nodes
        now, and again when one fails. `read_mode` is that of all reads. `name`
        is for the nodes' logs. `certificate` is another name for `cert`. `consistency`, `session`
        and `merge` are defaults for eventual keyspaces.

        With `read_cache_bytes`, results of `get` are cached for
        `read_cache_ttl` seconds. They may then be that much behind the writes of other clients, but
        not behind this client's. InvalidArgument, NotFound."""
        if certificate is not None:
            if cert is not None:
                raise InvalidArgument('cert and certificate are one argument; give only one')
            cert = certificate
        source = endpoints if callable(endpoints) else None
        fixed = None if endpoints is None or callable(endpoints) else parse_entries(endpoints)
        whole = endpoints is not None and bool(ca or cert or key or insecure_plain_text)
        if config is None and not whole:
            config = default_config_file()
        chosen = Config() if config is None else load_config(config)
        given: dict[str, Any] = {
            'endpoints': fixed, 'ca': ca, 'cert': cert, 'key': key, 'crl': crl,
            'server_name': server_name, 'cluster_id': cluster_id,
            'deadline_ms': None if timeout is None else round(timeout * 1000),
            'insecure_plain_text': insecure_plain_text,
            'read_mode': None if read_mode is None else parse_read_mode(read_mode)}
        chosen = dataclasses.replace(
            chosen, **{field: value for field, value in given.items() if value is not None})
        chosen.check()
        if source is None and not chosen.endpoints:
            raise InvalidArgument('no endpoints are configured; pass endpoints or a config file')
        self.timeout = chosen.deadline_ms / 1000
        self.read_mode = chosen.read_mode
        self.request_ids = RequestIds()
        self.read_cache = ReadCache(read_cache_bytes, read_cache_ttl)
        shown = f'metaring-python {VERSION} {name}'.strip().encode('ascii', 'replace')
        self._nodes = NodeSet(chosen, shown[:_NAME_BYTES_MAX].decode(), source)
        self._config, self._source, self._name = chosen.with_absolute_paths(), source, name
        self.eventual = EventualState(self._nodes)
        self._eventual_options = EventualOptions().override(consistency, session, merge)
        self._lock = threading.Lock()
        self._compression: dict[str, int | None] = {}  # guarded by the lock
        self._file_node: tuple[int, Endpoint | None] = 0, None  # and of how many it was chosen
        fork.register(self)

    def reset_after_fork(self) -> None:
        """Internal: called in a forked child (fork.py)."""
        self._lock = threading.Lock()

    def __enter__(self) -> 'Client':
        return self

    def __exit__(self, kind: type[BaseException] | None, value: BaseException | None,
                 traceback: TracebackType | None) -> None:
        self.close()

    def close(self) -> None:
        """Closes the connections; later calls are Cancelled."""
        self._nodes.close()

    def reload_certificates(self) -> None:
        """Reads the files of ca, cert, key and crl anew, for connections to come."""
        self._nodes.reload_certificates()

    def connection_options(self) -> dict[str, Any]:
        """Arguments with which another process connects as this client does. They can be pickled:
        certificates are named by path, and a function of nodes is replaced by the known nodes."""
        config = self._config
        entries = config.endpoints if self._source is None else self._nodes.nodes()
        return {'endpoints': [str(each) if isinstance(each, Endpoint) else f'file:{each}'
                              for each in entries],
                'ca': config.ca, 'cert': config.cert, 'key': config.key, 'crl': config.crl,
                'server_name': config.server_name, 'cluster_id': config.cluster_id,
                'insecure_plain_text': config.insecure_plain_text, 'timeout': self.timeout,
                'read_mode': self.read_mode, 'name': self._name}

    # --- one keyspace ---

    def keyspace(self, name: str, *, consistency: Level = None, session: Session | None = None,
                 merge: Merge | None = None, snapshot: str | None = None) -> Keyspace:
        """The operations on it, without naming it each time. Three options apply only to an
        eventual keyspace: the default level, a session, and a function that merges siblings.

        With `snapshot`, it is the keyspace as it was; NotFound if there is no such snapshot. Writes
        are then ReadOnly, and reads are Trimmed after the snapshot was deleted."""
        if snapshot is not None:
            if (consistency, session, merge) != (None, None, None):
                raise InvalidArgument('consistency, session and merge do not apply to a snapshot')
            return SnapshotKeyspace(self, name, self.snapshot_get(name, snapshot))
        if consistency is None and session is None and merge is None:
            return Keyspace(self, name, options=self._eventual_options)
        return Keyspace(self, name, eventual_only=True,
                        options=self._eventual_options.override(consistency, session, merge))

    def get(self, keyspace: str, key: Text, *, timeout: float | None = None,
            consistency: Level = None, at_version: int | None = None) -> bytes | None:
        """The value; None for a missing key."""
        return self.keyspace(keyspace).get(key, timeout=timeout, consistency=consistency,
                                           at_version=at_version)

    def history(self, keyspace: str, key: Text, **options: Any) -> list[Version]:
        """As Keyspace.history."""
        return self.keyspace(keyspace).history(key, **options)

    def multi_get(self, keyspace: str, keys: Sequence[Text], *, timeout: float | None = None,
                  consistency: Level = None) -> list[bytes | None]:
        """One value for each key, in their order, from one snapshot of each slot."""
        return self.keyspace(keyspace).multi_get(keys, timeout=timeout, consistency=consistency)

    def scan(self, keyspace: str, prefix: Text = b'', **options: Any) -> Iterator[Item]:
        """As Keyspace.scan."""
        return self.keyspace(keyspace).scan(prefix, **options)

    def watch(self, keyspace: str, prefix: Text = b'', **options: Any) -> Watcher:
        """Keyspace.watch."""
        return self.keyspace(keyspace).watch(prefix, **options)

    def put(self, keyspace: str, key: Text, value: Text, *, timeout: float | None = None,
            consistency: Level = None, context: bytes | None = None,
            ttl: Duration | None = None) -> int:
        """The version that the record has now."""
        return self.keyspace(keyspace).put(key, value, timeout=timeout, consistency=consistency,
                                           context=context, ttl=ttl)

    def delete(self, keyspace: str, key: Text, *, timeout: float | None = None,
               consistency: Level = None, context: bytes | None = None) -> bool:
        """Whether there was such a key."""
        return self.keyspace(keyspace).delete(key, timeout=timeout, consistency=consistency,
                                              context=context)

    def put_many(self, keyspace: str, items: Mapping[Any, Text] | Iterable[tuple[Text, Text]], *,
                 timeout: float | None = None) -> int:
        """As Keyspace.put_many."""
        return self.keyspace(keyspace).put_many(items, timeout=timeout)

    def delete_many(self, keyspace: str, keys: Iterable[Text], *, timeout: float | None = None
                    ) -> int:
        """As Keyspace.delete_many."""
        return self.keyspace(keyspace).delete_many(keys, timeout=timeout)

    def transact(self, keyspace: str, transaction: Transaction, *, timeout: float | None = None
                 ) -> TransactReply:
        """If every compare holds all is done, else nothing is and the reads are."""
        return self.keyspace(keyspace).transact(transaction, timeout=timeout)

    def volume(self, name: str, *, snapshot: str | None = None) -> Volume:
        """The files of a volume, by path. `snapshot` is as in `keyspace`."""
        if snapshot is None:  # a subclass may override `keyspace` without that option
            return Volume(self.keyspace(name))
        return Volume(self.keyspace(name, snapshot=snapshot))

    def create_volume(self, name: str, *, block_size: int = 64 << 10, small_limit: int = 4 << 10,
                      max_bytes: int = 0, max_inodes: int = 0, catalog: bool = False,
                      timeout: float | None = None) -> Volume:
        """As `kvctl volume create`. Sizes are in bytes; a maximum of 0 means no limit. The root
        directory belongs to the process's user and group. Exists, InvalidArgument.

        A failed call can leave the keyspace, because a mount may be using it by then."""
        transaction = format_transaction(block_size, small_limit, max_bytes, max_inodes, catalog)
        if catalog:
            self._require_version_2('a catalog volume', timeout)
        self.keyspace_create(name, placement=admin.Placement.PARENT, timeout=timeout)
        if not self.transact(name, transaction, timeout=timeout).succeeded:
            raise Exists(f'the keyspace {name!r} already contains a volume')
        return self.volume(name)

    # --- the node and the cluster ---

    def health_check(self, *, timeout: float | None = None, check_data: bool = True
                     ) -> admin.HealthCheck:
        """The state of the node that answers, and with `check_data` of the whole cluster's data.
        The result is false if that cannot be read and written, which takes up to five seconds to
        find out."""
        request = ttypes.HealthCheckRequest(check_data=check_data or None)
        return admin.to_health(self._read('health_check', request, timeout))

    def certificate_name(self) -> str:
        """The name under which grants are given to this client; '' until a node has answered."""
        return self._nodes.own_name

    def stats(self, *, timeout: float | None = None) -> dict[str, int]:
        """The node's counters, by name."""
        reply = self._read('stats', ttypes.StatsRequest(), timeout)
        return dict(reply.counters or {})

    def cluster_map(self, *, timeout: float | None = None) -> admin.ClusterMap:
        return admin.to_cluster_map(self._read('cluster_map', ttypes.ClusterMapRequest(), timeout))

    def keyspace_create(self, name: str, *, mode: admin.Mode | str | None = None,
                        replicas: int | None = None, write_ack: admin.WriteAck | None = None,
                        placement: admin.Placement | None = None,
                        compression: admin.Compression | None = None,
                        compression_bytes_min: int | None = None,
                        conflict: admin.Resolution | str | None = None, consistency: Level = None,
                        keep_versions: int | None = None, keep_for: Duration | None = None,
                        timeout: float | None = None) -> admin.KeyspaceInfo:
        """None: the default of thrift/kv.thrift. Exists. Without a request id: when the answer is
        lost this is UnknownOutcome; keyspace_list tells."""
        wanted = ttypes.Keyspace(name=name, mode=mode, replicas=replicas, write_ack=write_ack,
                                 placement=placement, compression=compression,
                                 compression_bytes_min=compression_bytes_min)
        if isinstance(mode, str):
            wanted.mode = admin.parse_choice(admin.Mode, 'mode', mode)
        wanted.conflict = admin.parse_choice(admin.Resolution, 'conflict', conflict)
        wanted.consistency = admin.parse_choice(admin.Consistency, 'consistency', consistency)
        if wanted.mode != admin.Mode.EVENTUAL and (conflict or consistency):
            raise InvalidArgument("conflict and consistency need mode='eventual'")
        if wanted.mode == admin.Mode.EVENTUAL and (replicas or 0) > REPLICAS_MAX:
            wanted.replicas, wanted.many_replicas = REPLICAS_MAX, replicas
        if keep_versions or keep_for is not None:
            wanted.keep_versions = keep_versions
            wanted.keep_for_ms = None if keep_for is None else to_millis(keep_for, 'keep_for')
            self._require_version_2('keeping history', timeout)
        request = ttypes.KeyspaceCreateRequest(keyspace=wanted)
        try:
            reply = self.call('keyspace_create', request, Repeatable.IF_NOT_BEGUN, timeout)
        except Unsupported as error:
            if wanted.mode != admin.Mode.EVENTUAL:
                raise
            raise Unsupported('eventual keyspaces need cluster version 2; upgrade all nodes, then '
                              'run `kvctl cluster upgrade`') from error
        return admin.to_keyspace(reply.keyspace or ttypes.Keyspace())

    def keyspace_set_history(self, name: str, keep_versions: int,
                             keep_for: Duration | None = None, *, timeout: float | None = None
                             ) -> None:
        """Keeps that many versions of each key, each for at most `keep_for` seconds after it was
        replaced. Versions beyond the new limits are deleted; 0 turns history off."""
        if not isinstance(keep_versions, int):
            raise InvalidArgument(f'keep_versions must be an integer, not {keep_versions!r}')
        request = ttypes.KeyspaceAlterRequest(
            name=name, keep_versions=keep_versions,
            keep_for_ms=0 if keep_for is None else to_millis(keep_for, 'keep_for'))
        self._require_version_2('keeping history', timeout)
        # The change is safe to repeat. If an attempt goes unanswered, a failure is UnknownOutcome.
        self.call('keyspace_alter', request, Repeatable.UNDER_ONE_ID, timeout)

    def _require_version_2(self, feature: str, timeout: float | None) -> None:
        """For what an older node would accept, and then ignore or fail to read."""
        reply = self._read('cluster_map', ttypes.ClusterMapRequest(), timeout)
        if (reply.cluster_version or 1) < 2:
            raise Unsupported(f'{feature} needs cluster version 2; upgrade all nodes, then '
                              'run `kvctl cluster upgrade`')

    def keyspace_list(self, *, accept_unconfirmed: bool = False, timeout: float | None = None
                      ) -> list[admin.KeyspaceInfo]:
        """By name; a client sees those that it has a grant for. It fails while the cluster map
        has no majority, unless `accept_unconfirmed` or the read mode stale allows an old list."""
        request = ttypes.KeyspaceListRequest(
            accept_unconfirmed=accept_unconfirmed or self.read_mode == admin.ReadMode.STALE)
        reply = self._nodes.call_for_list('keyspace_list', request, self.seconds(timeout), Route())
        return [admin.to_keyspace(each) for each in reply.keyspaces or []]

    def keyspace_drop(self, name: str, *, timeout: float | None = None) -> None:
        """And all that is in it. NotFound."""
        request = ttypes.KeyspaceDropRequest(name=name)
        try:
            self.call('keyspace_drop', request, Repeatable.IF_NOT_BEGUN, timeout)
        finally:
            self.read_cache.clear()

    def grant_set(self, client: str, keyspace: str, access: admin.Access | None, *,
                  timeout: float | None = None) -> None:
        """What a client may do in a keyspace ('*': in every one); None: nothing any more."""
        grant = ttypes.Grant(client=client, keyspace=keyspace, access=access)
        request = ttypes.GrantSetRequest(grant=grant)
        self.call('grant_set', request, Repeatable.IF_NOT_BEGUN, timeout)

    def grant_list(self, client: str | None = None, *, timeout: float | None = None
                   ) -> list[admin.Grant]:
        """By client, then keyspace. None: of all clients."""
        request = ttypes.GrantListRequest(client=client, accept_unconfirmed=False)
        reply = self._read('grant_list', request, timeout)
        return [admin.to_grant(each) for each in reply.grants or []]

    # --- what keyspaces need of their client ---

    def call(self, method: str, request: Any, repeatable: Repeatable,
             timeout: float | None) -> Any:
        """One request of thrift/kv.thrift as it is generated; the reply struct."""
        return self._nodes.call(method, request, repeatable, self.seconds(timeout))

    def call_file_service(self, method: str, request: Any, repeatable: Repeatable) -> Any:
        """Any node can answer. Each client keeps to a random one, which spreads the load."""
        began, seconds = time.monotonic(), self.seconds(None)
        node = self._own_node(seconds)
        seconds = max(seconds - (time.monotonic() - began), 0.001)
        return self._nodes.call(method, request, repeatable, seconds,
                                Route(keyspace=True, node=node))

    def call_long_poll(self, method: str, request: Any) -> Any:
        """A read that the node may hold for `request.wait_ms`, beyond the client's timeout."""
        seconds = self.seconds(None)
        route = Route(node=self._own_node(seconds), long_poll=True)
        return self._nodes.call(method, request, Repeatable.ALWAYS,
                                seconds + request.wait_ms / 1000, route)

    def _own_node(self, seconds: float) -> Endpoint:
        self._nodes.refresh_map(seconds, at_once=True)
        nodes = self._nodes.nodes()
        chosen_from, node = self._file_node
        if node is None or chosen_from != len(nodes) or self._nodes.is_down(node):
            node = random.choice([each for each in nodes if not self._nodes.is_down(each)] or nodes)
            self._file_node = len(nodes), node
        return node

    def call_by_key(self, method: str, request: Any, repeatable: Repeatable,
                    timeout: float | None, key: bytes) -> Any:
        """The same, about the slot of that key: the node that leads it is asked first."""
        began, seconds = time.monotonic(), self.seconds(timeout)
        place = self._place(request.target, seconds, key)
        seconds = max(seconds - (time.monotonic() - began), 0.001)
        route = Route(place, self._is_stale(request), keyspace=True)
        return self._nodes.call(method, request, repeatable, seconds, route)

    def multi_get_records(self, request: Any, timeout: float | None) -> list[Any]:
        """The records of a MultiGetRequest, split by the nodes that lead its keys."""
        return self._by_placement(
            lambda: multi_get(self._nodes, self._slot_reads(request, timeout), request), timeout)

    def scan_page(self, request: Any, scan: Scan, timeout: float | None) -> tuple[list[Any], bool]:
        """The next items of a scan, of all nodes that have some, and whether there are more.
        Stale if the keyspace was dropped and created again after the first page."""
        if scan.keyspace_id is not None:
            request = copy.copy(request)
            request.target = copy.copy(request.target)
            request.target.keyspace_id = scan.keyspace_id
            return self._scan_page(request, scan, timeout)
        start = copy.copy(scan)
        items, more = self._by_placement(lambda: self._scan_page(request, scan, timeout), timeout)
        if not more or scan.keyspace_id is not None:
            return items, more
        # The page was not routed by the cluster map, so nothing says which keyspace it is from.
        info = self.eventual.look_up(request.target.keyspace, self.seconds(timeout))
        vars(scan).update(vars(start))
        if info is None:
            raise Stale(f'keyspace "{request.target.keyspace}" was dropped, or its grant was '
                        'revoked, during the scan')
        scan.keyspace_id = info.id
        return self.scan_page(request, scan, timeout)

    def _by_placement(self, read: Callable[[], _Value], timeout: float | None) -> _Value:
        """Repeats a read with a new cluster map if its keyspace was dropped and created again."""
        try:
            return read()
        except Stale:
            # This turns to a node that has the current map.
            self.keyspace_list(accept_unconfirmed=True, timeout=timeout)
            self._nodes.router.want_map(now=True)
        return read()

    def _scan_page(self, request: Any, scan: Scan, timeout: float | None) -> tuple[list[Any], bool]:
        self._nodes.refresh_map(self.seconds(timeout))
        known = self._nodes.router.places_of(request.target.keyspace, request.target.keyspace_id)
        if known is None or known[1].placement is not admin.Placement.WHOLE:
            return scan_page(self._nodes, self._slot_reads(request, timeout), request, scan)
        step = scan.step(by_key=True)
        whole = scan_request(request, step)
        whole.target = bound_target(request.target, known[1])
        reply = self.call_by_key('scan', whole, Repeatable.ALWAYS, timeout, b'')
        scan.keyspace_id = whole.target.keyspace_id
        items = reply.items or []
        return items, scan.went_on(step, items, None, bool(reply.cursor))

    def bulk_writer(self, target: Any, method: str, timeout: float | None) -> BulkWriter:
        """For the batches of one put_many or delete_many."""
        return BulkWriter(self._nodes, self.request_ids, target, method, self.seconds(timeout))

    def compression_bytes_min(self, keyspace: str, timeout: float | None) -> int | None:
        """Asked once: a keyspace keeps it, and one of the same name that is made later can read
        values of either kind."""
        with self._lock:
            if keyspace in self._compression:
                return self._compression[keyspace]
        for each in self.keyspace_list(accept_unconfirmed=True, timeout=timeout):
            if each.name == keyspace:
                zstd = each.compression is admin.Compression.ZSTD
                bytes_min = each.compression_bytes_min if zstd else None
                with self._lock:
                    self._compression[keyspace] = bytes_min
                return bytes_min
        return None

    def seconds(self, timeout: float | None) -> float:
        seconds = self.timeout if timeout is None else timeout
        if not 0 < seconds <= DEADLINE_MS_MAX / 1000:
            raise InvalidArgument(f'timeout must be > 0 and <= {DEADLINE_MS_MAX // 1000} s')
        return seconds

    def _place(self, target: Any, seconds: float, key: bytes) -> Place | None:
        self._nodes.refresh_map(seconds)
        return self._nodes.router.place_of(target.keyspace, key)

    def _slot_reads(self, request: Any, timeout: float | None) -> SlotReads:
        return SlotReads(self._nodes, request.target, self._is_stale(request),
                         self.seconds(timeout))

    @staticmethod
    def _is_stale(request: Any) -> bool:
        return bool(request.target.read_mode == admin.ReadMode.STALE)

    def _read(self, method: str, request: Any, timeout: float | None) -> Any:
        return self.call(method, request, Repeatable.ALWAYS, timeout)
