// SPDX-License-Identifier: Apache-2.0
#include "kvnode/state/key_history.h"

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>

#include "kvnode/state/codec.h"
#include "kvnode/state/read.h"

namespace metaring::state {
namespace {

// Leaves room for the versions that follow a restore, and for sums of times.
constexpr uint64_t kImportedNumberMax = uint64_t{1} << 62;

tl::unexpected<Error> TrimmedVersion(const HistoryRequest& request,
                                     const std::vector<KeyVersion>& retained) {
  const std::string rest =
      retained.empty() ? "the key has no retained versions"
                       : fmt::format("the oldest retained version is {}", retained.back().version);
  return Fail(ErrorCode::kTrimmed,
              fmt::format("version {} of key \"{}\" was trimmed or never recorded; {}",
                          *request.at_version, Escaped(request.key), rest));
}

Status ValidateImported(const KeyVersion& each) {
  RETURN_IF_ERROR(ValidateKey(each.key));
  RETURN_IF_ERROR(ValidateEncoded(each.codec, each.value));
  const uint64_t highest = std::max({each.version, static_cast<uint64_t>(each.time_ms),
                                     static_cast<uint64_t>(each.expires_at_ms)});
  if (each.version == 0 || highest > kImportedNumberMax) {
    return Fail(ErrorCode::kInvalidArgument, "versions: a version or a time is out of range");
  }
  if (each.kind != ChangeKind::kPut && (!each.value.empty() || each.expires_at_ms != 0)) {
    return Fail(ErrorCode::kInvalidArgument, "versions: only a put has a value and a deadline");
  }
  return {};
}

}  // namespace

size_t CountRetained(const std::vector<KeyVersion>& versions, const HistoryPolicy& policy,
                     int64_t now_ms) {
  if (versions.empty()) return 0;
  const KeyVersion& newest = versions.front();
  if (newest.kind != ChangeKind::kPut &&
      (!policy.IsOn() || policy.HasAged(newest.time_ms, now_ms))) {
    return 0;
  }
  const size_t limit = std::min<size_t>(versions.size(), policy.keep_versions);
  size_t count = 1;
  while (count < limit && !policy.HasAged(versions[count - 1].time_ms, now_ms)) ++count;
  return count;
}

Result<HistoryPage> SelectHistory(std::vector<KeyVersion> retained, bool is_complete,
                                  const HistoryRequest& request, const LoadVersion& load) {
  const uint64_t highest = request.at_version.value_or(UINT64_MAX);
  size_t index = 0;
  while (index < retained.size() && retained[index].version > highest) ++index;
  if (request.at_version && index == retained.size() && !is_complete) {
    return TrimmedVersion(request, retained);
  }
  HistoryPage page;
  for (size_t bytes = 0; index < retained.size(); ++index) {
    KeyVersion& each = retained[index];
    bool fits = page.versions.size() < request.limit;
    if (fits) {
      RETURN_IF_ERROR(load(index, each));
      if (request.without_values) {
        each.value = Bytes();
        each.codec = Codec::kNone;
      }
      bytes += each.value.size();
      fits = bytes <= kScanBytesMax || page.versions.empty();
    }
    if (!fits) {
      page.next_version = each.version;
      break;
    }
    page.versions.push_back(std::move(each));
  }
  return page;
}

Result<bool> ExportBuilder::Add(ByteView key, std::vector<KeyVersion> retained,
                                const LoadVersion& load) {
  if (++keys_ > kScanLimitMax) {
    page_.next = VersionCursor{Bytes(key), 0};
    return false;
  }
  const uint64_t highest = key == start_.key && start_.version != 0 ? start_.version : UINT64_MAX;
  for (size_t index = 0; index < retained.size(); ++index) {
    KeyVersion& each = retained[index];
    if (each.version > highest) continue;
    RETURN_IF_ERROR(load(index, each));
    bytes_ += key.size() + each.value.size();
    const size_t count = page_.versions.size();
    if (count == kScanLimitMax || (bytes_ > kScanBytesMax && count > 0)) {
      // The export of an lww keyspace reads live data, so the key can get a newer version before
      // the next page.
      page_.next = VersionCursor{Bytes(key), index == 0 ? 0 : each.version};
      return false;
    }
    each.key = key;
    page_.versions.push_back(std::move(each));
  }
  return true;
}

tl::unexpected<Error> VersionInFuture(uint64_t version) {
  return Fail(
      ErrorCode::kNotFound,
      fmt::format("version {} does not exist yet; the key's history lists its versions", version));
}

Status Validate(const HistoryRequest& request) {
  RETURN_IF_ERROR(ValidateKey(request.key));
  if (request.at_version == uint64_t{0}) {
    return Fail(ErrorCode::kInvalidArgument, "at_version must be positive");
  }
  if (request.limit >= 1 && request.limit <= kKeepVersionsMax) return {};
  return Fail(ErrorCode::kInvalidArgument,
              fmt::format("limit is {}; it must be 1 to {}", request.limit, kKeepVersionsMax));
}

Status ValidateImport(const std::vector<KeyVersion>& versions) {
  size_t bytes = 0;
  for (const KeyVersion& each : versions) bytes += each.key.size() + each.value.size();
  if (versions.empty() || versions.size() > kImportVersionsMax ||
      (bytes > kImportBytesMax && versions.size() > 1)) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("versions: an import has one version, or up to {} with {} bytes of "
                            "keys and values",
                            kImportVersionsMax, kImportBytesMax));
  }
  for (const KeyVersion& each : versions) RETURN_IF_ERROR(ValidateImported(each));
  return {};
}

Status ValidateTtl(int64_t ttl_ms) {
  if (ttl_ms >= 1 && ttl_ms <= kLifetimeMillisMax) return {};
  return Fail(ErrorCode::kInvalidArgument,
              fmt::format("the TTL is {} ms; it must be 1 ms to 3650 days", ttl_ms));
}

}  // namespace metaring::state
