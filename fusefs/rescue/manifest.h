// SPDX-License-Identifier: Apache-2.0
//
// The manifest of one entry of a rescue directory: a header, then a line of JSON for each file.
//
//   {"format":1,"mountpoint":"/mnt/home","reason":"...","source":"/home","time":1798280000}
//   {"appended":[5,3],"gid":0,"inode":7,"mode":33188,"mtime":[1798279999,0],"path":"a/log",
//    "ranges":[[4096,0,5]],"removed":false,"size":4101,"target":"","uid":0,"xattrs":{}}
//
// A range is its offset in the file, its offset in the entry's `data`, and its length. `appended`
// has only the last two. In strings, '%' and all bytes outside printable ASCII are written as %XX.
// "old_path", "base_bytes", "under_locks", "links", "zeroed" and "pages_only" (vfs::RescueNotes)
// are optional. "zeroed" lists pairs of a start and an end offset. With "large_xattrs", the stored
// file has further xattrs.
// "changed" is the ctime in nanoseconds. It orders the lines of one file.
#ifndef METARING_FUSEFS_RESCUE_MANIFEST_H_
#define METARING_FUSEFS_RESCUE_MANIFEST_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "fusefs/meta/inode.h"
#include "fusefs/vfs/base/rescue.h"
#include "kvnode/base/result.h"

namespace metaring::fusefs::rescue {

inline constexpr std::string_view kManifestName = "manifest.jsonl";
inline constexpr std::string_view kDataName = "data";

struct Header {
  std::string source;
  std::string mountpoint;
  std::string reason;
  int64_t time_seconds = 0;
};

// A part of the entry's `data`.
struct Piece {
  int64_t data_offset = 0;
  int64_t length = 0;
};

struct Item {
  struct Range {
    int64_t offset = 0;
    Piece piece = {};
  };

  std::string path;  // relative, and without ".."
  Inode inode = {};
  std::vector<Range> ranges = {};
  Piece appended = {};
  bool is_removal = false;
  vfs::RescueNotes notes = {};

  int64_t bytes() const;
};

struct Manifest {
  Header header;
  std::vector<Item> items;
};

// Each with its newline.
std::string FormatHeader(const Header& header);
std::string FormatItem(const Item& item);
// Ignores a last line without a newline, which a crash has cut. kCorrupt; kFormatMismatch.
Result<Manifest> ParseManifest(std::string_view text);

}  // namespace metaring::fusefs::rescue

#endif  // METARING_FUSEFS_RESCUE_MANIFEST_H_
