// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/eventual/read_session.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <limits>

namespace metaring::client {
namespace {

// The version, the floor and the flag, with their separators.
constexpr size_t kTokenHeadBytesMax = 20;
constexpr uint64_t kTokenStampMax = std::numeric_limits<int64_t>::max() / 2;

const state::Versions& VersionsOf(const state::Record& record) {
  static const auto* const kNone = new state::Versions();  // also valid while the program exits
  return record.versions ? *record.versions : *kNone;
}

bool Includes(const std::vector<state::Dot>& vector, const state::Dot& dot) {
  return std::any_of(vector.begin(), vector.end(), [&](const state::Dot& each) {
    return each.actor == dot.actor && each.counter >= dot.counter;
  });
}

std::vector<std::string_view> TokenFields(std::string_view text, char separator) {
  std::vector<std::string_view> fields;
  for (size_t end = text.find(separator); end != std::string_view::npos;
       end = text.find(separator)) {
    fields.push_back(text.substr(0, end));
    text.remove_prefix(end + 1);
  }
  fields.push_back(text);
  return fields;
}

// Empty if one of them is no number.
std::vector<uint64_t> TokenNumbers(std::string_view text) {
  std::vector<uint64_t> numbers;
  for (const std::string_view field : TokenFields(text, '-')) {
    const char* const end = field.data() + field.size();
    const auto [stop, error] = std::from_chars(field.data(), end, numbers.emplace_back(), 16);
    if (error != std::errc() || stop != end) return {};
  }
  return numbers;
}

tl::unexpected<Error> BadToken() {
  return Fail(ErrorCode::kInvalidArgument,
              "the session token is invalid; pass a token exactly as a client returned it");
}

}  // namespace

ReadSession::Verdict ReadSession::Check(uint64_t key_hash, const state::Record& record) const {
  const state::Versions& versions = VersionsOf(record);
  const MutexLock lock(mutex_);
  const auto found = keys_.find(key_hash);
  if (found == keys_.end()) {
    // Among siblings, a newer value does not imply that an older one has arrived.
    const uint64_t newest = versions.dots.empty() ? record.version : 0;
    return std::max(versions.settled, newest) >= floor_ ? Verdict::kCurrent : Verdict::kUnknown;
  }
  return found->second.IsIn(record) ? Verdict::kCurrent : Verdict::kBehind;
}

// With `settled`, a replica that has purged a tombstone is not behind.
bool ReadSession::Seen::IsIn(const state::Record& record) const {
  const state::Versions& versions = VersionsOf(record);
  if (versions.dots.empty()) return std::max(versions.settled, record.version) >= stamp;
  return std::all_of(dots.begin(), dots.end(), [&](const state::Dot& dot) {
    return dot.counter <= versions.settled || Includes(versions.dots, dot);
  });
}

ReadSession::Seen ReadSession::SeenOf(uint64_t key_hash) const {
  const MutexLock lock(mutex_);
  const auto found = keys_.find(key_hash);
  return found == keys_.end() ? Seen() : found->second;
}

void ReadSession::Note(uint64_t key_hash, uint64_t stamp, const std::vector<state::Dot>& dots) {
  Seen& seen = keys_[key_hash];
  by_stamp_.erase({seen.stamp, key_hash});
  seen.stamp = std::max({seen.stamp, stamp, uint64_t{1}});
  for (const state::Dot& dot : dots) {
    seen.stamp = std::max(seen.stamp, dot.counter);  // a delete of a sibling has no other stamp
    if (Includes(seen.dots, dot)) continue;
    std::erase_if(seen.dots, [&](const state::Dot& each) { return each.actor == dot.actor; });
    seen.dots.push_back(dot);
  }
  by_stamp_.emplace(seen.stamp, key_hash);
  if (keys_.size() <= kSessionKeysMax) return;
  const auto [oldest_stamp, oldest_hash] = *by_stamp_.begin();
  floor_ = std::max(floor_, oldest_stamp);
  keys_.erase(oldest_hash);
  by_stamp_.erase(by_stamp_.begin());
}

void ReadSession::NoteRead(uint64_t key_hash, const state::Record& record) {
  const state::Versions& versions = VersionsOf(record);
  if (record.version == 0 && versions.dots.empty()) return;
  const MutexLock lock(mutex_);
  Note(key_hash, record.version, versions.dots);
}

void ReadSession::NoteWrite(uint64_t key_hash, const state::Written& written, bool at_level_one) {
  const MutexLock lock(mutex_);
  weak_ = weak_ || at_level_one;
  if (!written.dot) return Note(key_hash, written.stamp, {});
  // The dot alone would not stand for the siblings that the session saw before it dropped the key.
  if (floor_ != 0 && !keys_.contains(key_hash)) {
    floor_ = std::max(floor_, written.stamp);
  } else {
    Note(key_hash, written.stamp, {*written.dot});
  }
}

bool ReadSession::empty() const {
  const MutexLock lock(mutex_);
  return keys_.empty() && floor_ == 0;
}

bool ReadSession::is_weak() const {
  const MutexLock lock(mutex_);
  return weak_;
}

uint64_t ReadSession::StampOf(uint64_t key_hash) const {
  const MutexLock lock(mutex_);
  const auto found = keys_.find(key_hash);
  return found == keys_.end() ? floor_ : found->second.stamp;
}

std::string ReadSession::Token() const {
  const MutexLock lock(mutex_);
  std::string keys;
  uint64_t floor = floor_;
  for (auto each = by_stamp_.rbegin(); each != by_stamp_.rend(); ++each) {
    const auto [stamp, hash] = *each;
    std::string key = fmt::format(".{:x}-{:x}", hash, stamp);
    for (const state::Dot& dot : keys_.at(hash).dots) {
      key += fmt::format("-{:x}-{:x}", dot.actor, dot.counter);
    }
    if (kTokenHeadBytesMax + keys.size() + key.size() > kSessionTokenBytesMax) {
      floor = std::max(floor, stamp);
      break;
    }
    keys += key;
  }
  return fmt::format("1.{:x}.{}{}", floor, weak_ ? 1 : 0, keys);
}

Status ReadSession::Merge(std::string_view token) {
  if (token.size() > kSessionTokenBytesMax) return BadToken();
  const std::vector<std::string_view> fields = TokenFields(token, '.');
  if (fields.size() < 3 || fields[0] != "1" || (fields[2] != "0" && fields[2] != "1")) {
    return BadToken();
  }
  const std::vector<uint64_t> floor = TokenNumbers(fields[1]);
  if (floor.size() != 1 || floor[0] > kTokenStampMax) return BadToken();
  std::unordered_map<uint64_t, Seen> theirs;
  for (size_t i = 3; i < fields.size(); ++i) {
    const std::vector<uint64_t> numbers = TokenNumbers(fields[i]);
    if (numbers.empty() || numbers.size() % 2 != 0 || numbers[1] > kTokenStampMax) {
      return BadToken();
    }
    Seen& seen = theirs[numbers[0]];
    seen.stamp = numbers[1];
    for (size_t n = 2; n < numbers.size(); n += 2) {
      if (numbers[n + 1] > kTokenStampMax) return BadToken();
      seen.dots.push_back({numbers[n], numbers[n + 1]});
    }
  }
  const MutexLock lock(mutex_);
  weak_ = weak_ || fields[2] == "1";
  const uint64_t own_floor = floor_;
  floor_ = std::max(floor_, floor[0]);
  // A key that only one side knows may have been dropped by the other, with a higher stamp or with
  // other siblings.
  const auto survives = [](const Seen& seen, uint64_t other_floor) {
    return other_floor == 0 || (seen.dots.empty() && seen.stamp >= other_floor);
  };
  for (auto at = keys_.begin(); floor[0] != 0 && at != keys_.end();) {
    const auto own = at++;
    if (theirs.contains(own->first) || survives(own->second, floor[0])) continue;
    floor_ = std::max(floor_, own->second.stamp);
    by_stamp_.erase({own->second.stamp, own->first});
    keys_.erase(own);
  }
  // Common keys come first, because a new key can evict them.
  for (auto at = theirs.begin(); at != theirs.end();) {
    const auto each = at++;
    if (!keys_.contains(each->first)) continue;
    Note(each->first, each->second.stamp, each->second.dots);
    theirs.erase(each);
  }
  for (const auto& [hash, seen] : theirs) {
    if (survives(seen, own_floor)) {
      Note(hash, seen.stamp, seen.dots);
    } else {
      floor_ = std::max(floor_, seen.stamp);
    }
  }
  return {};
}

}  // namespace metaring::client
