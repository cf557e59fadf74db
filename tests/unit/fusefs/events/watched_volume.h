// SPDX-License-Identifier: Apache-2.0
//
// WatchedVolume: a test volume with change lists, operations by path, and watches of it.
#ifndef METARING_TESTS_UNIT_FUSEFS_EVENTS_WATCHED_VOLUME_H_
#define METARING_TESTS_UNIT_FUSEFS_EVENTS_WATCHED_VOLUME_H_

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "fusefs/events/file_watcher.h"
#include "tests/unit/fusefs/events/listed_kv.h"
#include "tests/unit/fusefs/ops/expect.h"
#include "tests/unit/fusefs/ops/test_volume.h"
#include "tests/unit/fusefs/ops/walk_to_parent.h"

namespace metaring::fusefs {

using Lines = std::vector<std::string>;
using Names = std::map<std::pair<Ino, std::string>, Ino>;

inline std::string LineOf(const FileEvent& event) {
  constexpr const char* kTypes[] = {"", "create", "change", "rename", "remove"};
  std::string line = fmt::format("{} ", kTypes[static_cast<int>(event.type)]);
  if (event.type == EventType::kRename) line += event.old_path + " ";
  line += event.path;
  return event.changed.empty() ? line : fmt::format("{} {}", line, fmt::join(event.changed, ","));
}

// A volume whose directories are spread over eight slots.
struct WatchedVolume {
  explicit WatchedVolume(uint32_t seed = 1) : kv(volume.kv(), volume.clock(), 8, seed) {}

  Context ctx() {
    volume.Tick();
    return {kv, volume.volume(), inos, usage, volume.clock(), nullptr, /*shared=*/true};
  }
  Result<std::unique_ptr<FileWatcher>> Open(std::string_view path, std::string_view cursor = {}) {
    return FileWatcher::Open({kv, kv.Watchers(), *hints, volume.clock()}, path, cursor);
  }
  std::string Start(std::string_view path) {
    kv.SettleAll();
    return Open(path).value()->cursor();
  }
  // With a new watcher for every `limit` events.
  std::vector<FileEvent> Drain(std::string_view path, std::string& cursor, size_t limit) {
    kv.SettleAll();
    std::vector<FileEvent> all;
    for (std::string before; before != cursor;) {
      before = cursor;
      const auto watcher = Open(path, cursor).value();
      const auto events = watcher->Poll({}, limit);
      if (!events) break;
      all.insert(all.end(), events->begin(), events->end());
      cursor = watcher->cursor();
    }
    return all;
  }
  Lines LinesAfter(std::string_view path, std::string& cursor) {
    Lines lines;
    for (const FileEvent& event : Drain(path, cursor, 1000)) lines.push_back(LineOf(event));
    return lines;
  }

  Place At(std::string_view path) {
    ParentAndName at = WalkToParent(ctx(), path).value();
    return {at.parent, std::move(at.name)};
  }
  Node Find(std::string_view path) { return Walk(ctx(), path, Follow::kNotLast).value(); }
  Result<Node> Add(const Place& place, uint32_t type) {
    return Make(ctx(), {place.parent, place.name, type | 0755, 0, "target", {}});
  }
  void Add(std::string_view path, uint32_t type = S_IFREG) { ASSERT_OK(Add(At(path), type)); }
  void Move(std::string_view from, std::string_view to) {
    ASSERT_OK(Rename(ctx(), MoveOf(At(from), At(to))));
  }
  bool Remove(const Place& place) {
    return Unlink(ctx(), {place.parent, place.name, IfLast::kErase, {}}) ||
           Rmdir(ctx(), place.parent, place.name);
  }
  void Remove(std::string_view path) { ASSERT_TRUE(Remove(At(path))); }
  void HardLink(std::string_view from, std::string_view to) {
    const Place place = At(to);
    ASSERT_OK(Link(ctx(), {Find(from).ref(), place.parent, place.name}));
  }
  void Tag(std::string_view path, const Bytes& value = "v") {
    ASSERT_OK(SetXattr(ctx(), {Find(path).ref(), "user.tag", value}));
  }
  void ForgetHints() { hints = std::make_unique<PlaceHints>(); }

  TestVolume volume;
  ListedKv kv;
  InoAllocator inos{volume.kv()};
  UsageLedger usage;
  std::unique_ptr<PlaceHints> hints = std::make_unique<PlaceHints>();
};

}  // namespace metaring::fusefs

#endif  // METARING_TESTS_UNIT_FUSEFS_EVENTS_WATCHED_VOLUME_H_
