// SPDX-License-Identifier: Apache-2.0
#include "kvnode/store/arena.h"

#include <sys/mman.h>

#include <new>
#include <utility>

namespace metaring::store {
namespace {

constexpr size_t kBlockBytes = 1 << 20;
constexpr size_t kLargePieceBytesMin = 16 << 10;
constexpr size_t kAlignment = 8;
constexpr size_t kResidentStepBytes = 64 << 10;  // divides a block

// Makes memory resident by one call, in place of a page fault for each of its pages. Linux before
// 5.14 cannot; there the faults come.
void MakeResident(char* from, size_t bytes) {
  ::madvise(from, bytes, MADV_POPULATE_WRITE);
}

}  // namespace

Mapping::Mapping(size_t bytes) : size_(bytes) {
  void* const data =
      ::mmap(nullptr, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (data == MAP_FAILED) throw std::bad_alloc();
  data_ = static_cast<char*>(data);
}

Mapping::Mapping(Mapping&& other) noexcept
    : data_(std::exchange(other.data_, nullptr)), size_(other.size_) {}

Mapping::~Mapping() {
  if (data_ != nullptr) ::munmap(data_, size_);
}

char* Arena::Allocate(size_t bytes) {
  bytes = (bytes + kAlignment - 1) / kAlignment * kAlignment;
  bytes_used_ += bytes;
  if (bytes >= kLargePieceBytesMin) {
    return large_pieces_.emplace_back(std::make_unique_for_overwrite<char[]>(bytes)).get();
  }
  if (bytes > free_bytes_) {
    free_ = resident_end_ = blocks_.emplace_back(kBlockBytes).data();
    free_bytes_ = kBlockBytes;
  }
  char* const piece = free_;
  free_ += bytes;
  free_bytes_ -= bytes;
  while (resident_end_ < free_) {
    MakeResident(resident_end_, kResidentStepBytes);
    resident_end_ += kResidentStepBytes;
  }
  return piece;
}

}  // namespace metaring::store
