// SPDX-License-Identifier: Apache-2.0
//
// The one place where errno is made from ErrorCode.
#ifndef METARING_KVNODE_BASE_ERRNO_TABLE_H_
#define METARING_KVNODE_BASE_ERRNO_TABLE_H_

#include <cerrno>

#include "kvnode/base/result.h"

namespace metaring {

// Positive, as errno(3) has it.
int ToErrno(ErrorCode code);

// Error::ask of a kTooManyLinks that is about symbolic links.
inline constexpr char kSymlinkLoop[] = "loop";
// Error::ask of a kInvalidArgument that is EBUSY in Linux. kBusy would make clients retry.
inline constexpr char kDirectoryInUse[] = "in use";
// Error::ask of a kNoSpace that comes from a directory quota.
inline constexpr char kOverQuota[] = "quota";
// Error::ask of a kNotPermitted that is about a rename or link between directory quotas.
inline constexpr char kCrossesQuotas[] = "crosses";
// As above, but ELOOP, EBUSY, EDQUOT and EXDEV for those errors.
inline int ToErrno(const Error& error) {
  if (error.code == ErrorCode::kNoSpace && error.ask == kOverQuota) return EDQUOT;
  if (error.code == ErrorCode::kNotPermitted && error.ask == kCrossesQuotas) return EXDEV;
  if (error.code == ErrorCode::kInvalidArgument && error.ask == kDirectoryInUse) return EBUSY;
  const bool loops = error.code == ErrorCode::kTooManyLinks && error.ask == kSymlinkLoop;
  return loops ? ELOOP : ToErrno(error.code);
}

}  // namespace metaring

#endif  // METARING_KVNODE_BASE_ERRNO_TABLE_H_
