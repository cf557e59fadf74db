// SPDX-License-Identifier: Apache-2.0
//
// SimKernel: a small model of Linux's FUSE client above one vfs::Filesystem. It turns system calls
// into requests, and caches entries, attributes and pages as fs/fuse does with AUTO_INVAL_DATA and
// without WRITEBACK_CACHE:
//  - A reply's attributes are discarded if anything has updated the inode since the request.
//  - A short READ lowers the size, under the same condition.
//  - Notifications wait for locked pages and locked directories.
//  - RELEASE is sent some time after close(2) has returned.
//  - After ESTALE a path is looked up again, once.
//
// It has no mappings, no listings and no permissions. Paths are a directory of the root and a name.
#ifndef METARING_TESTS_SIM_SIM_KERNEL_H_
#define METARING_TESTS_SIM_SIM_KERNEL_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "fusefs/vfs/filesystem.h"
#include "kvnode/base/logging.h"
#include "tests/sim/virtual_time.h"

namespace metaring::sim {

inline constexpr int64_t kSimPageBytes = 128;

struct SimPath {
  std::string directory = {};
  std::string name = {};
};

// One thread; callers are on fibers. `pid` names a process with one thread.
class SimKernel final : public fusefs::vfs::Kernel {
 public:
  struct CachedInode;
  struct Descriptor {
    std::shared_ptr<CachedInode> inode = nullptr;
    fusefs::vfs::Access access;
    uint32_t pid = 0;
    bool needs_flush = false;
  };

  // `name` is for the log.
  SimKernel(std::string name, const VirtualTime& time, fiber::Pool& fibers, uint64_t seed)
      : name_(std::move(name)), time_(time), fibers_(fibers), random_(seed) {}
  void Attach(fusefs::vfs::Filesystem& filesystem);

  // O_CREAT needs O_EXCL.
  Result<Descriptor> Open(uint32_t pid, const SimPath& path, int flags);
  // From the beginning, in one call.
  Result<Bytes> ReadAll(const Descriptor& file);
  // O_APPEND ignores the offset.
  Status Write(const Descriptor& file, int64_t offset, ByteView data);
  Status Truncate(const Descriptor& file, int64_t size);
  Status Fsync(const Descriptor& file);
  // An exclusive flock. kBusy once `keep_waiting` is false.
  Status Lock(const Descriptor& file, const std::function<bool()>& keep_waiting);
  Status Unlock(const Descriptor& file);
  Status Close(Descriptor file);
  // Within one directory.
  Status Rename(uint32_t pid, const SimPath& from, const std::string& to);
  Status Unlink(uint32_t pid, const SimPath& path);
  bool has_releases() const { return releases_ > 0; }

  bool expires_entries() const override { return true; }
  bool maps_direct_io() const override { return true; }
  bool IsServing(fusefs::Ino ino) const override { return serving_.contains(ino); }
  std::optional<bool> IsInGroup(const fusefs::vfs::Request&, uint32_t) const override {
    return true;
  }
  bool HasCapability(const fusefs::vfs::Request&, int, const fusefs::Inode&) const override {
    return true;
  }
  bool CallsThroughDescriptor(const fusefs::vfs::Request&) const override { return false; }
  bool IsRenaming(const fusefs::vfs::Request&) const override { return false; }
  std::optional<bool> IsSeeking(const fusefs::vfs::Request&) const override { return false; }
  std::optional<bool> IsTruncating(const fusefs::vfs::Request&) const override { return true; }
  std::optional<size_t> WriteSize(const fusefs::vfs::Request&) const override { return {}; }
  bool MayWorkUnderAny(const fusefs::vfs::Request& request,
                       std::span<const fusefs::LockHolder> locks) const override;
  void PrepareToNotify() override {}
  SizeUpdate UpdateSize(const fusefs::vfs::Request&, fusefs::Ino) override {
    return SizeUpdate::kUnavailable;
  }
  bool DropAttributes(fusefs::Ino ino) override;
  void DropPages(fusefs::Ino ino, int64_t offset, int64_t length) override;
  void RaiseSize(fusefs::Ino ino, int64_t size) override;
  void ExpireEntry(const fusefs::Place& name) override;
  void DropEntry(const fusefs::Place& name) override;

 private:
  using InodePtr = std::shared_ptr<CachedInode>;
  using Name = std::pair<fusefs::Ino, std::string>;
  struct Entry {
    InodePtr inode = nullptr;
    int64_t valid_until_ns = 0;
  };
  // When a request was sent. A version of 0 makes its reply count in any case.
  struct Sent {
    int64_t at_ns = 0;
    uint64_t attr_version = 0;
  };
  struct Walk {
    uint32_t pid = 0;
    bool revalidates = false;  // after ESTALE
    bool holds_directory = false;
  };
  class InodeLock;

  // `serve(const Request&)` runs a moment later, and its reply takes a moment too.
  template <typename Serve>
  auto Call(uint32_t pid, fusefs::Ino ino, const Serve& serve);
  void Delay();
  template <typename... Args>
  void Log(fusefs::Ino ino, fmt::format_string<Args...> format, Args&&... args) const;
  void Await(const std::function<bool()>& condition);
  Sent Now() const { return {time_.now_ns(), attr_version_}; }
  InodePtr Find(fusefs::Ino ino) const;
  void ForgetUnused();

  InodePtr Instantiate(const fusefs::vfs::EntryReply& reply, Sent sent);
  void ChangeAttributes(CachedInode& inode, const fusefs::vfs::AttributeReply& reply, Sent sent);
  void NoteWritten(CachedInode& inode, int64_t end);
  Status Refresh(uint32_t pid, CachedInode& inode, std::optional<fusefs::vfs::Handle> reader);
  // `end` is exclusive.
  void Invalidate(CachedInode& inode, int64_t first_page = 0, int64_t end_page = INT64_MAX);
  Status FillPages(const Descriptor& file, int64_t first_page);
  Status WritePages(const Descriptor& file, int64_t offset, ByteView data);

  Result<fusefs::vfs::EntryReply> SendLookup(uint32_t pid, const Name& name);
  Result<InodePtr> Lookup(const Walk& walk, CachedInode& directory, const std::string& name);
  Result<InodePtr> FindDirectory(const Walk& walk, const std::string& name);
  // `attempt(const Walk&, CachedInode& directory)`
  template <typename Attempt>
  auto InDirectory(uint32_t pid, const std::string& directory, const Attempt& attempt);
  Result<Descriptor> OpenExisting(const Walk& walk, CachedInode& directory, const std::string& name,
                                  int flags);
  Result<Descriptor> Create(uint32_t pid, CachedInode& directory, const std::string& name,
                            int flags);

  const std::string name_;
  const VirtualTime& time_;
  fiber::Pool& fibers_;
  Random random_;
  fusefs::vfs::Filesystem* filesystem_ = nullptr;
  Mutex mutex_;  // only for `unlocked_`
  fiber::CondVar unlocked_;
  uint64_t attr_version_ = 1;
  InodePtr root_;
  std::map<uint64_t, InodePtr> inodes_;  // by node id
  std::map<Name, std::shared_ptr<Entry>> entries_;
  std::multiset<fusefs::Ino> serving_;
  int releases_ = 0;  // not answered yet
};

}  // namespace metaring::sim

#endif  // METARING_TESTS_SIM_SIM_KERNEL_H_
