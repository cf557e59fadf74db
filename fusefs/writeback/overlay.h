// SPDX-License-Identifier: Apache-2.0
//
// Overlay: the buffered part of one page of a scan.
//
// It is copied before the store is read. A key that is not in it was clean at that moment, so the
// store's answer for that key is current, however many batches commit during the read.
#ifndef METARING_FUSEFS_WRITEBACK_OVERLAY_H_
#define METARING_FUSEFS_WRITEBACK_OVERLAY_H_

#include <cstddef>
#include <utility>
#include <vector>

#include "fusefs/writeback/place_image.h"
#include "kvnode/client/kv.h"

namespace metaring::fusefs::writeback {

// Immutable.
class Overlay {
 public:
  Overlay() = default;
  // The entries in [begin, end), up to the one that makes `limit` existing records.
  Overlay(const Entries& entries, ByteView begin, ByteView end, size_t limit);

  // How many of the store's records it may hide.
  size_t deletions() const { return deletions_; }

  // `stored` begins where the overlay does. The cursor of the result is the last key that it
  // covers, so it can have a cursor and no items.
  client::ScanPage Apply(client::ScanPage stored, const client::ScanRequest& request) const;

 private:
  std::vector<std::pair<Bytes, Entry>> entries_;
  size_t deletions_ = 0;
  bool is_cut_ = false;  // more entries follow in the range
};

}  // namespace metaring::fusefs::writeback

#endif  // METARING_FUSEFS_WRITEBACK_OVERLAY_H_
