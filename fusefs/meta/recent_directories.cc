// SPDX-License-Identifier: Apache-2.0
#include "fusefs/meta/recent_directories.h"

#include <algorithm>
#include <utility>

#include "fusefs/meta/keys.h"

namespace metaring::fusefs {

using client::Op;
using client::ScanItem;

EventNumber RecentDirectories::BeginRead(ByteView header) {
  const MutexLock lock(mutex_);
  const EventNumber begun = ++events_;
  if (all_.Use(header) != nullptr) return begun;
  Known known;
  known.header_key = Bytes(header);
  known.since = begun;
  all_.Insert(std::move(known));
  if (all_.size() > kDirectoriesMax) all_.Erase(all_.oldest().key());
  return begun;
}

void RecentDirectories::Remember(ByteView header, EventNumber begun, const Seen& seen) {
  const MutexLock lock(mutex_);
  Known* const known = all_.Use(header);
  if (known == nullptr || begun < known->since) return;
  std::vector<Change> missing;
  for (const Change& change : known->changes) {
    if (change.made < begun) continue;
    // What was read has it, or not, and nothing tells.
    if (change.version == 0) return;
    missing.push_back(change);
  }
  if (!Take(seen, *known)) return;
  known->changes = std::move(missing);
  // One that began before would lack what was dropped here.
  known->since = begun;
  known->remembered = ++events_;
  for (const Change& change : known->changes) Apply(change, *known);
}

EventNumber RecentDirectories::BeginChange() {
  const MutexLock lock(mutex_);
  return ++events_;
}

void RecentDirectories::Learn(const Op& op, uint64_t version, EventNumber begun) {
  const ByteView header = keys::HeaderOf(op.key);
  if (header.empty()) return;
  const MutexLock lock(mutex_);
  Known* const known = all_.Use(header);
  // Who reads it from now on sees this.
  if (known == nullptr) return;
  if (op.key.size() == header.size() && op.kind == Op::Kind::kPut && version != 0) {
    // Reads that are under way may have the old one.
    known->since = ++events_;
    if (version <= known->header_version) return;
    known->header = op.value;
    known->header_version = version;
    return;
  }
  const bool is_of_number =
      op.key.size() > header.size() && (op.kind == Op::Kind::kAdd || op.kind == Op::Kind::kMax);
  if (!is_of_number) return Drop(*known);
  if (known->changes.size() == kChangesMax) {
    known->since = known->changes.front().made + 1;
    known->changes.erase(known->changes.begin());
  }
  known->changes.push_back({op.kind, op.key.back(), op.delta, version, ++events_});
  if (version == 0 && begun < known->remembered) known->remembered = 0;
  if (known->remembered != 0) Apply(known->changes.back(), *known);
}

void RecentDirectories::Forget(ByteView key) {
  const ByteView header = keys::HeaderOf(key);
  if (header.empty()) return;
  const MutexLock lock(mutex_);
  if (Known* const known = all_.Use(header)) Drop(*known);
}

std::optional<RecentDirectories::Seen> RecentDirectories::Find(ByteView header) {
  const MutexLock lock(mutex_);
  const Known* const known = all_.Use(header);
  if (known == nullptr || known->remembered == 0) return std::nullopt;
  Seen seen;
  seen.read_ns = known->read_ns;
  seen.items.reserve(1 + known->numbers.size());
  seen.items.push_back({known->header_key, {known->header, {}, known->header_version}});
  for (const Number& number : known->numbers) {
    if (number.letter == 0) continue;
    ScanItem& item = seen.items.emplace_back();
    item.key.reserve(header.size() + 1);
    item.key.append(header).push_back(number.letter);
    item.record = {state::EncodeI64(number.value), {}, number.version};
  }
  return seen;
}

// False, and nothing is changed, when it is not what a directory has.
bool RecentDirectories::Take(const Seen& seen, Known& known) {
  const size_t count = seen.items.size();
  if (count == 0 || count > 1 + known.numbers.size()) return false;
  std::array<Number, 4> numbers;
  for (size_t i = 1; i < count; ++i) {
    const ScanItem& item = seen.items[i];
    const auto value = state::DecodeI64(item.record.value);
    if (!value) return false;
    numbers[i - 1] = {item.key.back(), *value, item.record.version};
  }
  known.read_ns = seen.read_ns;
  known.header = seen.items[0].record.value;
  known.header_version = seen.items[0].record.version;
  known.numbers = numbers;
  return true;
}

void RecentDirectories::Apply(const Change& change, Known& known) {
  for (Number& number : known.numbers) {
    if (number.letter == 0) {
      number = {change.letter, change.delta, 0};
      return;
    }
    if (number.letter != change.letter) continue;
    if (change.version != 0 && change.version <= number.version) return;
    number.value = change.kind == Op::Kind::kMax ? std::max(number.value, change.delta)
                                                 : number.value + change.delta;
    return;
  }
}

void RecentDirectories::Drop(Known& known) {
  known.remembered = 0;
  known.changes.clear();
  known.since = ++events_;
}

}  // namespace metaring::fusefs
