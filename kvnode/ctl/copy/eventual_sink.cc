// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/copy/eventual_sink.h"

#include <algorithm>
#include <future>
#include <optional>
#include <utility>

#include "kvnode/client/remote/await.h"
#include "kvnode/client/wire/withheld.h"

namespace metaring::ctl {
namespace {

constexpr size_t kPutsInFlightMax = 64;  // of each thread

// A restore that reports success must survive the loss of a node, whatever the keyspace's default.
client::EventualOptions RestoreOptions(client::RemoteCluster& cluster) {
  return {cluster.options().consistency.value_or(client::Consistency::kQuorum)};
}

}  // namespace

EventualSink::EventualSink(client::RemoteCluster& cluster, const client::KeyspaceInfo& target,
                           Sink sink)
    : cluster_(cluster),
      kv_(std::make_shared<client::EventualKv>(cluster, target)),
      options_(RestoreOptions(cluster)),
      sink_(sink) {}

// A second copy of a sibling would count against the limit of the key.
Status EventualSink::DropStored(Pending& pending) {
  using Found = std::optional<client::Record>;
  const auto get = [&](auto done) {
    return kv_->Get(pending.key, options_, cluster_.DefaultDeadline(), std::move(done));
  };
  ASSIGN_OR_RETURN(const Found stored, client::Await<Found>(cluster_.nodes(), get));
  // A put replaces an equal sibling, so values that cannot be read can be written again.
  if (!stored || client::HasWithheld(*stored)) return {};
  ASSIGN_OR_RETURN(const std::vector<Bytes> values, client::DistinctValues(*stored));
  std::erase_if(pending.values, [&](const client::Record& each) {
    const Result<Bytes> value = state::Decode(each.codec, each.value);
    return value && std::find(values.begin(), values.end(), *value) != values.end();
  });
  return {};
}

Status EventualSink::PutNext(std::vector<Pending>& batch) {
  std::vector<std::future<Status>> puts;
  for (Pending& pending : batch) {
    client::Record next = std::move(pending.values.back());
    pending.values.pop_back();
    auto promise = std::make_shared<std::promise<Status>>();
    puts.push_back(promise->get_future());
    kv_->Put(pending.key, {std::move(next.value), next.codec}, {}, options_,
             cluster_.DefaultDeadline(), [promise](const Result<state::Written>& written) {
               promise->set_value(written ? Status() : Status(Fail(written.error())));
             });
  }
  Status outcome;
  for (std::future<Status>& put : puts) {
    Status stored = put.get();
    if (outcome) outcome = std::move(stored);
  }
  std::erase_if(batch, [](const Pending& each) { return each.values.empty(); });
  return outcome;
}

Status EventualSink::Add(std::vector<client::ScanItem> items) {
  std::vector<Pending> batch;
  for (client::ScanItem& item : items) {
    ++records_;
    bytes_ += item.key.size() + state::BytesOf(item.record);
    const auto versions = item.record.versions;
    Pending pending{std::move(item.key), {}};
    pending.values.push_back(std::move(item.record));
    if (versions) {
      pending.values.insert(pending.values.end(), versions->others.begin(), versions->others.end());
    }
    if (sink_ == Sink::kResumed && kv_->has_siblings()) RETURN_IF_ERROR(DropStored(pending));
    if (!pending.values.empty()) batch.push_back(std::move(pending));
    while (batch.size() >= kPutsInFlightMax) RETURN_IF_ERROR(PutNext(batch));
  }
  while (!batch.empty()) RETURN_IF_ERROR(PutNext(batch));
  return {};
}

}  // namespace metaring::ctl
