// SPDX-License-Identifier: Apache-2.0
#include "fusefs/writeback/footprint.h"

#include <algorithm>

#include "fusefs/meta/keys.h"

namespace metaring::fusefs::writeback {
namespace {

void NoteHome(Footprint& footprint, Ino home) {
  if (home == footprint.created) return;
  if (std::ranges::find(footprint.homes, home) == footprint.homes.end()) {
    footprint.homes.push_back(home);
  }
}

// Every change of a header compares it, except the one that creates it.
std::optional<Ino> CreatedDirectory(const client::Transaction& transaction) {
  for (const client::Op& op : transaction.then_ops) {
    if (op.kind != client::Op::Kind::kPut || !op.key.ends_with("/0/h")) continue;
    const KeyClass of = Classify(op.key);
    const auto compares_place = [&](const client::Compare& compare) {
      return Classify(compare.key).home == of.home;
    };
    if (of.kind == KeyKind::kPlace && std::ranges::none_of(transaction.compares, compares_place)) {
      return of.home;
    }
  }
  return std::nullopt;
}

}  // namespace

KeyClass Classify(ByteView key) {
  const auto under = keys::ParseUnder(key);
  if (!under || under->ino == Ino{} || under->rest.empty()) return {};
  if (under->rest.starts_with('b')) return {KeyKind::kBlock, {}};
  if (under->generation != 0) return {};
  return {KeyKind::kPlace, under->ino};
}

bool IsUsageKey(ByteView key) {
  return keys::IsVolumeKey(key) && (key == keys::UsedInVolume(keys::Used::kBytes) ||
                                    key == keys::UsedInVolume(keys::Used::kInodes));
}

bool IsAnchor(const client::Compare& compare) {
  return compare.kind == client::Compare::Kind::kAbsent && compare.key.ends_with("/b") &&
         Classify(compare.key).kind == KeyKind::kBlock;
}

Footprint FootprintOf(const client::Transaction& transaction) {
  Footprint footprint;
  footprint.created = CreatedDirectory(transaction);
  bool is_decidable = !transaction.then_ops.empty() && transaction.else_reads.empty();
  bool only_updates_shared = true;
  for (const client::Compare& compare : transaction.compares) {
    const KeyClass of = Classify(compare.key);
    if (of.kind == KeyKind::kPlace) NoteHome(footprint, of.home);
    footprint.extent.bytes += compare.key.size();
    is_decidable = is_decidable && (of.kind == KeyKind::kPlace || IsAnchor(compare));
    only_updates_shared = only_updates_shared && of.kind == KeyKind::kShared;
  }
  ByteView last_place;
  for (const client::Op& op : transaction.then_ops) {
    const KeyClass of = Classify(op.key);
    const bool is_number = op.kind == client::Op::Kind::kAdd || op.kind == client::Op::Kind::kMax;
    const ByteView place = ByteView(op.key).substr(0, op.key.rfind('/') + 1);
    if (of.kind == KeyKind::kPlace) {
      NoteHome(footprint, of.home);
    } else if (place != last_place) {
      last_place = place;
      ++footprint.extent.places;
    }
    if (IsUsageKey(op.key)) {
      footprint.counts_usage = true;
      is_decidable = is_decidable && op.kind == client::Op::Kind::kAdd;
    }
    is_decidable = is_decidable && !(is_number && of.kind == KeyKind::kBlock);
    only_updates_shared =
        only_updates_shared && of.kind == KeyKind::kShared && op.kind != client::Op::Kind::kDelete;
    footprint.extent.bytes += op.key.size() + (is_number ? sizeof(int64_t) : op.value.size());
  }
  footprint.extent.guards = transaction.compares.size();
  footprint.extent.ops = transaction.then_ops.size();
  footprint.extent.places += footprint.homes.size() + (footprint.created ? 1 : 0);
  footprint.is_bufferable = is_decidable && !footprint.homes.empty();
  footprint.is_independent = only_updates_shared;
  return footprint;
}

}  // namespace metaring::fusefs::writeback
