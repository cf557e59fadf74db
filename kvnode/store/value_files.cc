// SPDX-License-Identifier: Apache-2.0
#include "kvnode/store/value_files.h"

#include <fcntl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>

#include "kvnode/base/logging.h"

namespace metaring::store {
namespace {

// The log, connections and the application of an embedded store need descriptors too.
size_t OpenValueFilesMax() {
  constexpr rlim_t kFilesMax = 64;
  constexpr rlim_t kLimitDivisor = 32;
  rlimit limit{};
  ::getrlimit(RLIMIT_NOFILE, &limit);
  return std::clamp<rlim_t>(limit.rlim_cur / kLimitDivisor, 1, kFilesMax);
}

// What Linux filesystems return for a missing file and for damaged blocks or metadata.
bool MeansDamage(int error) {
  return error == ENOENT || error == EIO || error == EUCLEAN || error == EBADMSG;
}

bool IsFileAt(const Descriptor& descriptor, const std::string& path) {
  struct stat opened {};
  struct stat named {};
  return ::fstat(descriptor.get(), &opened) == 0 && ::stat(path.c_str(), &named) == 0 &&
         opened.st_dev == named.st_dev && opened.st_ino == named.st_ino;
}

}  // namespace

ValueFiles::ValueFiles(const std::string& store_directory)
    : directory_(store_directory + "/" + kValueDirectory), opened_max_(OpenValueFilesMax()) {}

Result<std::shared_ptr<const Descriptor>> ValueFiles::Open(uint64_t file) const {
  std::shared_ptr<const Descriptor> cached;
  {
    const MutexLock lock(mutex_);
    if (const Opened* const opened = opened_.Use(file)) cached = opened->descriptor;
  }
  const std::string path = PathOf(file);
  if (cached != nullptr) {
    // A deleted or replaced file would stay readable, and hide its loss until the next start.
    if (IsFileAt(*cached, path)) return cached;
    const MutexLock lock(mutex_);
    opened_.Erase(file);
  }
  for (;;) {
    Descriptor descriptor(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    const int error = errno;
    if (!descriptor && MeansDamage(error)) {
      ReportUnreadable(file, ErrnoError(error, "open").message);
      return nullptr;
    }
    const MutexLock lock(mutex_);
    if (descriptor) {
      opened_.Erase(file);
      if (opened_.size() >= opened_max_) opened_.Erase(opened_.oldest().file);
      return opened_.Insert({file, std::make_shared<Descriptor>(std::move(descriptor))}).descriptor;
    }
    if ((error != EMFILE && error != ENFILE) || opened_.size() == 0) {
      return Fail(ErrorCode::kIo, ErrnoError(error, "open " + path).message);
    }
    opened_.Erase(opened_.oldest().file);
  }
}

Status ValueFiles::Load(const ValueReference& reference, Bytes& value) const {
  value.reserve(reference.head.size() + reference.length + reference.tail.size());
  value.assign(reference.head).append(reference.length, '\0').append(reference.tail);
  if (reference.length == 0) return {};
  ASSIGN_OR_RETURN(const auto descriptor, Open(reference.file));
  char* const body = value.data() + reference.head.size();
  for (uint64_t done = 0; descriptor != nullptr && done < reference.length;) {
    const ssize_t got = ::pread(descriptor->get(), body + done, reference.length - done,
                                static_cast<off_t>(reference.offset + done));
    if (got > 0) {
      done += static_cast<uint64_t>(got);
    } else if (got == 0 || MeansDamage(errno)) {
      ReportUnreadable(reference.file,
                       got == 0 ? "it is too short" : ErrnoError(errno, "read").message);
      break;
    } else if (errno != EINTR) {
      return Fail(ErrorCode::kIo, ErrnoError(errno, "read " + PathOf(reference.file)).message);
    }
  }
  return {};
}

void ValueFiles::ReportUnreadable(uint64_t file, const std::string& why) const {
  if (reported_file_.exchange(file) == file) return;
  LogWarn("store", "the value file {} is damaged: {}", PathOf(file), why);
}

Result<std::vector<uint64_t>> ValueFiles::List() const {
  std::vector<uint64_t> files;
  std::error_code error;
  std::filesystem::directory_iterator at(directory_, error);
  for (; !error && at != std::filesystem::directory_iterator(); at.increment(error)) {
    if (const auto file = ParseValueFileName(at->path().filename().native())) {
      files.push_back(*file);
    }
  }
  if (error && error.value() != ENOENT)
    return Fail(ErrnoError(error.value(), "list " + directory_));
  return files;
}

Status ValueFiles::Remove(uint64_t file) const {
  {
    // Closed before the unlink, so that the blocks are not freed under the lock.
    const MutexLock lock(mutex_);
    opened_.Erase(file);
  }
  const std::string path = PathOf(file);
  if (::unlink(path.c_str()) != 0 && errno != ENOENT) {
    return Fail(ErrnoError(errno, "remove " + path));
  }
  return {};
}

Status ValueFiles::Sync() const {
  return SyncFileAt(directory_);
}

Status SyncFileAt(const std::string& path) {
  const Descriptor descriptor(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  if (!descriptor) return Fail(ErrnoError(errno, "open " + path));
  if (::fsync(descriptor.get()) != 0) return Fail(ErrnoError(errno, "fsync " + path));
  return {};
}

}  // namespace metaring::store
