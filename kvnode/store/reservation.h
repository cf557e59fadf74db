// SPDX-License-Identifier: Apache-2.0
//
// Keeps a store's directory for some processes, while one closes the store and another opens it.
//
// Each of them has shared OFD locks on two bytes of the directory: byte 0 and its process id.
#ifndef METARING_KVNODE_STORE_RESERVATION_H_
#define METARING_KVNODE_STORE_RESERVATION_H_

#include <fcntl.h>
#include <unistd.h>

#include <string>

#include "kvnode/base/descriptor.h"

namespace metaring::store {

// Returns the lock's type after the call, or F_UNLCK on error.
inline int ControlByteLock(int directory, int command, short type, off_t byte) {
  struct flock range {};
  range.l_type = type;
  range.l_start = byte;
  range.l_len = 1;
  return ::fcntl(directory, command, &range) == 0 ? range.l_type : F_UNLCK;
}

// It lasts as long as the result. Does nothing if the directory does not exist.
inline Descriptor ReserveDirectory(const std::string& path) {
  Descriptor directory(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  for (const pid_t byte : {::getpid(), 0})
    ControlByteLock(directory.get(), F_OFD_SETLK, F_RDLCK, byte);
  return directory;
}

inline bool IsReservedForOthers(int directory) {
  return ControlByteLock(directory, F_OFD_GETLK, F_WRLCK, 0) != F_UNLCK &&
         ControlByteLock(directory, F_OFD_GETLK, F_WRLCK, ::getpid()) == F_UNLCK;
}

}  // namespace metaring::store

#endif  // METARING_KVNODE_STORE_RESERVATION_H_
