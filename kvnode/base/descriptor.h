// SPDX-License-Identifier: Apache-2.0
//
// Descriptor: owns a file descriptor, and closes it.
#ifndef METARING_KVNODE_BASE_DESCRIPTOR_H_
#define METARING_KVNODE_BASE_DESCRIPTOR_H_

#include <unistd.h>

#include <utility>

namespace metaring {

// One caller.
class Descriptor {
 public:
  // A negative number stands for none.
  explicit Descriptor(int number = -1) : number_(number) {}
  ~Descriptor() {
    if (number_ >= 0) ::close(number_);
  }
  Descriptor(const Descriptor&) = delete;
  Descriptor& operator=(const Descriptor&) = delete;
  Descriptor(Descriptor&& other) noexcept : number_(std::exchange(other.number_, -1)) {}
  Descriptor& operator=(Descriptor&& other) noexcept {
    std::swap(number_, other.number_);
    return *this;
  }

  int get() const { return number_; }
  explicit operator bool() const { return number_ >= 0; }

 private:
  int number_;
};

}  // namespace metaring

#endif  // METARING_KVNODE_BASE_DESCRIPTOR_H_
