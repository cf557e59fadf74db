// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/watch_replayer.h"

#include <fmt/format.h>

#include <chrono>
#include <memory>

#include "tests/sim/sim_poll_link.h"

namespace metaring::sim {
namespace {

constexpr uint64_t kResumesOneIn = 40;  // of the events
constexpr uint64_t kPausesOneIn = 3;    // of the resumes
constexpr uint64_t kPauseLeasesMax = 20;

}  // namespace

Result<KeyspaceCopy> ScanCopy(SimKv& kv, const Bytes& prefix) {
  state::ScanRequest request;
  request.begin = prefix;
  ASSIGN_OR_RETURN(const state::ScanPage page, kv.Scan(request, strong::ReadMode::kLease));
  KeyspaceCopy copy;
  for (const state::ScanItem& item : page.items) {
    copy[item.key] = {item.record.version, item.record.value};
  }
  return copy;
}

WatchReplayer::WatchReplayer(SimKeyspace& keyspace, Invariants& invariants, NodeId address,
                             Bytes prefix, bool may_be_trimmed, uint64_t seed)
    : keyspace_(keyspace),
      invariants_(invariants),
      address_(address),
      prefix_(std::move(prefix)),
      may_be_trimmed_(may_be_trimmed),
      random_(seed),
      kv_(keyspace, address, random_.Next()) {}

Status WatchReplayer::Open() {
  const std::chrono::milliseconds lease(keyspace_.parts().lease_ns / 1'000'000);
  watch::PollingOptions options;
  options.slots = keyspace_.parts().slots;
  options.id = random_.Next() | 1;
  options.patience = 10 * lease;
  options.poll_wait = 4 * lease;
  options.batch_bytes = size_t{64} << random_.Below(10);
  const auto open = [&](const watch::Filter& filter, std::optional<watch::Cursor> cursor) {
    auto link = std::make_unique<SimPollLink>(keyspace_, address_, random_.Next());
    return watch::OpenPollingWatcher(std::move(link), options, filter, std::move(cursor));
  };
  const watch::Filter filter{.prefixes = {prefix_}, .previous_values = true};
  ASSIGN_OR_RETURN(watch::EventStream stream, watch::EventStream::Open(open, filter, cursor_));
  if (cursor_.empty()) {
    ASSIGN_OR_RETURN(copy_, ScanCopy(kv_, prefix_));
    last_events_.clear();
    cursor_ = watch::FormatCursor(stream.cursor());
  }
  stream_.emplace(std::move(stream));
  return {};
}

void WatchReplayer::Apply(const watch::Change& event) {
  ++events_;
  const auto held = copy_.find(event.key);
  const auto last = last_events_.find(event.key);
  const bool is_first = last == last_events_.end();
  // The first events after a scan may be older than what it found.
  if (!is_first || (held != copy_.end() && event.version > held->second.first)) {
    const uint64_t version = held == copy_.end() ? 0 : held->second.first;
    const bool follows =
        event.previous_version == version && (is_first || event.version > last->second.version) &&
        (version == 0 ||
         (event.previous_value && event.previous_value->value == held->second.second));
    if (!follows) {
      invariants_.Fail(fmt::format("a watch has {} at version {}, and then gets {} that follows {}",
                                   event.key, version, event.version, event.previous_version));
    }
  }
  if (!event.key.starts_with(prefix_)) invariants_.Fail("a watch gets " + event.key);
  last_events_.insert_or_assign(event.key, event);
  if (event.type == watch::ChangeType::kPut) {
    copy_[event.key] = {event.version, event.value.value_or(state::Encoded()).value};
  } else {
    copy_.erase(event.key);
  }
}

Status WatchReplayer::Follow() {
  const int64_t lease_ns = keyspace_.parts().lease_ns;
  RETURN_IF_ERROR(stream_->Fill(std::chrono::milliseconds(lease_ns / 1'000'000)));
  while (stream_->Peek() != nullptr) {
    Apply(stream_->Take());
    if (hurries_ || !random_.OneIn(kResumesOneIn)) continue;
    cursor_ = watch::FormatCursor(stream_->cursor());
    stream_.reset();
    const auto leases = static_cast<int64_t>(random_.Below(kPauseLeasesMax));
    if (random_.OneIn(kPausesOneIn)) fiber::SleepFor(std::chrono::nanoseconds(leases * lease_ns));
    break;
  }
  return {};
}

// A forced recovery rejects all older cursors, and the client has to scan again.
bool WatchReplayer::IsFromBeforeRecovery() const {
  const cluster::CurrentMap* const newest = keyspace_.parts().map;
  const Result<watch::Cursor> cursor = watch::ParseCursor(cursor_);
  return newest != nullptr && cursor &&
         std::cmp_less(cursor->origin.recovery, newest->Get()->map().recovery_epoch);
}

void WatchReplayer::Run() {
  while (!stopped_) {
    const bool was_open = stream_.has_value();
    const Status done = was_open ? Follow() : Open();
    if (done) continue;
    if (done.error().code == ErrorCode::kTrimmed && (may_be_trimmed_ || IsFromBeforeRecovery())) {
      stream_.reset();
      cursor_.clear();
    } else if (was_open && done.error().code != ErrorCode::kUnavailable) {
      invariants_.Fail("a watch ends: " + done.error().message);
      break;
    }
    fiber::SleepFor(std::chrono::milliseconds(1));
  }
  stream_.reset();
}

std::string WatchReplayer::DifferenceTo(const KeyspaceCopy& all) const {
  size_t watched = 0;
  for (const auto& [key, record] : all) {
    if (!key.starts_with(prefix_)) continue;
    ++watched;
    const auto held = copy_.find(key);
    if (held != copy_.end() && held->second == record) continue;
    return fmt::format("{} is at version {}, and a watch has left it at {}", key, record.first,
                       held == copy_.end() ? 0 : held->second.first);
  }
  return watched == copy_.size() ? "" : "a watch has left a key that was deleted";
}

}  // namespace metaring::sim
