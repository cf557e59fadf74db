// SPDX-License-Identifier: Apache-2.0
//
// Comments name the functions of Linux's fs/fuse that a part stands for.
#include "tests/sim/sim_kernel.h"

#include <fcntl.h>

#include <algorithm>
#include <vector>

#include "kvnode/fiber/now.h"

namespace metaring::sim {

namespace vfs = fusefs::vfs;

struct SimKernel::CachedInode {
  fusefs::Ino ino = {};
  uint64_t lookups = 0;
  uint64_t node_id = 0;
  bool is_regular = false;
  int64_t size = 0;
  fusefs::Time mtime = {};
  uint64_t attr_version = 0;
  int64_t valid_until_ns = 0;
  bool is_size_stale = false;     // after a write: a read asks for it, a permission check does not
  bool is_size_unstable = false;  // a write or truncation is changing it
  bool is_locked = false;
  int lookups_running = 0;  // they share the lock
  std::map<int64_t, Bytes> pages = {};
  std::set<int64_t> locked_pages = {};
};

class SimKernel::InodeLock {
 public:
  InodeLock(SimKernel& kernel, CachedInode& inode) : kernel_(kernel), inode_(inode) {
    kernel_.Await([&] { return !inode.is_locked && inode.lookups_running == 0; });
    inode_.is_locked = true;
  }
  ~InodeLock() {
    inode_.is_locked = false;
    kernel_.unlocked_.NotifyAll();
  }
  InodeLock(const InodeLock&) = delete;
  InodeLock& operator=(const InodeLock&) = delete;
  InodeLock(InodeLock&&) = delete;
  InodeLock& operator=(InodeLock&&) = delete;

 private:
  SimKernel& kernel_;
  CachedInode& inode_;
};

namespace {

int64_t PagesFor(int64_t bytes) {
  return (bytes + kSimPageBytes - 1) / kSimPageBytes;
}

int64_t TimeoutEnd(int64_t from_ns, double seconds) {
  return from_ns + static_cast<int64_t>(seconds * 1e9);
}

fusefs::FileLock FlockOf(const SimKernel::Descriptor& file) {
  return {.owner = {.id = file.access.handle.packed(), .family = fusefs::LockFamily::kFlock},
          .mode = fusefs::LockMode::kExclusive,
          .pid = static_cast<int32_t>(file.pid)};
}

}  // namespace

void SimKernel::Attach(vfs::Filesystem& filesystem) {
  filesystem_ = &filesystem;
  root_ = inodes_[fusefs::kRootIno.value()] = std::make_shared<CachedInode>();
  root_->ino = fusefs::kRootIno;
  root_->node_id = fusefs::kRootIno.value();
}

// --- requests ------------------------------------------------------------------------------------

template <typename... Args>
void SimKernel::Log(fusefs::Ino ino, fmt::format_string<Args...> format, Args&&... args) const {
  if (!LogEnabled(LogLevel::kDebug)) return;
  LogDebug("kernel", "{} us: {} inode {}: {}", time_.now_ns() / 1000, name_, ino.value(),
           fmt::format(format, std::forward<Args>(args)...));
}

void SimKernel::Delay() {
  const Lag lag{1'000, random_.OneIn(32) ? 4'000'000 : 50'000};
  fiber::SleepFor(std::chrono::nanoseconds(lag.Draw(random_)));
}

template <typename Serve>
auto SimKernel::Call(uint32_t pid, fusefs::Ino ino, const Serve& serve) {
  Delay();
  const auto serving = serving_.insert(ino);
  auto reply = serve(vfs::Request{.thread = pid, .began = fiber::Now()});
  serving_.erase(serving);
  Delay();
  return reply;
}

void SimKernel::Await(const std::function<bool()>& condition) {
  const MutexLock lock(mutex_);
  while (!condition()) unlocked_.Wait(mutex_);
}

bool SimKernel::MayWorkUnderAny(const vfs::Request& request,
                                std::span<const fusefs::LockHolder> locks) const {
  return std::ranges::count(locks, static_cast<int32_t>(request.thread), &fusefs::LockHolder::pid) >
         0;
}

// --- inodes --------------------------------------------------------------------------------------

SimKernel::InodePtr SimKernel::Find(fusefs::Ino ino) const {
  const auto found = inodes_.find(filesystem_->aliases().NodeIdOf(ino));
  return found == inodes_.end() ? nullptr : found->second;
}

// Memory pressure now and then takes the entry of a file that is not in use.
void SimKernel::ForgetUnused() {
  std::erase_if(entries_, [this](const auto& each) {
    return each.second->inode.use_count() == 2 && random_.OneIn(64);
  });
  std::vector<InodePtr> unused;
  for (const auto& [node_id, inode] : inodes_) {
    if (inode.use_count() == 1) unused.push_back(inode);
  }
  for (const InodePtr& inode : unused) inodes_.erase(inode->node_id);
  for (const InodePtr& inode : unused) filesystem_->names().Forget(inode->ino, inode->lookups);
}

// fuse_iget
SimKernel::InodePtr SimKernel::Instantiate(const vfs::EntryReply& reply, Sent sent) {
  const fusefs::Inode& given = reply.attributes.inode;
  InodePtr inode =
      inodes_.try_emplace(reply.node_id, std::make_shared<CachedInode>()).first->second;
  inode->node_id = reply.node_id;
  inode->ino = given.ino;
  inode->is_regular = given.IsRegular();
  ++inode->lookups;
  ChangeAttributes(*inode, reply.attributes, sent);
  return inode;
}

// fuse_change_attributes
void SimKernel::ChangeAttributes(CachedInode& inode, const vfs::AttributeReply& reply, Sent sent) {
  const bool is_overtaken = sent.attr_version != 0 && inode.attr_version > sent.attr_version;
  Log(inode.ino, "size {}, mtime {}, for {} s{}", reply.inode.size, reply.inode.mtime.nanos,
      reply.timeout, is_overtaken || inode.is_size_unstable ? ", discarded" : "");
  if (is_overtaken || inode.is_size_unstable) return;
  const bool differs = inode.size != reply.inode.size || inode.mtime != reply.inode.mtime;
  inode.attr_version = ++attr_version_;
  inode.valid_until_ns = TimeoutEnd(sent.at_ns, reply.timeout);
  inode.is_size_stale = false;
  inode.size = reply.inode.size;
  inode.mtime = reply.inode.mtime;
  if (differs && inode.is_regular) Invalidate(inode);
}

// fuse_write_update_attr
void SimKernel::NoteWritten(CachedInode& inode, int64_t end) {
  inode.attr_version = ++attr_version_;
  inode.size = std::max(inode.size, end);
  inode.is_size_stale = true;
}

// fuse_permission, and fuse_update_attributes before a read
Status SimKernel::Refresh(uint32_t pid, CachedInode& inode, std::optional<vfs::Handle> reader) {
  const Sent sent = Now();
  if (sent.at_ns < inode.valid_until_ns && !(reader && inode.is_size_stale)) return {};
  const auto get = [&](vfs::Request request) {
    request.node_id = inode.node_id;
    return filesystem_->metadata().Get(request, inode.ino, reader);
  };
  ASSIGN_OR_RETURN(const vfs::AttributeReply reply, Call(pid, inode.ino, get));
  ChangeAttributes(inode, reply, sent);
  return {};
}

// invalidate_inode_pages2_range
void SimKernel::Invalidate(CachedInode& inode, int64_t first_page, int64_t end_page) {
  for (int64_t page = first_page;; ++page) {
    const auto valid = inode.pages.lower_bound(page);
    const auto locked = inode.locked_pages.lower_bound(page);
    page = std::min(valid == inode.pages.end() ? INT64_MAX : valid->first,
                    locked == inode.locked_pages.end() ? INT64_MAX : *locked);
    if (page >= end_page) return;
    Await([&] { return !inode.locked_pages.contains(page); });
    inode.pages.erase(page);
  }
}

// --- names ---------------------------------------------------------------------------------------

Result<vfs::EntryReply> SimKernel::SendLookup(uint32_t pid, const Name& name) {
  return Call(pid, name.first, [&](const vfs::Request& request) {
    return filesystem_->names().Lookup(request, name.first, name.second);
  });
}

// fuse_dentry_revalidate, without the directory's lock, and then fuse_lookup
Result<SimKernel::InodePtr> SimKernel::Lookup(const Walk& walk, CachedInode& directory,
                                              const std::string& name) {
  const Name key{directory.ino, name};
  if (const auto cached = entries_.find(key); cached != entries_.end()) {
    const std::shared_ptr<Entry> entry = cached->second;
    const Sent sent = Now();
    if (!walk.revalidates && sent.at_ns < entry->valid_until_ns) return entry->inode;
    const Result<vfs::EntryReply> reply = SendLookup(walk.pid, key);
    if (reply && reply->node_id == entry->inode->node_id) {
      Instantiate(*reply, sent);
      entry->valid_until_ns = TimeoutEnd(sent.at_ns, reply->timeout);
      return entry->inode;
    }
    if (reply) filesystem_->names().Forget(reply->attributes.inode.ino, 1);
    std::erase_if(entries_, [&](const auto& each) { return each.second == entry; });
  }
  if (!walk.holds_directory) Await([&] { return !directory.is_locked; });
  ++directory.lookups_running;
  const Sent sent = Now();
  const Result<vfs::EntryReply> reply = SendLookup(walk.pid, key);
  InodePtr inode = reply ? Instantiate(*reply, sent) : nullptr;
  if (reply)
    entries_[key] = std::make_shared<Entry>(Entry{inode, TimeoutEnd(sent.at_ns, reply->timeout)});
  --directory.lookups_running;
  unlocked_.NotifyAll();
  if (!reply) return Fail(reply.error());
  return inode;
}

Result<SimKernel::InodePtr> SimKernel::FindDirectory(const Walk& walk, const std::string& name) {
  RETURN_IF_ERROR(Refresh(walk.pid, *root_, std::nullopt));
  ASSIGN_OR_RETURN(InodePtr directory, Lookup(walk, *root_, name));
  RETURN_IF_ERROR(Refresh(walk.pid, *directory, std::nullopt));
  return directory;
}

template <typename Attempt>
auto SimKernel::InDirectory(uint32_t pid, const std::string& directory, const Attempt& attempt) {
  const auto once = [&](const Walk& walk) -> decltype(attempt(walk, *root_)) {
    ASSIGN_OR_RETURN(const InodePtr found, FindDirectory(walk, directory));
    return attempt(walk, *found);
  };
  ForgetUnused();
  auto result = once({pid});
  if (result || result.error().code != ErrorCode::kStale) return result;
  return once({pid, /*revalidates=*/true});
}

Status SimKernel::Rename(uint32_t pid, const SimPath& from, const std::string& to) {
  return InDirectory(pid, from.directory, [&](Walk walk, CachedInode& directory) -> Status {
    const InodeLock lock(*this, directory);
    walk.holds_directory = true;
    ASSIGN_OR_RETURN(const InodePtr moved, Lookup(walk, directory, from.name));
    ASSIGN_OR_RETURN(const InodePtr replaced, Lookup(walk, directory, to));
    RETURN_IF_ERROR(Call(pid, directory.ino, [&](const vfs::Request& request) {
      return filesystem_->removals().Rename(request, {directory.ino, from.name},
                                            {directory.ino, to}, {});
    }));
    entries_.erase({directory.ino, to});
    if (auto entry = entries_.extract({directory.ino, from.name})) {
      entries_[{directory.ino, to}] = std::move(entry.mapped());
    }
    directory.valid_until_ns = replaced->valid_until_ns = 0;
    return {};
  });
}

Status SimKernel::Unlink(uint32_t pid, const SimPath& path) {
  return InDirectory(pid, path.directory, [&](Walk walk, CachedInode& directory) -> Status {
    const InodeLock lock(*this, directory);
    walk.holds_directory = true;
    ASSIGN_OR_RETURN(const InodePtr removed, Lookup(walk, directory, path.name));
    RETURN_IF_ERROR(Call(pid, directory.ino, [&](const vfs::Request& request) {
      return filesystem_->removals().Unlink(request, {directory.ino, path.name});
    }));
    entries_.erase({directory.ino, path.name});
    directory.valid_until_ns = removed->valid_until_ns = 0;
    return {};
  });
}

// --- open files ----------------------------------------------------------------------------------

Result<SimKernel::Descriptor> SimKernel::OpenExisting(const Walk& walk, CachedInode& directory,
                                                      const std::string& name, int flags) {
  ASSIGN_OR_RETURN(const InodePtr inode, Lookup(walk, directory, name));
  RETURN_IF_ERROR(Refresh(walk.pid, *inode, std::nullopt));
  const auto open = [&](vfs::Request request) {
    request.node_id = inode->node_id;
    return filesystem_->handles().Open(request, inode->ino, flags);
  };
  ASSIGN_OR_RETURN(const vfs::OpenReply reply, Call(walk.pid, inode->ino, open));
  Log(inode->ino, "is {}, pages kept: {}", name, reply.keeps_pages);
  if (!reply.keeps_pages) Invalidate(*inode);
  return Descriptor{inode, {inode->ino, reply.handle, flags}, walk.pid, reply.needs_flush};
}

Result<SimKernel::Descriptor> SimKernel::Create(uint32_t pid, CachedInode& directory,
                                                const std::string& name, int flags) {
  const InodeLock lock(*this, directory);
  const Result<InodePtr> found = Lookup({.pid = pid, .holds_directory = true}, directory, name);
  if (found) return Fail(ErrorCode::kExists, "the file exists");
  if (found.error().code != ErrorCode::kNotFound) return Fail(found.error());
  const Sent sent{time_.now_ns()};
  const auto create = [&](const vfs::Request& request) {
    return filesystem_->handles().Create(request, {directory.ino, name}, 0644, flags);
  };
  ASSIGN_OR_RETURN(const vfs::CreateReply reply, Call(pid, directory.ino, create));
  const InodePtr inode = Instantiate(reply.entry, sent);
  entries_[{directory.ino, name}] =
      std::make_shared<Entry>(Entry{inode, TimeoutEnd(sent.at_ns, reply.entry.timeout)});
  directory.valid_until_ns = 0;
  return Descriptor{inode, {inode->ino, reply.file.handle, flags}, pid, reply.file.needs_flush};
}

Result<SimKernel::Descriptor> SimKernel::Open(uint32_t pid, const SimPath& path, int flags) {
  return InDirectory(pid, path.directory, [&](const Walk& walk, CachedInode& directory) {
    return (flags & O_CREAT) != 0 ? Create(pid, directory, path.name, flags)
                                  : OpenExisting(walk, directory, path.name, flags);
  });
}

Status SimKernel::Fsync(const Descriptor& file) {
  const InodeLock lock(*this, *file.inode);
  return Call(file.pid, file.access.ino, [&](const vfs::Request& request) {
    return filesystem_->handles().Fsync(request, file.access.ino, file.access.handle);
  });
}

Status SimKernel::Lock(const Descriptor& file, const std::function<bool()>& keep_waiting) {
  const fusefs::LockRequest wanted{FlockOf(file), file.access.handle.id().value(), /*wait=*/true};
  const auto lock = [&](const vfs::Request&) {
    return filesystem_->locks().Lock(file.access.ino, wanted, keep_waiting);
  };
  ASSIGN_OR_RETURN(const fusefs::LockOutcome outcome, Call(file.pid, file.access.ino, lock));
  if (outcome != fusefs::LockOutcome::kDone)
    return Fail(ErrorCode::kBusy, "the lock is not granted");
  return {};
}

Status SimKernel::Unlock(const Descriptor& file) {
  RETURN_IF_ERROR(Call(file.pid, file.access.ino, [&](const vfs::Request&) {
    return filesystem_->locks().Unlock(file.access.ino, FlockOf(file));
  }));
  return {};
}

Status SimKernel::Close(Descriptor file) {
  const auto flush = [&](const vfs::Request&) {
    return filesystem_->handles().Flush(file.access.ino, file.access.handle, file.pid);
  };
  Status flushed = file.needs_flush ? Call(file.pid, file.access.ino, flush) : Status{};
  ++releases_;
  fibers_.Spawn([this, file = std::move(file)] {
    Call(0, file.access.ino, [&](const vfs::Request&) {
      filesystem_->handles().Release(file.access.ino, file.access.handle);
      return true;
    });
    --releases_;
  });
  return flushed;
}

// --- content -------------------------------------------------------------------------------------

// fuse_readahead and fuse_short_read
Status SimKernel::FillPages(const Descriptor& file, int64_t first_page) {
  CachedInode& inode = *file.inode;
  const int64_t end_max = std::min(PagesFor(inode.size), first_page + (random_.OneIn(4) ? 2 : 64));
  int64_t end_page = first_page;
  while (end_page < end_max && !inode.pages.contains(end_page) &&
         inode.locked_pages.insert(end_page).second) {
    ++end_page;
  }
  const int64_t offset = first_page * kSimPageBytes;
  const auto length = static_cast<size_t>((end_page - first_page) * kSimPageBytes);
  const Sent sent = Now();
  Result<Bytes> data = Call(file.pid, inode.ino, [&](const vfs::Request& request) {
    return filesystem_->content().Read(request, file.access, offset, length);
  });
  for (int64_t page = first_page; page < end_page; ++page) inode.locked_pages.erase(page);
  unlocked_.NotifyAll();
  RETURN_IF_ERROR(data);
  const int64_t end = offset + std::ssize(*data);
  Log(inode.ino, "READ of {} us: {} to {}", sent.at_ns / 1000, offset, end);
  if (data->size() < length && end < inode.size && inode.attr_version <= sent.attr_version &&
      !inode.is_size_unstable) {
    inode.attr_version = ++attr_version_;
    inode.size = end;
  }
  data->resize(length);
  for (int64_t page = first_page; page < end_page; ++page) {
    inode.pages[page] =
        data->substr(static_cast<size_t>((page - first_page) * kSimPageBytes), kSimPageBytes);
  }
  return {};
}

// fuse_cache_read_iter and filemap_read
Result<Bytes> SimKernel::ReadAll(const Descriptor& file) {
  CachedInode& inode = *file.inode;
  RETURN_IF_ERROR(Refresh(file.pid, inode, file.access.handle));
  Bytes data;
  for (int64_t page = 0; std::ssize(data) == page * kSimPageBytes; ++page) {
    Await([&] { return inode.pages.contains(page) || !inode.locked_pages.contains(page); });
    if (std::ssize(data) >= inode.size) break;
    if (!inode.pages.contains(page)) RETURN_IF_ERROR(FillPages(file, page));
    const int64_t bytes = std::clamp<int64_t>(inode.size - std::ssize(data), 0, kSimPageBytes);
    data.append(inode.pages.at(page), 0, static_cast<size_t>(bytes));
  }
  return data;
}

// fuse_perform_write, for a part of one page. A page that is not valid stays locked meanwhile.
// A valid one keeps the bytes of a failed write, as in Linux 7.3.
Status SimKernel::WritePages(const Descriptor& file, int64_t offset, ByteView data) {
  CachedInode& inode = *file.inode;
  const int64_t page = offset / kSimPageBytes;
  Await([&] { return !inode.locked_pages.contains(page); });
  if (std::ssize(data) == kSimPageBytes) inode.pages[page] = Bytes(data);
  const bool is_valid = inode.pages.contains(page);
  if (is_valid) {
    inode.pages[page].replace(static_cast<size_t>(offset % kSimPageBytes), data.size(), data);
  } else {
    inode.locked_pages.insert(page);
  }
  Status written = Call(file.pid, inode.ino, [&](const vfs::Request& request) {
    return filesystem_->content().Write(request, file.access, offset, data);
  });
  if (!is_valid) inode.locked_pages.erase(page);
  unlocked_.NotifyAll();
  return written;
}

Status SimKernel::Write(const Descriptor& file, int64_t offset, ByteView data) {
  CachedInode& inode = *file.inode;
  const InodeLock lock(*this, inode);
  if ((file.access.flags & O_APPEND) != 0) offset = inode.size;
  const int64_t end = offset + std::ssize(data);
  Status written;
  if (file.access.handle.is_direct()) {
    Invalidate(inode, offset / kSimPageBytes, PagesFor(end));
    written = Call(file.pid, inode.ino, [&](const vfs::Request& request) {
      return filesystem_->content().Write(request, file.access, offset, data);
    });
    NoteWritten(inode, written ? end : 0);
    return written;
  }
  inode.is_size_unstable = end > inode.size;
  int64_t at = offset;
  while (written && at < end) {
    const int64_t bytes = std::min(end - at, kSimPageBytes - at % kSimPageBytes);
    written = WritePages(file, at,
                         data.substr(static_cast<size_t>(at - offset), static_cast<size_t>(bytes)));
    if (written) at += bytes;
  }
  NoteWritten(inode, at > offset ? at : 0);
  inode.is_size_unstable = false;
  return written;
}

// fuse_do_setattr
Status SimKernel::Truncate(const Descriptor& file, int64_t size) {
  CachedInode& inode = *file.inode;
  const InodeLock lock(*this, inode);
  inode.is_size_unstable = true;
  fusefs::PendingAttributes change;
  change.size = size;
  const Sent sent{time_.now_ns()};
  const auto reply = Call(file.pid, inode.ino, [&](const vfs::Request& request) {
    return filesystem_->metadata().Set(request, inode.ino, change, file.access.handle);
  });
  inode.is_size_unstable = false;
  RETURN_IF_ERROR(reply);
  // Only a new size drops the pages.
  inode.mtime = reply->inode.mtime;
  ChangeAttributes(inode, *reply, sent);
  return {};
}

// --- notifications -------------------------------------------------------------------------------

// fuse_reverse_inval_inode
bool SimKernel::DropAttributes(fusefs::Ino ino) {
  const InodePtr inode = Find(ino);
  if (!inode) return false;
  Log(ino, "attributes dropped");
  inode->attr_version = ++attr_version_;
  inode->valid_until_ns = 0;
  return true;
}

void SimKernel::DropPages(fusefs::Ino ino, int64_t offset, int64_t length) {
  Delay();
  if (!DropAttributes(ino)) return;
  Log(ino, "pages dropped from {}, length {}", offset, length);
  const InodePtr inode = Find(ino);
  Invalidate(*inode, offset / kSimPageBytes, length == 0 ? INT64_MAX : PagesFor(offset + length));
}

// fuse_notify_store
void SimKernel::RaiseSize(fusefs::Ino ino, int64_t size) {
  Delay();
  const InodePtr inode = Find(ino);
  if (!inode || size <= 0) return;
  Log(ino, "size {} raised to {}", inode->size, size);
  if (size > inode->size) NoteWritten(*inode, size);
  Await([&] { return !inode->locked_pages.contains((size - 1) / kSimPageBytes); });
}

// fuse_reverse_inval_entry
void SimKernel::ExpireEntry(const fusefs::Place& name) {
  const InodePtr directory = Find(name.parent);
  if (!directory) return;
  const InodeLock lock(*this, *directory);
  const auto entry = entries_.find({name.parent, name.name});
  if (entry == entries_.end()) return;
  entry->second->valid_until_ns = 0;
  directory->valid_until_ns = 0;
}

void SimKernel::DropEntry(const fusefs::Place& name) {
  ExpireEntry(name);
  entries_.erase({name.parent, name.name});
}

}  // namespace metaring::sim
