// SPDX-License-Identifier: Apache-2.0
#include "kvnode/store/format.h"

#include <fmt/format.h>

namespace metaring::store {

Bytes EncodeMeta(const Meta& meta) {
  Bytes raw;
  uint32_t version = meta.last_file == 0 ? kDataFormatVersion : kValueFilesFormatVersion;
  if (meta.is_indexed()) version = kKeyIndexFormatVersion;
  AppendLittleU32(raw, version);
  AppendLittleU64(raw, meta.applied);
  AppendLittleU64(raw, meta.last_branch);
  AppendLittleU64(raw, meta.branches);
  if (version >= kValueFilesFormatVersion) {
    AppendLittleU64(raw, meta.last_file);
    AppendLittleU64(raw, meta.files);
    AppendLittleU64(raw, meta.value_bytes);
  }
  if (version >= kKeyIndexFormatVersion) {
    AppendLittleU64(raw, meta.ranges);
    AppendLittleU64(raw, meta.fingerprint_sum);
  }
  AppendLittleU64(raw, Xxh3(raw));
  return raw;
}

Result<Meta> DecodeMeta(ByteView raw) {
  Reader reader(raw);
  const uint32_t version = reader.LittleU32();
  if (reader.ok() && (version < kDataFormatVersion || version > kKeyIndexFormatVersion)) {
    return Fail(ErrorCode::kFormatMismatch,
                fmt::format("data.mdb has format version {}, but this program supports versions {} "
                            "to {}; use the release that wrote it",
                            version, kDataFormatVersion, kKeyIndexFormatVersion));
  }
  Meta meta;
  meta.applied = reader.LittleU64();
  meta.last_branch = reader.LittleU64();
  meta.branches = reader.LittleU64();
  if (version >= kValueFilesFormatVersion) {
    meta.last_file = reader.LittleU64();
    meta.files = reader.LittleU64();
    meta.value_bytes = reader.LittleU64();
  }
  if (version >= kKeyIndexFormatVersion) {
    meta.ranges = reader.LittleU64();
    meta.fingerprint_sum = reader.LittleU64();
  }
  const ByteView summed = raw.substr(0, raw.size() - reader.rest().size());
  if (reader.LittleU64() != Xxh3(summed) || !reader.Done()) {
    return Fail(ErrorCode::kCorrupt, "data.mdb: the checksum of its meta record is wrong");
  }
  return meta;
}

}  // namespace metaring::store
