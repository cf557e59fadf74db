// SPDX-License-Identifier: Apache-2.0
#include "fusefs/events/file_cursor.h"

#include <fmt/format.h>

#include <charconv>
#include <optional>
#include <vector>

namespace metaring::fusefs {
namespace {

constexpr size_t kCursorFixedNumbers = 7;  // six before the pairs, and the check
constexpr size_t kCursorPairsMax = kCommitsAheadMax + kFenceSlotsMax + 4 * kDeparturesExactMax + 4;

constexpr uint64_t kNotePartialParts = uint64_t{1} << 60;
constexpr uint64_t kNoteHasDepartures = uint64_t{1} << 61;
constexpr uint64_t kNoteFence = uint64_t{1} << 62;
constexpr uint64_t kNoteFenced = uint64_t{2} << 62;
constexpr uint64_t kNoteWaiting = uint64_t{3} << 62;
static_assert(kNotePartialParts > watch::kPositionMax);

std::string FormatCursorPairs(const FileCursor& cursor) {
  std::string text;
  const auto add = [&](SlotId slot, uint64_t number) {
    text += fmt::format(".{:x}.{:x}", slot.value(), number);
  };
  const Departures& departures = cursor.departures;
  for (const auto& [slot, position] : cursor.ahead) add(slot, position);
  if (cursor.partial_parts != 0) add({}, kNotePartialParts + cursor.partial_parts);
  if (departures.has_any) add({}, kNoteHasDepartures);
  for (const auto& [slot, position] : departures.fence) add(slot, kNoteFence + position);
  for (const Ino directory : departures.fenced) add({}, kNoteFenced + directory.value());
  for (const Ino directory : departures.waiting) add({}, kNoteWaiting + directory.value());
  return text;
}

void AddCursorPair(FileCursor& cursor, SlotId slot, uint64_t number) {
  if (number >= kNoteWaiting) {
    cursor.departures.waiting.insert(Ino{number - kNoteWaiting});
  } else if (number >= kNoteFenced) {
    cursor.departures.fenced.insert(Ino{number - kNoteFenced});
  } else if (number >= kNoteFence) {
    cursor.departures.fence[slot] = number - kNoteFence;
  } else if (number >= kNoteHasDepartures) {
    cursor.departures.has_any = true;
  } else if (number >= kNotePartialParts) {
    cursor.partial_parts = static_cast<uint32_t>(number);
  } else {
    cursor.ahead.emplace(slot, number);
  }
}

uint32_t ShortHash(std::string_view text) {
  return static_cast<uint32_t>(Xxh3(text));
}

std::optional<std::vector<uint64_t>> ParseCursorNumbers(std::string_view text) {
  std::vector<uint64_t> numbers;
  const char* const end = text.data() + text.size();
  for (const char* at = text.data(); numbers.size() < kCursorFixedNumbers + 2 * kCursorPairsMax;) {
    const auto parsed = std::from_chars(at, end, numbers.emplace_back(), 16);
    if (parsed.ec != std::errc()) break;
    if (parsed.ptr == end) return numbers;
    if (*parsed.ptr != '.') break;
    at = parsed.ptr + 1;
  }
  return std::nullopt;
}

tl::unexpected<Error> NotAFileCursor() {
  return Fail(ErrorCode::kInvalidArgument,
              "cursor: this is not the cursor of a directory watch, or it is incomplete; pass the "
              "whole cursor of an earlier event");
}

}  // namespace

uint32_t HashWatchedPath(std::string_view path) {
  std::string plain = "/";
  for (const char c : path) {
    if (c != '/' || plain.back() != '/') plain.push_back(c);
  }
  if (plain.back() != '/') plain.push_back('/');
  return ShortHash(plain);
}

std::string FormatFileCursor(const FileCursor& cursor) {
  std::string text = fmt::format("f{:x}.{:x}.{:x}.{:x}.{:x}.{:d}", cursor.root.value(),
                                 cursor.path_hash, cursor.started_ms, cursor.partial_slot.value(),
                                 cursor.partial_events, cursor.has_split);
  text += FormatCursorPairs(cursor);
  return fmt::format("{}.{:x}:{}", text, ShortHash(text), watch::FormatCursor(cursor.keyspace));
}

Result<FileCursor> ParseFileCursor(std::string_view text) {
  const size_t colon = text.find(':');
  if (!text.starts_with('f') || colon == std::string_view::npos) return NotAFileCursor();
  const std::optional<std::vector<uint64_t>> parsed = ParseCursorNumbers(text.substr(1, colon - 1));
  if (!parsed || parsed->size() < kCursorFixedNumbers ||
      (parsed->size() - kCursorFixedNumbers) % 2 != 0 ||
      parsed->back() != ShortHash(text.substr(0, text.rfind('.', colon)))) {
    return NotAFileCursor();
  }
  const std::vector<uint64_t>& numbers = *parsed;
  FileCursor cursor{Ino{numbers[0]}, static_cast<uint32_t>(numbers[1]), numbers[2]};
  ASSIGN_OR_RETURN(cursor.keyspace, watch::ParseCursor(text.substr(colon + 1)));
  if (numbers[3] >= cursor.keyspace.positions.size()) return NotAFileCursor();
  cursor.partial_slot = SlotId(static_cast<uint16_t>(numbers[3]));
  cursor.partial_events = static_cast<uint32_t>(numbers[4]);
  cursor.has_split = numbers[5] != 0;
  for (size_t i = kCursorFixedNumbers - 1; i + 1 < numbers.size(); i += 2) {
    if (numbers[i] >= cursor.keyspace.positions.size()) return NotAFileCursor();
    AddCursorPair(cursor, SlotId(static_cast<uint16_t>(numbers[i])), numbers[i + 1]);
  }
  return cursor;
}

}  // namespace metaring::fusefs
