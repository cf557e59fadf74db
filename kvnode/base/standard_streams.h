// SPDX-License-Identifier: Apache-2.0
//
// A process can start with descriptors 0 to 2 closed. The next files that it opens then get those
// numbers, so that a log line, or the redirection of a daemon's streams, would hit a data file.
#ifndef METARING_KVNODE_BASE_STANDARD_STREAMS_H_
#define METARING_KVNODE_BASE_STANDARD_STREAMS_H_

#include <fcntl.h>
#include <unistd.h>

namespace metaring {

// Occupies each closed one, so that reads and writes still fail with EBADF. Thread-safe.
inline void ReserveStandardDescriptors() {
  int opened = -1;
  do {
    opened = ::open("/", O_PATH);
  } while (opened >= 0 && opened <= STDERR_FILENO);
  if (opened >= 0) ::close(opened);
}

}  // namespace metaring

#endif  // METARING_KVNODE_BASE_STANDARD_STREAMS_H_
