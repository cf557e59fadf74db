// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/files/fs_watch.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <limits>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "fusefs/events/file_watcher.h"
#include "kvnode/base/utf8.h"
#include "kvnode/client/remote/remote_watch.h"
#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/files/fs_show.h"
#include "kvnode/ctl/lanes.h"
#include "kvnode/ctl/note.h"
#include "kvnode/ctl/store_access.h"

namespace metaring::ctl {
namespace {

constexpr std::chrono::milliseconds kFsWatchSignalsEvery{200};

struct FsWatchArguments {
  StoreOptions store;
  std::string volume;
  std::string path;
  std::string cursor;
  uint64_t count = std::numeric_limits<uint64_t>::max();
  bool print_cursor = false;
};

const char* FileEventName(fusefs::EventType type) {
  constexpr std::array kNames{"create", "change", "rename", "remove"};
  return kNames.at(static_cast<size_t>(type) - 1);
}

nlohmann::json FileEventJson(const fusefs::FileEvent& event) {
  nlohmann::json object = {{"type", FileEventName(event.type)},
                           {"ino", event.ino.value()},
                           {"file_type", TypeText(event.file_type)},
                           {"cursor", event.cursor}};
  const auto add = [&](const std::string& prefix, const fusefs::Place& place,
                       const std::string& path) {
    using nlohmann::json;
    object[prefix + "parent"] = place.own() ? json() : json(place.parent.value());
    object[prefix + "name"] = place.own() ? json() : json(EscapedUtf8(place.name));
    object[prefix + "path"] = path.empty() ? json() : json(EscapedUtf8(path));
  };
  add("", event.place, event.path);
  if (event.type == fusefs::EventType::kRename) add("old_", event.old_place, event.old_path);
  if (event.type == fusefs::EventType::kChange) object["changed"] = event.changed;
  return object;
}

std::string FileEventLine(const fusefs::FileEvent& event) {
  const auto shown = [&](const std::string& path) {
    return path.empty() ? fmt::format("(inode {})", event.ino.value()) : Shown(path);
  };
  std::string line = fmt::format("{} ", FileEventName(event.type));
  if (event.type == fusefs::EventType::kRename) line += shown(event.old_path) + " -> ";
  line += shown(event.path);
  if (!event.changed.empty()) line += fmt::format(" ({})", fmt::join(event.changed, ", "));
  return line + "\n";
}

Result<int> PrintFileEvents(fusefs::FileWatcher& watcher, const FsWatchArguments& args,
                            SignalWatch& signals) {
  bool is_waiting = false;
  for (uint64_t left = args.count; left > 0;) {
    signals.Take();
    if (signals.taken()) return kExitSignalled + *signals.taken();
    const auto events =
        watcher.Poll(kFsWatchSignalsEvery, std::min<uint64_t>(left, fusefs::kWatchEventsMax));
    if (!events) {
      const ErrorCode code = events.error().code;
      if (code != ErrorCode::kUnavailable && code != ErrorCode::kDeadlineExceeded &&
          code != ErrorCode::kBusy) {
        return Fail(events.error());
      }
      if (!std::exchange(is_waiting, true)) PrintNote("retrying: " + events.error().message);
      std::this_thread::sleep_for(kFsWatchSignalsEvery);
      continue;
    }
    is_waiting = false;
    for (const fusefs::FileEvent& event : *events) {
      Print(args.store.json() ? FileEventJson(event).dump() + "\n" : FileEventLine(event));
    }
    if (std::fflush(stdout) != 0 || std::ferror(stdout) != 0) {
      if (errno == EPIPE) return kExitOk;
      return Fail(ErrnoError(errno, "cannot write the events"));
    }
    left -= events->size();
  }
  return kExitOk;
}

Result<int> RunFsWatch(Store& store, const FsWatchArguments& args, SignalWatch& signals) {
  if (store.cluster() == nullptr) {
    return Fail(ErrorCode::kUnsupported,
                "only a volume of a cluster can be watched; use inotify on the mount of an "
                "embedded volume");
  }
  ASSIGN_OR_RETURN(client::KeyspaceInfo keyspace, store.Find(args.volume));
  ASSIGN_OR_RETURN(const auto kv, store.Open(args.volume));
  const SystemClock clock;
  fusefs::PlaceHints hints;
  auto opened = fusefs::FileWatcher::Open(
      {*kv, client::WatchersOf(*store.cluster(), std::move(keyspace)), hints, clock}, args.path,
      args.cursor);
  if (!opened) opened.error().message.insert(0, QuotedPath(args.path) + ": ");
  ASSIGN_OR_RETURN(const auto watcher, std::move(opened));
  if (args.print_cursor) {
    const std::string cursor = watcher->cursor();
    Print((args.store.json() ? nlohmann::json{{"cursor", cursor}}.dump() : cursor) + "\n");
    return kExitOk;
  }
  PrintNote(fmt::format("watching {} from {}", Escaped(args.path), watcher->cursor()));
  Result<int> status = PrintFileEvents(*watcher, args, signals);
  if (status && std::ferror(stdout) == 0) PrintNote("resume with --from " + watcher->cursor());
  return status;
}

}  // namespace

Command AddFsWatch(CLI::App& fs) {
  CLI::App& command = *AddCommand(fs, "watch", "Print the changes below a directory");
  command.footer(
      "Prints one line for each create, change, rename and remove, until it is stopped.\n"
      "With -o json, each line has a cursor from which to resume.");
  const auto args = std::make_shared<FsWatchArguments>();
  DeclareClusterOptions(command, args->store);
  AddOption(command, "VOLUME", args->volume, "Volume name")->required();
  AddOption(command, "PATH", args->path, "Directory to watch, with everything below it")
      ->required();
  AddOption(command, "--from", args->cursor, "Resume after this cursor (default: start now)")
      ->check([](const std::string& text) { return text.empty() ? "the cursor is empty" : ""; });
  AddOption(command, "--count", args->count, "Exit after this many events")->default_str("");
  AddFlag(command, "--print-cursor", args->print_cursor,
          "Print the cursor of the present and exit");
  return {&command, [args] {
            SignalWatch signals;  // before any thread starts
            return RunOnStore(args->store, store::IfMissing::kFail,
                              [&](Store& opened) { return RunFsWatch(opened, *args, signals); });
          }};
}

}  // namespace metaring::ctl
