// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/integrity/digest.h"

#include <algorithm>
#include <array>
#include <utility>

#include "kvnode/state/layout.h"
#include "kvnode/strong/group/ids.h"

namespace metaring::strong {
namespace {

constexpr std::array kDigestedKinds{state::KeyKind::kData,       state::KeyKind::kChunk,
                                    state::KeyKind::kRetention,  state::KeyKind::kHistory,
                                    state::KeyKind::kOldVersion, state::KeyKind::kTimer,
                                    state::KeyKind::kStaged};

}  // namespace

Digest::Digest(GroupId group, std::unique_ptr<SnapshotSource> source,
               std::optional<std::vector<KeyspaceId>> scope)
    : source_(std::move(source)),
      scope_(std::move(scope)),
      parser_(group),
      report_{group, ReportKind::kDigest, source_->head().index} {
  if (!scope_) return;
  Bytes ids;
  for (const KeyspaceId keyspace : *scope_) AppendBigU32(ids, keyspace.value());
  report_.scope = Xxh3(ids);
}

Result<uint64_t> Digest::ReadSome() {
  constexpr uint64_t kPieceBytes = 256 << 10;
  ASSIGN_OR_RETURN(const Bytes piece, source_->Next(kPieceBytes));
  RETURN_IF_ERROR(parser_.Feed(piece, [this](ByteView key, ByteView value) { Add(key, value); }));
  if (piece.size() < kPieceBytes) source_.reset();
  return piece.size();
}

void Digest::Add(ByteView key, ByteView value) {
  Reader reader(key);
  if (reader.BigU16() != SlotOf(report_.group).value()) return;
  const KeyspaceId keyspace(reader.BigU32());
  const auto kind = static_cast<state::KeyKind>(reader.U8());
  if (std::ranges::find(kDigestedKinds, kind) == kDigestedKinds.end()) return;
  if (scope_ && !std::binary_search(scope_->begin(), scope_->end(), keyspace)) return;
  report_.hash = Xxh3(value, Xxh3(key, report_.hash));
  if (kind == state::KeyKind::kData) ++report_.records;
}

}  // namespace metaring::strong
