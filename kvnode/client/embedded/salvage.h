// SPDX-License-Identifier: Apache-2.0
//
// Salvage of an embedded store. Reads and writes near a damaged page or key of data.mdb fail, and
// no replica can repair them. Afterwards the lost keys read as absent, so only an operator may ask.
#ifndef METARING_KVNODE_CLIENT_EMBEDDED_SALVAGE_H_
#define METARING_KVNODE_CLIENT_EMBEDDED_SALVAGE_H_

#include <cstddef>
#include <string>

#include "kvnode/base/result.h"

namespace metaring::client {

struct Salvaged {
  size_t lost_ranges = 0;  // of keys
  std::string kept_file;   // the old data.mdb; empty if it was not replaced
};

// Copies what is readable of data.mdb. The copy replaces the file if `replaces` is set, and is
// removed otherwise. An error or a crash leaves one of the two in place. kBusy: the store is open.
// kInvalidArgument: the directory is a node's. kCorrupt: it is beyond repair.
Result<Salvaged> SalvageEmbedded(const std::string& directory, bool replaces);

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_EMBEDDED_SALVAGE_H_
