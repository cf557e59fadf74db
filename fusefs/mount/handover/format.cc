// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/handover/format.h"

#include <fmt/format.h>

#include <concepts>
#include <map>
#include <tuple>
#include <type_traits>

namespace metaring::fusefs::mount {
namespace {

template <typename T, typename Plain>
concept MaybeConst = std::same_as<std::remove_const_t<T>, Plain>;

auto FieldsOf(MaybeConst<Time> auto& v) {
  return std::tie(v.seconds, v.nanos);
}
auto FieldsOf(MaybeConst<Place> auto& v) {
  return std::tie(v.parent, v.name);
}
auto FieldsOf(MaybeConst<Error> auto& v) {
  return std::tie(v.code, v.message, v.ask);
}
auto FieldsOf(MaybeConst<Inode> auto& v) {
  return std::tie(v.ino, v.mode, v.uid, v.gid, v.nlink, v.rdev, v.size, v.bytes_allocated, v.atime,
                  v.mtime, v.ctime, v.generation, v.small_content, v.preallocated_blocks_end,
                  v.symlink_target, v.xattrs, v.has_large_xattrs, v.content_absent, v.data_end,
                  v.quotas, v.is_uncharged);
}
auto FieldsOf(MaybeConst<FailedDirectWrite> auto& v) {
  return std::tie(v.handle, v.kernel_size_min);
}
auto FieldsOf(MaybeConst<SavedPages> auto& v) {
  return std::tie(v.mtime, v.ctime, v.size, v.kernel_size, v.forced_size, v.peak_size,
                  v.permissions, v.is_suspect, v.doubts_size, v.is_read, v.tails,
                  v.failed_direct_write);
}
auto FieldsOf(MaybeConst<KnownInode> auto& v) {
  return std::tie(v.place, v.references, v.directory, v.is_distrusted, v.is_retired,
                  v.had_other_digest, v.digest);
}
auto FieldsOf(MaybeConst<SavedInodes> auto& v) {
  return std::tie(v.entries, v.erased, v.symlinks, v.seen, v.names, v.pages, v.aliases,
                  v.aliases_used, v.revivals);
}
auto FieldsOf(MaybeConst<SavedOpen> auto& v) {
  return std::tie(v.handles, v.is_orphan, v.is_unnamed);
}
auto FieldsOf(MaybeConst<SavedWriters> auto& v) {
  return std::tie(v.inode, v.writers, v.mappable);
}
auto FieldsOf(MaybeConst<OpenDirectory> auto& v) {
  return std::tie(v.inode, v.handles);
}
auto FieldsOf(MaybeConst<LockOwner> auto& v) {
  return std::tie(v.id, v.family);
}
auto FieldsOf(MaybeConst<FileLock> auto& v) {
  return std::tie(v.owner, v.mode, v.first, v.last, v.pid, v.ticket);
}
auto FieldsOf(MaybeConst<SavedFileLocks> auto& v) {
  return std::tie(v.ino, v.session, v.held, v.waiting, v.handles, v.is_fenced, v.was_exclusive,
                  v.is_lost, v.is_unpublished, v.doubt_until_ns);
}
auto FieldsOf(MaybeConst<SavedLocks> auto& v) {
  return std::tie(v.files, v.tickets, v.is_abandoning);
}
auto FieldsOf(MaybeConst<vfs::LockService::Saved> auto& v) {
  return std::tie(v.locks, v.suspect_mappings);
}
auto FieldsOf(MaybeConst<SavedSession> auto& v) {
  return std::tie(v.id, v.former, v.renewals, v.since, v.renewed_ns, v.last_epoch, v.claims,
                  v.follows_all);
}
auto FieldsOf(MaybeConst<vfs::Losses::Fence> auto& v) {
  return std::tie(v.first_valid, v.why);
}
auto FieldsOf(MaybeConst<vfs::Losses::Saved> auto& v) {
  return std::tie(v.next_handle, v.fences, v.marks, v.last_loss);
}
auto FieldsOf(MaybeConst<vfs::Rescuer::Counts> auto& v) {
  return std::tie(v.saved, v.unsaved);
}
auto FieldsOf(MaybeConst<vfs::SavedCore> auto& v) {
  return std::tie(v.root, v.inodes, v.opens, v.writers, v.directories, v.losses, v.rescued, v.locks,
                  v.session);
}
auto FieldsOf(MaybeConst<UnansweredRequests::Request> auto& v) {
  return std::tie(v.bytes, v.device, v.is_interrupted);
}
auto FieldsOf(MaybeConst<Handover> auto& v) {
  return std::tie(v.core, v.unanswered.requests, v.dead_nodes);
}
auto FieldsOf(MaybeConst<MountRecord> auto& v) {
  return std::tie(v.first_format, v.program, v.source, v.mountpoint, v.options, v.volume_identity,
                  v.root, v.has_leases, v.device, v.init, v.crashes, v.cluster_id, v.nodes);
}

template <typename T>
void PutValue(Bytes& raw, const T& value) {
  if constexpr (std::is_scalar_v<T>) {
    AppendVarint(raw, static_cast<uint64_t>(value));
  } else if constexpr (requires { typename T::Integer; }) {
    AppendVarint(raw, value.value());
  } else if constexpr (std::same_as<T, std::string>) {
    AppendLengthPrefixed(raw, value);
  } else if constexpr (requires { typename T::iterator; }) {
    AppendVarint(raw, value.size());
    for (const auto& each : value) PutValue(raw, each);
  } else if constexpr (requires { typename T::first_type; }) {
    PutValue(raw, value.first);
    PutValue(raw, value.second);
  } else {
    std::apply([&](const auto&... fields) { (PutValue(raw, fields), ...); }, FieldsOf(value));
  }
}

template <typename T>
void TakeValue(Reader& reader, T& value) {
  if constexpr (std::is_scalar_v<T> || requires { typename T::Integer; }) {
    value = static_cast<T>(reader.Varint());
  } else if constexpr (std::same_as<T, std::string>) {
    value = reader.LengthPrefixed();
  } else if constexpr (requires { typename T::mapped_type; }) {
    std::vector<std::pair<typename T::key_type, typename T::mapped_type>> pairs;
    TakeValue(reader, pairs);
    value.insert(pairs.begin(), pairs.end());
  } else if constexpr (requires { typename T::iterator; }) {
    const uint64_t count = reader.Varint();
    if (count <= reader.rest().size()) value.reserve(count);
    while (reader.ok() && value.size() < count) TakeValue(reader, value.emplace_back());
  } else if constexpr (requires { typename T::first_type; }) {
    TakeValue(reader, value.first);
    TakeValue(reader, value.second);
  } else {
    std::apply([&](auto&... fields) { (TakeValue(reader, fields), ...); }, FieldsOf(value));
  }
}

template <typename T>
Bytes EncodePayload(const T& value) {
  Bytes raw;
  PutValue(raw, kHandoverFormat);
  PutValue(raw, value);
  return raw;
}

template <typename T>
Result<T> DecodePayload(ByteView payload) {
  Reader reader(payload);
  if (const uint64_t format = reader.Varint(); format != kHandoverFormat) {
    return Fail(ErrorCode::kFormatMismatch,
                fmt::format("the mount uses handover format {}, and this fusefs reads only {}",
                            format, kHandoverFormat));
  }
  T value;
  TakeValue(reader, value);
  if (!reader.Done()) return Fail(ErrorCode::kCorrupt, "the mount's saved state is invalid");
  return value;
}

}  // namespace

Bytes EncodeMountRecord(const MountRecord& record) {
  return EncodePayload(record);
}
Result<MountRecord> DecodeMountRecord(ByteView payload) {
  return DecodePayload<MountRecord>(payload);
}
Bytes EncodeHandover(const Handover& handover) {
  return EncodePayload(handover);
}
Result<Handover> DecodeHandover(ByteView payload) {
  return DecodePayload<Handover>(payload);
}

}  // namespace metaring::fusefs::mount
