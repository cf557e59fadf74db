// SPDX-License-Identifier: Apache-2.0
//
// What the facts of a survey show when they are held against each other.
#include <fmt/format.h>
#include <unistd.h>

#include "fusefs/check/duplicate_inodes.h"
#include "fusefs/check/lost_content.h"
#include "fusefs/check/survey.h"
#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"
#include "fusefs/ops/stored.h"

namespace metaring::fusefs {
namespace {

// Mounts may have leased numbers above the highest one that is stored.
constexpr uint64_t kSkippedInos = 1 << 28;

class Judge {
 public:
  Judge(const Context& ctx, Survey survey, bool with_mends)
      : ctx_(ctx), with_mends_(with_mends), survey_(std::move(survey)) {}

  std::vector<Problem> Run() {
    for (const auto& [ino, directory] : survey_.directories) JudgeDirectory(ino, directory);
    for (const auto& [ino, own] : survey_.owns) JudgeOwn(ino, own);
    for (const auto& [home, epoch] : survey_.leftovers) {
      if (IsNoted(home)) continue;
      // With a note it is swept, as it should have been.
      Add(
          home,
          "directory {} has leftovers of removed or renamed files that are not queued for cleanup",
          [&, home = home, epoch = epoch] {
            Batch note;
            note.Put(keys::LeftoverNote({SessionId{}, epoch, home}), "");
            return Mends{std::move(note)};
          },
          home.value());
    }
    JudgeNextIno();
    JudgeCounters();
    // First, because a damaged block that is removed can pass for a hole.
    std::vector<Problem> problems = FindLostContent(ctx_, survey_, with_mends_);
    std::ranges::move(survey_.problems, std::back_inserter(problems));
    for (Problem& problem : problems) problem.paths = PathsOf(survey_, problem.about);
    return problems;
  }

 private:
  using Mends = std::vector<Batch>;

  // `mend` makes the transactions that mend it.
  template <typename Mend, typename... Args>
  void Add(Ino about, fmt::format_string<Args...> format, const Mend& mend, Args&&... args) {
    survey_.problems.push_back(
        {fmt::format(format, std::forward<Args>(args)...), with_mends_ ? mend() : Mends{}, about});
  }
  static Mends NoMend() { return {}; }

  void PutFoundEntry(Batch& batch, Ino ino, uint32_t type) const {
    const std::string name = FoundName(ino);
    Bytes key = keys::Entry(kRootIno, keys::EntryHash(ctx_.volume.hash_seed, name), name);
    batch.RequireAbsent(key);
    batch.Put(std::move(key), EncodeReference(ino, type));
  }

  // The directories that protected it no longer do.
  template <typename Record>
  static void RestrictToOwner(Record& record) {
    if (!S_ISLNK(record.mode)) record.mode &= ~static_cast<uint32_t>(S_IRWXG | S_IRWXO);
    record.xattrs.erase("system.posix_acl_access");
  }

  // Both create a name in the root, unless the record cannot be read.
  Mends FoundDirectory(Ino ino) const {
    Mends mend = MovedHeader(ino, kRootIno, FoundName(ino), /*is_found=*/true);
    if (!mend.empty()) PutFoundEntry(mend[0], ino, S_IFDIR);
    return mend;
  }
  Mends FoundFile(Ino ino, uint32_t type) const {
    Mends mend = WithLinks(ino, 1, /*is_found=*/true);
    if (!mend.empty()) PutFoundEntry(mend[0], ino, type);
    return mend;
  }

  // The header under another parent and name; nothing when it cannot be read.
  Mends MovedHeader(Ino ino, Ino parent, const std::string& name, bool is_found = false) const {
    const auto record = ctx_.kv.Get(keys::Header(ino));
    if (!record || !*record) return {};
    auto header = DecodeDirectory((*record)->value);
    if (!header) return {};
    header->parent = parent;
    header->name = name;
    if (is_found) RestrictToOwner(*header);
    return {Replacement(keys::Header(ino), **record, EncodeDirectory(*header))};
  }

  static Batch Replacement(Bytes key, const client::Record& record, Bytes value) {
    Batch batch;
    batch.RequireVersion(key, record.version);
    batch.Put(std::move(key), std::move(value));
    return batch;
  }

  Mends RemovedEntries(Ino ino) const {
    Mends mend;
    for (const Place& place : NamesOf(survey_, ino)) {
      const auto entry = LoadEntry(ctx_, place.parent, place.name);
      if (!entry || !*entry || (*entry)->record.ino != ino || (*entry)->record.inode) continue;
      mend.push_back(Removal(EntryKey(ctx_, place), (*entry)->version));
    }
    return mend;
  }

  // The permissions are lost, so only the user who repairs gets access.
  Mends NewHeader(Ino ino) const {
    const auto record = ctx_.kv.Get(keys::Header(ino));
    if (!record) return {};
    DirectoryHeader header;
    header.parent = kRootIno;
    if (const auto name = survey_.names.find(ino); name != survey_.names.end()) {
      header.parent = name->second.parent;
      header.name = name->second.name;
    } else if (ino != kRootIno) {
      header.name = FoundName(ino);
    }
    header.mode = S_IFDIR | S_IRWXU;
    header.uid = ::geteuid();
    header.gid = ::getegid();
    header.atime = header.mtime = header.ctime = TimeFromNanos(ctx_.clock.WallNanos());
    if (*record) return {Replacement(keys::Header(ino), **record, EncodeDirectory(header))};
    Batch batch;
    batch.RequireAbsent(keys::Header(ino));
    batch.Put(keys::Header(ino), EncodeDirectory(header));
    return {std::move(batch)};
  }

  // Of a directory that is still there. Others may be counting: what is missing is added.
  static Mends Recount(Ino ino, keys::Counter counter, uint64_t found, int64_t counted) {
    Batch batch;
    batch.RequireExists(keys::Header(ino));
    batch.Add(keys::DirectoryCounter(ino, counter), static_cast<int64_t>(found) - counted);
    return {std::move(batch)};
  }

  void JudgeDirectory(Ino ino, const DirectoryFacts& directory) {
    if (!directory.has_header) {
      Add(
          ino, "directory {} has {} names and {} entries, but no header",
          [&] { return NewHeader(ino); }, ino.value(), survey_.names.count(ino), directory.entries);
      return;
    }
    JudgeName(ino, directory);
    if (directory.counted_entries != static_cast<int64_t>(directory.entries)) {
      Add(
          ino, "directory {} has {} entries, but its counter says {}",
          [&] {
            return Recount(ino, keys::Counter::kEntries, directory.entries,
                           directory.counted_entries);
          },
          ino.value(), directory.entries, directory.counted_entries);
    }
    if (directory.counted_subdirectories != static_cast<int64_t>(directory.subdirectories)) {
      Add(
          ino, "directory {} has {} subdirectories, but its counter says {}",
          [&] {
            return Recount(ino, keys::Counter::kSubdirectories, directory.subdirectories,
                           directory.counted_subdirectories);
          },
          ino.value(), directory.subdirectories, directory.counted_subdirectories);
    }
  }

  void JudgeName(Ino ino, const DirectoryFacts& directory) {
    const std::vector<Place> names = NamesOf(survey_, ino);
    if (ino == kRootIno) {
      if (!names.empty()) {
        Add(ino, "a directory entry refers to the root directory",
            [&] { return RemovedEntries(ino); });
      }
      return;
    }
    if (names.empty()) {
      Add(
          ino, "directory {} has no name", [&] { return FoundDirectory(ino); }, ino.value());
    } else if (names.size() > 1) {
      Add(ino, "directory {} has {} names", NoMend, ino.value(), names.size());
    } else if (directory.header_name != NameHash(names[0].parent, names[0].name)) {
      Add(
          ino, "the header of directory {} does not match its directory entry",
          [&] { return MovedHeader(ino, names[0].parent, names[0].name); }, ino.value());
    } else if (!ReachesRoot(ino)) {
      Add(ino, "directory {} is not reachable from the root", NoMend, ino.value());
    }
  }

  bool ReachesRoot(Ino ino) {
    std::vector<Ino> path;
    while (ino != kRootIno && !reaching_.contains(ino)) {
      if (path.size() > survey_.directories.size()) return false;
      path.push_back(ino);
      const auto parent = survey_.directories.find(ino);
      if (parent == survey_.directories.end() || !parent->second.has_header) return false;
      ino = parent->second.parent;
    }
    reaching_.insert(path.begin(), path.end());
    return true;
  }

  void JudgeOwn(Ino ino, const OwnFacts& own) {
    const auto references = static_cast<uint32_t>(survey_.names.count(ino));
    if (!own.has_record) {
      Add(
          ino, "inode {} has {} names but no record", [&] { return RemovedEntries(ino); },
          ino.value(), references);
      return;
    }
    if (references == 0) {
      if (IsNoted(ino)) return;  // a mount has it open, or a crash left it
      Add(
          ino, "inode {} has no name but a link count above zero",
          [&] { return FoundFile(ino, own.type); }, ino.value());
    } else if (references != own.nlink) {
      Add(
          ino, "inode {} has {} names, but its link count is {}",
          [&] { return WithLinks(ino, references); }, ino.value(), references, own.nlink);
    }
  }

  bool IsNoted(Ino home) const {
    const auto note = survey_.notes.lower_bound({home, 0});
    return note != survey_.notes.end() && note->first == home;
  }

  Mends WithLinks(Ino ino, uint32_t nlink, bool is_found = false) const {
    const auto record = ctx_.kv.Get(keys::OwnInode(ino));
    if (!record || !*record) return {};
    auto inode = DecodeInode((*record)->value);
    if (!inode) return {};
    inode->nlink = nlink;
    if (is_found) RestrictToOwner(*inode);
    return {Replacement(keys::OwnInode(ino), **record, EncodeInode(*inode))};
  }

  void JudgeNextIno() {
    const uint64_t highest = survey_.highest_ino.value();
    if (std::cmp_greater(survey_.next_ino, highest)) return;
    Add(Ino{}, "the volume's inode number counter is missing or too low", [&] {
      Batch batch;
      batch.Max(keys::NextIno(), static_cast<int64_t>(highest + kSkippedInos));
      return Mends{std::move(batch)};
    });
  }

  void JudgeCounters() {
    JudgeCounter(keys::Used::kInodes, "inodes", static_cast<int64_t>(survey_.files + Headers()),
                 survey_.counted.inodes);
    JudgeCounter(keys::Used::kBytes, "bytes of content", static_cast<int64_t>(survey_.bytes),
                 survey_.counted.bytes);
  }

  void JudgeCounter(keys::Used what, const char* name, int64_t found, int64_t counted) {
    if (counted == found) return;
    Add(
        Ino{}, "the volume has {} {}, but its counter says {}",
        [&] {
          Batch batch;
          batch.Add(keys::UsedInVolume(what), found - counted);
          return Mends{std::move(batch)};
        },
        found, name, counted);
  }

  uint64_t Headers() const {
    uint64_t count = 0;
    for (const auto& [ino, directory] : survey_.directories) count += directory.has_header ? 1 : 0;
    return count;
  }

  const Context& ctx_;
  const bool with_mends_;
  Survey survey_;
  std::set<Ino> reaching_;  // directories that are known to lead to the root
};

}  // namespace

std::vector<Problem> FindProblems(const Context& ctx, Survey survey, bool with_mends) {
  // The nodes will restore such a record, so what depends on it only seems to be lost.
  if (ctx.shared && survey.has_damaged_records) with_mends = false;
  std::vector<Problem> problems = FindDuplicateInodes(survey, with_mends);
  // The other facts mix those records, so their repair waits for the next round.
  if (std::ranges::any_of(problems, &Problem::forbids_sweep)) with_mends = false;
  if (!with_mends) {
    for (Problem& problem : survey.problems) problem.mend.clear();
  }
  std::ranges::move(Judge(ctx, std::move(survey), with_mends).Run(), std::back_inserter(problems));
  return problems;
}

}  // namespace metaring::fusefs
