// SPDX-License-Identifier: Apache-2.0
//
// Reads all records under a prefix that lies within one place, page by page.
#ifndef METARING_FUSEFS_META_SCAN_PLACE_H_
#define METARING_FUSEFS_META_SCAN_PLACE_H_

#include <cstdint>
#include <utility>

#include "kvnode/client/kv.h"

namespace metaring::fusefs {

enum class ScanFor : uint8_t { kKeys, kRecords };

// Calls `visit(client::ScanItem&)`, which returns a Status, in key order. Stops at the first error.
template <typename Visit>
Status ScanPlace(client::Kv& kv, Bytes prefix, ScanFor what, const Visit& visit) {
  client::ScanRequest scan;
  scan.one_place = true;
  scan.begin = std::move(prefix);
  scan.keys_only = what == ScanFor::kKeys;
  do {
    ASSIGN_OR_RETURN(client::ScanPage page, kv.Scan(scan));
    for (client::ScanItem& item : page.items) RETURN_IF_ERROR(visit(item));
    scan.cursor = std::move(page.cursor);
  } while (!scan.cursor.empty());
  return {};
}

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_META_SCAN_PLACE_H_
