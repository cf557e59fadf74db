// SPDX-License-Identifier: Apache-2.0
//
// What the stores know about volumes: a keyspace is one if it has the volume's record.
#ifndef METARING_KVNODE_CLIENT_VOLUME_KEY_H_
#define METARING_KVNODE_CLIENT_VOLUME_KEY_H_

#include <fmt/format.h>

#include <string>

#include "kvnode/base/bytes.h"
#include "kvnode/base/result.h"

namespace metaring::client {

// fusefs::keys::Volume(), which is part of the released volume format.
inline constexpr char kVolumeRecordKey[] = "/~/0/v";

// Versions of a volume's records are not versions of its files, and removed files would keep their
// space.
inline tl::unexpected<Error> VolumeKeepsNoHistory(const std::string& name) {
  return Fail(ErrorCode::kUnsupported,
              fmt::format("\"{0}\" is a volume, and volumes keep no history; use `kvctl backup "
                          "--volume {0}` to keep an earlier state",
                          Escaped(name)));
}

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_VOLUME_KEY_H_
