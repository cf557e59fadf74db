// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/integrity/stored_copies.h"

#include <fmt/format.h>

#include <algorithm>

#include "kvnode/state/read.h"
#include "kvnode/strong/group/group_data.h"
#include "kvnode/strong/group/ids.h"

namespace metaring::strong {
namespace {

bool MayHaveLost(const std::vector<store::LostRange>& lost, const Bytes& prefix) {
  const Bytes end = PrefixEnd(prefix);
  return std::any_of(lost.begin(), lost.end(), [&](const store::LostRange& range) {
    return (end.empty() || range.after < end) && (range.before.empty() || range.before > prefix);
  });
}

void AppendHex(Bytes& out, ByteView bytes) {
  constexpr ByteView kDigits = "0123456789abcdef";
  for (const char each : bytes) {
    out.push_back(kDigits[static_cast<uint8_t>(each) >> 4]);
    out.push_back(kDigits[static_cast<uint8_t>(each) & 15]);
  }
}

Status AppendExportLine(Bytes& out, const store::View& view, state::Scope scope, ByteView key) {
  const auto record = state::Read(view, scope, key);
  if (!record && record.error().code != ErrorCode::kCorrupt) return Fail(record.error());
  out += fmt::format("{}\t", scope.keyspace.value());
  AppendHex(out, key);
  if (!record || !*record) {
    out += "\tdamaged\n";
    return {};
  }
  const state::Record& whole = **record;
  out += fmt::format("\t{}\t{}\t", whole.version,
                     whole.codec == state::Codec::kNone ? "none" : "zstd");
  AppendHex(out, whole.value);
  out.push_back('\n');
  return {};
}

}  // namespace

Result<std::vector<GroupId>> MarkIncomplete(store::Store& store,
                                            const std::vector<store::LostRange>& lost) {
  if (MayHaveLost(lost, "\xff\xff")) {
    return Fail(ErrorCode::kCorrupt, "data.mdb has lost the list of its replicas");
  }
  std::vector<GroupId> marked;
  {
    ASSIGN_OR_RETURN(const auto txn, store.Begin());
    ASSIGN_OR_RETURN(const std::vector<GroupId> groups, ListGroups(*txn));
    for (const GroupId group : groups) {
      ASSIGN_OR_RETURN(auto record, ReadGroupRecord(*txn, group));
      ASSIGN_OR_RETURN(const std::vector<KeyspaceId> keyspaces, ReadKeyspaces(*txn, group));
      const bool hit = std::any_of(keyspaces.begin(), keyspaces.end(), [&](KeyspaceId keyspace) {
        return MayHaveLost(lost, ScopePrefix(group, keyspace));
      });
      if (!hit || record->state != GroupState::kNormal) continue;
      record->incomplete = true;
      PutGroupRecord(*txn, group, *record);
      marked.push_back(group);
    }
    txn->Commit(store.applied() + 1);
  }
  RETURN_IF_ERROR(store.Flush());
  return marked;
}

Result<uint64_t> ExportReplica(const store::View& view, GroupId group, File& file) {
  constexpr size_t kWriteBytes = 1 << 20;
  ASSIGN_OR_RETURN(const std::vector<KeyspaceId> keyspaces, ReadKeyspaces(view, group));
  uint64_t records = 0;
  uint64_t offset = 0;
  Bytes lines;
  for (const KeyspaceId keyspace : keyspaces) {
    const state::Scope scope{SlotOf(group), keyspace};
    const Bytes prefix = state::StoreKey(scope, state::KeyKind::kData, "");
    const auto cursor = view.NewCursor();
    for (cursor->SeekPrefix(prefix); cursor->Valid(); cursor->Next(), ++records) {
      RETURN_IF_ERROR(AppendExportLine(lines, view, scope, cursor->key().substr(prefix.size())));
      if (lines.size() < kWriteBytes) continue;
      RETURN_IF_ERROR(file.WriteAt(offset, lines));
      offset += lines.size();
      lines.clear();
    }
    RETURN_IF_ERROR(cursor->status());
  }
  RETURN_IF_ERROR(file.WriteAt(offset, lines));
  RETURN_IF_ERROR(file.Sync());
  return records;
}

}  // namespace metaring::strong
