// SPDX-License-Identifier: Apache-2.0
#include "kvnode/store/format.h"

#include <fmt/format.h>

namespace metaring::store {

Bytes EncodeMeta(const Meta& meta) {
  Bytes raw;
  AppendLittleU32(raw, meta.last_file == 0 ? kDataFormatVersion : kValueFilesFormatVersion);
  AppendLittleU64(raw, meta.applied);
  AppendLittleU64(raw, meta.last_branch);
  AppendLittleU64(raw, meta.branches);
  if (meta.last_file != 0) {
    AppendLittleU64(raw, meta.last_file);
    AppendLittleU64(raw, meta.files);
    AppendLittleU64(raw, meta.value_bytes);
  }
  AppendLittleU64(raw, Xxh3(raw));
  return raw;
}

Result<Meta> DecodeMeta(ByteView raw) {
  Reader reader(raw);
  const uint32_t version = reader.LittleU32();
  if (reader.ok() && version != kDataFormatVersion && version != kValueFilesFormatVersion) {
    return Fail(ErrorCode::kFormatMismatch,
                fmt::format("data.mdb has format version {}, but this program supports versions {} "
                            "and {}; use the release that wrote it",
                            version, kDataFormatVersion, kValueFilesFormatVersion));
  }
  Meta meta;
  meta.applied = reader.LittleU64();
  meta.last_branch = reader.LittleU64();
  meta.branches = reader.LittleU64();
  if (version == kValueFilesFormatVersion) {
    meta.last_file = reader.LittleU64();
    meta.files = reader.LittleU64();
    meta.value_bytes = reader.LittleU64();
  }
  const ByteView summed = raw.substr(0, raw.size() - reader.rest().size());
  if (reader.LittleU64() != Xxh3(summed) || !reader.Done()) {
    return Fail(ErrorCode::kCorrupt, "data.mdb: the checksum of its meta record is wrong");
  }
  return meta;
}

}  // namespace metaring::store
