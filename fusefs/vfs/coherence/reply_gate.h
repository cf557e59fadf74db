// SPDX-License-Identifier: Apache-2.0
//
// ReplyGate: what the locks on a file require of replies that carry its attributes.
#ifndef METARING_FUSEFS_VFS_COHERENCE_REPLY_GATE_H_
#define METARING_FUSEFS_VFS_COHERENCE_REPLY_GATE_H_

#include "fusefs/meta/inode.h"
#include "kvnode/base/result.h"

namespace metaring::fusefs::vfs {

// Thread-safe.
class ReplyGate {
 public:
  virtual ~ReplyGate() = default;

  // False if the attributes may show a change that the file's locks should have prevented. The
  // kernel must then ask again before each read.
  virtual bool AreAttributesVerified(Ino ino) const = 0;
  // sendfile(2) stops at the kernel's size without a request, so a file must not become shorter
  // there while a lock on it is lost.
  virtual Status AdmitSize(const Inode& inode) = 0;
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_COHERENCE_REPLY_GATE_H_
