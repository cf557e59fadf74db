// SPDX-License-Identifier: Apache-2.0
//
// What became of a call of node.thrift: its reply, or why there is none. For the sources of this
// folder.
#ifndef METARING_KVNODE_CLUSTER_PEER_CALL_H_
#define METARING_KVNODE_CLUSTER_PEER_CALL_H_

#include <utility>

#include "kvnode/base/result.h"
#include "kvnode/client/wire/wire.h"
#include "kvnode/rpc/codec.h"

namespace metaring::cluster {

// `ResultStruct` is the method's generated one; `raw` as rpc::Channel::Callback has it.
template <typename ResultStruct>
Result<decltype(ResultStruct::success)> ReplyOf(const Result<ByteView>& raw) {
  if (!raw) return Fail(raw.error());
  rpc::Decoded<ResultStruct> result(*raw);
  RETURN_IF_ERROR(result.status());
  if (result->__isset.error) return Fail(client::FromWire(std::move(result->error)).error);
  if (!result->__isset.success) return Fail(ErrorCode::kInvalidArgument, "the reply is empty");
  return std::move(result->success);
}

}  // namespace metaring::cluster

#endif  // METARING_KVNODE_CLUSTER_PEER_CALL_H_
