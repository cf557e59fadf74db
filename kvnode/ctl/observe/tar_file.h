// SPDX-License-Identifier: Apache-2.0
//
// TarFile: an archive of small files, made in memory, that tar(1) reads. The format is POSIX ustar
// (IEEE Std 1003.1, pax, "ustar Interchange Format"): for each file a block of 512 bytes with its
// name, size and so on as octal digits, then its content, padded to whole blocks; two blocks of
// zeros at the end.
#ifndef METARING_KVNODE_CTL_OBSERVE_TAR_FILE_H_
#define METARING_KVNODE_CTL_OBSERVE_TAR_FILE_H_

#include <cstdint>
#include <string>

#include "kvnode/base/bytes.h"

namespace metaring::ctl {

// One caller.
class TarFile {
 public:
  explicit TarFile(int64_t time_seconds) : time_seconds_(time_seconds) {}

  // Readable for its owner alone. `name`: at most 99 bytes, with '/' between folders.
  void Add(const std::string& name, ByteView content);
  Bytes Finish() &&;

 private:
  const int64_t time_seconds_;  // of all files, since 1970
  Bytes archive_;
};

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_OBSERVE_TAR_FILE_H_
