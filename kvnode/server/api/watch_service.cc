// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/api/watch_service.h"

#include <fmt/format.h>

#include <Watches.tcc>
#include <algorithm>
#include <chrono>
#include <kv_types.tcc>
#include <watch_types.tcc>

#include "kvnode/client/remote/remote_cluster.h"
#include "kvnode/client/remote/remote_watch.h"
#include "kvnode/client/wire/wire_watch.h"
#include "kvnode/placement/cluster_version.h"
#include "kvnode/server/config/config.h"
#include "kvnode/server/member/membership.h"
#include "kvnode/server/replicated/watch_poll.h"
#include "kvnode/watch/events.h"

namespace metaring::server {
namespace {

constexpr size_t kWatchRelaysMax = 512;
constexpr int32_t kWatchLimitDefault = 1000;
constexpr int32_t kWatchLimitMax = 10'000;
constexpr int32_t kWatchWaitDefaultMs = 20'000;
constexpr size_t kTypicalEventBytes = 256;
// A relay whose cursor has passed changes that do not match returns it after this time.
constexpr std::chrono::milliseconds kRelayProgressTime{1'000};
// For a slot that it cannot reach. Its client then tries another node, which may not be cut off.
constexpr std::chrono::milliseconds kRelayPatience{3'000};

std::chrono::milliseconds MillisUntil(std::chrono::steady_clock::time_point end) {
  const auto left = end - std::chrono::steady_clock::now();
  return std::max(std::chrono::ceil<std::chrono::milliseconds>(left), {});
}

// Leaves time to send the reply.
std::chrono::milliseconds WaitWithin(const Exchange& exchange, std::chrono::milliseconds wait) {
  return std::min(wait, MillisUntil(exchange.call.deadline()) * 3 / 4);
}

size_t PayloadBytesOf(const watch::Change& change) {
  return change.key.size() + (change.value ? change.value->value.size() : 0) +
         (change.previous_value ? change.previous_value->value.size() : 0);
}

wire::WatchReply TakeWatchPage(watch::EventStream& stream, size_t limit, bool event_cursors) {
  wire::WatchReply reply;
  size_t bytes = 0;
  while (reply.events.size() < limit && stream.Peek() != nullptr) {
    bytes += PayloadBytesOf(*stream.Peek());
    if (bytes > watch::kPageBytesMax && !reply.events.empty()) break;
    wire::WatchEvent& sent = reply.events.emplace_back(client::ToWire(stream.Take()));
    if (event_cursors) sent.__set_cursor(watch::FormatCursor(stream.cursor()));
    bytes += sent.cursor.size();
  }
  reply.__isset.events = true;
  reply.__set_cursor(watch::FormatCursor(stream.cursor()));
  return reply;
}

}  // namespace

WatchService::WatchService(const Config& config, Membership& membership, const Grants& grants)
    : membership_(membership),
      grants_(grants),
      polls_max_(std::max<size_t>(static_cast<size_t>(config.requests_max) / 4, 1)),
      client_(config, membership) {}

void WatchService::Close() {
  closed_ = true;
  if (Member* const member = membership_.Get()) member->replicated().change_lists.watched().Close();
  client_.Close();
}

size_t WatchService::RelaysMax() const {
  return std::clamp<size_t>(polls_max_ / 4, 1, kWatchRelaysMax);
}

void WatchService::CountFailure(const Error& error) {
  if (error.code == ErrorCode::kTrimmed) ++trimmed_;
  if (error.code == ErrorCode::kBusy) ++refused_;
}

void WatchService::AddMetrics(metrics::Families& families) const {
  families.Gauge("metaring_watch_polls", "Polls of key and directory watches waiting on this node.")
      .Add(static_cast<double>(fibers_.live()));
  families.Gauge("metaring_watch_polls_limit", "Polls of watches that may wait on this node.")
      .Add(static_cast<double>(polls_max_));
  families
      .Counter("metaring_watch_changes_total",
               "Changes of keys that this node has sent to watchers as the leader of their slots.")
      .Add(static_cast<double>(changes_sent_));
  families
      .Counter("metaring_watch_trimmed_total",
               "Polls of watches that failed because the changes after the cursor are not known.")
      .Add(static_cast<double>(trimmed_));
  families
      .Counter("metaring_watch_refused_total",
               "Polls of watches rejected with BUSY because too many were waiting.")
      .Add(static_cast<double>(refused_));
}

Status WatchService::CheckStillGranted(const Exchange& exchange) const {
  const rpc::Identity& peer = exchange.call.peer();
  const std::string& name = exchange.keyspace->info().name;
  if (peer.role != rpc::Role::kClient ||
      IsAllowed(RowOf(exchange.rpc), peer.role, grants_.Of(peer.name, name))) {
    return {};
  }
  return Fail(
      ErrorCode::kPermissionDenied,
      fmt::format(R"(client "{}" no longer has a grant in keyspace "{}")", peer.name, name));
}

Result<watch::OpenWatcher> WatchService::WatchersOf(const client::KeyspaceInfo& keyspace,
                                                    size_t batch_bytes) {
  ASSIGN_OR_RETURN(const Member* const member, membership_.Need());
  const auto view = member->map().Get();
  RETURN_IF_ERROR(
      placement::RequireClusterVersion(view->map(), placement::kClusterVersion2, "a watch"));
  ASSIGN_OR_RETURN(client::RemoteCluster* const remote, client_.Remote());
  remote->SetDeadline(kRelayPatience);
  return client::WatchersOf(*remote, keyspace, batch_bytes);
}

Result<wire::WatchSlotsReply> WatchService::PollSlots(const Exchange& exchange,
                                                      wire::WatchSlotsRequest& request) {
  ASSIGN_OR_RETURN(Member* const member, membership_.Need());
  const uint32_t ring_size = member->map().Get()->ring().ring_size();
  ASSIGN_OR_RETURN(watch::PollRequest poll, client::FromWire(std::move(request), ring_size));
  poll.wait = WaitWithin(exchange, poll.wait);
  // A client can end only its own polls.
  if (poll.watcher != 0) poll.watcher = Xxh3(exchange.call.peer().name, poll.watcher) | 1;
  const auto wanted = [&exchange] { return !exchange.call.cancelled(); };
  ASSIGN_OR_RETURN(watch::PollReply reply,
                   PollChanges(member->replicated().change_lists, *exchange.keyspace,
                               std::move(poll), exchange.read_mode, wanted));
  for (const watch::Commit& commit : reply.batch.commits) changes_sent_ += commit.changes.size();
  return client::ToWire(std::move(reply));
}

Result<wire::WatchReply> WatchService::Relay(const Exchange& exchange,
                                             wire::WatchRequest& request) {
  const int32_t limit = request.__isset.limit ? request.limit : kWatchLimitDefault;
  if (limit < 1 || limit > kWatchLimitMax) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("limit is {}; it must be 1 to {}", limit, kWatchLimitMax));
  }
  const int32_t wait_ms = request.__isset.wait_ms ? request.wait_ms : kWatchWaitDefaultMs;
  ASSIGN_OR_RETURN(const std::chrono::milliseconds wait, client::WatchWaitOf(wait_ms));
  ASSIGN_OR_RETURN(watch::Filter filter, client::FromWire(std::move(request.filter)));
  const auto events_max = static_cast<size_t>(limit);
  ASSIGN_OR_RETURN(const watch::OpenWatcher open,
                   WatchersOf(exchange.keyspace->info(), events_max * kTypicalEventBytes));
  auto end = std::chrono::steady_clock::now() + WaitWithin(exchange, wait);
  ASSIGN_OR_RETURN(watch::EventStream stream,
                   watch::EventStream::Open(open, std::move(filter), request.cursor));
  const std::vector<uint64_t> given = stream.cursor().positions;
  while (!request.cursor.empty()) {
    RETURN_IF_ERROR(stream.Fill(std::min(MillisUntil(end), kRelayProgressTime)));
    if (stream.cursor().positions != given)
      end = std::min(end, exchange.call.arrived() + kRelayProgressTime);
    if (stream.Peek() != nullptr || MillisUntil(end).count() == 0) break;
    if (exchange.call.cancelled()) break;
  }
  return TakeWatchPage(stream, events_max, request.event_cursors);
}

void WatchService::AddMethods(Front& front, rpc::Dispatcher& dispatcher) {
  AddPoll<Rpc::kWatchSlots>(front, dispatcher,
                            [this](const Exchange& exchange, wire::WatchSlotsRequest& request) {
                              return PollSlots(exchange, request);
                            });
  AddRelay<Rpc::kWatch>(front, dispatcher,
                        [this](const Exchange& exchange, wire::WatchRequest& request) {
                          return Relay(exchange, request);
                        });
}

}  // namespace metaring::server
