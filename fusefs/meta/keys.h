// SPDX-License-Identifier: Apache-2.0
//
// The key table: the only place where the keys of a filesystem are spelled and taken apart.
//
// A keyspace of a volume is placed by `parent`: what ends with the same last '/' lies together.
//
//   D, I = ino without leading zeros, h13 = 13 digits of base 32 (bytes.h), G = generation
//   /D/0/e<hash13><name>   an entry, EntryRecord: the inode in it, or a reference
//   /D/0/h                 a directory's header, DirectoryRecord
//   /D/0/ha  hm  hn  hs    its last access and last entry change (kMax, nanoseconds since 1970),
//   its
//                          numbers of entries and of subdirectories (kAdd)
//   /D/0/un  us            inodes and bytes taken there that the volume's counters do not have yet
//                          (kAdd; usage.h)
//   /D/0/l<ino13>          what a file has left there, LeftoverRecord: itself, without a name, or
//                          where it went
//   /I/0/i                 an inode with a place of its own, InodeRecord
//   /P/0/d<ino13>          small content, raw bytes
//   /P/0/x<ino13><name>    a large xattr; '%' and '/' of the name as %25 and %2f
//                          (P: the parent of the only entry; the inode itself if it has a place of
//                          its own or is a directory)
//   /P/0/c<ino13><session13>  a session that has an orphan open; empty
//   /I/G/b<index13>        a block, raw bytes; none: allocated, reads as zeros
//   /~/0/v                 VolumeRecord
//   /~/0/i                 the next ino to lease, i64
//   /~/0/n  /~/0/s         inodes and bytes in use, without those at un and us (kAdd)
//   /~/0/t                 the epoch of directory moves, i64
//   /~/0/d<slot13>         directories in a slot of a cluster, roughly (kAdd; directory_counts.h)
//   /~/0/m<session13>      a mount, SessionRecord
//   /~/0/x<session13>      the same after it has expired (ops/sessions.h)
//   /~/0/e<session13>      the session was evicted; when, in wall-clock nanoseconds, i64
//   /~/0/w                 who may change the volume now, WritersRecord
//   /~/0/o<session13><epoch13><P13>  the session left something beside P in that epoch; empty
//   /~/0/g<hash13>         the ticket of a counter that is being moved (counter_moves.h); empty
//   /~/0/r<ino13><gen13>   content to erase in the background; empty
//   /~/0/q<ino13>          the quota of a directory, QuotaRecord
//   /~/0/u<ino13>n  s      inodes and bytes that it counts (kAdd; directory_quota.h)
//   /~/u<N>/u<ino13>n  s   more of them, in shard N, which is in another slot (kAdd)
//   /~/0/h<ino13><holder13>  bytes of it that a client has reserved for a write, i64; expires
//   /~/k<ino13>/l          the flock and fcntl locks of a file, LocksRecord; in a place of its own
//   /~/k<ino13>/s<session13>  the session holds one of them; empty
//
// Worked example: the directory 1 with the name "a" of hash 6: "/1/0/e0000000000006a".
//
// The digits are 0-9 and a-v, so '~' never begins an ino. Names hold no '/', so the last '/' of a
// key is always the one that ends its place.
#ifndef METARING_FUSEFS_META_KEYS_H_
#define METARING_FUSEFS_META_KEYS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "fusefs/meta/records.h"
#include "kvnode/base/bytes.h"
#include "kvnode/base/ids.h"

namespace metaring::fusefs::keys {

// Any key under an ino, taken apart: /I/G/rest. Nothing for the volume's keys and for strangers.
struct Under {
  Ino ino;
  uint64_t generation = 0;  // G; 0 for directories and places
  ByteView rest;            // from the letter on; points into the key that was parsed
};
std::optional<Under> ParseUnder(ByteView key);
// Whether the key is under '~'.
bool IsVolumeKey(ByteView key);
// Whether it is of an entry, of an inode with a place of its own, or of a directory's header.
bool IsOfObject(ByteView key);
// The ino of `d<ino13>` or `x<ino13>...`, the rest of a key beside a record.
std::optional<Ino> ParseBeside(ByteView rest);

// --- directories ---

// What all keys of a directory begin with, "/D/0/": by it they are in one slot.
Bytes PlaceOf(Ino directory);
// Turns the place of the number before into that of `directory`, at a fraction of the price.
void AdvancePlace(Bytes& place, Ino directory);

// Even, and not below this: shifted right by one it is a readdir cookie of 63 bits, not 0, 1 or 2.
inline constexpr uint64_t kEntryHashMin = 6;
uint64_t EntryHash(uint64_t seed, std::string_view name);
Bytes Entry(Ino directory, uint64_t hash, std::string_view name);
// All entries of a directory start with it.
Bytes EntryPrefix(Ino directory);
// No entry with at least this hash is before it.
Bytes EntriesFrom(Ino directory, uint64_t hash);

struct EntryName {
  uint64_t hash = 0;
  std::string_view name;  // of the key that was parsed
};
std::optional<EntryName> ParseEntry(Ino directory, ByteView key);
// The same of a key whose directory is not known; also of one that EntriesFrom has made.
struct EntryHashIn {
  Ino directory;
  uint64_t hash = 0;
};
std::optional<EntryHashIn> ParseEntryHash(ByteView key);

// The header; the four keys beside it start with it.
Bytes Header(Ino directory);
// That of a key that is one of the five; empty: it is none.
ByteView HeaderOf(ByteView key);
enum class Counter : char {
  kAccessed = 'a',
  kChanged = 'm',
  kEntries = 'n',
  kSubdirectories = 's',
};
Bytes DirectoryCounter(Ino directory, Counter counter);
// The counter of a key that starts with Header(directory); nothing for the header itself or a
// stranger.
std::optional<Counter> ParseDirectoryCounter(Ino directory, ByteView key);

// What is in use: the volume's, and the part of it that is counted beside a directory.
enum class Used : char {
  kInodes = 'n',
  kBytes = 's',
};
Bytes UsedInVolume(Used what);
Bytes UsedInDirectory(Ino directory, Used what);
// The rest of a key (Under) of a directory's.
std::optional<Used> ParseUsedInDirectory(ByteView rest);

// --- inodes and their content ---

Bytes OwnInode(Ino ino);
// `home` is the P of the table.
Bytes SmallContent(Ino home, Ino ino);
Bytes LargeXattr(Ino home, Ino ino, std::string_view name);
Bytes LargeXattrPrefix(Ino home, Ino ino);
std::optional<std::string> ParseLargeXattr(ByteView prefix, ByteView key);

Bytes Block(Ino ino, uint64_t generation, uint64_t index);
Bytes BlockPrefix(Ino ino, uint64_t generation);
std::optional<uint64_t> ParseBlock(ByteView key);

// What files have left beside a directory.
Bytes Leftover(Ino home, Ino ino);
Bytes LeftoverPrefix(Ino home);

struct OpenedBy {
  Ino ino;
  SessionId session;
};
Bytes Claim(Ino home, OpenedBy claim);
// Of all inodes there, and of one.
Bytes ClaimPrefix(Ino home);
Bytes ClaimPrefix(Ino home, Ino ino);
std::optional<OpenedBy> ParseClaim(Ino home, ByteView key);

// --- the volume ---

Bytes Volume();
Bytes NextIno();
Bytes MoveEpoch();
Bytes Writers();

Bytes DirectoriesIn(SlotId slot);
Bytes DirectoriesInPrefix();
std::optional<SlotId> ParseDirectoriesIn(ByteView key);

Bytes Session(SessionId session);
Bytes ExpiredSession(SessionId session);
// Of both.
Bytes SessionPrefix();
Bytes ExpiredSessionPrefix();
std::optional<SessionId> ParseSession(ByteView key);
std::optional<SessionId> ParseExpiredSession(ByteView key);
Bytes Eviction(SessionId session);
Bytes EvictionPrefix();

// Where to look for leftovers.
struct Note {
  SessionId session;
  uint64_t epoch = 0;
  Ino home;  // the P of the table
};
Bytes LeftoverNote(const Note& note);
Bytes LeftoverNotePrefix();
Bytes LeftoverNotePrefix(SessionId session, uint64_t epoch);
std::optional<Note> ParseLeftoverNote(ByteView key);

struct Content {
  Ino ino;
  uint64_t generation = 0;
};
Bytes Reclaim(Content content);
Bytes ReclaimPrefix();
std::optional<Content> ParseReclaim(ByteView key);

Bytes QuotaOf(Ino directory);
Bytes QuotaPrefix();
std::optional<Ino> ParseQuota(ByteView key);
Bytes QuotaHold(Ino directory, uint64_t holder);
Bytes QuotaHoldPrefix(Ino directory);
bool IsQuotaHold(ByteView key);

struct QuotaCounter {
  Ino directory;
  Used what = Used::kInodes;
};
// Shard 0 is the main counter.
Bytes UsedInQuota(QuotaCounter counter, uint64_t shard = 0);
// Of all other shards. These keys are in many slots.
Bytes QuotaShardPrefix();
std::optional<QuotaCounter> ParseUsedInQuota(ByteView key);

Bytes Locks(Ino file);
Bytes LockFence(Ino file, SessionId session);
// Of both, for all files. These keys are in many slots.
Bytes LocksPrefix();
std::optional<Ino> ParseLocks(ByteView key);

}  // namespace metaring::fusefs::keys

#endif  // METARING_FUSEFS_META_KEYS_H_
