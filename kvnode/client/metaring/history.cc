// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/metaring/history.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "kvnode/client/compression.h"
#include "kvnode/client/decoding_kv.h"
#include "kvnode/client/metaring/cores.h"
#include "kvnode/client/remote/await.h"
#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/placement/cluster_version.h"

namespace metaring {
namespace {

Result<client::HistoryPage> FetchHistory(KeyspaceCore& core, const client::HistoryRequest& request,
                                         client::RemoteKv::TimePoint deadline) {
  RETURN_IF_ERROR(core.CheckProcess());
  return client::DecodeHistory(
      client::Await<client::HistoryPage>(core.kv().cluster().nodes(), [&](auto done) {
        return core.kv().History(request, core.eventual_options.level, deadline, std::move(done));
      }));
}

}  // namespace

Status Client::SetHistory(const std::string& name, const HistorySettings& settings) {
  RETURN_IF_ERROR(core_->CheckProcessAndSeeds());
  client::RemoteAdmin admin(core_->cluster());
  const auto deadline = core_->cluster().DefaultDeadline();
  ASSIGN_OR_RETURN(const client::ClusterMap map, admin.GetClusterMap(deadline));
  RETURN_IF_ERROR(
      placement::RequireClusterVersion(map, placement::kClusterVersion2, "keeping history"));
  return admin.AlterKeyspace(name, std::nullopt,
                             {settings.keep_versions, settings.keep_for.count()}, deadline);
}

Result<std::vector<KeyVersion>> Keyspace::History(std::string_view key, size_t limit,
                                                  const CallOptions& options) {
  const auto deadline = core_->DeadlineOf(options);
  std::vector<KeyVersion> all;
  client::HistoryRequest request{.key = Bytes(key)};
  while (all.size() < limit) {
    request.limit = std::min<size_t>(limit - all.size(), kKeepVersionsMax);
    Result<client::HistoryPage> page = FetchHistory(*core_, request, deadline);
    // The rest was trimmed since the last page.
    if (!page && page.error().code == ErrorCode::kTrimmed) break;
    if (!page) return Fail(std::move(page).error());
    for (client::KeyVersion& each : page->versions) {
      all.push_back({static_cast<VersionKind>(each.kind), each.version, std::move(each.value), {}});
      if (each.time_ms == 0) continue;
      all.back().time =
          std::chrono::system_clock::time_point(std::chrono::milliseconds(each.time_ms));
    }
    if (page->next_version == 0) break;
    request.at_version = page->next_version;
  }
  return all;
}

Result<Keyspace::MaybeRecord> Keyspace::GetAtVersion(std::string_view key, uint64_t version,
                                                     const CallOptions& options) {
  ASSIGN_OR_RETURN(client::HistoryPage page, FetchHistory(*core_, {Bytes(key), version, 1, false},
                                                          core_->DeadlineOf(options)));
  if (page.versions.empty() || page.versions.front().kind != client::ChangeKind::kPut)
    return std::nullopt;
  return Record{std::move(page.versions.front().value), page.versions.front().version};
}

Result<uint64_t> Keyspace::PutWithTtl(std::string_view key, std::string_view value,
                                      std::chrono::milliseconds ttl, const CallOptions& options) {
  RETURN_IF_ERROR(core_->CheckProcess());
  return client::Await<uint64_t>(core_->kv().cluster().nodes(), [&](auto done) {
    return core_->kv().PutExpiring(Bytes(key), client::EncodedFor(core_->options(), Bytes(value)),
                                   ttl.count(), core_->DeadlineOf(options), std::move(done));
  });
}

Result<std::optional<std::chrono::milliseconds>> Keyspace::GetTtl(std::string_view key,
                                                                  const CallOptions& options) {
  RETURN_IF_ERROR(core_->CheckProcess());
  using Found = std::optional<client::Record>;
  const auto get = [&](auto done) {
    return core_->kv().Get(Bytes(key), core_->DeadlineOf(options), std::move(done));
  };
  ASSIGN_OR_RETURN(const Found record, client::Await<Found>(core_->kv().cluster().nodes(), get));
  if (!record)
    return Fail(ErrorCode::kNotFound, fmt::format("key \"{}\" does not exist", Escaped(key)));
  if (record->expires_at_ms == 0) return std::nullopt;
  return std::chrono::milliseconds(record->ttl_ms);
}

}  // namespace metaring
