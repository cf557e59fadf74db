// SPDX-License-Identifier: Apache-2.0
#include "kvnode/eventual/driver.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "kvnode/eventual/answers.h"
#include "kvnode/eventual/inspection.h"
#include "kvnode/eventual/local_reader.h"
#include "kvnode/eventual/lost_rows.h"
#include "kvnode/eventual/lww_history.h"
#include "kvnode/eventual/purger.h"
#include "kvnode/eventual/replica_service.h"
#include "kvnode/eventual/rollback.h"
#include "kvnode/eventual/scrubber.h"
#include "kvnode/eventual/synchronizer.h"
#include "kvnode/eventual/write_router.h"
#include "kvnode/state/read.h"

namespace metaring::eventual {
namespace {

constexpr size_t kTurnBytesMax = 4 << 20;  // a turn that writes more commits in between
constexpr int64_t kPublishMillis = 1'000;

void NoteEndedRestores(Context& context, const Layout& old) {
  for (const auto& [id, before] : old.keyspaces()) {
    const KeyspaceLayout* const now = context.layout->Find(id);
    if (now == nullptr) {
      context.restored_at.erase(id);
    } else if (before.info.options.filled_from != 0 && now->info.options.filled_from == 0) {
      context.restored_at[id] = context.Wall();
    }
  }
}

Status ValidateKeys(const std::vector<Bytes>& keys) {
  if (keys.size() > state::kMultiGetKeysMax) {
    return Fail(ErrorCode::kInvalidArgument, fmt::format("keys has {} entries, the limit is {}",
                                                         keys.size(), state::kMultiGetKeysMax));
  }
  for (const Bytes& key : keys) RETURN_IF_ERROR(state::ValidateKey(key));
  return {};
}

Result<std::vector<SlotId>> SlotsToScan(const Layout& layout, const KeyspaceLayout& keyspace,
                                        std::vector<SlotId> slots,
                                        const state::ScanRequest& request) {
  const placement::Placement placed = keyspace.info.options.placement;
  if (slots.empty() && (placed == placement::Placement::kWhole ||
                        (placed == placement::Placement::kParent && request.one_place))) {
    return std::vector<SlotId>{layout.ScopeOf(keyspace, request.begin).slot};
  }
  const size_t ring_size = keyspace.slots->size();
  if (slots.empty()) {
    for (size_t slot = 0; slot < ring_size; ++slot) slots.emplace_back(static_cast<uint16_t>(slot));
  }
  std::ranges::sort(slots);
  slots.erase(std::unique(slots.begin(), slots.end()), slots.end());
  if (slots.back().value() >= ring_size) {
    return Fail(ErrorCode::kInvalidArgument, fmt::format("slot {} is outside the ring of {} slots",
                                                         slots.back().value(), ring_size));
  }
  return slots;
}

}  // namespace

struct Driver::Impl {
  Impl(const Parts& parts, const Options& options)
      : context(parts, options),
        local_reader(parts.store, context.replicas),
        lost_rows(parts.lost_rows),
        rollback(context, parts.seed) {}

  void Handle(Caller caller, Message& message);
  void Write(WriteRequest request, Done<state::Written> done);
  Result<const KeyspaceLayout*> Admit(KeyspaceId keyspace) const;
  // The same for a request about history. It also fills in the level.
  Result<const KeyspaceLayout*> AdmitHistory(Target& target) const;
  void ScanPage(Target target, const std::vector<SlotId>& slots, const ReadRequest& range,
                Done<state::ScanPage> done);
  void Tick();
  void Publish();
  Status Commit();
  void CommitIfLarge();
  bool HasBlockedKeys(const Replica& replica) const;
  KeyspaceStatus StatusOf(const KeyspaceLayout& keyspace);

  Context context;
  LocalReader local_reader;
  std::vector<store::LostRange> lost_rows;  // until the first map
  RollbackWatch rollback;
  Hints hints{context};
  Reads reads{context};
  PeerClocks peer_clocks{context};
  ClockWitness witness{context};
  RecentPuts recent_puts{context};
  Writes writes{context, hints, peer_clocks, witness, recent_puts};
  WriteRouter router{context, reads, writes, peer_clocks, recent_puts};
  Synchronizer synchronizer{context};
  Purger purger{context};
  Scrubber scrubber{context};
  int64_t next_tick_ms = 0;
  int64_t next_publish_ms = 0;
  uint64_t published_losses = 0;
  bool drops_reads = false;  // while a late packet is being handled
};

void Driver::Impl::Handle(Caller caller, Message& message) {
  if (const auto* notice = std::get_if<RollbackNotice>(&message)) return rollback.Receive(*notice);
  if (drops_reads && std::holds_alternative<ReadRequest>(message)) return;
  if (rollback.is_waiting() && !std::holds_alternative<CensusRequest>(message)) {
    if (rollback.deferred() >= context.options.requests_max) return;
    return rollback.Defer(
        [this, caller, held = std::move(message)]() mutable { Handle(caller, held); });
  }
  if (auto* store = std::get_if<StoreRequest>(&message)) {
    return Serve(context, peer_clocks, witness, caller, *store);
  }
  if (auto* read = std::get_if<ReadRequest>(&message)) return Serve(context, caller, *read);
  if (auto* compare = std::get_if<CompareRequest>(&message)) {
    return Serve(context, caller, *compare);
  }
  if (auto* ranges = std::get_if<RangesRequest>(&message)) return Serve(context, caller, *ranges);
  if (auto* purge = std::get_if<PurgeRequest>(&message)) return Serve(context, caller, *purge);
  if (auto* forward = std::get_if<ForwardRequest>(&message)) return router.Serve(caller, *forward);
  if (auto* recall = std::get_if<RecallRequest>(&message)) {
    return context.exchange.Reply(caller, recent_puts.Recall(*recall), 0);
  }
  if (auto* inspect = std::get_if<InspectRequest>(&message)) {
    return Serve(context, hints, caller, *inspect);
  }
  context.exchange.Reply(
      caller, CensusReply{context.layout->epoch(), synchronizer.HoldsStrayData(), context.Wall()},
      witness.NoteTold(caller.node));
}

void Driver::Impl::Write(WriteRequest request, Done<state::Written> done) {
  if (rollback.is_waiting()) {
    return rollback.Defer([this, held = std::move(request), callback = std::move(done)]() mutable {
      Write(std::move(held), std::move(callback));
    });
  }
  router.Write(std::move(request), std::move(done));
  CommitIfLarge();
}

Result<const KeyspaceLayout*> Driver::Impl::Admit(KeyspaceId keyspace) const {
  if (reads.size() + writes.size() + router.size() + rollback.deferred() >=
      context.options.requests_max) {
    return Fail(ErrorCode::kBusy,
                "too many requests to eventual keyspaces are in flight on this "
                "node; try again");
  }
  return context.FindKeyspace(keyspace);
}

Result<const KeyspaceLayout*> Driver::Impl::AdmitHistory(Target& target) const {
  ASSIGN_OR_RETURN(const KeyspaceLayout* const keyspace, Admit(target.keyspace));
  target.level = target.level.value_or(keyspace->info.options.consistency);
  if (!keyspace->HasSiblings()) return keyspace;
  return Fail(ErrorCode::kUnsupported,
              fmt::format("keyspace \"{}\" has siblings and therefore no history; a get returns "
                          "all concurrent values of a key",
                          keyspace->info.name));
}

// Goes on past stretches of tombstones, because clients take an empty page for the last one.
void Driver::Impl::ScanPage(Target target, const std::vector<SlotId>& slots,
                            const ReadRequest& range, Done<state::ScanPage> done) {
  auto on_scanned = [this, target, slots, range,
                     callback = std::move(done)](Result<ScanResult> result) {
    if (!result) return callback(Fail(result.error()));
    state::ScanPage page = ToClientPage(target.keyspace, range, std::move(*result));
    if (!page.items.empty() || page.cursor.empty()) return callback(std::move(page));
    ReadRequest rest = range;
    rest.begin = std::move(page.cursor);
    ScanPage(target, slots, rest, callback);
  };
  reads.Scan(target.keyspace, *target.level, slots, range, std::move(on_scanned));
}

void Driver::Impl::Tick() {
  const int64_t now = context.NowMillis();
  if (now < next_tick_ms) return;
  next_tick_ms = now + kPollIntervalMillis / 2;
  context.exchange.Expire();
  rollback.Tick();
  reads.Tick();
  peer_clocks.Tick();
  witness.Tick();
  if (rollback.is_waiting()) return;
  writes.Tick();
  synchronizer.Tick();
  purger.Tick();
  scrubber.Tick();
  if (now >= next_publish_ms) Publish();
}

void Driver::Impl::Publish() {
  if (rollback.is_waiting()) return;
  const int64_t start = context.NowMillis();
  published_losses = context.replicas.losses();
  local_reader.Publish(context);
  // With very many keyspaces, it still takes only a small share of the time.
  next_publish_ms = start + std::max(kPublishMillis, 50 * (context.NowMillis() - start));
}

Status Driver::Impl::Commit() {
  if (published_losses != context.replicas.losses()) Publish();
  return context.journal.Commit();
}

void Driver::Impl::CommitIfLarge() {
  if (context.journal.uncommitted_bytes() > kTurnBytesMax) context.journal.Check(Commit());
}

bool Driver::Impl::HasBlockedKeys(const Replica& replica) const {
  if (!context.IsFuture(std::max(replica.newest, replica.purged))) return false;
  bool misses_copy = false;
  for (const auto& [node, is_out] : context.layout->members()) {
    const bool is_replica = context.layout->IsReplica(replica.scope, node);
    if (!context.IsReachable(node)) {
      misses_copy = misses_copy || is_replica || context.MayHaveStrays(replica.scope);
    } else if (is_replica && !peer_clocks.Agrees(node)) {
      return false;  // the stamps may be right, and this node's clock behind
    }
  }
  return misses_copy;
}

KeyspaceStatus Driver::Impl::StatusOf(const KeyspaceLayout& keyspace) {
  KeyspaceStatus status{.keyspace = keyspace.info.id};
  quorum::Stamp agreed = context.Wall();
  quorum::Stamp newest = 0;
  for (size_t index = 0; index < keyspace.slots->size(); ++index) {
    if (!(*keyspace.slots)[index].Contains(context.self)) continue;
    const Replica& replica =
        context.replicas.Of({status.keyspace, SlotId(static_cast<uint16_t>(index))});
    ++status.slots;
    status.slots_filling += replica.filled ? 0 : 1;
    status.records += replica.records;
    status.damaged += replica.damaged;
    if (replica.damaged > 0) status.damaged_key = replica.damaged_key;
    newest = std::max({newest, replica.newest, replica.purged});
    if (witness.Doubts(replica.scope)) status.has_doubts = true;
    if (!keyspace.HasSiblings() && HasBlockedKeys(replica)) status.has_blocked_keys = true;
    status.tombstones += replica.tombstones;
    agreed = std::min(agreed, context.AgreedAt(replica));
  }
  status.agreed_at_ms = static_cast<int64_t>(agreed / 1'000);
  if (context.IsFuture(newest)) status.future_stamp_ms = static_cast<int64_t>(newest / 1'000);
  synchronizer.AddTo(status);
  status.repair.check = scrubber.ProgressOf(status.keyspace);
  status.repair.unrepaired = status.damaged + status.slots_filling;
  return status;
}

Driver::Driver(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
Driver::~Driver() = default;

Result<std::unique_ptr<Driver>> Driver::Open(const Parts& parts, const Options& options) {
  auto impl = std::make_unique<Impl>(parts, options);
  Context& context = impl->context;
  RETURN_IF_ERROR(context.journal.Open(kLossRow));
  impl->hints.Open(!parts.lost_rows.empty());
  RETURN_IF_ERROR(context.replicas.Open(parts.lost_data));
  context.exchange.SetHandler(
      [self = impl.get()](Caller caller, Message& message) { self->Handle(caller, message); });
  context.exchange.SetFilter([self = impl.get()](NodeId from, const StoreMark* mark) {
    return self->rollback.Judge(from, mark);
  });
  return std::unique_ptr<Driver>(new Driver(std::move(impl)));
}

void Driver::SetMap(std::shared_ptr<const placement::ClusterMap> map) {
  Context& context = impl_->context;
  const std::shared_ptr<const Layout> old = context.layout;
  if (old && map->epoch <= old->map().epoch) return;
  if (!old) {
    const placement::ClusterNode* node = placement::FindNode(*map, context.self);
    context.replicas.NoteFirstMap(node != nullptr && node->directory_since != 0,
                                  map->keyspace_id_next, context.Wall() / 1'000);
  }
  context.layout = std::make_shared<Layout>(std::move(map));
  const Layout& layout = *context.layout;
  if (!old) impl_->rollback.Start();
  context.exchange.SetMark(impl_->rollback.OwnMark());
  UnfillLostSlots(context, std::exchange(impl_->lost_rows, {}));
  const bool epoch_changed = !old || old->epoch() != layout.epoch();
  const bool replicas_changed = epoch_changed || old->members() != layout.members();
  if (epoch_changed) context.replicas.ForgetReceived();
  if (old) NoteEndedRestores(context, *old);
  impl_->Publish();
  if (old && epoch_changed) impl_->recent_puts.OnMove();
  if (old && old->map().eventual.strays != layout.map().eventual.strays) {
    impl_->recent_puts.OnHandover();
  }
  impl_->writes.OnLayout(epoch_changed);
  impl_->reads.OnLayout(epoch_changed);
  impl_->synchronizer.OnLayout(replicas_changed);
  impl_->purger.OnLayout(epoch_changed);
  impl_->scrubber.OnLayout();
  if (!old) impl_->witness.Load();
  if (replicas_changed || old->keyspaces().size() != layout.keyspaces().size()) {
    impl_->hints.OnLayout();
  }
}

void Driver::Receive(NodeId from, ByteView packet, int64_t queued_ms) {
  Context& context = impl_->context;
  if (!context.layout || !context.layout->members().contains(from)) return;
  impl_->drops_reads = queued_ms > context.RequestTimeoutMillis();
  context.exchange.Receive(from, packet);
  impl_->drops_reads = false;
  impl_->CommitIfLarge();
}

void Driver::Read(Target target, std::vector<Bytes> keys, Done<std::vector<state::Record>> done) {
  const auto keyspace = impl_->Admit(target.keyspace);
  if (!keyspace) return done(Fail(keyspace.error()));
  if (const Status valid = ValidateKeys(keys); !valid) return done(Fail(valid.error()));
  if (keys.empty()) return done(std::vector<state::Record>());
  auto on_read = [id = target.keyspace, keys,
                  callback = std::move(done)](Result<std::vector<ReadResult>> results) {
    if (!results) return callback(Fail(results.error()));
    callback(ToClientRecords(id, keys, std::move(*results)));
  };
  impl_->reads.Get(**keyspace, target.level.value_or((*keyspace)->info.options.consistency),
                   std::move(keys), std::move(on_read));
}

void Driver::Scan(Target target, std::vector<SlotId> slots, state::ScanRequest request,
                  Done<state::ScanPage> done) {
  const auto keyspace = impl_->Admit(target.keyspace);
  if (!keyspace) return done(Fail(keyspace.error()));
  if (const Status valid = state::Validate(request); !valid) return done(Fail(valid.error()));
  const auto scanned = SlotsToScan(*impl_->context.layout, **keyspace, std::move(slots), request);
  if (!scanned) return done(Fail(scanned.error()));
  ReadRequest range{.limit = request.limit, .keys_only = request.keys_only};
  range.end = request.end.empty() ? PrefixEnd(request.begin) : std::move(request.end);
  range.begin = std::move(request.cursor > request.begin ? request.cursor : request.begin);
  target.level = target.level.value_or((*keyspace)->info.options.consistency);
  impl_->ScanPage(target, *scanned, range, std::move(done));
}

void Driver::Write(WriteRequest request, Done<state::Written> done) {
  const auto keyspace = impl_->Admit(request.target.keyspace);
  if (!keyspace) return done(Fail(keyspace.error()));
  impl_->Write(std::move(request), std::move(done));
}

void Driver::History(Target target, state::HistoryRequest request, Done<state::HistoryPage> done) {
  const auto keyspace = impl_->AdmitHistory(target);
  if (!keyspace) return done(Fail(keyspace.error()));
  if (const Status valid = state::Validate(request); !valid) return done(Fail(valid.error()));
  const quorum::Stamp wall = impl_->context.Wall();
  if (request.at_version && impl_->context.stamps.IsTooFarAhead(*request.at_version, wall)) {
    return done(state::VersionInFuture(*request.at_version));
  }
  const state::WriteTerms terms{static_cast<int64_t>(wall / 1'000),
                                (*keyspace)->info.options.history};
  std::vector<Bytes> keys{request.key};
  auto on_read = [asked = std::move(request), terms,
                  callback = std::move(done)](Result<std::vector<ReadResult>> results) {
    if (!results) return callback(Fail(results.error()));
    callback(ToHistoryPage(std::move(results->front().record), asked, terms));
  };
  impl_->reads.Get(**keyspace, *target.level, std::move(keys), std::move(on_read), true);
}

void Driver::ExportVersions(Target target, state::ExportRequest request,
                            Done<state::ExportPage> done) {
  if (const auto any = impl_->Admit(target.keyspace);
      any && (*any)->HasSiblings() && request.start.version != 0) {
    auto on_read = [start = request.start,
                    callback = std::move(done)](Result<std::vector<ReadResult>> results) {
      if (!results) return callback(Fail(results.error()));
      callback(ToSiblingPage(start, std::move(results->front().record)));
    };
    return impl_->reads.Get(**any, target.level.value_or((*any)->info.options.consistency),
                            {std::move(request.start.key)}, std::move(on_read));
  }
  const auto keyspace = impl_->AdmitHistory(target);
  if (!keyspace) return done(Fail(keyspace.error()));
  if (request.probe) return done(state::ExportPage());
  const auto slots = SlotsToScan(*impl_->context.layout, **keyspace, {SlotId(request.slot)}, {});
  if (!slots) return done(Fail(slots.error()));
  const state::WriteTerms terms{static_cast<int64_t>(impl_->context.Wall() / 1'000),
                                (*keyspace)->info.options.history};
  ReadRequest range{.limit = 1000, .begin = request.start.key, .with_history = true};
  auto on_scanned = [start = std::move(request.start), terms,
                     callback = std::move(done)](Result<ScanResult> result) {
    if (!result) return callback(Fail(result.error()));
    callback(ToExportPage(std::move(*result), start, terms));
  };
  impl_->reads.Scan(target.keyspace, *target.level, *slots, std::move(range),
                    std::move(on_scanned));
}

void Driver::ImportVersions(Target target, std::vector<state::KeyVersion> versions,
                            Done<size_t> done) {
  const auto keyspace = impl_->AdmitHistory(target);
  if (!keyspace) return done(Fail(keyspace.error()));
  const auto has_deadline = [](const state::KeyVersion& each) { return each.expires_at_ms != 0; };
  if (!(*keyspace)->accepts_imports || versions.empty() ||
      std::ranges::any_of(versions, has_deadline)) {
    return done(Fail(ErrorCode::kInvalidArgument,
                     "an eventual keyspace imports only versions without a TTL, only during its "
                     "restore, and below cluster version 3 only if it keeps history"));
  }
  struct Progress {
    size_t left = 0;
    Result<size_t> outcome;
    Done<size_t> report;
  };
  const auto progress =
      std::make_shared<Progress>(Progress{versions.size(), versions.size(), std::move(done)});
  for (state::KeyVersion& each : versions) {
    WriteRequest write{.target = target, .key = std::move(each.key), .codec = each.codec};
    if (each.kind == state::ChangeKind::kPut) write.value = std::move(each.value);
    write.order = {.stamp_min = each.version, .stamp_max = each.version, .replay = true};
    impl_->Write(std::move(write), [progress](const Result<state::Written>& written) {
      if (!written) progress->outcome = Fail(written.error());
      if (--progress->left == 0) progress->report(std::move(progress->outcome));
    });
  }
}

void Driver::Inspect(KeyspaceId keyspace, const Bytes& key,
                     Done<std::vector<ReplicaVersion>> done) {
  InspectKey(impl_->context, keyspace, key, std::move(done));
}

Result<RepairProgress> Driver::StartRepair(KeyspaceId keyspace) {
  RETURN_IF_ERROR(impl_->context.FindKeyspace(keyspace));
  impl_->scrubber.StartRepair(keyspace);
  impl_->synchronizer.StartRepair(keyspace);
  return impl_->StatusOf(*impl_->context.layout->Find(keyspace)).repair;
}

Result<bool> Driver::Poll() {
  Context& context = impl_->context;
  if (!context.layout) return false;
  impl_->rollback.EndWait([this] { impl_->Publish(); });
  impl_->Tick();
  bool has_more = false;
  if (!impl_->rollback.is_waiting()) {
    has_more = impl_->hints.Deliver();
    has_more = impl_->scrubber.Work() || has_more;
    has_more = impl_->synchronizer.Work() || has_more;
  }
  do {
    RETURN_IF_ERROR(impl_->Commit());
    context.exchange.SetMark(impl_->rollback.OwnMark());
    context.exchange.Release(context.journal.durable());
    context.exchange.SendPackets();
  } while (context.exchange.DeliverLocal());
  return has_more;
}

DriverStatus Driver::status() {
  Context& context = impl_->context;
  DriverStatus status{.counters = context.counters};
  if (context.layout) {
    const Synchronizer& synchronizer = impl_->synchronizer;
    if (synchronizer.HasStreamed()) status.streamed_epoch = context.layout->map().eventual.epoch;
    status.holds_stray_data = synchronizer.HoldsStrayData();
    for (const auto& [id, keyspace] : context.layout->keyspaces()) {
      status.keyspaces.push_back(impl_->StatusOf(keyspace));
    }
  }
  impl_->hints.AddTo(status);
  return status;
}

std::optional<state::Record> Driver::TryGet(Target target, ByteView key) const {
  return impl_->local_reader.Get(target, key);
}

}  // namespace metaring::eventual
