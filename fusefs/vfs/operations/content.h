// SPDX-License-Identifier: Apache-2.0
//
// Content: read, write, lseek, fallocate and copy_file_range.
#ifndef METARING_FUSEFS_VFS_OPERATIONS_CONTENT_H_
#define METARING_FUSEFS_VFS_OPERATIONS_CONTENT_H_

#include <atomic>
#include <chrono>
#include <cstdint>

#include "fusefs/vfs/base/handle.h"
#include "fusefs/vfs/operations/parts.h"

namespace metaring::fusefs::vfs {

// A handle, and how one request uses it.
struct Access {
  Ino ino;
  Handle handle;
  int flags = 0;            // of open(2), as fcntl(2) and RWF_* have changed them
  bool is_mapping = false;  // the kernel writes dirty pages back, through any handle
  bool is_direct = false;   // its data does not pass through the page cache
};

// Offsets are not negative, and no range ends beyond kFileBytesMax.
class Content {
 public:
  explicit Content(const OperationParts& parts) : parts_(parts) {}

  Result<Bytes> Read(const Request& request, const Access& access, int64_t offset, size_t length);
  Status Write(const Request& request, const Access& access, int64_t offset, ByteView data);
  // The caller is not in a write, so flushes need not wait for a second part of its last append.
  void NoteOtherCall(const Request& request, Ino ino);
  // Waits until the kernel has no backlog of mapped pages to write back. False after `timeout`.
  bool AwaitPageWrites(std::chrono::nanoseconds timeout) const;
  // kNoData: there is no such place.
  Result<int64_t> Seek(const Access& access, int64_t offset, fusefs::Seek what);
  Status Fallocate(const Request& request, const Access& access, FallocateRequest fallocate);
  // Copies as much as it can, and fails only if that is nothing.
  Result<size_t> Copy(const Request& request, const Access& from, int64_t from_offset,
                      const Access& to, int64_t to_offset, size_t length);

 private:
  class Writer;
  struct Loaded {
    Bytes data;
    std::optional<Inode> inode;  // no newer than the data
  };

  Result<Loaded> Load(Ino ino, int64_t offset, size_t length);
  Result<Loaded> LoadPages(const Request& request, Ino ino, KernelPages::Span pages);
  Result<Writer> WriterOf(Ino ino);
  void DropPrivileges(const Request& request, OpenFile& file);
  Result<int64_t> FindContent(Ino ino, int64_t offset, fusefs::Seek what);
  Status CheckHandle(const Access& access);
  Result<LockService::Admission> AdmitWrite(const Request& request, const Access& access,
                                            int64_t offset, ByteView data);
  Status AdmitRead(const Access& access, bool fills_pages) const;
  bool MustBeDurable(const Access& access) const;
  std::optional<SecondPart> SecondPartOf(const Request& request, const Access& access,
                                         int64_t offset, size_t bytes) const;
  Status AdmitAndWrite(const Request& request, const Access& access, int64_t offset, ByteView data);
  Status WriteData(const Request& request, const Access& access, int64_t offset, ByteView data);
  Status WriteAt(const Request& request, const Access& access, OpenFile& file, int64_t offset,
                 ByteView data);
  Status KeepPages(const Access& access, OpenFile& file, TailGuards::Part part) const;
  Status WritePages(const Access& access, OpenFile& file, int64_t offset, ByteView data);
  Status Append(const Request& request, const Access& access, OpenFile& file, int64_t offset,
                ByteView data);

  const OperationParts& parts_;
  std::atomic<uint64_t> page_writes_begun_{0};
  std::atomic<uint64_t> page_writes_ended_{0};
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_OPERATIONS_CONTENT_H_
