// SPDX-License-Identifier: Apache-2.0
#include "fusefs/session/volume_session.h"

#include <algorithm>
#include <utility>

#include "fusefs/meta/codec.h"
#include "fusefs/ops/leftovers.h"
#include "fusefs/ops/quota_rules.h"
#include "fusefs/ops/sessions.h"
#include "kvnode/base/check.h"
#include "kvnode/base/logging.h"

namespace metaring::fusefs {
namespace {

// What a session writes may use the reserve of a full store: without it nothing that was removed is
// given back.
Status PutFreeing(client::Kv& kv, Bytes key, Bytes value) {
  Batch batch;
  batch.FreesSpace();
  batch.Put(std::move(key), std::move(value));
  RETURN_IF_ERROR(batch.Commit(kv));
  return {};
}

// Other mounts delete the notes of an expired session, although its later removals rely on them.
// The new notes name no session, so a sweep that is already running does not delete them.
Status RewriteNotes(client::Kv& kv, const Epoch& epoch, std::vector<keys::Note>& written) {
  for (const Ino home : epoch.homes()) {
    written.push_back({SessionId{}, epoch.number(), home});
    RETURN_IF_ERROR(PutFreeing(kv, keys::LeftoverNote(written.back()), {}));
  }
  return {};
}

}  // namespace

VolumeSession::VolumeSession(const Context& ctx, OpenInodes& open, SessionOptions options)
    : ctx_(ctx),
      open_(open),
      options_(std::move(options)),
      since_(TimeFromNanos(ctx.clock.WallNanos())),
      others_(ctx, options_.period(), options_.dead_daemons) {
  CHECK(ctx.shared && ctx.epochs != nullptr);
}

Status VolumeSession::Begin() {
  RETURN_IF_ERROR(BeginSession());
  follow_all_ = false;
  return others_.Look(id_);
}

SavedSession VolumeSession::Save() {
  const auto epoch = ctx_.epochs->current();
  const MutexLock lock(mutex_);
  // If the next session could not be started, the locks are still those of the last one.
  SavedSession saved{written_.id,
                     former_,
                     renewals_,
                     since_,
                     written_.sent_at,
                     epoch ? epoch->number() : 0,
                     {claims_.begin(), claims_.end()},
                     follow_all_};
  std::erase(saved.former, saved.id);
  return saved;
}

Status VolumeSession::Resume(const SavedSession& saved) {
  id_ = saved.id;
  last_reader_id_ = id_.value();
  former_ = saved.former;
  renewals_ = saved.renewals;
  since_ = saved.since;
  last_inherited_epoch_ = saved.last_epoch;
  claims_ = {saved.claims.begin(), saved.claims.end()};
  follow_all_ = saved.follows_all;
  NoteWritten({id_, saved.renewed_ns});
  return BeginEpoch();
}

// Writable mounts take an inode number, which is below 2^62. A mount's ids only grow.
Result<SessionId> VolumeSession::NextId() {
  if (options_.reader_seed) {
    constexpr uint64_t kFirst = uint64_t{1} << 62;
    last_reader_id_ =
        last_reader_id_ != 0 ? last_reader_id_ + 1 : kFirst + *options_.reader_seed % (kFirst / 2);
    return SessionId{last_reader_id_};
  }
  ASSIGN_OR_RETURN(const Ino number, ctx_.inos.Next());
  return SessionId{number.value()};
}

SessionRecord VolumeSession::RecordOf(uint64_t renewals) const {
  return {.host = options_.host,
          .mountpoint = options_.mountpoint,
          .since = since_,
          .lease_ms = options_.lease.count(),
          .renewals = renewals,
          .lease_session = options_.lease_session,
          .daemon = options_.reader_seed ? 0 : options_.daemon,
          .knows_quotas = true};
}

Status VolumeSession::DeleteFormerSessions() {
  for (; !former_.empty(); former_.pop_back()) {
    RETURN_IF_ERROR(DeleteSession(ctx_.kv, former_.back()));
  }
  return {};
}

Status VolumeSession::BeginSession() {
  ASSIGN_OR_RETURN(const SessionId next, NextId());
  if (id_ != SessionId{}) former_.push_back(id_);
  id_ = next;
  renewals_ = 0;
  claims_.clear();
  follow_all_ = true;
  const int64_t sent_at = ctx_.clock.MonotonicNanos();
  if (Status put = PutFreeing(ctx_.kv, keys::Session(id_), EncodeSession(RecordOf(0))); !put) {
    id_ = {};
    return put;
  }
  NoteWritten({id_, sent_at});
  // Notes of the former session can be taken for those of a dead one: they are written anew.
  for (Waiting& waiting : waiting_) {
    if (waiting.epoch) waiting.settled = false;
  }
  return BeginEpoch();
}

Status VolumeSession::BeginEpoch() {
  if (options_.reader_seed) return {};
  const auto current = ctx_.epochs->current();
  if (current && current->session() == id_ && current->homes().empty()) return {};
  ASSIGN_OR_RETURN(const Ino number, ctx_.inos.Next());
  Waiting ended;
  ended.epoch = ctx_.epochs->Begin(id_, number.value());
  if (ended.epoch) waiting_.push_back(std::move(ended));
  return {};
}

Status VolumeSession::SettleEpochs() {
  for (Waiting& waiting : waiting_) {
    // An epoch that is not the current one gets no new holders.
    if (waiting.settled || waiting.epoch.use_count() > 1) continue;
    waiting.notes.clear();
    waiting.awaited.reset();
    for (const Ino home : waiting.epoch->homes()) {
      waiting.notes.push_back({id_, waiting.epoch->number(), home});
    }
    if (waiting.epoch->session() != id_) {
      for (const keys::Note& note : waiting.notes) {
        RETURN_IF_ERROR(PutFreeing(ctx_.kv, keys::LeftoverNote(note), {}));
      }
    }
    waiting.settled = true;
  }
  return {};
}

Result<uint64_t> VolumeSession::Renew() {
  if (id_ == SessionId{}) RETURN_IF_ERROR(BeginSession());
  RETURN_IF_ERROR(BeginEpoch());
  RETURN_IF_ERROR(SettleEpochs());
  // From here on the order matters. What was left before this scan is followed before the renewal
  // says so, and what is swept was left before the others were looked at.
  ASSIGN_OR_RETURN(const auto notes, LoadNotes(ctx_));
  RETURN_IF_ERROR(FollowOpen(notes));
  ASSIGN_OR_RETURN(const bool renewed, RenewRecord());
  if (!renewed) {
    LogWarn("session", "this mount's session expired after {} ms; starting a new session",
            options_.lease.count());
    RETURN_IF_ERROR(BeginSession());
    RETURN_IF_ERROR(SettleEpochs());
    RETURN_IF_ERROR(FollowOpen(notes));
  }
  // The open files are claimed again, unless a removal of a former session is still under way.
  const auto is_under_way = [this](const Waiting& each) {
    return !each.settled && each.epoch->session() != id_;
  };
  if (std::ranges::none_of(waiting_, is_under_way)) RETURN_IF_ERROR(DeleteFormerSessions());
  RETURN_IF_ERROR(others_.Look(id_));
  if (options_.reader_seed) return 0;
  Inherit(notes);
  options_.sweeping(true);
  Result<uint64_t> erased = SweepWaiting();
  options_.sweeping(false);
  return erased;
}

Result<bool> VolumeSession::RenewRecord() {
  Batch batch;
  batch.FreesSpace();
  batch.RequireExists(keys::Session(id_));
  batch.Put(keys::Session(id_), EncodeSession(RecordOf(renewals_ + 1)));
  const int64_t sent_at = ctx_.clock.MonotonicNanos();
  ASSIGN_OR_RETURN(const auto reply, batch.Commit(ctx_.kv));
  ++renewals_;
  if (reply.succeeded) NoteWritten({id_, sent_at});
  return reply.succeeded;
}

Status VolumeSession::KeepAlive() {
  Written last;
  {
    const MutexLock lock(mutex_);
    last = written_;
  }
  const int64_t age = ctx_.clock.MonotonicNanos() - last.sent_at;
  if (last.id == SessionId{} || age < options_.period().count() * 3 / 2) return {};
  const Bytes key = keys::Session(last.id);
  ASSIGN_OR_RETURN(const auto record, ctx_.kv.Get(key));
  if (!record) return {};  // Renew starts the next session
  Batch batch;
  batch.FreesSpace();
  batch.RequireVersion(key, record->version);
  batch.Put(key, record->value);
  const int64_t sent_at = ctx_.clock.MonotonicNanos();
  ASSIGN_OR_RETURN(const auto reply, batch.Commit(ctx_.kv));
  if (reply.succeeded) NoteWritten({last.id, sent_at});
  return {};
}

void VolumeSession::NoteWritten(Written written) {
  const MutexLock lock(mutex_);
  // Replies to Renew and KeepAlive can overtake each other. A mount's session ids only grow.
  if (std::pair(written.id, written.sent_at) < std::pair(written_.id, written_.sent_at)) return;
  written_ = written;
  options_.renewed(written.id, written.sent_at);
}

// --- what is open here ---------------------------------------------------------------------------

Status VolumeSession::FollowOpen(const std::vector<keys::Note>& notes) {
  const std::vector<InodeRef> open = open_.List();
  std::unordered_set<Ino> inos;
  for (const InodeRef& ref : open) inos.insert(ref.ino);
  std::erase_if(lost_, [&](Ino ino) { return !inos.contains(ino); });
  for (const InodeRef& ref : open) {
    // A temporary file that was linked has left the place of its claim.
    const auto claim = claims_.find(ref.ino);
    if (claim != claims_.end() && ref.place.own() && claim->second != ref.ino) inos.erase(ref.ino);
  }
  RETURN_IF_ERROR(DropClaims(inos));
  ASSIGN_OR_RETURN(const auto concerned, Concerned(open, notes));
  for (const InodeRef& ref : concerned) RETURN_IF_ERROR(Follow(ref));
  follow_all_ = false;
  return {};
}

Status VolumeSession::DropClaims(const std::unordered_set<Ino>& open) {
  for (auto claim = claims_.begin(); claim != claims_.end();) {
    if (open.contains(claim->first)) {
      ++claim;
      continue;
    }
    RETURN_IF_ERROR(ctx_.kv.Delete(keys::Claim(claim->second, {claim->first, id_})));
    claim = claims_.erase(claim);
  }
  return {};
}

Result<std::vector<InodeRef>> VolumeSession::Concerned(const std::vector<InodeRef>& open,
                                                       const std::vector<keys::Note>& notes) const {
  if (follow_all_) return open;
  std::unordered_set<Ino> homes;
  for (const keys::Note& note : notes) homes.insert(note.home);
  std::vector<InodeRef> concerned;
  std::vector<InodeRef> asked;  // something has left their directory
  std::vector<Bytes> wanted;
  for (const InodeRef& ref : open) {
    if (claims_.contains(ref.ino) || lost_.contains(ref.ino)) continue;
    if (homes.contains(ref.ino)) {
      concerned.push_back(ref);
    } else if (!ref.place.own() && homes.contains(ref.place.parent)) {
      asked.push_back(ref);
      wanted.push_back(keys::Leftover(ref.place.parent, ref.ino));
    }
  }
  for (size_t begin = 0; begin < wanted.size(); begin += state::kMultiGetKeysMax) {
    const size_t count = std::min(state::kMultiGetKeysMax, wanted.size() - begin);
    ASSIGN_OR_RETURN(const auto records, ctx_.kv.MultiGet(std::span(wanted).subspan(begin, count)));
    for (size_t i = 0; i < count; ++i) {
      if (records[i]) concerned.push_back(asked[begin + i]);
    }
  }
  return concerned;
}

Status VolumeSession::Follow(const InodeRef& ref) {
  const Result<Stored> found = LoadByRef(ctx_, ref);
  if (!found) {
    // What cannot be read must not keep the others.
    if (found.error().code == ErrorCode::kCorrupt) return {};
    if (found.error().code != ErrorCode::kStale) return Fail(found.error());
    Lose(ref);
    return {};
  }
  if (found->place != ref.place) open_.Moved(ref, found->place);
  if (found->header || found->inode.nlink > 0) return {};
  return Claim(ref, *found);
}

Status VolumeSession::Claim(const InodeRef& ref, const Stored& orphan) {
  Batch batch;
  batch.FreesSpace();
  batch.RequireExists(RecordKey(ctx_, orphan));
  batch.Put(keys::Claim(orphan.home(), {ref.ino, id_}), {});
  ASSIGN_OR_RETURN(const auto reply, batch.Commit(ctx_.kv));
  if (reply.succeeded) {
    claims_[ref.ino] = orphan.home();
    if (orphan.inode.is_uncharged && !options_.reader_seed) {
      ChargeOrphanIfOpen(ctx_, orphan.node().ref(), /*is_open=*/true);
    }
    return {};
  }
  // It was swept, or it is a temporary file that has just been linked.
  const Result<Stored> linked = LoadByRef(ctx_, orphan.node().ref());
  if (linked) return {};
  if (linked.error().code != ErrorCode::kStale) return Fail(linked.error());
  Lose(ref);
  return {};
}

void VolumeSession::Lose(const InodeRef& ref) {
  if (lost_.insert(ref.ino).second) open_.Lost(ref);
}

// --- what was left -------------------------------------------------------------------------------

void VolumeSession::Inherit(const std::vector<keys::Note>& notes) {
  const auto inherited = [](const Waiting& waiting) { return !waiting.epoch; };
  if (std::ranges::any_of(waiting_, inherited)) return;
  Waiting dead;
  dead.settled = true;
  for (const keys::Note& note : notes) {
    const bool is_own = note.session == id_ && note.epoch > last_inherited_epoch_;
    if (is_own || others_.contains(note.session)) continue;
    dead.notes.push_back(note);
  }
  if (!dead.notes.empty()) waiting_.push_back(std::move(dead));
}

Result<uint64_t> VolumeSession::SweepWaiting() {
  const int64_t deadline = ctx_.clock.MonotonicNanos() + options_.period().count() / 2;
  uint64_t erased = 0;
  behind_ = false;
  for (Waiting& waiting : waiting_) {
    if (!waiting.settled) continue;
    if (!waiting.awaited) {
      waiting.awaited = others_.renewals();
    } else {
      others_.TakeOffPassed(*waiting.awaited);
    }
    if (!waiting.awaited->empty()) continue;
    std::vector<keys::Note> later;
    const Result<uint64_t> orphans = Sweep(waiting.notes, deadline, later);
    const bool through = waiting.notes.empty();
    behind_ = behind_ || !through;
    if (waiting.epoch && through) ctx_.epochs->Swept(*waiting.epoch);
    // What sessions that are over have left is found again.
    if (waiting.epoch) waiting.notes.insert(waiting.notes.end(), later.begin(), later.end());
    if (!orphans) return Fail(orphans.error());
    erased += *orphans;
  }
  std::erase_if(waiting_, [](const Waiting& each) { return each.settled && each.notes.empty(); });
  return erased;
}

Result<uint64_t> VolumeSession::Sweep(std::vector<keys::Note>& notes, int64_t deadline,
                                      std::vector<keys::Note>& later) {
  constexpr size_t kNotesAtOnce = 256;
  uint64_t erased = 0;
  while (!notes.empty() && ctx_.clock.MonotonicNanos() < deadline) {
    const size_t rest = notes.size() - std::min(notes.size(), kNotesAtOnce);
    const std::vector<keys::Note> some(notes.begin() + static_cast<ptrdiff_t>(rest), notes.end());
    ASSIGN_OR_RETURN(const Swept swept, SweepNotes(ctx_, some, Claims::kRespect));
    erased += swept.orphans;
    later.insert(later.end(), swept.later.begin(), swept.later.end());
    notes.resize(rest);
  }
  return erased;
}

Status VolumeSession::End() {
  // With a former session but no id, that one has expired and the next could not be started.
  if (id_ == SessionId{} && former_.empty()) return {};
  RETURN_IF_ERROR(DropClaims({}));
  // This session may have expired unnoticed, so the look includes it.
  RETURN_IF_ERROR(ctx_.kv.Delete(keys::ExpiredSession(id_)));
  ASSIGN_OR_RETURN(auto notes, LoadNotes(ctx_));
  RETURN_IF_ERROR(others_.Look(SessionId{}));
  const bool is_live = others_.contains(id_);
  const auto rewrite = [&](const std::shared_ptr<Epoch>& epoch, bool is_settled) {
    const bool is_noted = !epoch || (is_live && (is_settled || epoch->session() == id_));
    return is_noted ? Status{} : RewriteNotes(ctx_.kv, *epoch, notes);
  };
  RETURN_IF_ERROR(rewrite(ctx_.epochs->current(), false));
  for (const Waiting& waiting : waiting_) RETURN_IF_ERROR(rewrite(waiting.epoch, waiting.settled));
  RETURN_IF_ERROR(DeleteFormerSessions());
  // Another mount, or the next one, inherits what is not swept here.
  Status swept;
  if (others_.size() == (is_live ? 1 : 0) && !options_.reader_seed) {
    if (auto all = SweepNotes(ctx_, notes, Claims::kRespect); !all) swept = Fail(all.error());
  }
  RETURN_IF_ERROR(DeleteSession(ctx_.kv, std::exchange(id_, {})));
  return swept;
}

}  // namespace metaring::fusefs
