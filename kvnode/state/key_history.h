// SPDX-License-Identifier: Apache-2.0
//
// The requests and replies of history, as plain values, and the rules of a history read that strong
// and lww keyspaces share. thrift/history.thrift has the same fields for the wire.
#ifndef METARING_KVNODE_STATE_KEY_HISTORY_H_
#define METARING_KVNODE_STATE_KEY_HISTORY_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "kvnode/base/result.h"
#include "kvnode/state/change.h"
#include "kvnode/state/command.h"

namespace metaring::state {

// Of one import. A single version may have the largest key and value.
inline constexpr size_t kImportVersionsMax = 1000;
inline constexpr size_t kImportBytesMax = 1 << 20;

struct KeyVersion {
  Bytes key = {};  // empty in a HistoryPage
  ChangeKind kind = ChangeKind::kPut;
  uint64_t version = 0;
  int64_t time_ms = 0;  // wall clock; 0: it was written while history was off
  Bytes value = {};
  Codec codec = Codec::kNone;  // always kNone above client::Kv
  int64_t expires_at_ms = 0;

  bool operator==(const KeyVersion&) const = default;
};

struct HistoryRequest {
  Bytes key = {};
  // Start at the newest version that is not above this one. kTrimmed if that is not retained.
  std::optional<uint64_t> at_version = std::nullopt;
  size_t limit = kKeepVersionsMax;
  bool without_values = false;
};

struct HistoryPage {
  std::vector<KeyVersion> versions = {};  // newest first
  uint64_t next_version = 0;              // at_version of the next page; 0: there is none
};

// A position in the versions of a slot, which are ordered by key and then newest first.
struct VersionCursor {
  Bytes key = {};
  uint64_t version = 0;  // 0: the newest
};

struct ExportRequest {
  uint16_t slot = 0;
  VersionCursor start = {};
  bool probe = false;  // only ExportPage::uses_ttl is wanted
};

struct ExportPage {
  std::vector<KeyVersion> versions = {};
  std::optional<VersionCursor> next = std::nullopt;
  bool uses_ttl = false;  // a key of the slot has had a TTL
};

// How many of a key's versions, given newest first, the policy retains. With history off, that is
// the current value.
size_t CountRetained(const std::vector<KeyVersion>& versions, const HistoryPolicy& policy,
                     int64_t now_ms);

// Completes a version with its value, codec and deadline. `index` counts from the newest.
using LoadVersion = std::function<Status(size_t index, KeyVersion& version)>;

// The page that `request` asks for. `retained` is newest first. `is_complete`: the key never had
// an older version.
Result<HistoryPage> SelectHistory(std::vector<KeyVersion> retained, bool is_complete,
                                  const HistoryRequest& request, const LoadVersion& load);

// Collects one ExportPage, within the limits of a scan.
class ExportBuilder {
 public:
  explicit ExportBuilder(const VersionCursor& start) : start_(start) {}

  // Adds the versions of the next key. False: the page is full.
  Result<bool> Add(ByteView key, std::vector<KeyVersion> retained, const LoadVersion& load);
  ExportPage Take() { return std::move(page_); }

 private:
  const VersionCursor& start_;
  ExportPage page_;
  size_t keys_ = 0;
  size_t bytes_ = 0;
};

// kNotFound for a version that the slot has not reached.
tl::unexpected<Error> VersionInFuture(uint64_t version);

// kInvalidArgument, naming the field and its limit.
Status Validate(const HistoryRequest& request);
Status ValidateImport(const std::vector<KeyVersion>& versions);
Status ValidateTtl(int64_t ttl_ms);

}  // namespace metaring::state

#endif  // METARING_KVNODE_STATE_KEY_HISTORY_H_
