// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/files/fs.h"

#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <limits>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "fusefs/path/files.h"
#include "fusefs/search/filter.h"
#include "kvnode/base/input_file.h"
#include "kvnode/base/utf8.h"
#include "kvnode/ctl/bytes_argument.h"
#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/files/fs_import.h"
#include "kvnode/ctl/files/fs_search.h"
#include "kvnode/ctl/files/fs_show.h"
#include "kvnode/ctl/files/fs_values.h"
#include "kvnode/ctl/files/fs_watch.h"
#include "kvnode/ctl/store_access.h"

namespace metaring::ctl {
namespace {

using fusefs::Files;
using fusefs::Follow;
using fusefs::Node;
using nlohmann::json;

// Of a numeric option that was not given. Each option's range excludes it.
constexpr uint64_t kNotGiven = std::numeric_limits<uint64_t>::max();
constexpr uint64_t kOffsetMax = std::numeric_limits<int64_t>::max();
constexpr uint64_t kIdMax = std::numeric_limits<uint32_t>::max() - 1;
constexpr int kLinksFollowedMax = 40;

template <typename T>
std::optional<T> Given(uint64_t option) {
  if (option == kNotGiven) return std::nullopt;
  return static_cast<T>(option);
}

struct FsArguments {
  StoreOptions store;
  std::string volume;
  std::string path = "/";
  std::string new_path;
  std::string name;  // of an xattr
  std::string value;
  std::string value_file;
  std::string mode;  // octal digits
  std::vector<std::string> more_paths;
  std::string target;  // of a symbolic link
  std::string input = "-";
  std::string atime;
  std::string mtime;
  uint64_t uid = kNotGiven;
  uint64_t gid = kNotGiven;
  const CLI::Option* user = nullptr;
  const CLI::Option* group = nullptr;
  uint64_t size = kNotGiven;
  uint64_t offset = kNotGiven;
  uint64_t length = kNotGiven;
  uint64_t if_version = kNotGiven;
  bool append = false;
  bool follow = false;
  bool no_replace = false;
  bool hex = false;
  bool parents = false;
  bool recursive = false;
  Follow LastName() const { return follow ? Follow::kAll : Follow::kNotLast; }
  fusefs::UpdateOptions Condition() const { return {.if_version = Given<uint64_t>(if_version)}; }
};

json NodeJson(const Node& node) {
  json object = ToJson(node.inode);
  object["version"] = fusefs::FileVersion(node);
  return object;
}

// The end of a command that changes an object.
Result<int> Updated(const Result<Node>& node, const FsArguments& args) {
  if (!node) return Fail(node.error());
  if (args.store.json()) RETURN_IF_ERROR(PrintJson(NodeJson(*node)));
  return kExitOk;
}

Result<int> Stat(Files& files, const FsArguments& args) {
  std::vector<std::string> paths{args.path};
  paths.insert(paths.end(), args.more_paths.begin(), args.more_paths.end());
  ASSIGN_OR_RETURN(const auto nodes, files.StatMany(paths, args.LastName()));
  std::optional<Error> failed;
  for (size_t i = 0; i < paths.size(); ++i) {
    const Result<Node>& node = nodes[i];
    if (!node) {
      if (paths.size() == 1) return Fail(node.error());
      const std::string message = Shown(paths[i]) + ": " + node.error().message;
      failed = Error{node.error().code, failed ? failed->message + "; " + message : message};
    } else if (args.store.json()) {
      json object = NodeJson(*node);
      if (paths.size() > 1) object["path"] = EscapedUtf8(paths[i]);
      RETURN_IF_ERROR(PrintJson(object));
    } else {
      Print(StatText(paths[i], node->inode));
      Print(fmt::format("{:<16} {}\n", "version", fusefs::FileVersion(*node)));
    }
  }
  if (failed) return Fail(*std::move(failed));
  return kExitOk;
}

Status PrintEntry(const std::string& name, const fusefs::Inode& inode, const FsArguments& args) {
  if (!args.store.json()) {
    Print(ListingLine(name, inode) + "\n");
    return {};
  }
  json entry = ToJson(inode);
  entry["name"] = EscapedUtf8(name);
  return PrintJson(entry);
}

Result<int> List(Files& files, const FsArguments& args) {
  ASSIGN_OR_RETURN(const Node node, files.Stat(args.path, Follow::kAll));
  if (!node.inode.IsDirectory()) {
    RETURN_IF_ERROR(PrintEntry(args.path, node.inode, args));
    return kExitOk;
  }
  RETURN_IF_ERROR(files.List(args.path, [&](const fusefs::DirectoryEntry& entry) {
    return PrintEntry(entry.name, entry.node->inode, args);
  }));
  return kExitOk;
}

Result<int> CatRange(Files& files, const FsArguments& args) {
  int64_t offset = Given<int64_t>(args.offset).value_or(0);
  std::optional<std::pair<fusefs::Ino, uint64_t>> first;
  for (uint64_t left = args.length;;) {
    const size_t length = std::min<uint64_t>(left, fusefs::kReadBytesMax);
    ASSIGN_OR_RETURN(const fusefs::FileContent content, files.Read(args.path, offset, length));
    const std::pair now(content.node.inode.ino, content.node.inode.generation);
    if (first && *first != now) {
      return Fail(ErrorCode::kConflict, "another client has replaced the file");
    }
    first = now;
    Print(content.data);
    left -= content.data.size();
    if (left == 0 || content.data.size() < length) return kExitOk;
    offset += static_cast<int64_t>(length);
  }
}

Result<int> Cat(Files& files, const FsArguments& args) {
  if (args.offset != kNotGiven || args.length != kNotGiven) return CatRange(files, args);
  RETURN_IF_ERROR(files.Read(args.path, [](ByteView piece) -> Status {
    Print(std::string(piece));
    return {};
  }));
  return kExitOk;
}

fusefs::Caller ThisProcess() {
  fusefs::Caller caller;
  caller.uid = ::getuid();
  caller.gid = ::getgid();
  return caller;
}

Result<int> MakeOne(Files& files, const FsArguments& args, uint32_t type, uint32_t mode) {
  ASSIGN_OR_RETURN(mode, ParseMode(args.mode, mode));
  return Updated(files.Make(args.path, type | mode, ThisProcess()), args);
}

Result<int> Mkdir(Files& files, const FsArguments& args) {
  if (!args.parents) return MakeOne(files, args, S_IFDIR, 0755);
  ASSIGN_OR_RETURN(const uint32_t mode, ParseMode(args.mode, 0755));
  return Updated(files.MakeDirectories(args.path, mode, ThisProcess()), args);
}

Result<int> CreateFile(Files& files, const FsArguments& args) {
  return MakeOne(files, args, S_IFREG, 0644);
}

Result<int> Remove(Files& files, const FsArguments& args) {
  RETURN_IF_ERROR(args.recursive
                      ? files.RemoveAll(args.path)
                      : files.Remove(args.path, fusefs::Removable::kAny, args.Condition()));
  return kExitOk;
}

bool IsLinkTo(Files& files, const std::string& path, const std::string& target) {
  if (!files.ReadLink(path)) return false;
  const Result<Node> followed = files.Stat(path, Follow::kAll);
  const Result<Node> replaced = files.Stat(target, Follow::kNotLast);
  return followed && replaced && !replaced->inode.IsDirectory() &&
         followed->inode.ino == replaced->inode.ino;
}

// Without a final slash, scripts rely on rename(2): it replaces an empty directory or a link to
// one, and --no-replace fails for them.
Result<int> Move(Files& files, const FsArguments& args) {
  const std::string trimmed = args.path.substr(0, args.path.find_last_not_of('/') + 1);
  const std::string inside = args.new_path + "/" + trimmed.substr(trimmed.rfind('/') + 1);
  const auto rename = [&](const std::string& to) -> Result<Node> {
    if (IsLinkTo(files, args.path, to)) {
      return Fail(ErrorCode::kInvalidArgument, "the symbolic link would replace its own target");
    }
    return files.Rename(args.path, to, args.no_replace, args.Condition());
  };
  if (args.new_path.ends_with('/')) {
    const Result<Node> directory = files.Stat(args.new_path, Follow::kAll);
    if (!directory && directory.error().code != ErrorCode::kNotFound)
      return Fail(directory.error());
    RETURN_IF_ERROR(rename(directory ? inside : args.new_path));
    return kExitOk;
  }
  Result<Node> moved = rename(args.new_path);
  if (!moved && (moved.error().code == ErrorCode::kIsDirectory ||
                 moved.error().code == ErrorCode::kNotEmpty)) {
    ASSIGN_OR_RETURN(const Node source, files.Stat(args.path, Follow::kNotLast));
    moved.error().message += "; to move into it, end its path with a slash";
    if (!source.inode.IsDirectory()) moved = rename(inside);
  }
  RETURN_IF_ERROR(moved);
  return kExitOk;
}

Result<int> Symlink(Files& files, const FsArguments& args) {
  return Updated(files.Symlink(args.path, args.target, ThisProcess()), args);
}

Result<int> ReadLink(Files& files, const FsArguments& args) {
  ASSIGN_OR_RETURN(const std::string target, files.ReadLink(args.path));
  if (args.store.json()) {
    RETURN_IF_ERROR(PrintJson({{"target", EscapedUtf8(target)}}));
  } else {
    Print(Shown(target) + "\n");
  }
  return kExitOk;
}

Result<int> Link(Files& files, const FsArguments& args) {
  return Updated(files.Link(args.path, args.new_path, args.Condition()), args);
}

Result<int> SetAttr(Files& files, const FsArguments& args) {
  fusefs::SetAttrRequest request;
  if (!args.mode.empty()) {
    ASSIGN_OR_RETURN(request.mode, ParseMode(args.mode, 0));
  }
  request.uid = Given<uint32_t>(args.uid);
  request.gid = Given<uint32_t>(args.gid);
  if (args.user->count() > 0) {
    ASSIGN_OR_RETURN(request.uid, fusefs::search::UidOfUser(args.user->results().back()));
  }
  if (args.group->count() > 0) {
    ASSIGN_OR_RETURN(request.gid, fusefs::search::GidOfGroup(args.group->results().back()));
  }
  if (request.uid > kIdMax || request.gid > kIdMax) {
    return Fail(ErrorCode::kInvalidArgument, fmt::format("an id must be 0 to {}", kIdMax));
  }
  request.size = Given<int64_t>(args.size);
  ASSIGN_OR_RETURN(request.atime, ParseTime("--atime", args.atime));
  ASSIGN_OR_RETURN(request.mtime, ParseTime("--mtime", args.mtime));
  return Updated(files.SetAttr(args.path, std::move(request), args.LastName(), args.Condition()),
                 args);
}

Result<Bytes> ReadPiece(std::FILE* from, const std::string& name) {
  Bytes piece(fusefs::kWriteBytesMax, '\0');
  piece.resize(std::fread(piece.data(), 1, piece.size(), from));
  if (std::ferror(from) != 0) return Fail(ErrnoError(errno, "read " + Shown(name)));
  return piece;
}

// As open(2) with O_CREAT, which creates the target of a dangling link.
Status CreateThroughLinks(Files& files, std::string path) {
  for (int links = 0; links <= kLinksFollowedMax; ++links) {
    const Result<Node> made = files.Make(path, S_IFREG | 0644, ThisProcess());
    if (made) break;
    if (made.error().code != ErrorCode::kExists) return Fail(made.error());
    const Result<std::string> target = files.ReadLink(path);
    if (!target) break;  // another client has created the file
    path = (target->starts_with('/') ? "" : path.substr(0, path.rfind('/') + 1)) + *target;
  }
  return {};
}

Result<int> Write(Files& files, const FsArguments& args) {
  using fusefs::WriteMode;
  InputFile opened;
  if (args.input != "-") {
    ASSIGN_OR_RETURN(opened, OpenInputFile(args.input));
  }
  std::FILE* const from = opened ? opened.get() : stdin;
  ASSIGN_OR_RETURN(Bytes piece, ReadPiece(from, args.input));
  WriteMode mode = args.offset == kNotGiven ? WriteMode::kReplace : WriteMode::kAtOffset;
  if (args.append) mode = WriteMode::kAppend;
  int64_t offset = Given<int64_t>(args.offset).value_or(0);
  fusefs::UpdateOptions options = args.Condition();
  Result<Node> node = files.Write(args.path, mode, offset, piece, options);
  if (!node && node.error().code == ErrorCode::kNotFound && !options.if_version) {
    RETURN_IF_ERROR(CreateThroughLinks(files, args.path));
    node = files.Write(args.path, mode, offset, piece);
  }
  if (mode == WriteMode::kReplace) mode = WriteMode::kAtOffset;
  while (node && piece.size() == fusefs::kWriteBytesMax) {
    offset += static_cast<int64_t>(piece.size());
    ASSIGN_OR_RETURN(piece, ReadPiece(from, args.input));
    if (piece.empty()) break;
    if (options.if_version) options.if_version = fusefs::FileVersion(*node);
    if (!args.append) options.if_ino = node->inode.ino;
    node = files.Write(args.path, mode, offset, piece, options);
    // kStale would tell a script that nothing was written.
    if (!node && node.error().code == ErrorCode::kStale) {
      return Fail(ErrorCode::kUnknownOutcome,
                  "only a part of the input was written: " + node.error().message);
    }
  }
  return Updated(node, args);
}

// --- xattrs --------------------------------------------------------------------------------------

Result<int> XattrList(Files& files, const FsArguments& args) {
  ASSIGN_OR_RETURN(const auto names, files.ListXattr(args.path, args.LastName()));
  json all = json::array();
  for (const std::string& name : names) {
    if (args.store.json()) {
      all.push_back(EscapedUtf8(name));
    } else {
      Print(Shown(name) + "\n");
    }
  }
  if (args.store.json()) RETURN_IF_ERROR(PrintJson(all));
  return kExitOk;
}

Result<int> XattrGet(Files& files, const FsArguments& args) {
  ASSIGN_OR_RETURN(const Bytes value, files.GetXattr(args.path, args.name, args.LastName()));
  if (args.store.json()) {
    RETURN_IF_ERROR(PrintJson({{"value", args.hex ? ToHex(value) : value}}));
  } else {
    Print(args.hex ? ToHex(value) + "\n" : value);
  }
  return kExitOk;
}

Result<int> XattrSet(Files& files, const FsArguments& args) {
  fusefs::SetXattrRequest request;
  request.name = args.name;
  if (args.value_file.empty()) {
    ASSIGN_OR_RETURN(request.value, ParseBytes(args.value, args.hex));
  } else {
    ASSIGN_OR_RETURN(request.value, ReadBytes(args.value_file, 1 << 20));
  }
  RETURN_IF_ERROR(files.SetXattr(args.path, std::move(request), args.LastName(), args.Condition()));
  return kExitOk;
}

Result<int> XattrRemove(Files& files, const FsArguments& args) {
  RETURN_IF_ERROR(files.RemoveXattr(args.path, args.name, args.LastName(), args.Condition()));
  return kExitOk;
}

// --- declarations --------------------------------------------------------------------------------

using Body = Result<int> (*)(Files& files, const FsArguments& args);

Result<int> RunOnVolume(client::Kv& kv, Body body, const FsArguments& args) {
  const SystemClock clock;
  ASSIGN_OR_RETURN(const auto files, Files::Open(kv, clock));
  const bool only_reads = args.store.snapshot != nullptr;
  Result<int> status = body(only_reads ? *files : files->ForUpdates(), args);
  if (status || !args.more_paths.empty()) return status;
  const std::string to = args.new_path.empty() ? "" : " to " + QuotedPath(args.new_path);
  status.error().message.insert(0, QuotedPath(args.path) + to + ": ");
  return status;
}

struct Declared {
  CLI::App* app;
  std::shared_ptr<FsArguments> args;
  Command Runs(Body body) const {
    return {app, [args = args, body] {
              return RunOnKeyspace(args->store, args->volume,
                                   [&](client::Kv& kv) { return RunOnVolume(kv, body, *args); });
            }};
  }
};

Declared Declare(CLI::App& group, const char* name, const char* what) {
  Declared declared{AddCommand(group, name, what), std::make_shared<FsArguments>()};
  DeclareStoreOptions(*declared.app, declared.args->store);
  AddOption(*declared.app, "VOLUME", declared.args->volume, "Volume name")->required();
  CLI::Option* path =
      AddOption(*declared.app, "PATH", declared.args->path, "Path from the root of the volume");
  if (std::string_view(name) != "ls") path->required();
  return declared;
}

Declared DeclareReading(CLI::App& group, const char* name, const char* what) {
  Declared declared = Declare(group, name, what);
  DeclareSnapshot(*declared.app, declared.args->store);
  return declared;
}

void DeclareFollow(const Declared& declared) {
  AddFlag(*declared.app, "-L,--follow", declared.args->follow, "Follow a final symbolic link");
}

CLI::Option* DeclareNumber(const Declared& declared, const char* name, uint64_t& value,
                           uint64_t max, const char* what) {
  return AddOption(*declared.app, name, value, what)->check(InRange(0, max))->default_str("");
}

CLI::Option* DeclareSize(const Declared& declared, const char* name, uint64_t& value,
                         const char* what) {
  return DeclareNumber(declared, name, value, kOffsetMax, what)->transform(Size());
}

CLI::Option* DeclareCondition(const Declared& declared) {
  return DeclareNumber(declared, "--if-version", declared.args->if_version, kOffsetMax,
                       "Fail unless the file has this version, as fs stat shows it");
}

std::vector<Command> AddContentCommands(CLI::App& fs) {
  const Declared cat = DeclareReading(fs, "cat", "Print the content of a file");
  DeclareSize(cat, "--offset", cat.args->offset, "Start at this byte");
  DeclareSize(cat, "--length", cat.args->length, "Print at most this many bytes");
  const Declared write = Declare(fs, "write", "Write standard input to a file, creating it");
  AddOption(*write.app, "--file", write.args->input, "Read this file instead of standard input");
  CLI::Option* const offset = DeclareSize(write, "--offset", write.args->offset,
                                          "Write at this byte and keep the other content");
  AddFlag(*write.app, "--append", write.args->append, "Write at the end")->excludes(offset);
  const Declared set = Declare(fs, "setattr", "Change mode, owner, size or times");
  DeclareFollow(set);
  AddOption(*set.app, "--mode", set.args->mode, "Permission bits, octal");
  CLI::Option* const uid = DeclareNumber(set, "--uid", set.args->uid, kIdMax, "Owner, by number");
  CLI::Option* const gid = DeclareNumber(set, "--gid", set.args->gid, kIdMax, "Group, by number");
  set.args->user = AddOption(*set.app, "--user", "Owner, by name on this machine")
                       ->type_name("USER")
                       ->excludes(uid);
  set.args->group = AddOption(*set.app, "--group", "Group, by name on this machine")
                        ->type_name("GROUP")
                        ->excludes(gid);
  DeclareSize(set, "--size", set.args->size, "Truncate or extend to this many bytes");
  AddOption(*set.app, "--atime", set.args->atime,
            "Access time: a date, seconds since 1970, or now");
  AddOption(*set.app, "--mtime", set.args->mtime,
            "Modification time: a date, seconds since 1970, or now");
  for (const Declared& each : {write, set}) DeclareCondition(each);
  return {cat.Runs(Cat), write.Runs(Write), set.Runs(SetAttr)};
}

std::vector<Command> AddLinkCommands(CLI::App& fs) {
  const Declared link = Declare(fs, "link", "Create a hard link");
  AddOption(*link.app, "NEW_PATH", link.args->new_path, "Path of the new link")->required();
  DeclareCondition(link);
  const Declared symlink = Declare(fs, "symlink", "Create a symbolic link at PATH");
  AddOption(*symlink.app, "TARGET", symlink.args->target, "What the link points to")->required();
  const Declared readlink = DeclareReading(fs, "readlink", "Print the target of a symbolic link");
  return {link.Runs(Link), symlink.Runs(Symlink), readlink.Runs(ReadLink)};
}

std::vector<Command> AddXattrCommands(CLI::App& fs) {
  CLI::App& group = *AddCommand(fs, "xattr", "Read and change extended attributes");
  group.require_subcommand(1);
  const Declared list = DeclareReading(group, "list", "List attribute names");
  const Declared get = DeclareReading(group, "get", "Print the raw value of an attribute");
  const Declared set = Declare(group, "set", "Set an attribute");
  const Declared remove = Declare(group, "remove", "Remove an attribute");
  for (const Declared& each : {list, get, set, remove}) DeclareFollow(each);
  for (const Declared& each : {get, set, remove}) {
    AddOption(*each.app, "NAME", each.args->name,
              "Attribute name with its namespace, such as user.colour")
        ->required();
  }
  for (const Declared& each : {get, set}) {
    AddFlag(*each.app, "--hex", each.args->hex, "Use hexadecimal for the value");
  }
  for (const Declared& each : {set, remove}) DeclareCondition(each);
  AddValueOrFile(*set.app, set.args->value, set.args->value_file, "64 KiB");
  return {list.Runs(XattrList), get.Runs(XattrGet), set.Runs(XattrSet), remove.Runs(XattrRemove)};
}

}  // namespace

std::vector<Command> AddFsCommands(CLI::App& root) {
  CLI::App& group =
      *AddCommand(root, "fs", "Read and change files of a volume without mounting it");
  group.require_subcommand(1);
  group.footer("File permissions are not checked. Paths start at the root of the volume.");
  const Declared stat = DeclareReading(group, "stat", "Attributes");
  AddOption(*stat.app, "MORE", stat.args->more_paths, "Further paths, up to 999");
  DeclareFollow(stat);
  const Declared list = DeclareReading(group, "ls", "List a directory with attributes, unsorted");
  const Declared mkdir = Declare(group, "mkdir", "Create a directory");
  const Declared create = Declare(group, "create", "Create an empty file");
  for (const Declared& each : {mkdir, create}) {
    AddOption(*each.app, "--mode", each.args->mode, "Permission bits, octal");
  }
  const Declared remove = Declare(group, "rm", "Remove a file or an empty directory");
  const Declared move = Declare(group, "mv", "Rename a file or directory, replacing the target");
  AddOption(*move.app, "NEW_PATH", move.args->new_path, "New path")->required();
  AddFlag(*move.app, "--no-replace", move.args->no_replace, "Fail if the target exists");
  move.app->footer(
      "A directory as NEW_PATH receives a file. It receives a directory only if\n"
      "NEW_PATH ends in a slash.");
  DeclareCondition(move);
  AddFlag(*remove.app, "-r,--recursive", remove.args->recursive,
          "Remove a directory with everything in it")
      ->excludes(DeclareCondition(remove));
  AddFlag(*mkdir.app, "-p,--parents", mkdir.args->parents,
          "Create missing parents too, and accept an existing directory");
  std::vector<Command> all = {stat.Runs(Stat),         list.Runs(List),     mkdir.Runs(Mkdir),
                              create.Runs(CreateFile), remove.Runs(Remove), move.Runs(Move)};
  for (const auto add :
       {AddContentCommands, AddLinkCommands, AddXattrCommands, AddSearchCommands}) {
    for (Command& command : add(group)) all.push_back(std::move(command));
  }
  all.insert(all.end(), {AddFsImport(group), AddFsWatch(group)});
  return all;
}

}  // namespace metaring::ctl
