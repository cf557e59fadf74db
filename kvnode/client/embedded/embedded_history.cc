// SPDX-License-Identifier: Apache-2.0
//
// History and TTLs in an embedded store.
#include <algorithm>
#include <utility>

#include "kvnode/base/logging.h"
#include "kvnode/client/embedded/embedded_kv.h"
#include "kvnode/state/history_read.h"

namespace metaring::client {
namespace {

constexpr int64_t kRetryAfterDamageMillis = 10'000;

}  // namespace

Status EmbeddedCore::Extend() {
  if (is_extended) return {};
  const MutexLock lock(extend_mutex);
  if (!is_extended && extend_directory) RETURN_IF_ERROR(extend_directory());
  is_extended = true;
  return {};
}

state::WriteTerms EmbeddedKv::Terms() const {
  if (!core_.is_extended) return {};
  return {std::max<int64_t>(core_.clock.WallNanos() / 1'000'000, 1), {}};
}

Result<state::WriteTerms> EmbeddedKv::TermsOfReads(const store::View& view) const {
  ASSIGN_OR_RETURN(const state::Retention retention, state::ReadRetention(view, scope_));
  return state::WriteTerms{Terms().now_ms, retention.policy};
}

void EmbeddedKv::SetTtl(Record& record) const {
  if (record.expires_at_ms == 0) return;
  record.ttl_ms = std::max<int64_t>(record.expires_at_ms - Terms().now_ms, 1);
}

Status EmbeddedKv::CatchUp() {
  if (!core_.is_extended || is_restored_) return {};
  const state::WriteTerms terms = Terms();
  for (;;) {
    EmbeddedCore::NextTimer seen;
    {
      const MutexLock lock(core_.timers_mutex);
      seen = core_.next_timers[scope_.keyspace];
    }
    if (seen.due_ms > terms.now_ms) return {};
    state::DueWork work;
    {
      ASSIGN_OR_RETURN(const auto view, core_.store.NewView());
      ASSIGN_OR_RETURN(work, state::FindDueWork(*view, scope_, terms));
    }
    Result<TransactReply> done;
    if (work.expire) done = Commit(*work.expire, log::SpaceUse::kReserve);
    if (work.trim && done) done = Commit(*work.trim, log::SpaceUse::kReserve);
    if (!done) {
      // A damaged history must not make the other keys unreadable.
      if (done.error().code != ErrorCode::kCorrupt) return Fail(std::move(done).error());
      LogWarn("embedded", "cannot expire keys or trim history: {}", done.error().message);
      work.next_ms = terms.now_ms + kRetryAfterDamageMillis;
    } else if (work.expire || work.trim) {
      continue;
    }
    const MutexLock lock(core_.timers_mutex);
    EmbeddedCore::NextTimer& next = core_.next_timers[scope_.keyspace];
    if (next.changes == seen.changes) next.due_ms = work.next_ms == 0 ? INT64_MAX : work.next_ms;
    return {};
  }
}

Status EmbeddedKv::AdoptPolicy(const HistoryPolicy& policy) {
  {
    ASSIGN_OR_RETURN(const auto view, core_.store.NewView());
    ASSIGN_OR_RETURN(const state::Retention retention, state::ReadRetention(*view, scope_));
    if (policy.epoch <= retention.policy.epoch) return {};
  }
  RETURN_IF_ERROR(core_.Extend());
  RETURN_IF_ERROR(Commit(state::Trim{{Terms().now_ms, policy}}, log::SpaceUse::kReserve));
  return CatchUp();
}

Result<uint64_t> EmbeddedKv::PutExpiring(ByteView key, state::Encoded&& value, int64_t ttl_ms) {
  RETURN_IF_ERROR(state::ValidateTtl(ttl_ms));
  RETURN_IF_ERROR(core_.Extend());
  return Store(key, std::move(value), std::nullopt, ttl_ms);
}

Result<HistoryPage> EmbeddedKv::History(const HistoryRequest& request) {
  RETURN_IF_ERROR(state::Validate(request));
  RETURN_IF_ERROR(CatchUp());
  const uint64_t applied = core_.store.applied();
  ASSIGN_OR_RETURN(const auto view, core_.store.NewView());
  ASSIGN_OR_RETURN(const state::WriteTerms terms, TermsOfReads(*view));
  return state::ReadHistory(*view, scope_, request, terms, applied);
}

Result<state::ExportPage> EmbeddedKv::ExportVersions(const state::ExportRequest& request) {
  ASSIGN_OR_RETURN(const auto view, core_.store.NewView());
  ASSIGN_OR_RETURN(const state::WriteTerms terms, TermsOfReads(*view));
  return state::ExportVersions(*view, scope_, request, terms);
}

Status EmbeddedKv::ImportVersions(std::vector<KeyVersion>&& versions) {
  RETURN_IF_ERROR(state::ValidateImport(versions));
  if (!is_restored_) {
    return Fail(ErrorCode::kReadOnly,
                "the keyspace is not being restored, so its history cannot be written");
  }
  RETURN_IF_ERROR(core_.Extend());
  state::Restore restore{Terms(), std::move(versions), std::nullopt};
  KeyVersion& first = restore.versions.front();
  if (restore.versions.size() == 1 && first.value.size() > state::kStagedValueBytesMin) {
    ASSIGN_OR_RETURN(restore.staged, Upload(std::exchange(first.value, {})));
  }
  RETURN_IF_ERROR(Commit(restore, log::SpaceUse::kNormal));
  return {};
}

}  // namespace metaring::client
