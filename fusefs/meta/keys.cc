// SPDX-License-Identifier: Apache-2.0
#include "fusefs/meta/keys.h"

#include <algorithm>
#include <array>

namespace metaring::fusefs::keys {
namespace {

constexpr size_t kFixedDigits = 13;
constexpr std::string_view kVolumePlace = "/~/0/";

// "/<ino>/<fraction or generation>/"
void AppendPart(Bytes& out, Ino ino, uint64_t part) {
  out.push_back('/');
  AppendBase32Short(out, ino.value());
  out.push_back('/');
  AppendBase32Short(out, part);
  out.push_back('/');
}

// The same and `kind`, with room for `more` bytes.
Bytes InPlace(Ino ino, uint64_t part, char kind, size_t more = 0) {
  Bytes key;
  key.reserve(2 * kFixedDigits + 4 + more);
  AppendPart(key, ino, part);
  key.push_back(kind);
  return key;
}

Bytes OfVolume(char kind) {
  Bytes key(kVolumePlace);
  key.push_back(kind);
  return key;
}

// What follows the volume's prefix of `kind`, in numbers of 13 digits.
std::optional<uint64_t> FixedAt(ByteView key, size_t offset) {
  if (key.size() < offset + kFixedDigits) return std::nullopt;
  const Base32Value parsed = ParseBase32(key.substr(offset, kFixedDigits));
  if (!parsed.ok) return std::nullopt;
  return parsed.value;
}

// The numbers of 13 digits that a key consists of after `prefix`; nothing when it does not.
template <size_t kCount>
std::optional<std::array<uint64_t, kCount>> FixedAfter(const Bytes& prefix, ByteView key) {
  if (!key.starts_with(prefix) || key.size() != prefix.size() + kCount * kFixedDigits) {
    return std::nullopt;
  }
  std::array<uint64_t, kCount> numbers{};
  for (size_t i = 0; i < kCount; ++i) {
    const auto number = FixedAt(key, prefix.size() + i * kFixedDigits);
    if (!number) return std::nullopt;
    numbers[i] = *number;
  }
  return numbers;
}

}  // namespace

Bytes PlaceOf(Ino directory) {
  Bytes place;
  AppendPart(place, directory, 0);
  return place;
}

void AdvancePlace(Bytes& place, Ino directory) {
  char& digit = place[place.size() - std::string_view("0/0/").size()];
  if (digit == 'v') {
    place = PlaceOf(directory);
  } else {
    digit = digit == '9' ? 'a' : static_cast<char>(digit + 1);
  }
}

uint64_t EntryHash(uint64_t seed, std::string_view name) {
  return std::max(Xxh3(name, seed) & ~uint64_t{1}, kEntryHashMin);
}

Bytes Entry(Ino directory, uint64_t hash, std::string_view name) {
  Bytes key = InPlace(directory, 0, 'e', kFixedDigits + name.size());
  AppendBase32Fixed(key, hash);
  key.append(name);
  return key;
}

Bytes EntryPrefix(Ino directory) {
  return InPlace(directory, 0, 'e');
}

Bytes EntriesFrom(Ino directory, uint64_t hash) {
  return Entry(directory, hash, "");
}

std::optional<EntryName> ParseEntry(Ino directory, ByteView key) {
  const Bytes prefix = EntryPrefix(directory);
  if (!key.starts_with(prefix)) return std::nullopt;
  const auto hash = FixedAt(key, prefix.size());
  if (!hash || *hash < kEntryHashMin || (*hash & 1) != 0) return std::nullopt;
  return EntryName{*hash, key.substr(prefix.size() + kFixedDigits)};
}

Bytes Header(Ino directory) {
  return InPlace(directory, 0, 'h');
}

ByteView HeaderOf(ByteView key) {
  const size_t at = key.rfind('/') + 1;
  const size_t letters = key.size() - at;
  const bool is_one = (letters == 1 || letters == 2) && key[at] == 'h' && !IsVolumeKey(key);
  return is_one ? key.substr(0, at + 1) : ByteView();
}

Bytes DirectoryCounter(Ino directory, Counter counter) {
  Bytes key = InPlace(directory, 0, 'h', 1);
  key.push_back(static_cast<char>(counter));
  return key;
}

std::optional<Counter> ParseDirectoryCounter(Ino directory, ByteView key) {
  if (key.size() != Header(directory).size() + 1) return std::nullopt;
  const auto counter = static_cast<Counter>(key.back());
  switch (counter) {
    case Counter::kAccessed:
    case Counter::kChanged:
    case Counter::kEntries:
    case Counter::kSubdirectories:
      return counter;
  }
  return std::nullopt;
}

Bytes UsedInVolume(Used what) {
  return OfVolume(static_cast<char>(what));
}

Bytes UsedInDirectory(Ino directory, Used what) {
  Bytes key = InPlace(directory, 0, 'u', 1);
  key.push_back(static_cast<char>(what));
  return key;
}

std::optional<Used> ParseUsedInDirectory(ByteView rest) {
  if (rest == "un") return Used::kInodes;
  if (rest == "us") return Used::kBytes;
  return std::nullopt;
}

Bytes OwnInode(Ino ino) {
  return InPlace(ino, 0, 'i');
}

Bytes SmallContent(Ino home, Ino ino) {
  Bytes key = InPlace(home, 0, 'd', kFixedDigits);
  AppendBase32Fixed(key, ino.value());
  return key;
}

Bytes LargeXattrPrefix(Ino home, Ino ino) {
  Bytes key = InPlace(home, 0, 'x', kFixedDigits);
  AppendBase32Fixed(key, ino.value());
  return key;
}

Bytes LargeXattr(Ino home, Ino ino, std::string_view name) {
  Bytes key = LargeXattrPrefix(home, ino);
  for (const char c : name) {
    if (c == '%') {
      key += "%25";
    } else if (c == '/') {
      key += "%2f";
    } else {
      key.push_back(c);
    }
  }
  return key;
}

std::optional<std::string> ParseLargeXattr(ByteView prefix, ByteView key) {
  if (!key.starts_with(prefix)) return std::nullopt;
  std::string name;
  for (ByteView rest = key.substr(prefix.size()); !rest.empty();) {
    if (rest.starts_with("%25")) {
      name.push_back('%');
      rest.remove_prefix(3);
    } else if (rest.starts_with("%2f")) {
      name.push_back('/');
      rest.remove_prefix(3);
    } else if (rest[0] == '%' || rest[0] == '/') {
      return std::nullopt;
    } else {
      name.push_back(rest[0]);
      rest.remove_prefix(1);
    }
  }
  if (name.empty()) return std::nullopt;
  return name;
}

Bytes BlockPrefix(Ino ino, uint64_t generation) {
  return InPlace(ino, generation, 'b');
}

Bytes Block(Ino ino, uint64_t generation, uint64_t index) {
  Bytes key = InPlace(ino, generation, 'b', kFixedDigits);
  AppendBase32Fixed(key, index);
  return key;
}

std::optional<uint64_t> ParseBlock(ByteView key) {
  if (key.size() < kFixedDigits) return std::nullopt;
  return FixedAt(key, key.size() - kFixedDigits);
}

Bytes Leftover(Ino home, Ino ino) {
  Bytes key = InPlace(home, 0, 'l', kFixedDigits);
  AppendBase32Fixed(key, ino.value());
  return key;
}
Bytes LeftoverPrefix(Ino home) {
  return InPlace(home, 0, 'l');
}

Bytes Claim(Ino home, OpenedBy claim) {
  Bytes key = ClaimPrefix(home, claim.ino);
  AppendBase32Fixed(key, claim.session.value());
  return key;
}
Bytes ClaimPrefix(Ino home) {
  return InPlace(home, 0, 'c');
}
Bytes ClaimPrefix(Ino home, Ino ino) {
  Bytes key = InPlace(home, 0, 'c', 2 * kFixedDigits);
  AppendBase32Fixed(key, ino.value());
  return key;
}
std::optional<OpenedBy> ParseClaim(Ino home, ByteView key) {
  const auto numbers = FixedAfter<2>(ClaimPrefix(home), key);
  if (!numbers) return std::nullopt;
  return OpenedBy{Ino{(*numbers)[0]}, SessionId{(*numbers)[1]}};
}

Bytes Volume() {
  return OfVolume('v');
}
Bytes NextIno() {
  return OfVolume('i');
}
Bytes MoveEpoch() {
  return OfVolume('t');
}

Bytes Writers() {
  return OfVolume('w');
}

Bytes DirectoriesIn(SlotId slot) {
  Bytes key = DirectoriesInPrefix();
  AppendBase32Fixed(key, slot.value());
  return key;
}
Bytes DirectoriesInPrefix() {
  return OfVolume('d');
}
std::optional<SlotId> ParseDirectoriesIn(ByteView key) {
  const auto numbers = FixedAfter<1>(DirectoriesInPrefix(), key);
  if (!numbers || (*numbers)[0] > UINT16_MAX) return std::nullopt;
  return SlotId{static_cast<uint16_t>((*numbers)[0])};
}

Bytes QuotaOf(Ino directory) {
  Bytes key = QuotaPrefix();
  AppendBase32Fixed(key, directory.value());
  return key;
}
Bytes QuotaPrefix() {
  return OfVolume('q');
}
std::optional<Ino> ParseQuota(ByteView key) {
  const auto numbers = FixedAfter<1>(QuotaPrefix(), key);
  return numbers ? std::optional(Ino{(*numbers)[0]}) : std::nullopt;
}

Bytes QuotaHold(Ino directory, uint64_t holder) {
  Bytes key = QuotaHoldPrefix(directory);
  AppendBase32Fixed(key, holder);
  return key;
}
Bytes QuotaHoldPrefix(Ino directory) {
  Bytes key = OfVolume('h');
  AppendBase32Fixed(key, directory.value());
  return key;
}
bool IsQuotaHold(ByteView key) {
  return key.starts_with(OfVolume('h'));
}

Bytes UsedInQuota(QuotaCounter counter, uint64_t shard) {
  Bytes key = shard == 0 ? OfVolume('u') : QuotaShardPrefix();
  if (shard != 0) {
    AppendBase32Short(key, shard);
    key += "/u";
  }
  AppendBase32Fixed(key, counter.directory.value());
  key.push_back(static_cast<char>(counter.what));
  return key;
}
Bytes QuotaShardPrefix() {
  return "/~/u";
}
std::optional<QuotaCounter> ParseUsedInQuota(ByteView key) {
  if (!key.starts_with(kVolumePlace) && !key.starts_with(QuotaShardPrefix())) return std::nullopt;
  const auto what = static_cast<Used>(key.back());
  if (what != Used::kInodes && what != Used::kBytes) return std::nullopt;
  key.remove_suffix(1);
  const auto numbers = FixedAfter<1>("u", key.substr(key.rfind('/') + 1));
  return numbers ? std::optional(QuotaCounter{Ino{(*numbers)[0]}, what}) : std::nullopt;
}

Bytes Session(SessionId session) {
  Bytes key = OfVolume('m');
  AppendBase32Fixed(key, session.value());
  return key;
}
Bytes ExpiredSession(SessionId session) {
  Bytes key = ExpiredSessionPrefix();
  AppendBase32Fixed(key, session.value());
  return key;
}
Bytes ExpiredSessionPrefix() {
  return OfVolume('x');
}
Bytes SessionPrefix() {
  return OfVolume('m');
}
std::optional<SessionId> ParseSession(ByteView key) {
  const auto numbers = FixedAfter<1>(SessionPrefix(), key);
  if (!numbers) return std::nullopt;
  return SessionId{(*numbers)[0]};
}
std::optional<SessionId> ParseExpiredSession(ByteView key) {
  const auto numbers = FixedAfter<1>(ExpiredSessionPrefix(), key);
  if (!numbers) return std::nullopt;
  return SessionId{(*numbers)[0]};
}

Bytes Eviction(SessionId session) {
  Bytes key = EvictionPrefix();
  AppendBase32Fixed(key, session.value());
  return key;
}
Bytes EvictionPrefix() {
  return OfVolume('e');
}

Bytes LeftoverNote(const Note& note) {
  Bytes key = LeftoverNotePrefix(note.session, note.epoch);
  AppendBase32Fixed(key, note.home.value());
  return key;
}
Bytes LeftoverNotePrefix() {
  return OfVolume('o');
}
Bytes LeftoverNotePrefix(SessionId session, uint64_t epoch) {
  Bytes key = OfVolume('o');
  AppendBase32Fixed(key, session.value());
  AppendBase32Fixed(key, epoch);
  return key;
}
std::optional<Note> ParseLeftoverNote(ByteView key) {
  const auto numbers = FixedAfter<3>(LeftoverNotePrefix(), key);
  if (!numbers) return std::nullopt;
  return Note{SessionId{(*numbers)[0]}, (*numbers)[1], Ino{(*numbers)[2]}};
}

Bytes Reclaim(Content content) {
  Bytes key = OfVolume('r');
  AppendBase32Fixed(key, content.ino.value());
  AppendBase32Fixed(key, content.generation);
  return key;
}
Bytes ReclaimPrefix() {
  return OfVolume('r');
}
std::optional<Content> ParseReclaim(ByteView key) {
  const auto numbers = FixedAfter<2>(ReclaimPrefix(), key);
  if (!numbers) return std::nullopt;
  return Content{Ino{(*numbers)[0]}, (*numbers)[1]};
}

Bytes Locks(Ino file) {
  Bytes key = LocksPrefix();
  AppendBase32Fixed(key, file.value());
  return key + "/l";
}
Bytes LockFence(Ino file, SessionId session) {
  Bytes key = Locks(file);
  key.back() = 's';
  AppendBase32Fixed(key, session.value());
  return key;
}
Bytes LocksPrefix() {
  return "/~/k";
}
std::optional<Ino> ParseLocks(ByteView key) {
  const auto number = FixedAt(key, LocksPrefix().size());
  if (!number || key != Locks(Ino{*number})) return std::nullopt;
  return Ino{*number};
}

std::optional<Under> ParseUnder(ByteView key) {
  if (!key.starts_with('/')) return std::nullopt;
  const size_t second = key.find('/', 1);
  if (second == ByteView::npos) return std::nullopt;
  const size_t third = key.find('/', second + 1);
  if (third == ByteView::npos) return std::nullopt;
  const auto ino = ParseBase32(key.substr(1, second - 1));
  const auto generation = ParseBase32(key.substr(second + 1, third - second - 1));
  if (!ino.ok || !generation.ok) return std::nullopt;
  return Under{Ino(ino.value), generation.value, key.substr(third + 1)};
}

std::optional<EntryHashIn> ParseEntryHash(ByteView key) {
  const auto under = ParseUnder(key);
  if (!under || under->generation != 0 || !under->rest.starts_with('e')) return std::nullopt;
  const auto hash = FixedAt(under->rest, 1);
  if (!hash) return std::nullopt;
  return EntryHashIn{under->ino, *hash};
}

bool IsVolumeKey(ByteView key) {
  return key.starts_with("/~/");
}

bool IsOfObject(ByteView key) {
  if (IsVolumeKey(key)) return false;
  const ByteView rest = key.substr(key.rfind('/') + 1);
  return rest.starts_with('e') || rest == "h" || rest == "i";
}

std::optional<Ino> ParseBeside(ByteView rest) {
  constexpr size_t kLetterAndIno = 14;
  if (rest.size() < kLetterAndIno) return std::nullopt;
  const auto ino = ParseBase32(rest.substr(1, kLetterAndIno - 1));
  if (!ino.ok) return std::nullopt;
  return Ino(ino.value);
}

}  // namespace metaring::fusefs::keys
