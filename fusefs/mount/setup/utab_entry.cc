// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/setup/utab_entry.h"

#include <libmount/libmount.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <memory>

#include "fusefs/mount/setup/mountpoint.h"
#include "kvnode/base/logging.h"

namespace metaring::fusefs::mount {
namespace {

constexpr char kUtabOption[] = "x-metaring";
constexpr char kWritebackOption[] = "x-metaring-writeback";

// Adds `added`, or removes the last entry for `removed`. Returns 0 or a negative error number.
int UpdateUtab(const char* removed, libmnt_fs* added) {
  const std::unique_ptr<libmnt_update, decltype(&mnt_free_update)> update(mnt_new_update(),
                                                                          mnt_free_update);
  if (!update) return -ENOMEM;
  const int prepared = mnt_update_set_fs(update.get(), 0, removed, added);
  return prepared < 0 ? prepared : mnt_update_table(update.get(), nullptr);
}

}  // namespace

void UtabEntry::Add(const std::string& fsname, const std::string& mountpoint, Traits traits) {
  if (::geteuid() != 0) return;
  std::string options = traits.needs_network ? "_netdev," : "";
  options += traits.is_writeback ? kWritebackOption : kUtabOption;
  const std::unique_ptr<libmnt_fs, decltype(&mnt_unref_fs)> entry(mnt_new_fs(), mnt_unref_fs);
  const bool is_described = entry && mnt_fs_set_source(entry.get(), fsname.c_str()) == 0 &&
                            mnt_fs_set_target(entry.get(), mountpoint.c_str()) == 0 &&
                            mnt_fs_set_options(entry.get(), options.c_str()) == 0;
  if (const int error = is_described ? UpdateUtab(nullptr, entry.get()) : -ENOMEM) {
    LogInfo("mount", "umount will not wait for the flush, so use `fusefs unmount`: {}",
            ErrnoError(-error, "update /run/mount/utab").message);
    return;
  }
  mountpoint_ = mountpoint;
}

void UtabEntry::Adopt(const std::string& mountpoint) {
  if (::geteuid() == 0) mountpoint_ = mountpoint;
}

UtabEntry::~UtabEntry() {
  if (mountpoint_.empty()) return;
  const auto device = DeviceAt(mountpoint_);
  if (device && device != DeviceAt(std::filesystem::path(mountpoint_).parent_path())) return;
  RemoveUtabEntry(mountpoint_);
}

void RemoveUtabEntry(const std::string& mountpoint) {
  if (::geteuid() == 0) UpdateUtab(mountpoint.c_str(), nullptr);
}

std::optional<bool> IsWritebackInUtab(uint64_t device) {
  const std::unique_ptr<libmnt_table, decltype(&mnt_unref_table)> mounts(mnt_new_table(),
                                                                         mnt_unref_table);
  // This merges utab into mountinfo. Bind mounts have no entry, and come after the original.
  if (!mounts || mnt_table_parse_mtab(mounts.get(), nullptr) != 0) return std::nullopt;
  libmnt_fs* const found = mnt_table_find_devno(mounts.get(), device, MNT_ITER_FORWARD);
  if (found == nullptr) return std::nullopt;
  if (mnt_fs_get_option(found, kWritebackOption, nullptr, nullptr) == 0) return true;
  if (mnt_fs_get_option(found, kUtabOption, nullptr, nullptr) == 0) return false;
  return std::nullopt;
}

}  // namespace metaring::fusefs::mount
