// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/files/fs_search.h"

#include <fmt/format.h>
#include <poll.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdio>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "fusefs/search/searcher.h"
#include "kvnode/base/utf8.h"
#include "kvnode/client/decoding_kv.h"
#include "kvnode/client/wire/wire_eventual.h"
#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/files/fs_show.h"
#include "kvnode/ctl/store_access.h"

namespace metaring::ctl {
namespace {

namespace search = fusefs::search;

struct SearchArguments {
  StoreOptions store;
  std::string volume;
  std::string path = "/";
  bool null = false;

  // The tests keep their values in the options, where CLI11 does not interpret them.
  const CLI::Option* names = nullptr;
  const CLI::Option* types = nullptr;
  const CLI::Option* sizes = nullptr;
  const CLI::Option* mtimes = nullptr;
  const CLI::Option* user = nullptr;
  const CLI::Option* xattrs = nullptr;
  const CLI::Option* inames = nullptr;
  const CLI::Option* paths = nullptr;
  const CLI::Option* mmins = nullptr;
  const CLI::Option* perms = nullptr;
  const CLI::Option* newer = nullptr;
  const CLI::Option* group = nullptr;
  bool is_empty = false;
  uint32_t depth_min = 0;

  uint32_t depth_max = UINT32_MAX;
  bool summarize = false;
  bool human = false;
  bool bytes = false;
};

// Standard output, a page at a time.
class PageOutput {
 public:
  explicit PageOutput(bool null) : null_(null) {}

  void AddText(std::string_view text) { page_ += text; }
  void AddJson(const nlohmann::json& object) { page_ += object.dump() + "\n"; }
  // As find(1) does, it escapes a path only for a terminal.
  void AddPath(const std::string& path) {
    page_ += terminal_ && !null_ ? Shown(path) : path;
    page_ += null_ ? '\0' : '\n';
  }

  // False if the search should stop. It notices a closed pipe even if there is nothing to write.
  bool Flush() {
    pollfd output{.fd = STDOUT_FILENO, .events = 0, .revents = 0};
    if (::poll(&output, 1, 0) == 1 && (output.revents & POLLERR) != 0) {
      error_ = EPIPE;
    } else if (std::fwrite(page_.data(), 1, page_.size(), stdout) != page_.size() ||
               std::fflush(stdout) != 0) {
      error_ = errno;
    }
    page_.clear();
    return error_ == 0;
  }

  Result<int> ExitStatus() const {
    if (error_ == 0) return kExitOk;
    if (error_ == EPIPE) return kExitSignalled + SIGPIPE;
    return Fail(ErrnoError(error_, "write to standard output"));
  }

 private:
  const bool null_;
  const bool terminal_ = ::isatty(STDOUT_FILENO) != 0;
  std::string page_;
  int error_ = 0;
};

Result<search::Criteria> CriteriaOf(const search::Searcher& searcher, const SearchArguments& args) {
  search::Criteria criteria{args.names->results(), args.types->results(), args.sizes->results(),
                            args.mtimes->results()};
  if (args.user->count() > 0) {
    ASSIGN_OR_RETURN(criteria.uid, search::UidOfUser(args.user->results().back()));
  }
  for (const std::string& text : args.xattrs->results()) {
    const size_t equals = text.find('=');
    criteria.xattrs.push_back({text.substr(0, equals)});
    if (equals != std::string::npos) criteria.xattrs.back().value = text.substr(equals + 1);
  }
  criteria.inames = args.inames->results();
  criteria.paths = args.paths->results();
  criteria.mmins = args.mmins->results();
  criteria.perms = args.perms->results();
  if (args.newer->count() > 0) {
    ASSIGN_OR_RETURN(criteria.newer, searcher.MtimeOf(args.newer->results().back()));
  }
  if (args.group->count() > 0) {
    ASSIGN_OR_RETURN(criteria.gid, search::GidOfGroup(args.group->results().back()));
  }
  criteria.is_empty = args.is_empty;
  criteria.depth_min = args.depth_min;
  if (args.depth_max != UINT32_MAX) criteria.depth_max = args.depth_max;
  return criteria;
}

Status PrintMatches(const search::Searcher& searcher, const SearchArguments& args,
                    PageOutput& output) {
  ASSIGN_OR_RETURN(search::Criteria criteria, CriteriaOf(searcher, args));
  const bool json = args.store.json();
  return searcher.Find(args.path, std::move(criteria), json, [&](const auto& matches) {
    for (const search::Match& match : matches) {
      if (!json) {
        output.AddPath(match.path);
        continue;
      }
      nlohmann::json object = ToJson(match.attributes->inode);
      object["path"] = EscapedUtf8(match.path);
      object["version"] = match.attributes->version;
      output.AddJson(object);
    }
    return output.Flush();
  });
}

uint64_t DividedRoundingUp(uint64_t value, uint64_t unit) {
  return value / unit + (value % unit != 0 ? 1 : 0);
}

// As du -h: rounded up, with one decimal below 10.
std::string DuHumanSize(uint64_t bytes) {
  if (bytes < 1024) return std::to_string(bytes);
  std::string_view suffixes = "KMGTPE";
  uint64_t unit = 1024;
  for (; DividedRoundingUp(bytes, unit) >= 1024; unit *= 1024) suffixes.remove_prefix(1);
  const uint64_t tenths = bytes / unit * 10 + DividedRoundingUp(bytes % unit * 10, unit);
  if (tenths < 100) return fmt::format("{}.{}{}", tenths / 10, tenths % 10, suffixes.front());
  return fmt::format("{}{}", DividedRoundingUp(bytes, unit), suffixes.front());
}

std::string DuSize(uint64_t bytes, const SearchArguments& args) {
  if (args.human) return DuHumanSize(bytes);
  return std::to_string(args.bytes ? bytes : DividedRoundingUp(bytes, 1024));
}

Status PrintUsage(const search::Searcher& searcher, const SearchArguments& args,
                  PageOutput& output) {
  const uint32_t depth_max = args.summarize ? 0 : args.depth_max;
  return searcher.DiskUsage(args.path, depth_max, [&](const auto& directories) {
    for (const search::DirectoryUsage& directory : directories) {
      if (args.store.json()) {
        output.AddJson({{"path", EscapedUtf8(directory.path)}, {"bytes", directory.bytes}});
        continue;
      }
      output.AddText(DuSize(static_cast<uint64_t>(directory.bytes), args) + "\t");
      output.AddPath(directory.path);
    }
    return output.Flush();
  });
}

using SearchBody = Status (*)(const search::Searcher&, const SearchArguments&, PageOutput&);

Result<int> RunSearch(Store& store, const SearchArguments& args, SearchBody body) {
  if (args.null && args.store.json()) {
    return Fail(ErrorCode::kInvalidArgument, "-0 and -o json exclude each other; choose one");
  }
  ASSIGN_OR_RETURN(client::OpenedKeyspace opened, store.OpenEncoded(args.volume));
  if (opened.info.options.IsEventual()) return Fail(client::NeedsStrong(args.volume, "volumes"));
  client::DecodingKv kv(std::move(opened.kv), opened.info.options);
  const SystemClock clock;
  PageOutput output(args.null);
  Status searched = body(
      search::Searcher(kv, store.cluster(), args.volume, clock, store.snapshot()), args, output);
  if (!searched) searched.error().message.insert(0, QuotedPath(args.path) + ": ");
  RETURN_IF_ERROR(searched);
  return output.ExitStatus();
}

Command DeclareSearch(CLI::App& command, const std::shared_ptr<SearchArguments>& args,
                      SearchBody body) {
  DeclareStoreOptions(command, args->store);
  DeclareSnapshot(command, args->store);
  AddOption(command, "VOLUME", args->volume, "Volume name")->required();
  AddOption(command, "PATH", args->path, "Where to start, from the root of the volume");
  return {&command, [args, body] {
            return RunOnStore(args->store, store::IfMissing::kFail,
                              [&](Store& opened) { return RunSearch(opened, *args, body); });
          }};
}

Command AddFindCommand(CLI::App& fs) {
  CLI::App& find = *AddCommand(fs, "find", "Print the paths of the files that pass all tests");
  const auto args = std::make_shared<SearchArguments>();
  const auto add_test = [&find](const char* name, const char* value, const char* what) {
    return AddOption(find, name, what)->type_name(value)->take_all();
  };
  args->names = add_test("--name", "PATTERN", "The name matches this shell pattern");
  args->inames = add_test("--iname", "PATTERN", "The same, in upper or lower case");
  args->paths = add_test("--path", "PATTERN", "The whole path, as it is printed, matches this");
  args->types = add_test("--type", "TYPE", "f, d, l, b, c, p or s; or a list such as f,l");
  args->sizes = add_test("--size", "N",
                         "The size, rounded up, is N, above (+N) or below (-N). "
                         "The unit is 512 bytes, or the suffix c, w, k, M or G");
  args->mtimes = add_test("--mtime", "N", "Modified N, over (+N) or under (-N) whole days ago");
  args->mmins = add_test("--mmin", "N", "Modified N, over (+N) or under (-N) minutes ago");
  args->newer =
      AddOption(find, "--newer", "Modified later than this file of the volume")->type_name("FILE");
  args->perms = add_test("--perm", "MODE",
                         "The permission bits are MODE, include all of -MODE, or any of /MODE");
  args->group = AddOption(find, "--group", "The group has this name or gid")->type_name("GROUP");
  args->user = AddOption(find, "--user", "The owner has this name or uid")->type_name("USER");
  args->xattrs = add_test("--xattr", "NAME[=VALUE]", "The file has this extended attribute");
  AddFlag(find, "--empty", args->is_empty, "An empty file or directory");
  AddOption(find, "--mindepth", args->depth_min, "At least this many levels below PATH");
  AddOption(find, "--maxdepth", args->depth_max, "Descend at most this many levels")
      ->default_str("");
  AddFlag(find, "-0,--print0", args->null, "End each path with NUL instead of a newline");
  find.footer(
      "The tests are those of find(1). Patterns, types, sizes, ages, modes and xattrs\n"
      "may be given several times.");
  return DeclareSearch(find, args, PrintMatches);
}

Command AddDuCommand(CLI::App& fs) {
  CLI::App& du = *AddCommand(fs, "du", "Print the apparent size of each directory tree, in KiB");
  const auto args = std::make_shared<SearchArguments>();
  du.set_help_flag("--help", "Print this help message and exit");
  CLI::Option* const summarize = AddFlag(du, "-s,--summarize", args->summarize, "Print only PATH");
  AddOption(du, "-d,--max-depth", args->depth_max, "Print directories down to this level")
      ->default_str("")
      ->excludes(summarize);
  CLI::Option* const human =
      AddFlag(du, "-h,--human-readable", args->human, "Print sizes such as 1.5K and 234M");
  AddFlag(du, "-b,--bytes", args->bytes, "Print sizes in bytes")->excludes(human);
  AddFlag(du, "-0,--null", args->null, "End each line with NUL instead of a newline");
  du.footer("As du --apparent-size. A file with several hard links is counted once.");
  return DeclareSearch(du, args, PrintUsage);
}

}  // namespace

std::vector<Command> AddSearchCommands(CLI::App& fs) {
  return {AddFindCommand(fs), AddDuCommand(fs)};
}

}  // namespace metaring::ctl
