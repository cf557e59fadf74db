// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/metaring/watch.h"

#include <algorithm>
#include <atomic>
#include <utility>

#include "kvnode/client/metaring/cores.h"
#include "kvnode/client/remote/remote_watch.h"
#include "kvnode/watch/events.h"

namespace metaring {

class Watcher::Core {
 public:
  Core(std::shared_ptr<KeyspaceCore> owner, watch::EventStream events)
      : keyspace(std::move(owner)), stream(std::move(events)) {}

  const std::shared_ptr<KeyspaceCore> keyspace;  // keeps the client open
  watch::EventStream stream;
  std::atomic<bool> cancelled{false};
};

namespace {

constexpr std::chrono::hours kWatchWaitMax{24 * 365};

Status CheckMayWait(KeyspaceCore& keyspace) {
  RETURN_IF_ERROR(keyspace.CheckProcess());
  if (!keyspace.kv().cluster().nodes().OnOwnThread()) return {};
  return Fail(ErrorCode::kUnsupported, "watching from a client callback would deadlock");
}

WatchEvent PublicEventOf(watch::Change&& change) {
  WatchEvent event;
  event.type = static_cast<WatchEvent::Type>(change.type);
  event.key = std::move(change.key);
  event.version = change.version;
  if (change.value) event.value = std::move(change.value->value);
  event.previous_version = change.previous_version;
  if (change.previous_value) event.previous_value = std::move(change.previous_value->value);
  return event;
}

}  // namespace

Watcher::Watcher(std::unique_ptr<Core> core) : core_(OwnedByThisProcess(std::move(core))) {}
Watcher::~Watcher() = default;
Watcher::Watcher(Watcher&&) noexcept = default;
Watcher& Watcher::operator=(Watcher&&) noexcept = default;

Result<std::optional<WatchEvent>> Watcher::Next(std::chrono::milliseconds wait) {
  RETURN_IF_ERROR(CheckMayWait(*core_->keyspace));
  if (core_->cancelled) return Fail(ErrorCode::kCancelled, "the watch was cancelled");
  watch::EventStream& stream = core_->stream;
  auto left = std::clamp<std::chrono::milliseconds>(wait, {}, kWatchWaitMax);
  const auto end = std::chrono::steady_clock::now() + left;
  do {
    RETURN_IF_ERROR(stream.Fill(left));
    left = std::chrono::ceil<std::chrono::milliseconds>(end - std::chrono::steady_clock::now());
  } while (stream.Peek() == nullptr && left.count() > 0);
  if (stream.Peek() == nullptr) return std::nullopt;
  ASSIGN_OR_RETURN(watch::Change event, stream.TakeDecoded());
  return PublicEventOf(std::move(event));
}

std::string Watcher::Cursor() const {
  return watch::FormatCursor(core_->stream.cursor());
}

void Watcher::Cancel() {
  core_->cancelled = true;
  if (core_->keyspace->CheckProcess()) core_->stream.Cancel();
}

Result<Watcher> Keyspace::Watch(const WatchOptions& options) {
  RETURN_IF_ERROR(CheckMayWait(*core_));
  if (core_->kv().checkpoint())
    return Fail(ErrorCode::kUnsupported, "a snapshot cannot be watched");
  watch::Filter filter;
  filter.prefixes = {options.prefix};
  if (options.keys_only) filter.value_bytes_max = -1;
  filter.previous_values = options.previous_values;
  const watch::OpenWatcher open = client::WatchersOf(core_->kv().cluster(), core_->info());
  ASSIGN_OR_RETURN(watch::EventStream stream,
                   watch::EventStream::Open(open, std::move(filter), options.cursor));
  return Watcher(std::make_unique<Watcher::Core>(core_, std::move(stream)));
}

}  // namespace metaring
