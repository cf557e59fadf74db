// SPDX-License-Identifier: Apache-2.0
//
// The text of a cursor is a string of bits, six to a character of the base64url alphabet:
//
//   cursor  = 'w' keyspace(32 bits) number(recovery) number(slots - 1) partial order(6 bits) run*
//             [history] padding check(30 bits)
//   partial = number(count), then that many times number(slot) number(index - 1)
//   history = digest(32 bits) number(count), then that many times number(slot) number(position)
//             hash(32 bits). The digest is the XOR of the slots' hashes, or 0 if that is not known.
//             Release 0.2.0 has no history, so it is left out if it says nothing.
//   run     = number(zigzag(position - previous position)) in a code of that order,
//             then, if the difference is 0, number(further slots with the same position)
//   number  = an exponential Golomb code, of order 0 unless stated
//   check   = the low bits of xxh3 of the text before it
//
// Hashing gives the slots of a keyspace similar positions, so their differences are small. A slot
// takes about one character after a million writes, and a run of unwritten slots almost nothing.
#include "kvnode/watch/cursor.h"

#include <algorithm>
#include <array>
#include <bit>
#include <utility>

#include "kvnode/base/bytes.h"

namespace metaring::watch {
namespace {

constexpr std::string_view kAlphabet =
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
constexpr char kFormat = 'w';
constexpr int kDigitBits = 6;
constexpr size_t kCheckDigits = 5;
constexpr int kNumberBitsMax = 63;
constexpr int kHashBits = 32;

constexpr std::array<int, 256> kDigitOf = [] {
  std::array<int, 256> digits{};
  digits.fill(-1);
  for (size_t i = 0; i < kAlphabet.size(); ++i) {
    digits[static_cast<uint8_t>(kAlphabet[i])] = static_cast<int>(i);
  }
  return digits;
}();

int WidthOf(uint64_t value) {
  return static_cast<int>(std::bit_width(value));
}

class BitWriter {
 public:
  void Bits(uint64_t value, int count) {
    while (count > 0) {
      const int taken = std::min(count, kDigitBits - held_bits_);
      count -= taken;
      held_ = (held_ << taken) | ((value >> count) & ((uint64_t{1} << taken) - 1));
      held_bits_ += taken;
      if (held_bits_ < kDigitBits) return;
      text_.push_back(kAlphabet[held_]);
      held_ = 0;
      held_bits_ = 0;
    }
  }
  void Number(uint64_t value, int order = 0) {
    const uint64_t shifted = value + (uint64_t{1} << order);
    Bits(0, WidthOf(shifted) - 1 - order);
    Bits(shifted, WidthOf(shifted));
  }
  std::string Finish() && {
    if (held_bits_ > 0) Bits(0, kDigitBits - held_bits_);
    Bits(Xxh3(text_), static_cast<int>(kCheckDigits) * kDigitBits);
    return std::move(text_);
  }

 private:
  std::string text_{kFormat};
  uint64_t held_ = 0;
  int held_bits_ = 0;
};

// After the first failure `ok()` is false and every read gives 0.
class BitReader {
 public:
  explicit BitReader(std::string_view digits) : digits_(digits) {}

  bool ok() const { return ok_; }
  size_t bits_left() const { return digits_.size() * kDigitBits - at_; }

  uint64_t Bits(int count) {
    uint64_t value = 0;
    for (; count > 0 && ok_; --count, ++at_) {
      const int digit =
          bits_left() == 0 ? -1 : kDigitOf[static_cast<uint8_t>(digits_[at_ / kDigitBits])];
      ok_ = digit >= 0;
      if (!ok_) break;
      value = (value << 1) | ((static_cast<uint64_t>(digit) >> (5 - at_ % kDigitBits)) & 1);
    }
    return ok_ ? value : 0;
  }
  uint64_t Number(int order = 0) {
    int width = order;
    while (ok_ && width < kNumberBitsMax && Bits(1) == 0) ++width;
    ok_ = ok_ && width < kNumberBitsMax;
    const uint64_t low = Bits(width);
    return ok_ ? (uint64_t{1} << width) + low - (uint64_t{1} << order) : 0;
  }

 private:
  const std::string_view digits_;
  size_t at_ = 0;
  bool ok_ = true;
};

uint64_t Zigzag(uint64_t from, uint64_t to) {
  return to >= from ? (to - from) * 2 : (from - to) * 2 - 1;
}

// One below the mean width of the differences that are not 0.
int OrderFor(const std::vector<uint64_t>& positions) {
  int widths = 0;
  int differences = 0;
  uint64_t previous = 0;
  for (const uint64_t position : positions) {
    widths += WidthOf(Zigzag(previous, position));
    differences += position != previous ? 1 : 0;
    previous = position;
  }
  return differences == 0 ? 0 : widths / differences - 1;
}

bool ReadPartial(BitReader& reader, size_t slots, std::map<SlotId, uint32_t>& partial) {
  for (uint64_t left = reader.Number(); left > 0; --left) {
    const uint64_t slot = reader.Number();
    const uint64_t index = reader.Number() + 1;
    if (!reader.ok() || slot >= slots || index > UINT32_MAX) return false;
    const SlotId id(static_cast<uint16_t>(slot));
    if (!partial.emplace(id, static_cast<uint32_t>(index)).second) return false;
  }
  return true;
}

bool ReadPositions(BitReader& reader, size_t slots, std::vector<uint64_t>& positions) {
  const auto order = static_cast<int>(reader.Bits(kDigitBits));
  positions.reserve(slots);
  uint64_t position = 0;
  while (positions.size() < slots) {
    const uint64_t step = reader.Number(order);
    position = step % 2 == 0 ? position + step / 2 : position - (step + 1) / 2;
    const uint64_t count = step == 0 ? reader.Number() + 1 : 1;
    if (!reader.ok() || position > kPositionMax || count > slots - positions.size()) return false;
    positions.insert(positions.end(), count, position);
  }
  return true;
}

ChainHash DigestOf(const Cursor& cursor) {
  ChainHash digest = cursor.expected.value_or(0);
  for (const std::optional<ChainHash>& hash : cursor.hashes) {
    if (!hash && !cursor.expected) return 0;
    digest ^= hash.value_or(0);
  }
  return digest;
}

void WriteHashes(BitWriter& writer, const Cursor& cursor) {
  const ChainHash digest = DigestOf(cursor);
  if (digest == 0 && cursor.pins.empty()) return;
  writer.Bits(digest, kHashBits);
  writer.Number(cursor.pins.size());
  for (const auto& [where, hash] : cursor.pins) {
    writer.Number(where.first.value());
    writer.Number(where.second);
    writer.Bits(hash, kHashBits);
  }
}

bool ReadHashes(BitReader& reader, Cursor& cursor) {
  if (reader.bits_left() < kDigitBits) return true;
  if (const auto digest = static_cast<ChainHash>(reader.Bits(kHashBits))) cursor.expected = digest;
  for (uint64_t left = reader.Number(); left > 0; --left) {
    const uint64_t slot = reader.Number();
    const uint64_t position = reader.Number();
    const auto hash = static_cast<ChainHash>(reader.Bits(kHashBits));
    if (hash == 0 || slot >= cursor.positions.size() || position > kPositionMax) return false;
    cursor.pins[{SlotId(static_cast<uint16_t>(slot)), position}] = hash;
  }
  return reader.ok();
}

// False if the cursor has another hash for that position.
bool Learn(Cursor& cursor, const SlotHash& seen) {
  const size_t slot = seen.slot.value();
  const auto pin = cursor.pins.find({seen.slot, seen.position});
  if (pin != cursor.pins.end()) return pin->second == seen.hash;
  if (slot >= cursor.positions.size() || cursor.positions[slot] != seen.position) return true;
  if (cursor.hashes[slot]) return *cursor.hashes[slot] == seen.hash;
  cursor.hashes[slot] = seen.hash;
  if (cursor.expected) *cursor.expected ^= seen.hash;
  return true;
}

bool HasValidCheck(std::string_view text) {
  constexpr int kCheckBits = static_cast<int>(kCheckDigits) * kDigitBits;
  const size_t body = text.size() - kCheckDigits;
  BitReader reader(text.substr(body));
  const uint64_t check = reader.Bits(kCheckBits);
  return reader.ok() && check == (Xxh3(text.substr(0, body)) & ((uint64_t{1} << kCheckBits) - 1));
}

tl::unexpected<Error> NotACursor() {
  return Fail(ErrorCode::kInvalidArgument,
              "cursor: this is not a watch cursor, or it is incomplete; pass the whole cursor of "
              "an earlier event");
}

}  // namespace

Status Cursor::Check(const Batch& batch) {
  hashes.resize(positions.size());
  bool fits = true;
  for (const SlotHash& start : batch.starts) fits = fits && Learn(*this, start);
  for (const Commit& commit : batch.commits) {
    fits = fits && Learn(*this, {commit.slot, commit.position - 1, commit.previous_hash}) &&
           Learn(*this, {commit.slot, commit.position, commit.hash});
  }
  for (const Progress& each : batch.progress) {
    fits = fits && Learn(*this, {each.slot, each.position, each.hash});
  }
  if (expected.value_or(0) != 0 &&
      std::ranges::find(hashes, std::optional<ChainHash>()) == hashes.end()) {
    fits = false;
  }
  if (fits) return {};
  return Fail(ErrorCode::kTrimmed,
              "the cursor is from a history that the cluster has lost, as after `kvctl cluster "
              "resolve` or a start from an old copy; start a new watch, then scan again");
}

void Cursor::Pin(const Commit& commit) {
  if (commit.hash != 0) pins[{commit.slot, commit.position}] = commit.hash;
}

void Cursor::Advance(SlotId slot, uint64_t position, ChainHash hash) {
  hashes.resize(positions.size());
  hashes[slot.value()] = hash;
  pins.erase(pins.lower_bound({slot, 0}), pins.upper_bound({slot, position}));
  if (position != positions[slot.value()]) partial.erase(slot);
  positions[slot.value()] = position;
}

std::string FormatCursor(const Cursor& cursor) {
  const std::vector<uint64_t>& positions = cursor.positions;
  BitWriter writer;
  writer.Bits(cursor.origin.keyspace, 32);
  writer.Number(cursor.origin.recovery);
  writer.Number(positions.size() - 1);
  writer.Number(cursor.partial.size());
  for (const auto& [slot, index] : cursor.partial) {
    writer.Number(slot.value());
    writer.Number(index - 1);
  }
  const int order = OrderFor(positions);
  writer.Bits(static_cast<uint64_t>(order), kDigitBits);
  uint64_t previous = 0;
  for (size_t slot = 0; slot < positions.size();) {
    const uint64_t position = positions[slot++];
    writer.Number(Zigzag(previous, position), order);
    if (std::exchange(previous, position) != position) continue;
    const size_t run_start = slot;
    while (slot < positions.size() && positions[slot] == position) ++slot;
    writer.Number(slot - run_start);
  }
  WriteHashes(writer, cursor);
  return std::move(writer).Finish();
}

Result<Cursor> ParseCursor(std::string_view text) {
  if (text.size() <= kCheckDigits || text.size() > kCursorTextBytesMax || text.front() != kFormat ||
      !HasValidCheck(text)) {
    return NotACursor();
  }
  BitReader reader(text.substr(1, text.size() - 1 - kCheckDigits));
  Cursor cursor;
  cursor.origin.keyspace = static_cast<uint32_t>(reader.Bits(32));
  cursor.origin.recovery = reader.Number();
  const uint64_t slots = reader.Number() + 1;
  if (slots > kCursorSlotsMax || !ReadPartial(reader, slots, cursor.partial) ||
      !ReadPositions(reader, slots, cursor.positions) || !ReadHashes(reader, cursor) ||
      reader.bits_left() >= kDigitBits) {
    return NotACursor();
  }
  return cursor;
}

}  // namespace metaring::watch
