// SPDX-License-Identifier: Apache-2.0
#include "fusefs/check/survey.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <iterator>
#include <thread>

#include "fusefs/meta/codec.h"
#include "fusefs/meta/directory_quota.h"
#include "fusefs/meta/keys.h"
#include "fusefs/ops/block_allocation.h"
#include "kvnode/base/mutex.h"
#include "kvnode/base/random.h"

namespace metaring::fusefs {
namespace {

constexpr uint64_t kProgressEvery = 20'000;

// Takes the records in key order. What lies beside records (small content, large xattrs) is matched
// within its group, the keys of one directory or place, which the key order keeps together.
class Surveyor {
 public:
  Surveyor(const Context& ctx, const std::set<Ino>& suspects) : ctx_(ctx), suspects_(suspects) {}

  void Take(const client::ScanItem& item) {
    ++survey_.records;
    if (item.damaged) return TakeDamaged(item);
    if (keys::IsVolumeKey(item.key)) return TakeVolumeKey(item);
    const auto under = keys::ParseUnder(item.key);
    if (!under || under->rest.empty()) {
      return Report(item, "record {} is not a filesystem record", Escaped(item.key));
    }
    if (under->ino != group_) EndGroup();
    group_ = under->ino;
    NoteIno(group_);
    switch (under->rest[0]) {
      case 'b':
        return TakeBlock(item, *under);
      case 'c':
        if (keys::ParseClaim(group_, item.key)) return;
        return Report(item, "record {} has an invalid session id in its key", Escaped(item.key));
      case 'd':
        return TakeSmallContent(item, *under);
      case 'e':
        return TakeEntry(item);
      case 'h':
        return TakeDirectory(item);
      case 'i':
        return TakeOwn(item);
      case 'l':
        return TakeLeftover(item);
      case 'u':
        return TakeUsed(item, *under);
      case 'x':
        return TakeXattr(item, *under);
      default:
        return Report(item, "record {} is of an unknown kind", Escaped(item.key));
    }
  }

  Survey Finish() {
    EndGroup();
    return std::move(survey_);
  }

 private:
  struct Seen {
    Bytes key;
    uint64_t version = 0;
  };
  struct Beside {
    int64_t content_bytes = 0;
    bool has_content = false;
    std::vector<Seen> xattrs;
    bool claimed_content = false;
    bool claimed_xattrs = false;
  };

  void NoteIno(Ino ino) { survey_.highest_ino = std::max(survey_.highest_ino, ino); }

  // Removing what is given mends it.
  template <typename... Args>
  void Report(const std::vector<Seen>& removed, fmt::format_string<Args...> format,
              Args&&... args) {
    Problem problem{fmt::format(format, std::forward<Args>(args)...), {}, group_};
    for (const Seen& each : removed) problem.mend.push_back(Removal(each.key, each.version));
    survey_.problems.push_back(std::move(problem));
  }
  template <typename... Args>
  void Report(const client::ScanItem& removed, fmt::format_string<Args...> format, Args&&... args) {
    survey_.problems.push_back({fmt::format(format, std::forward<Args>(args)...),
                                {Removal(removed.key, removed.record.version)},
                                InoOf(removed)});
  }
  static Ino InoOf(const client::ScanItem& item) {
    const auto under = keys::ParseUnder(item.key);
    return under ? under->ino : Ino{};
  }

  // On a cluster another replica has it whole, and the nodes see to that.
  void TakeDamaged(const client::ScanItem& item) {
    Problem problem{fmt::format("record {} cannot be read: checksum mismatch", Escaped(item.key)),
                    {},
                    InoOf(item)};
    survey_.has_damaged_records = true;
    if (!ctx_.shared) problem.mend.emplace_back().Delete(item.key);
    survey_.problems.push_back(std::move(problem));
  }

  void TakeQuotaKey(const client::ScanItem& item) {
    if (const auto counter = keys::ParseUsedInQuota(item.key)) {
      const auto number = DecodeQuotaCounter(item.record);
      if (!number) return Report(item, "a quota counter is not a number: {}", Escaped(item.key));
      AmountOf(survey_.quotas[counter->directory].counted, counter->what) += *number;
    } else if (const auto directory = keys::ParseQuota(item.key)) {
      const auto record = DecodeQuota(item.record.value);
      if (!record)
        return Report(item, "the quota of directory {} cannot be decoded", directory->value());
      survey_.quotas[*directory].record = *record;
    }
  }

  void TakeTags(const QuotaTags& tags, int64_t bytes) {
    for (const Ino tag : tags) survey_.quotas[tag].found += {1, bytes};
  }

  void TakeVolumeKey(const client::ScanItem& item) {
    TakeQuotaKey(item);
    const bool counts_inodes = item.key == keys::UsedInVolume(keys::Used::kInodes);
    if (counts_inodes || item.key == keys::UsedInVolume(keys::Used::kBytes)) {
      const auto number = state::DecodeI64(item.record.value);
      if (!number) return Report(item, "a volume counter is not a number: {}", item.key);
      (counts_inodes ? survey_.counted.inodes : survey_.counted.bytes) += *number;
    }
    if (item.key == keys::NextIno()) {
      const auto number = state::DecodeI64(item.record.value);
      if (!number) return Report(item, "a volume counter is not a number: {}", item.key);
      survey_.next_ino = *number;
    }
    if (const auto note = keys::ParseLeftoverNote(item.key)) {
      survey_.notes.insert({note->home, note->epoch});
    }
    if (const auto content = keys::ParseReclaim(item.key)) {
      survey_.reclaims.insert({content->ino, content->generation});
    }
  }

  void TakeEntry(const client::ScanItem& item) {
    const auto name = keys::ParseEntry(group_, item.key);
    const auto entry = DecodeEntry(item.record.value);
    if (!name || !entry || name->hash != keys::EntryHash(ctx_.volume.hash_seed, name->name)) {
      return Report(item, "directory {} has an entry that cannot be decoded: {}", group_.value(),
                    Escaped(item.key));
    }
    DirectoryFacts& directory = survey_.directories[group_];
    ++directory.entries;
    NoteIno(entry->ino);
    if (entry->IsDirectory()) {
      ++directory.subdirectories;
      survey_.directories.try_emplace(entry->ino);
    } else if (entry->RefersToOwn()) {
      survey_.owns.try_emplace(entry->ino);
    } else {
      const bool is_complete = TakeInode(item, *entry->inode);
      if (entry->inode->nlink != 1) {
        survey_.problems.push_back({fmt::format("inode {} has one name, but its link count is {}",
                                                entry->ino.value(), entry->inode->nlink),
                                    {},
                                    entry->ino});
      } else if (is_complete && !suspects_.contains(entry->ino)) {
        return;
      }
    }
    survey_.names.emplace(entry->ino, Place{group_, std::string(name->name)});
  }

  void TakeDirectory(const client::ScanItem& item) {
    DirectoryFacts& directory = survey_.directories[group_];
    if (item.key == keys::Header(group_)) {
      const auto header = DecodeDirectory(item.record.value);
      if (!header) {
        return Report(std::vector<Seen>{}, "directory {} has a header that cannot be decoded",
                      group_.value());
      }
      directory.has_header = true;
      TakeTags(header->quotas, 0);
      directory.parent = header->parent;
      directory.header_name = NameHash(header->parent, header->name);
      if (header->has_large_xattrs) beside_[group_].claimed_xattrs = true;
      return;
    }
    const auto counter = keys::ParseDirectoryCounter(group_, item.key);
    const auto number = state::DecodeI64(item.record.value);
    if (!counter || !number) {
      return Report(item, "directory {} has an unknown counter", group_.value());
    }
    if (*counter == keys::Counter::kEntries) directory.counted_entries = *number;
    if (*counter == keys::Counter::kSubdirectories) directory.counted_subdirectories = *number;
  }

  // Counts that wait to be moved to the volume's counters.
  void TakeUsed(const client::ScanItem& item, const keys::Under& under) {
    const auto what = keys::ParseUsedInDirectory(under.rest);
    const auto number = state::DecodeI64(item.record.value);
    if (!what || !number) {
      return Report(item, "directory {} has an unknown usage counter", group_.value());
    }
    const Usage usage = *what == keys::Used::kInodes ? Usage{.inodes = *number, .bytes = 0}
                                                     : Usage{.inodes = 0, .bytes = *number};
    survey_.counted += usage;
    survey_.unsettled += usage;
    survey_.counting.insert(group_);
  }

  void TakeOwn(const client::ScanItem& item) {
    const auto inode = DecodeInode(item.record.value);
    if (!inode || inode->ino != group_) {
      return Report(std::vector<Seen>{}, "inode {} cannot be decoded", group_.value());
    }
    OwnFacts& own = survey_.owns[group_];
    own.has_record = true;
    own.type = inode->mode & S_IFMT;
    own.nlink = inode->nlink;
    TakeInode(item, *inode);
  }

  void TakeLeftover(const client::ScanItem& item) {
    const auto leftover = DecodeLeftover(item.record.value);
    if (!leftover || item.key != keys::Leftover(group_, leftover->ino)) {
      return Report(item, "directory {} has a leftover record that cannot be decoded: {}",
                    group_.value(), Escaped(item.key));
    }
    survey_.leftovers.insert({group_, leftover->epoch});
    if (leftover->inode) TakeInode(item, *leftover->inode);
  }

  // Returns whether its content is already known to be complete.
  bool TakeInode(const client::ScanItem& item, const Inode& inode) {
    NoteIno(inode.ino);
    survey_.inodes.push_back(inode.ino);
    if (suspects_.contains(inode.ino)) {
      survey_.suspects[inode.ino].push_back({item.key, item.record.version, inode.nlink > 0,
                                             item.key == keys::OwnInode(inode.ino), inode.ctime});
      if (!inode.small_content && !inode.content_absent)
        survey_.suspects[inode.ino].back().generation = inode.generation;
    }
    if (!inode.is_uncharged) TakeTags(inode.quotas, inode.bytes_allocated);
    ++survey_.files;
    survey_.bytes += static_cast<uint64_t>(inode.bytes_allocated);
    if (inode.nlink == 0) survey_.removed += {1, inode.bytes_allocated};
    if (inode.small_content) {
      if (inode.bytes_allocated == 0 && !inode.has_large_xattrs) return true;
      Beside& beside = beside_[inode.ino];
      beside.claimed_content = true;
      if (inode.has_large_xattrs) beside.claimed_xattrs = true;
      if (beside.content_bytes == inode.bytes_allocated) return true;
      survey_.small_contents.push_back(
          {inode.ino, group_, true, inode.bytes_allocated, beside.content_bytes});
      return false;
    }
    if (inode.has_large_xattrs) beside_[inode.ino].claimed_xattrs = true;
    ContentFacts& content = survey_.contents[{inode.ino, inode.generation}];
    content.has_inode = true;
    content.size = inode.size;
    content.bytes_allocated = inode.bytes_allocated;
    return false;
  }

  // 'd' comes before the records ('e', 'h', 'i') that claim it, 'x' after them.
  void TakeSmallContent(const client::ScanItem& item, const keys::Under& under) {
    const auto ino = keys::ParseBeside(under.rest);
    if (!ino)
      return Report(item, "record {} has an invalid inode number in its key", Escaped(item.key));
    Beside& beside = beside_[*ino];
    beside.content_bytes = std::ssize(item.record.value);
    beside.has_content = true;
    NoteIno(*ino);
  }

  void TakeXattr(const client::ScanItem& item, const keys::Under& under) {
    const auto ino = keys::ParseBeside(under.rest);
    if (!ino)
      return Report(item, "record {} has an invalid inode number in its key", Escaped(item.key));
    beside_[*ino].xattrs.push_back({item.key, item.record.version});
  }

  void TakeBlock(const client::ScanItem& item, const keys::Under& under) {
    const auto index = keys::ParseBlock(item.key);
    if (!index || *index >= BlocksOf(kFileBytesMax, ctx_.volume.options.block_bytes))
      return Report(item, "record {} has an invalid block index in its key", Escaped(item.key));
    ContentFacts& content = survey_.contents[{under.ino, under.generation}];
    ++content.blocks;
    content.blocks_end = std::max(content.blocks_end, *index + 1);
  }

  void EndGroup() {
    for (auto& [ino, beside] : beside_) {
      if (beside.has_content && !beside.claimed_content) {
        survey_.small_contents.push_back({ino, group_, false, 0, beside.content_bytes});
      }
      if (!beside.xattrs.empty() && !beside.claimed_xattrs) {
        Report(beside.xattrs, "{} large xattrs belong to no file: inode {}, stored under inode {}",
               beside.xattrs.size(), ino.value(), group_.value());
      }
    }
    beside_.clear();
  }

  const Context& ctx_;
  const std::set<Ino>& suspects_;
  Survey survey_;
  Ino group_;
  std::unordered_map<Ino, Beside> beside_;  // of the current group
};

// A part of the keys: [begin, end), or what starts with `begin` when there is no end.
struct Part {
  Bytes begin;
  Bytes end;
};

// Everything, cut by the first digit of the ino. Strangers lie before, between and behind.
std::vector<Part> AllParts() {
  std::vector<Part> parts;
  Bytes begin;
  for (const char digit : std::string_view("123456789abcdefghijklmnopqrstuv~")) {
    Bytes end = Bytes("/") + digit;
    parts.push_back({std::exchange(begin, end), end});
  }
  constexpr char kLast = '\xff';
  parts.push_back({std::move(begin), Bytes(1, kLast)});
  parts.push_back({Bytes(1, kLast), {}});
  return parts;
}

void MergeQuotas(const Survey& part, Survey& all) {
  for (const auto& [ino, facts] : part.quotas) {
    QuotaFacts& quota = all.quotas[ino];
    if (facts.record) quota.record = facts.record;
    quota.found += facts.found;
    quota.counted += facts.counted;
  }
}

void Merge(Survey part, Survey& all) {
  MergeQuotas(part, all);
  std::move(part.problems.begin(), part.problems.end(), std::back_inserter(all.problems));
  for (const auto& [ino, facts] : part.directories) {
    DirectoryFacts& directory = all.directories[ino];
    if (facts.has_header) {
      directory.has_header = true;
      directory.parent = facts.parent;
      directory.header_name = facts.header_name;
    }
    directory.entries += facts.entries;
    directory.subdirectories += facts.subdirectories;
    directory.counted_entries += facts.counted_entries;
    directory.counted_subdirectories += facts.counted_subdirectories;
  }
  for (const auto& [ino, facts] : part.owns) {
    OwnFacts& own = all.owns[ino];
    if (facts.has_record) {
      own.has_record = true;
      own.type = facts.type;
      own.nlink = facts.nlink;
    }
  }
  for (const auto& [key, facts] : part.contents) {
    ContentFacts& content = all.contents[key];
    if (facts.has_inode) {
      content.has_inode = true;
      content.size = facts.size;
      content.bytes_allocated = facts.bytes_allocated;
    }
    content.blocks += facts.blocks;
    content.blocks_end = std::max(content.blocks_end, facts.blocks_end);
  }
  std::ranges::copy(part.small_contents, std::back_inserter(all.small_contents));
  std::ranges::copy(part.inodes, std::back_inserter(all.inodes));
  for (const auto& [ino, records] : part.suspects)
    std::ranges::copy(records, std::back_inserter(all.suspects[ino]));
  all.names.merge(part.names);
  all.highest_ino = std::max(all.highest_ino, part.highest_ino);
  all.next_ino = std::max(all.next_ino, part.next_ino);
  all.has_damaged_records |= part.has_damaged_records;
  all.leftovers.merge(part.leftovers);
  all.notes.merge(part.notes);
  all.reclaims.merge(part.reclaims);
  all.counting.merge(part.counting);
  all.counted += part.counted;
  all.unsettled += part.unsettled;
  all.records += part.records;
  all.files += part.files;
  all.bytes += part.bytes;
  all.removed += part.removed;
}

// Hands out the parts, and gathers what is found in them. Thread-safe.
class Readers {
 public:
  Readers(const Context& ctx, const CheckOptions& options, const std::set<Ino>& suspects)
      : ctx_(ctx), options_(options), suspects_(suspects), parts_(AllParts()) {}

  // Until nothing is left to read, or something has failed.
  void Run() {
    while (const Part* const part = Next()) {
      Result<Survey> read = Read(*part);
      const MutexLock lock(mutex_);
      if (!read) {
        if (outcome_) outcome_ = Fail(read.error());
        return;
      }
      Merge(*std::move(read), survey_);
    }
  }

  Result<Survey> Finish() {
    const MutexLock lock(mutex_);
    RETURN_IF_ERROR(outcome_);
    survey_.directories.try_emplace(kRootIno);
    std::sort(survey_.inodes.begin(), survey_.inodes.end());
    return std::move(survey_);
  }

 private:
  const Part* Next() {
    const MutexLock lock(mutex_);
    return outcome_ && next_ < parts_.size() ? &parts_[next_++] : nullptr;
  }

  Result<Survey> Read(const Part& part) {
    Surveyor surveyor(ctx_, suspects_);
    client::ScanRequest scan;
    scan.begin = part.begin;
    scan.end = part.end;
    scan.keep_damaged = true;
    do {
      ASSIGN_OR_RETURN(client::ScanPage page, ctx_.kv.Scan(scan));
      for (const client::ScanItem& item : page.items) surveyor.Take(item);
      Tell(page.items.size());
      scan.cursor = std::move(page.cursor);
    } while (!scan.cursor.empty());
    return surveyor.Finish();
  }

  void Tell(uint64_t more) {
    const MutexLock lock(mutex_);
    records_ += more;
    if (!options_.progress || (told_ > 0 && records_ - told_ < kProgressEvery)) return;
    options_.progress(records_);
    told_ = records_;
  }

  const Context& ctx_;
  const CheckOptions& options_;
  const std::set<Ino>& suspects_;
  const std::vector<Part> parts_;
  Mutex mutex_;
  size_t next_ GUARDED_BY(mutex_) = 0;
  uint64_t records_ GUARDED_BY(mutex_) = 0;
  uint64_t told_ GUARDED_BY(mutex_) = 0;
  Status outcome_ GUARDED_BY(mutex_);
  Survey survey_ GUARDED_BY(mutex_);
};

std::string PathOf(const Survey& survey, Place place) {
  std::string path;
  for (std::set<Ino> seen; seen.insert(place.parent).second;) {
    path.insert(0, "/" + Escaped(place.name));
    if (place.parent == kRootIno) return path;
    const auto above = survey.names.find(place.parent);
    if (above != survey.names.end()) place = above->second;
  }
  return fmt::format("<directory {}>{}", place.parent.value(), path);
}

Result<Survey> ReadAllParts(const Context& ctx, const CheckOptions& options,
                            const std::set<Ino>& suspects) {
  Readers readers(ctx, options, suspects);
  std::vector<std::thread> others;
  for (int i = 1; i < options.readers; ++i) others.emplace_back([&readers] { readers.Run(); });
  readers.Run();
  for (std::thread& other : others) other.join();
  return readers.Finish();
}

std::set<Ino> SuspectsOf(const Survey& survey) {
  std::set<Ino> suspects;
  const std::vector<Ino>& inodes = survey.inodes;
  for (size_t i = 1; i < inodes.size(); ++i) {
    if (inodes[i] == inodes[i - 1]) suspects.insert(inodes[i]);
  }
  for (const auto& [content, facts] : survey.contents) {
    if (facts.has_inode || survey.reclaims.contains(content)) continue;
    if (std::binary_search(inodes.begin(), inodes.end(), content.first))
      suspects.insert(content.first);
  }
  return suspects;
}

}  // namespace

std::vector<Place> NamesOf(const Survey& survey, Ino ino) {
  std::vector<Place> names;
  for (auto [name, end] = survey.names.equal_range(ino); name != end; ++name) {
    names.push_back(name->second);
  }
  return names;
}

std::string PathsOf(const Survey& survey, Ino ino) {
  if (ino == kRootIno) return "/";
  std::set<std::string> paths;
  for (const Place& place : NamesOf(survey, ino)) paths.insert(PathOf(survey, place));
  return fmt::format("{}", fmt::join(paths, ", "));
}

Batch Removal(Bytes key, uint64_t version) {
  Batch removal;
  removal.RequireVersion(key, version);
  removal.Delete(std::move(key));
  return removal;
}

// With the plain number as the seed, short names in neighbouring directories would collide.
uint64_t NameHash(Ino parent, std::string_view name) {
  return Xxh3(name, Random(parent.value()).Next());
}

Result<Survey> TakeSurvey(const Context& ctx, const CheckOptions& options) {
  ASSIGN_OR_RETURN(Survey survey, ReadAllParts(ctx, options, {}));
  const std::set<Ino> suspects = SuspectsOf(survey);
  if (suspects.empty()) return survey;
  survey = {};
  return ReadAllParts(ctx, options, suspects);
}

}  // namespace metaring::fusefs
