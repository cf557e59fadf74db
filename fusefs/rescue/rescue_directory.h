// SPDX-License-Identifier: Apache-2.0
//
// RescueDirectory: saves a mount's lost changes on the local disk.
//
// Each loss becomes an *entry*: a directory that only the mount's owner can read, with a manifest
// (manifest.h) and one file of data. Losses that follow each other for the same reason, or of the
// same file, share an entry. Nothing here ever deletes one.
#ifndef METARING_FUSEFS_RESCUE_RESCUE_DIRECTORY_H_
#define METARING_FUSEFS_RESCUE_RESCUE_DIRECTORY_H_

#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>
#include <unordered_set>

#include "fusefs/rescue/manifest.h"
#include "fusefs/vfs/base/rescue.h"
#include "kvnode/base/clock.h"
#include "kvnode/base/descriptor.h"
#include "kvnode/base/mutex.h"

namespace metaring::fusefs::rescue {

inline constexpr uint64_t kDefaultBytesMax = uint64_t{1} << 30;

// $XDG_STATE_HOME/metaring-rescue if that variable is set. Otherwise it is in /var/lib for root,
// and in ~/.local/state for other users.
std::string DefaultDirectory();
// For a mount that hides the default.
std::string FallbackDirectory();

// Creates it with mode 0700. Fails if it exists and belongs to neither this user nor root.
Status MakePrivateDirectory(const std::filesystem::path& path);

// Writes all of `data` at `offset`.
Status WriteAll(const Descriptor& file, ByteView data, int64_t offset);

// Thread-safe.
class RescueDirectory final : public vfs::Rescue {
 public:
  struct Options {
    std::string path;        // is created if it does not exist
    uint64_t bytes_max = 0;  // of all entries, also those of other mounts
    std::string source;
    std::string mountpoint;
  };

  // `clock` outlives it.
  RescueDirectory(Options options, const Clock& clock)
      : options_(std::move(options)), clock_(clock) {}

  Result<std::string> Save(std::span<const vfs::RescuedFile> files,
                           const std::string& reason) override;

 private:
  struct Entry {
    std::string path;
    std::string reason;
    Descriptor manifest;
    Descriptor data;
    int64_t manifest_bytes = 0;
    int64_t data_bytes = 0;
    uint64_t other_bytes = 0;  // of the entries that were there before
    int64_t used_ns = 0;
    std::unordered_set<Ino> inodes;
  };

  Result<Entry> Create(const std::string& reason) const;
  Status Append(Entry& entry, std::span<const vfs::RescuedFile> files) const;

  const Options options_;
  const Clock& clock_;

  // Held across disk writes: losses are rare, and their order is kept.
  Mutex mutex_;
  std::optional<Entry> entry_ GUARDED_BY(mutex_);
};

}  // namespace metaring::fusefs::rescue

#endif  // METARING_FUSEFS_RESCUE_RESCUE_DIRECTORY_H_
