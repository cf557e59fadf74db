// SPDX-License-Identifier: Apache-2.0
//
// Disk on a directory of the system. Small appends bypass the page cache (direct_writer.h).
#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <optional>

#include "kvnode/base/descriptor.h"
#include "kvnode/base/direct_writer.h"
#include "kvnode/base/disk.h"
#include "kvnode/base/mutex.h"

namespace metaring {
namespace {

class PosixFile : public File {
 public:
  PosixFile(int fd, std::string name) : fd_(fd), name_(std::move(name)) {}
  ~PosixFile() override { ::close(fd_); }
  PosixFile(const PosixFile&) = delete;
  PosixFile& operator=(const PosixFile&) = delete;

  Result<Bytes> ReadAt(uint64_t offset, size_t length) const override {
    Bytes data(length, '\0');
    size_t done = 0;
    while (done < length) {
      const ssize_t n =
          ::pread(fd_, data.data() + done, length - done, static_cast<off_t>(offset + done));
      if (n < 0 && errno == EINTR) continue;
      if (n < 0) return Fail(ErrnoError(errno, "read " + name_));
      if (n == 0) break;
      done += static_cast<size_t>(n);
    }
    data.resize(done);
    return data;
  }

  bool Fetch(uint64_t offset, size_t length) const override {
    if (length == 0 || (IsInMemory(offset) && IsInMemory(offset + length - 1))) return true;
    const auto ahead = static_cast<off_t>(std::max<size_t>(length, kFetchBytesMin));
    return ::posix_fadvise(fd_, static_cast<off_t>(offset), ahead, POSIX_FADV_WILLNEED) != 0;
  }

  Status WriteAt(uint64_t offset, ByteView data) override {
    while (!data.empty()) {
      const ssize_t n = ::pwrite(fd_, data.data(), data.size(), static_cast<off_t>(offset));
      if (n < 0 && errno == EINTR) continue;
      if (n < 0) return Fail(ErrnoError(errno, "write " + name_));
      data.remove_prefix(static_cast<size_t>(n));
      offset += static_cast<uint64_t>(n);
    }
    return {};
  }

  Status Sync() override {
    if (::fdatasync(fd_) == 0) return {};
    Error error = ErrnoError(errno, "fdatasync " + name_);
    // The kernel has marked the unwritten pages clean. The next process must not read them and take
    // them for durable.
    ::posix_fadvise(fd_, 0, 0, POSIX_FADV_DONTNEED);
    return Fail(std::move(error));
  }

  Status WriteThrough(uint64_t offset, ByteView data) override {
    // The store reads large values back from the log, so they should stay in the page cache.
    if (data.size() >= kCachedBytesMin) return File::WriteThrough(offset, data);
    if (!direct_) direct_.emplace(fd_, name_);
    if (!direct_->usable()) return File::WriteThrough(offset, data);
    return direct_->Append(*this, offset, data);
  }

  Status Allocate(uint64_t size) override {
    ASSIGN_OR_RETURN(const uint64_t old_size, Size());
    const int error = ::posix_fallocate(fd_, 0, static_cast<off_t>(size));
    if (error != 0) return Fail(ErrnoError(error, "allocate " + name_));
    RETURN_IF_ERROR(WriteZeros(old_size, size));
    if (::fsync(fd_) != 0) return Fail(ErrnoError(errno, "fsync " + name_));
    return {};
  }

  Status AllocateUnwritten(uint64_t size) override {
    const int error = ::posix_fallocate(fd_, 0, static_cast<off_t>(size));
    if (error != 0) return Fail(ErrnoError(error, "allocate " + name_));
    if (::fsync(fd_) != 0) return Fail(ErrnoError(errno, "fsync " + name_));
    return {};
  }

  Result<bool> HasOtherLinks() const override {
    struct stat st {};
    if (::fstat(fd_, &st) != 0) return Fail(ErrnoError(errno, "fstat " + name_));
    return st.st_nlink > 1;
  }

  Result<uint64_t> Size() const override {
    struct stat st {};
    if (::fstat(fd_, &st) != 0) return Fail(ErrnoError(errno, "fstat " + name_));
    return static_cast<uint64_t>(st.st_size);
  }

 private:
  static constexpr size_t kFetchBytesMin = 2 << 20;
  static constexpr size_t kCachedBytesMin = 256 << 10;

  // Where the filesystem cannot tell, nobody waits to be told.
  bool IsInMemory(uint64_t offset) const {
    char byte = 0;
    const iovec one{&byte, 1};
    return ::preadv2(fd_, &one, 1, static_cast<off_t>(offset), RWF_NOWAIT) >= 0 || errno != EAGAIN;
  }

  // Blocks that were allocated but never written are a matter of the filesystem's metadata, which
  // each sync of a first write would have to store as well. Measured with 8 threads: 20 % more
  // puts a second with zeros. They go to the disk piece by piece, since a sync of another file
  // waits for all that is queued there, and are not kept in memory.
  Status WriteZeros(uint64_t begin, uint64_t end) {
    constexpr uint64_t kZeroBytes = 256 << 10;  // written at once
    const Bytes zeros(kZeroBytes, '\0');
    for (uint64_t at = begin; at < end; at += kZeroBytes) {
      RETURN_IF_ERROR(WriteAt(at, ByteView(zeros).substr(0, end - at)));
      const auto from = static_cast<off_t>(at);
      // What it reports the next fsync does not.
      if (::sync_file_range(fd_, from, kZeroBytes, SYNC_FILE_RANGE_WRITE_AND_WAIT) != 0 &&
          errno != ENOSYS) {
        return Fail(ErrnoError(errno, "write " + name_));
      }
      ::posix_fadvise(fd_, from, kZeroBytes, POSIX_FADV_DONTNEED);
    }
    return {};
  }

  const int fd_;
  const std::string name_;
  std::optional<DirectWriter> direct_;  // since the first WriteThrough
};

// Thread-safe. Blocks that an unnamed file holds, so that a directory can still grow on a full
// filesystem. It holds none if the filesystem has no O_TMPFILE.
class RenameReserve {
 public:
  explicit RenameReserve(int directory)
      : file_(::openat(directory, ".", O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600)) {
    Refill();
  }

  void Refill() {
    const MutexLock lock(mutex_);
    if (file_ && bytes_ < kBytes && ::fallocate(file_.get(), 0, 0, kBytes) == 0) bytes_ = kBytes;
  }
  // Only a part at a time, because other writers may take it first. False: nothing is left.
  bool ReleasePart() {
    const MutexLock lock(mutex_);
    if (bytes_ == 0) return false;
    bytes_ -= kPartBytes;
    // ext4 reuses freed blocks only after its journal has committed.
    return ::ftruncate(file_.get(), bytes_) == 0 && ::fsync(file_.get()) == 0;
  }

 private:
  static constexpr off_t kPartBytes = 32 << 10;
  static constexpr off_t kBytes = 8 * kPartBytes;

  const Descriptor file_;
  Mutex mutex_;  // held across the calls on `file_`, which are rare
  off_t bytes_ GUARDED_BY(mutex_) = 0;
};

class PosixDisk : public Disk {
 public:
  PosixDisk(int fd, std::string path, Renames renames) : fd_(fd), path_(std::move(path)) {
    if (renames == Renames::kReserved) reserve_.emplace(fd);
  }
  ~PosixDisk() override { ::close(fd_); }
  PosixDisk(const PosixDisk&) = delete;
  PosixDisk& operator=(const PosixDisk&) = delete;

  Result<std::unique_ptr<File>> Open(const std::string& name) override {
    return OpenWith(name, O_RDWR);
  }
  Result<std::unique_ptr<File>> Create(const std::string& name) override {
    return OpenWith(name, O_RDWR | O_CREAT | O_EXCL);
  }

  Status Rename(const std::string& from, const std::string& to) override {
    while (::renameat(fd_, from.c_str(), fd_, to.c_str()) != 0) {
      const int error = errno;
      if ((error != ENOSPC && error != EDQUOT) || !reserve_ || !reserve_->ReleasePart())
        return Fail(ErrnoError(error, "rename " + PathOf(from) + " to " + to));
    }
    if (reserve_) reserve_->Refill();
    return {};
  }

  Status Remove(const std::string& name) override {
    if (::unlinkat(fd_, name.c_str(), 0) != 0) {
      return Fail(ErrnoError(errno, "remove " + PathOf(name)));
    }
    return {};
  }

  Result<std::vector<std::string>> List() const override {
    DIR* dir = ::opendir(path_.c_str());
    if (dir == nullptr) return Fail(ErrnoError(errno, "list " + path_));
    std::vector<std::string> names;
    // The log takes a segment that is not listed for one that does not exist.
    int error = 0;
    while (error == 0) {
      errno = 0;
      const dirent* const entry = ::readdir(dir);
      if (entry == nullptr) {
        error = errno;
        break;
      }
      struct stat st {};
      if (::fstatat(fd_, entry->d_name, &st, AT_SYMLINK_NOFOLLOW) != 0 && errno != ENOENT)
        error = errno;
      if (S_ISREG(st.st_mode)) names.emplace_back(entry->d_name);
    }
    ::closedir(dir);
    if (error != 0) return Fail(ErrnoError(error, "list " + path_));
    std::sort(names.begin(), names.end());
    return names;
  }

  Status SyncDirectory() override {
    if (::fsync(fd_) != 0) return Fail(ErrnoError(errno, "fsync " + path_));
    return {};
  }

  uint64_t FreeBytes() const override {
    struct statvfs found {};
    return ::fstatvfs(fd_, &found) == 0 ? uint64_t{found.f_bavail} * found.f_frsize : UINT64_MAX;
  }

 private:
  std::string PathOf(const std::string& name) const { return path_ + "/" + name; }

  Result<std::unique_ptr<File>> OpenWith(const std::string& name, int flags) {
    const int fd = ::openat(fd_, name.c_str(), flags | O_CLOEXEC, 0600);
    if (fd < 0) return Fail(ErrnoError(errno, "open " + PathOf(name)));
    return std::make_unique<PosixFile>(fd, PathOf(name));
  }

  const int fd_;
  const std::string path_;
  std::optional<RenameReserve> reserve_;
};

}  // namespace

Result<std::unique_ptr<Disk>> OpenPosixDisk(const std::string& directory, Renames renames) {
  if (::mkdir(directory.c_str(), 0700) != 0 && errno != EEXIST) {
    return Fail(ErrnoError(errno, "cannot create directory " + directory));
  }
  const int fd = ::open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (fd < 0) return Fail(ErrnoError(errno, "cannot open directory " + directory));
  return std::make_unique<PosixDisk>(fd, directory, renames);
}

}  // namespace metaring
