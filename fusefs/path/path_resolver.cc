// SPDX-License-Identifier: Apache-2.0
#include "fusefs/path/path_resolver.h"

#include <algorithm>
#include <string>
#include <utility>

#include "fusefs/ops/stored.h"

namespace metaring::fusefs {
namespace {

constexpr size_t kHintsMax = 4096;
constexpr size_t kHopsPerRoundMax = 64;  // of one path
// An entry takes up to 6 KiB, and the reply to a MultiGet is limited to 16 MiB.
constexpr size_t kEntriesPerReadMax = 2048;

Status CheckPath(std::string_view path) {
  if (path.empty()) return Fail(ErrorCode::kNotFound, "the path is empty; the root is /");
  if (path.size() > kPathBytesMax) {
    return Fail(ErrorCode::kNameTooLong, "a path must not exceed 4095 bytes");
  }
  if (path.find('\0') != std::string_view::npos) {
    return Fail(ErrorCode::kInvalidArgument, "a path must not contain a NUL byte");
  }
  return {};
}

std::string_view WithoutFinalSlashes(std::string_view path) {
  return path.substr(0, path.find_last_not_of('/') + 1);
}

// Empty unless the path consists of names of entries, and ends with one.
std::vector<std::string_view> PlainNames(std::string_view path) {
  if (path.ends_with('/')) return {};
  std::vector<std::string_view> names;
  while (!path.empty()) {
    const size_t end = std::min(path.find('/'), path.size());
    if (end > 0) {
      if (!CheckName(path.substr(0, end))) return {};
      names.push_back(path.substr(0, end));
    }
    path.remove_prefix(std::min(end + 1, path.size()));
  }
  return names;
}

// Whether the error is about one path and says nothing about the others.
bool IsAboutPath(ErrorCode code) {
  return code == ErrorCode::kNotFound || code == ErrorCode::kNotDirectory ||
         code == ErrorCode::kNameTooLong || code == ErrorCode::kTooManyLinks ||
         code == ErrorCode::kInvalidArgument || code == ErrorCode::kCorrupt ||
         code == ErrorCode::kStale;
}

}  // namespace

// One path. When it is not `open` and has no result at the end, Walk takes over.
struct PathResolver::Search {
  struct Hop {
    size_t read = 0;                // index in the round
    std::optional<Hint> hint = {};  // that led to the next hop
  };
  std::vector<std::string_view> names;
  size_t passed = 0;  // names that were resolved; they lead to `at`
  Ino at = kRootIno;
  bool open = false;
  std::vector<Hop> hops;            // of the current round
  std::optional<StoredEntry> last;  // the entry of the last name
  std::optional<Result<Node>> result;
};

// The keys that all searches read next, each once.
class PathResolver::Round {
 public:
  size_t Want(const Bytes& key) {
    const auto [known, added] = indexes_.try_emplace(key, keys_.size());
    if (added) keys_.push_back(key);
    return known->second;
  }
  bool empty() const { return keys_.empty(); }

  Status Read(client::Kv& kv) {
    if (keys_.size() == 1) {
      ASSIGN_OR_RETURN(records_.emplace_back(), kv.Get(keys_.front()));
      return {};
    }
    for (std::span<const Bytes> rest = keys_; !rest.empty();) {
      const size_t count = std::min(rest.size(), kEntriesPerReadMax);
      ASSIGN_OR_RETURN(auto records, kv.MultiGet(rest.first(count)));
      for (auto& record : records) records_.push_back(std::move(record));
      rest = rest.subspan(count);
    }
    return {};
  }
  const Bytes& key(size_t index) const { return keys_[index]; }
  const std::optional<client::Record>& record(size_t index) const { return records_[index]; }

 private:
  std::unordered_map<Bytes, size_t> indexes_;
  std::vector<Bytes> keys_;
  std::vector<std::optional<client::Record>> records_;
};

std::optional<PathResolver::Hint> PathResolver::FindHint(const Bytes& key) const {
  const MutexLock lock(mutex_);
  const auto found = hints_.find(key);
  if (found == hints_.end()) return std::nullopt;
  return found->second;
}

void PathResolver::KeepHint(const Bytes& key, Hint hint) {
  const MutexLock lock(mutex_);
  if (hints_.size() >= kHintsMax) hints_.clear();
  hints_.insert_or_assign(key, hint);
}

void PathResolver::Plan(const Context& ctx, Search& search, Round& round) const {
  search.hops.clear();
  Ino directory = search.at;
  for (size_t i = search.passed; i < search.names.size(); ++i) {
    const Bytes key = EntryKey(ctx, directory, search.names[i]);
    const std::optional<Hint> hint = FindHint(key);
    search.hops.push_back({round.Want(key), hint});
    if (!hint || search.hops.size() == kHopsPerRoundMax) return;
    directory = hint->directory;
  }
}

void PathResolver::Advance(Search& search, const Round& round) {
  for (const Search::Hop& hop : search.hops) {
    search.open = false;
    auto decoded = DecodeEntryRecord(round.record(hop.read));
    if (!decoded) return;
    if (!*decoded) {
      search.result.emplace(Fail(ErrorCode::kNotFound, "no such file or directory"));
      return;
    }
    StoredEntry& entry = **decoded;
    const Hint current{entry.record.ino, entry.version};
    const bool is_directory = entry.record.IsDirectory();
    if (is_directory && hop.hint != current) KeepHint(round.key(hop.read), current);
    if (search.passed + 1 == search.names.size()) {
      search.last = std::move(entry);
      return;
    }
    if (!is_directory) return;
    search.open = true;
    search.at = current.directory;
    ++search.passed;
    if (hop.hint != current) return;
  }
}

Status PathResolver::FindEntries(const Context& ctx, std::vector<Search>& searches) {
  for (;;) {
    Round round;
    for (Search& search : searches) {
      if (search.open) Plan(ctx, search, round);
    }
    if (round.empty()) return {};
    RETURN_IF_ERROR(round.Read(ctx.kv));
    for (Search& search : searches) {
      if (search.open) Advance(search, round);
    }
  }
}

Status PathResolver::LoadObjects(const Context& ctx, std::vector<Search>& searches, Follow follow) {
  std::vector<Ino> directories;
  std::vector<Ino> owns;
  for (Search& search : searches) {
    if (!search.last) continue;
    const EntryRecord& entry = search.last->record;
    if (S_ISLNK(entry.type) && follow == Follow::kAll) {
      search.last.reset();
    } else if (!entry.inode) {
      (entry.IsDirectory() ? directories : owns).push_back(entry.ino);
    }
  }
  ASSIGN_OR_RETURN(const auto loaded_directories, LoadDirectories(ctx, directories));
  ASSIGN_OR_RETURN(const auto loaded_owns, LoadOwns(ctx, owns));
  auto next_directory = loaded_directories.begin();
  auto next_own = loaded_owns.begin();
  for (Search& search : searches) {
    if (!search.last) continue;
    EntryRecord& entry = search.last->record;
    if (entry.inode) {
      search.result.emplace(Node{*std::move(entry.inode),
                                 {search.at, std::string(search.names.back())},
                                 search.last->version});
    } else if (const auto& stored = entry.IsDirectory() ? *next_directory++ : *next_own++) {
      search.result.emplace(stored->node());
    }
  }
  return {};
}

Result<std::vector<Result<Node>>> PathResolver::ResolveAll(const Context& ctx,
                                                           std::span<const std::string_view> paths,
                                                           Follow follow) {
  std::vector<Search> searches(paths.size());
  for (size_t i = 0; i < paths.size(); ++i) {
    if (Status valid = CheckPath(paths[i]); !valid) {
      searches[i].result.emplace(Fail(std::move(valid).error()));
      continue;
    }
    searches[i].names = PlainNames(paths[i]);
    searches[i].open = !searches[i].names.empty();
  }
  Status found = FindEntries(ctx, searches);
  if (found) found = LoadObjects(ctx, searches, follow);
  // A damaged record must fail only the paths that lead through it.
  if (!found && found.error().code != ErrorCode::kCorrupt) return Fail(std::move(found).error());
  std::vector<Result<Node>> results;
  results.reserve(paths.size());
  for (size_t i = 0; i < paths.size(); ++i) {
    std::optional<Result<Node>>& result = searches[i].result;
    if (!result) result.emplace(Walk(ctx, paths[i], follow));
    if (!*result && !IsAboutPath(result->error().code)) return Fail(result->error());
    results.push_back(*std::move(result));
  }
  return results;
}

Result<Node> PathResolver::Resolve(const Context& ctx, std::string_view path, Follow follow) {
  ASSIGN_OR_RETURN(auto results, ResolveAll(ctx, std::span(&path, 1), follow));
  return std::move(results.front());
}

Result<LastName> PathResolver::ResolveParent(const Context& ctx, std::string_view path) {
  RETURN_IF_ERROR(CheckPath(path));
  const std::string_view trimmed = WithoutFinalSlashes(path);
  const size_t name_begin = trimmed.rfind('/') + 1;
  LastName last{kRootIno, std::string(trimmed.substr(name_begin)), path.ends_with('/')};
  const std::string_view above = WithoutFinalSlashes(trimmed.substr(0, name_begin));
  if (above.empty()) return last;
  ASSIGN_OR_RETURN(const Node parent, Resolve(ctx, above, Follow::kAll));
  if (!parent.inode.IsDirectory()) {
    return Fail(ErrorCode::kNotDirectory, "a component of the path is not a directory");
  }
  last.parent = parent.inode.ino;
  return last;
}

}  // namespace metaring::fusefs
