// SPDX-License-Identifier: Apache-2.0
//
// A process can start with descriptors 0 to 2 closed. The next files that it opens then get those
// numbers, so that a log line, or the redirection of a daemon's streams, would hit a data file.
#ifndef METARING_KVNODE_BASE_STANDARD_STREAMS_H_
#define METARING_KVNODE_BASE_STANDARD_STREAMS_H_

#include <fcntl.h>
#include <unistd.h>

#include "kvnode/base/descriptor.h"

namespace metaring {

// Occupies each closed one. Input and output still fail with EBADF, and messages on standard error
// are discarded. Thread-safe.
inline void ReserveStandardDescriptors() {
  int opened = -1;
  do {
    opened = ::open("/", O_PATH);
    if (opened != STDERR_FILENO) continue;
    const Descriptor null(::open("/dev/null", O_WRONLY | O_CLOEXEC));
    if (null) ::dup2(null.get(), STDERR_FILENO);
  } while (opened >= 0 && opened <= STDERR_FILENO);
  if (opened >= 0) ::close(opened);
}

}  // namespace metaring

#endif  // METARING_KVNODE_BASE_STANDARD_STREAMS_H_
