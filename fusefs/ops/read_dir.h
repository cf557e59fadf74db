// SPDX-License-Identifier: Apache-2.0
//
// A listing for callers that must not take a part of a directory for the whole.
#ifndef METARING_FUSEFS_OPS_READ_DIR_H_
#define METARING_FUSEFS_OPS_READ_DIR_H_

#include "fusefs/ops/ops.h"

namespace metaring::fusefs {

enum class DamagedEntry : uint8_t {
  kSkip,  // as ReadDir without this argument
  kFail,  // kCorrupt
  kList,  // with its name, kUnknownIno and the type 0; looking it up gives kCorrupt
};

// As libfuse's FUSE_UNKNOWN_INO. The C library can hide an entry whose number is 0.
inline constexpr Ino kUnknownIno{0xffff'ffff};

Result<ReadDirReply> ReadDir(const Context& ctx, const ReadDirRequest& request,
                             DamagedEntry damaged);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_OPS_READ_DIR_H_
