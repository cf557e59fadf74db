// SPDX-License-Identifier: Apache-2.0
//
// Erasing what was left beside directories, directory by directory, many files in one transaction.
#include <algorithm>
#include <map>
#include <set>
#include <unordered_set>
#include <utility>

#include "fusefs/meta/codec.h"
#include "fusefs/meta/scan_place.h"
#include "fusefs/ops/leftovers.h"
#include "fusefs/ops/removal.h"
#include "fusefs/ops/sessions.h"
#include "kvnode/base/logging.h"

namespace metaring::fusefs {
namespace {

using EpochNumbers = std::unordered_set<uint64_t>;

// The epochs of the sessions that have expired and may return (sessions.h). A mount's next session
// continues its epochs, so the notes of several sessions can name one.
Result<EpochNumbers> EpochsOfExpired(const Context& ctx) {
  std::set<SessionId> expired;
  const auto add = [&](const client::ScanItem& item) {
    if (const auto session = keys::ParseExpiredSession(item.key)) expired.insert(*session);
    return Status{};
  };
  RETURN_IF_ERROR(ScanPlace(ctx.kv, keys::ExpiredSessionPrefix(), ScanFor::kKeys, add));
  EpochNumbers epochs;
  if (expired.empty()) return epochs;
  ASSIGN_OR_RETURN(const std::vector<keys::Note> notes, LoadNotes(ctx));
  for (const keys::Note& note : notes) {
    if (expired.contains(note.session)) epochs.insert(note.epoch);
  }
  return epochs;
}

// What was left beside one directory, or is left of one inode with a place of its own.
class HomeSweep {
 public:
  // Files that were open stay if they are of an `expired` epoch, whose mount cannot claim them.
  HomeSweep(const Context& ctx, Ino home, EpochNumbers epochs, const EpochNumbers& expired,
            Claims claims, Counting counting)
      : ctx_(ctx),
        home_(home),
        epochs_(std::move(epochs)),
        expired_(expired),
        claims_(claims),
        counting_(counting) {}

  // False when something must stay for now.
  Result<bool> Run() {
    // Claims are rare: they are looked at when there are any.
    RETURN_IF_ERROR(Pass());
    if (done_) return true;
    done_ = true;
    RETURN_IF_ERROR(LoadClaims());
    RETURN_IF_ERROR(Pass());
    return done_;
  }

  uint64_t orphans() const { return orphans_; }

 private:
  Status Pass() {
    bool is_directory = false;
    const auto take = [&](client::ScanItem& item) {
      is_directory = true;
      return Take(item);
    };
    RETURN_IF_ERROR(ScanPlace(ctx_.kv, keys::LeftoverPrefix(home_), ScanFor::kRecords, take));
    RETURN_IF_ERROR(Commit({home_, ""}));
    if (is_directory) return {};
    ASSIGN_OR_RETURN(const auto own, LoadOrphan(ctx_, home_, home_));
    if (!own) return {};
    // The record of such a file does not say whether it was open.
    const auto is_expired = [this](uint64_t epoch) { return expired_.contains(epoch); };
    RETURN_IF_ERROR(Erase(*own, std::ranges::any_of(epochs_, is_expired)));
    return Commit({});
  }

  // Reads which orphans are open, and deletes the claims of sessions that have ended.
  Status LoadClaims() {
    claims_known_ = true;
    std::vector<keys::OpenedBy> found;
    const auto add = [&](const client::ScanItem& item) {
      if (const auto claim = keys::ParseClaim(home_, item.key)) found.push_back(*claim);
      return Status{};
    };
    RETURN_IF_ERROR(ScanPlace(ctx_.kv, keys::ClaimPrefix(home_), ScanFor::kKeys, add));
    std::map<SessionId, bool> alive;
    for (const keys::OpenedBy& claim : found) {
      const auto [known, fresh] = alive.try_emplace(claim.session);
      if (fresh && claims_ == Claims::kRespect) {
        // An expired session may be this mount's own, if it was paused just before this sweep.
        ASSIGN_OR_RETURN(known->second, HasSessionRecord(ctx_.kv, claim.session));
      }
      if (known->second) {
        claimed_.insert(claim.ino);
      } else {
        RETURN_IF_ERROR(ctx_.kv.Delete(keys::Claim(home_, claim)));
      }
    }
    return {};
  }

  Status Take(client::ScanItem& item) {
    Result<LeftoverRecord> record = DecodeLeftover(item.record.value);
    if (!record) {
      // It is for fusefs check to mend, and must not keep the others.
      LogWarn("fusefs", "directory {}: cannot clean up after a removed or renamed file: {}",
              home_.value(), record.error().message);
      return {};
    }
    if (!epochs_.contains(record->epoch)) return {};
    if (record->inode) {
      const bool may_be_open = record->was_open && expired_.contains(record->epoch);
      return Erase(OrphanOf(home_, {*std::move(record), item.record.version}), may_be_open);
    }
    RETURN_IF_ERROR(MakeRoom());
    batch_.RequireVersion(item.key, item.record.version);
    batch_.Delete(std::move(item.key));
    return {};
  }

  Status Erase(const Stored& orphan, bool may_be_open) {
    const Inode& inode = orphan.inode;
    if (may_be_open || claimed_.contains(inode.ino)) {
      done_ = false;
      return {};
    }
    RETURN_IF_ERROR(MakeRoom());
    if (claims_known_) {
      batch_.RequireEmpty(keys::ClaimPrefix(home_, inode.ino));
    } else if (usage_ == Usage{}) {
      batch_.RequireEmpty(keys::ClaimPrefix(home_));
    }
    RETURN_IF_ERROR(EraseOrphan(ctx_, batch_, orphan));
    usage_ += {-1, -inode.bytes_allocated};
    if (!inode.small_content) ++places_;  // its blocks'
    return {};
  }

  // For one more.
  Status MakeRoom() {
    constexpr size_t kPlacesOfAll = 2;  // the home and the volume's
    if (batch_.items() < kBatchItemsMax && places_ + kPlacesOfAll < kBatchPlacesMax) return {};
    return Commit({home_, ""});
  }

  Status Commit(const Place& counted_at) {
    if (batch_.items() == 0) return {};
    Batch batch = std::exchange(batch_, {});
    const Usage usage = std::exchange(usage_, {});
    places_ = 0;
    batch.FreesSpace();
    batch.Count(counting_, counted_at, usage);
    ASSIGN_OR_RETURN(const auto reply, fusefs::Commit(ctx_, batch));
    if (reply.succeeded) {
      orphans_ += static_cast<uint64_t>(-usage.inodes);
    } else {
      done_ = false;
    }
    return {};
  }

  const Context& ctx_;
  const Ino home_;
  const EpochNumbers epochs_;
  const EpochNumbers& expired_;
  const Claims claims_;
  const Counting counting_;
  bool claims_known_ = false;  // in the second pass
  std::set<Ino> claimed_;
  Batch batch_;
  Usage usage_;        // what the batch changes
  size_t places_ = 0;  // of blocks that it deletes
  bool done_ = true;
  uint64_t orphans_ = 0;
};

// Only its notes lead to a removed directory, so its counts must reach the volume before they go.
Status SettleHomes(const Context& ctx, const std::vector<keys::Note>& notes) {
  const auto is_counted = [&](const keys::Note& note) { return ctx.usage.HasCounted(note.home); };
  if (std::ranges::any_of(notes, is_counted)) RETURN_IF_ERROR(ctx.usage.Settle(ctx.kv));
  // A client that has crashed may have counted there, or another thread may still be settling.
  UsageLedger homes;
  for (const keys::Note& note : notes) homes.Note(note.home, {});
  return homes.Settle(ctx.kv);
}

Status DeleteNotes(const Context& ctx, const std::vector<keys::Note>& notes) {
  for (size_t begin = 0; begin < notes.size(); begin += kBatchItemsMax) {
    const size_t end = std::min(notes.size(), begin + kBatchItemsMax);
    Batch batch;
    for (size_t i = begin; i < end; ++i) batch.Delete(keys::LeftoverNote(notes[i]));
    RETURN_IF_ERROR(batch.Commit(ctx.kv));
  }
  return {};
}

}  // namespace

Result<Swept> SweepNotes(const Context& ctx, const std::vector<keys::Note>& notes, Claims claims) {
  std::map<Ino, std::vector<keys::Note>> homes;
  for (const keys::Note& note : notes) homes[note.home].push_back(note);
  EpochNumbers expired;
  if (claims == Claims::kRespect && !notes.empty()) {
    ASSIGN_OR_RETURN(expired, EpochsOfExpired(ctx));
  }
  // A client without a session sweeps after each removal, which should take no further transaction.
  const bool is_one_removal = ctx.epochs == nullptr && homes.size() == 1;
  const Counting counting = is_one_removal ? Counting::kInVolume : ctx.usage.counting();
  Swept swept;
  std::vector<keys::Note> over;
  for (const auto& [home, of_home] : homes) {
    EpochNumbers epochs;
    for (const keys::Note& note : of_home) epochs.insert(note.epoch);
    HomeSweep sweep(ctx, home, std::move(epochs), expired, claims, counting);
    // A full store refuses to erase what a snapshot holds, but other directories may free space.
    const Result<bool> done = sweep.Run();
    if (!done && done.error().code != ErrorCode::kNoSpace) return Fail(done.error());
    swept.orphans += sweep.orphans();
    std::vector<keys::Note>& to = done.value_or(false) ? over : swept.later;
    to.insert(to.end(), of_home.begin(), of_home.end());
  }
  const bool settles_later = is_one_removal && ctx.usage.HasCounted(notes.front().home);
  const Status settled = settles_later ? Status() : SettleHomes(ctx, notes);
  if (!settled && settled.error().code == ErrorCode::kNoSpace) {
    swept.later = notes;
    return swept;
  }
  // A corrupt counter is for fusefs check to repair, and must not stop the sweeps.
  if (!settled && settled.error().code != ErrorCode::kCorrupt) return Fail(settled.error());
  RETURN_IF_ERROR(DeleteNotes(ctx, over));
  return swept;
}

}  // namespace metaring::fusefs
