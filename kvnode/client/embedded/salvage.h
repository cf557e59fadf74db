// SPDX-License-Identifier: Apache-2.0
//
// Salvage of an embedded store. Reads and writes near a damaged page or key of data.mdb fail, and
// no replica can repair them. Afterwards the lost keys read as absent, so only an operator may ask.
#ifndef METARING_KVNODE_CLIENT_EMBEDDED_SALVAGE_H_
#define METARING_KVNODE_CLIENT_EMBEDDED_SALVAGE_H_

#include <cstddef>
#include <string>

#include "kvnode/base/result.h"
#include "kvnode/client/embedded/embedded.h"

namespace metaring::client {

// OpenEmbedded refuses a directory with this file: its volumes have not been repaired yet.
inline constexpr char kSalvageMark[] = "SALVAGING";

struct Salvaged {
  size_t lost_ranges = 0;  // of keys
  std::string kept_file;   // the old data.mdb; empty if it was not replaced
};

// Copies what is readable of data.mdb. The copy replaces the file if `replaces` is set, and is
// removed otherwise. An error or a crash leaves one of the two in place. kBusy: the store is open.
// kInvalidArgument: the directory is a node's. kCorrupt: it is beyond repair.
Result<Salvaged> SalvageEmbedded(const std::string& directory, bool replaces);

// After the file was replaced, only OpenSalvaged opens the store until FinishSalvage is called.
// It repairs the catalog (RepairCatalog).
Result<std::unique_ptr<Embedded>> OpenSalvaged(const std::string& directory, const Clock& clock);
Status FinishSalvage(const std::string& directory);

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_EMBEDDED_SALVAGE_H_
