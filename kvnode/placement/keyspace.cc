// SPDX-License-Identifier: Apache-2.0
#include "kvnode/placement/keyspace.h"

#include <fmt/format.h>

#include "kvnode/base/bytes.h"

namespace metaring::placement {
namespace {

constexpr size_t kNameBytesMax = 64;
constexpr char kNameCharacters[] =
    "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-";

// The values from `first` to `last` are all there are.
template <typename Enum>
Status OneOf(const char* property, Enum value, Enum first, Enum last) {
  if (value >= first && value <= last) return {};
  return Fail(ErrorCode::kInvalidArgument,
              fmt::format("keyspace.{}: unknown value {}", property, unsigned(value)));
}

Status ValidateHistory(const KeyspaceOptions& options) {
  const HistoryPolicy& history = options.history;
  if (history.keep_versions > kKeepVersionsMax) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("keyspace.keep_versions is {}; it must be 0 to {}",
                            history.keep_versions, kKeepVersionsMax));
  }
  if (history.keep_for_ms < 0 || history.keep_for_ms > kLifetimeMillisMax) {
    return Fail(ErrorCode::kInvalidArgument, "keyspace.keep_for_ms must be 0 to 3650 days");
  }
  if (history.keep_for_ms != 0 && !history.IsOn()) {
    return Fail(ErrorCode::kInvalidArgument,
                "an age limit (keep-for) needs history; set keep-versions as well");
  }
  if (history.IsOn() && options.conflict == Conflict::kSiblings) {
    return Fail(ErrorCode::kInvalidArgument,
                "a keyspace with siblings cannot keep history, because its writes have no total "
                "order; use conflict lww or mode strong");
  }
  return {};
}

}  // namespace

std::string_view ConflictName(Conflict conflict) {
  return conflict == Conflict::kSiblings ? "siblings" : "lww";
}

std::string_view ConsistencyName(Consistency consistency) {
  if (consistency == Consistency::kOne) return "one";
  return consistency == Consistency::kAll ? "all" : "quorum";
}

Status ValidateKeyspaceName(const std::string& name) {
  const bool allowed = name.find_first_not_of(kNameCharacters) == std::string::npos;
  if (!name.empty() && name.size() <= kNameBytesMax && allowed && name[0] != '.') return {};
  return Fail(ErrorCode::kInvalidArgument,
              fmt::format("keyspace name \"{}\" must be 1 to {} of a-z A-Z 0-9 . _ - and not start "
                          "with a dot",
                          Escaped(name), kNameBytesMax));
}

Status ValidateKeyspaceProperties(const KeyspaceOptions& options) {
  RETURN_IF_ERROR(OneOf("mode", options.mode, Mode::kStrong, Mode::kEventual));
  RETURN_IF_ERROR(OneOf("write_ack", options.write_ack, WriteAck::kMajority, WriteAck::kAllInSync));
  RETURN_IF_ERROR(OneOf("placement", options.placement, Placement::kKey, Placement::kWhole));
  RETURN_IF_ERROR(OneOf("conflict", options.conflict, Conflict::kLww, Conflict::kSiblings));
  RETURN_IF_ERROR(
      OneOf("compression", options.compression, Compression::kNone, Compression::kZstd));
  RETURN_IF_ERROR(OneOf("consistency", options.consistency, Consistency::kOne, Consistency::kAll));
  const uint32_t replicas_max = options.IsEventual() ? kEventualReplicasMax : kReplicasMax;
  if (options.replicas < 1 || options.replicas > replicas_max) {
    return Fail(
        ErrorCode::kInvalidArgument,
        fmt::format("keyspace.replicas is {}; it must be 1 to {}", options.replicas, replicas_max));
  }
  if (options.mode == Mode::kStrong && options.conflict != Conflict::kLww) {
    return Fail(ErrorCode::kInvalidArgument, "keyspace.conflict is only for mode eventual");
  }
  if (options.mode == Mode::kStrong && options.consistency != Consistency::kQuorum) {
    return Fail(ErrorCode::kInvalidArgument, "keyspace.consistency is only for mode eventual");
  }
  RETURN_IF_ERROR(ValidateHistory(options));
  if (options.IsEventual() && options.write_ack != WriteAck::kMajority) {
    return Fail(ErrorCode::kInvalidArgument,
                "keyspace.write_ack is only for mode strong; set the consistency level instead");
  }
  return {};
}

}  // namespace metaring::placement
