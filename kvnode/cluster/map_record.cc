// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/map_record.h"

#include <fmt/format.h>

#include <kv_types.tcc>
#include <node_types.tcc>
#include <utility>

#include "kvnode/rpc/codec.h"

namespace metaring::cluster {
namespace {

tl::unexpected<Error> Damaged(std::string_view what) {
  return Fail(ErrorCode::kCorrupt, fmt::format("the stored cluster map is damaged: {}", what));
}

}  // namespace

Bytes EncodeMap(const ClusterState& state) {
  Bytes body;
  rpc::AppendEncoded(body, ToWire(state));
  Bytes record;
  record.reserve(1 + sizeof(uint64_t) + body.size());
  AppendU8(record, static_cast<uint8_t>(state.map.version));
  AppendLittleU64(record, Xxh3(body));
  return record + body;
}

Result<ClusterState> DecodeMap(ByteView record) {
  Reader reader(record);
  const uint8_t format = reader.U8();
  if (reader.ok() && (format == 0 || format > placement::kClusterVersionMax)) {
    return Fail(ErrorCode::kFormatMismatch,
                fmt::format("the cluster map has format {}, but this program supports formats up "
                            "to {}; the cluster was upgraded, so run a newer kvnode",
                            format, placement::kClusterVersionMax));
  }
  const uint64_t checksum = reader.LittleU64();
  if (!reader.ok()) return Damaged("it is truncated");
  if (Xxh3(reader.rest()) != checksum) return Damaged("its checksum is wrong");
  rpc::Decoded<wire::FetchMapReply> body(reader.rest());
  if (!body.status()) return Damaged(body.status().error().message);
  Result<ClusterState> state = FromWire(std::move(*body));
  if (!state) return Damaged(state.error().message);
  if (state->map.version != format) return Damaged("its format is not its cluster version");
  if (const Status valid = placement::ValidateMap(state->map); !valid) {
    return Damaged(valid.error().message);
  }
  return state;
}

}  // namespace metaring::cluster
