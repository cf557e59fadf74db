// SPDX-License-Identifier: Apache-2.0
//
// Watcher: the changes of a strong keyspace, from Keyspace::Watch.
//
//   auto watcher = users->Watch({.prefix = "a"});
//   for (;;) {
//     auto event = watcher->Next(std::chrono::seconds(10));
//     if (!event) return Complain(event.error());
//     if (*event) Use(**event, watcher->Cursor());
//   }
//
// Each change arrives once, also across failovers and slot moves. The events of one key are in
// order. There is no order between keys in different slots.
#ifndef METARING_KVNODE_CLIENT_METARING_WATCH_H_
#define METARING_KVNODE_CLIENT_METARING_WATCH_H_

#include <metaring/result.h>

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

namespace metaring {

struct WatchOptions {
  std::string prefix{};  // at most 4 KiB
  // Of an earlier watcher, to resume there. Empty: start with the writes that follow the call.
  std::string cursor{};
  bool keys_only = false;
  bool previous_values = false;
};

struct WatchEvent {
  enum class Type : uint8_t { kPut = 1, kDelete = 2, kExpire = 3 };
  Type type = Type::kPut;
  std::string key{};
  uint64_t version = 0;
  // Of a put. A value over 8 KiB is absent if the key has changed again; a later event follows.
  std::optional<std::string> value{};
  uint64_t previous_version = 0;                // 0: the key did not exist
  std::optional<std::string> previous_value{};  // with previous_values; absent over 8 KiB
};

// One caller, except for Cancel.
class Watcher {
 public:
  // The next event, or nothing if there is none within `wait`. Errors:
  //   kTrimmed      changes after the cursor are no longer known; start a new watch, then scan
  //   kUnavailable  some slot has had no leader for the client's deadline; call Next again
  //   kNotFound, kStale, kPermissionDenied, kCancelled
  Result<std::optional<WatchEvent>> Next(std::chrono::milliseconds wait);
  // Resumes right after the last event that Next returned. It also advances past other keys.
  std::string Cursor() const;
  // Ends the current call of Next and all later ones with kCancelled.
  void Cancel();

  class Core;
  explicit Watcher(std::unique_ptr<Core> core);
  ~Watcher();
  Watcher(Watcher&&) noexcept;
  Watcher& operator=(Watcher&&) noexcept;
  Watcher(const Watcher&) = delete;
  Watcher& operator=(const Watcher&) = delete;

 private:
  std::shared_ptr<Core> core_;
};

}  // namespace metaring

#endif  // METARING_KVNODE_CLIENT_METARING_WATCH_H_
