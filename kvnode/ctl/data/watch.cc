// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/data/watch.h"

#include <fmt/format.h>
#include <poll.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <cstdio>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>

#include "kvnode/base/utf8.h"
#include "kvnode/client/remote/remote_watch.h"
#include "kvnode/ctl/bytes_argument.h"
#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/note.h"
#include "kvnode/ctl/store_access.h"
#include "kvnode/watch/events.h"

namespace metaring::ctl {
namespace {

constexpr std::chrono::milliseconds kKeyWatchTurn{1'000};

struct KeyWatchArguments {
  StoreOptions store;
  std::string keyspace;
  std::string prefix;
  std::string from;
  const CLI::Option* from_option = nullptr;
  uint64_t count = 0;  // 0: no limit
  bool keys_only = false;
  bool previous = false;
  bool progress = false;
  bool print_cursor = false;
  bool hex = false;
};

bool FitsJsonText(ByteView bytes) {
  for (size_t length = 1; length > 0 && !bytes.empty(); bytes.remove_prefix(length)) {
    length = Utf8Length(bytes);
  }
  return bytes.empty();
}

// A stream must not end at bytes that JSON cannot carry, so they get a field of their own.
void SetWatchedBytes(nlohmann::json& line, const std::string& name, ByteView bytes, bool hex) {
  if (hex) {
    line[name] = ToHex(bytes);
  } else if (FitsJsonText(bytes)) {
    line[name] = std::string(bytes);
  } else {
    line[name + "_hex"] = ToHex(bytes);
  }
}

Status PrintKeyEvent(const watch::Change& event, const std::string& cursor,
                     const KeyWatchArguments& args) {
  const std::string type(watch::ChangeTypeName(event.type));
  if (!args.store.json()) {
    const auto shown = [&](ByteView bytes) { return args.hex ? ToHex(bytes) : Shown(bytes); };
    std::string line = fmt::format("{}\t{}\t{}\t{}", type, shown(event.key), event.version, cursor);
    if (event.value || event.previous_value) line += "\t";
    if (event.value) line += shown(event.value->value);
    if (event.previous_value) line += "\t" + shown(event.previous_value->value);
    Print(line + "\n");
    return {};
  }
  nlohmann::json line = {{"type", type}, {"version", event.version}, {"cursor", cursor}};
  SetWatchedBytes(line, "key", event.key, args.hex);
  if (!line.contains("key")) line["key"] = EscapedAscii(event.key);
  if (event.value) SetWatchedBytes(line, "value", event.value->value, args.hex);
  if (event.previous_version != 0) line["previous_version"] = event.previous_version;
  if (event.previous_value) {
    SetWatchedBytes(line, "previous_value", event.previous_value->value, args.hex);
  }
  return PrintJson(line);
}

Status PrintWatchProgress(const std::string& cursor, const KeyWatchArguments& args) {
  if (args.store.json()) return PrintJson({{"type", "progress"}, {"cursor", cursor}});
  Print(fmt::format("progress\t\t\t{}\n", cursor));
  return {};
}

// False: the reader of the output has gone away.
Result<bool> FlushWatchOutput() {
  if (std::fflush(stdout) != 0 || std::ferror(stdout) != 0) {
    if (errno == EPIPE) return false;
    return Fail(ErrnoError(errno, "cannot write the events"));
  }
  pollfd output{STDOUT_FILENO, 0, 0};
  return ::poll(&output, 1, 0) <= 0;
}

Result<int> FollowKeys(watch::EventStream& stream, const KeyWatchArguments& args) {
  uint64_t left = args.count == 0 ? UINT64_MAX : args.count;
  std::string printed;  // the last cursor
  for (;;) {
    if (args.progress && left > 0) {
      std::string cursor = watch::FormatCursor(stream.cursor());
      if (cursor != printed) RETURN_IF_ERROR(PrintWatchProgress(cursor, args));
      printed = std::move(cursor);
    }
    ASSIGN_OR_RETURN(const bool is_read, FlushWatchOutput());
    if (!is_read || left == 0) return kExitOk;
    if (const Status filled = stream.Fill(kKeyWatchTurn); !filled) {
      if (filled.error().code != ErrorCode::kUnavailable) return Fail(filled.error());
      PrintNote(filled.error().message + "; still trying");
    }
    for (; left > 0 && stream.Peek() != nullptr; --left) {
      ASSIGN_OR_RETURN(const watch::Change event, stream.TakeDecoded());
      printed = watch::FormatCursor(stream.cursor());
      RETURN_IF_ERROR(PrintKeyEvent(event, printed, args));
    }
  }
}

Result<int> WatchKeys(Store& store, const KeyWatchArguments& args) {
  if (store.cluster() == nullptr) {
    return Fail(ErrorCode::kUnsupported,
                "watches need a cluster; only one process at a time can open an embedded store");
  }
  if (args.from_option->count() > 0 && args.from.empty()) {
    return Fail(ErrorCode::kInvalidArgument, "--from: the cursor is empty");
  }
  watch::Filter filter;
  ASSIGN_OR_RETURN(filter.prefixes.emplace_back(), ParseBytes(args.prefix, args.hex));
  if (args.keys_only) filter.value_bytes_max = -1;
  filter.previous_values = args.previous;
  ASSIGN_OR_RETURN(client::KeyspaceInfo keyspace, store.Find(args.keyspace));
  const watch::OpenWatcher open = client::WatchersOf(*store.cluster(), std::move(keyspace));
  ASSIGN_OR_RETURN(watch::EventStream stream,
                   watch::EventStream::Open(open, std::move(filter), args.from));
  if (!args.print_cursor) return FollowKeys(stream, args);
  const std::string cursor = watch::FormatCursor(stream.cursor());
  if (args.store.json()) {
    RETURN_IF_ERROR(PrintJson({{"cursor", cursor}}));
  } else {
    Print(cursor + "\n");
  }
  return kExitOk;
}

}  // namespace

std::vector<Command> AddWatchCommand(CLI::App& root) {
  const auto args = std::make_shared<KeyWatchArguments>();
  CLI::App* const app = AddCommand(root, "watch", "Print the changes of keys as they happen");
  DeclareClusterOptions(*app, args->store);
  AddOption(*app, "KEYSPACE", args->keyspace, "Name of a strong keyspace")->required();
  AddOption(*app, "PREFIX", args->prefix, "Watch only keys with this prefix");
  args->from_option =
      AddOption(*app, "--from", args->from, "Resume after this cursor (default: start now)")
          ->type_name("CURSOR");
  AddOption(*app, "--count", args->count, "Exit after this many events");
  AddFlag(*app, "--keys-only", args->keys_only, "Omit the values");
  AddFlag(*app, "--previous", args->previous, "Also print previous values, up to 8 KiB each")
      ->excludes("--keys-only");
  AddFlag(*app, "--progress", args->progress,
          "Also print the cursor at the start, and when it passes changes of other keys");
  AddFlag(*app, "--print-cursor", args->print_cursor, "Print a cursor for the present and exit")
      ->excludes("--from");
  AddFlag(*app, "--hex", args->hex, "Use hexadecimal for keys and values, in arguments and output");
  app->footer(
      "Each line has the type (put, delete or expire), the key, the version, the cursor and\n"
      "the value, separated by tabs. With -o json, each line is a JSON object.\n"
      "The events of one key are in order. A cursor that is too old fails with \"trimmed\".\n"
      "To miss nothing after a scan, run --print-cursor before the scan and --from after it.");
  const auto run = [args] {
    return RunOnStore(args->store, store::IfMissing::kFail,
                      [&](Store& opened) { return WatchKeys(opened, *args); });
  };
  return {{app, run}};
}

}  // namespace metaring::ctl
