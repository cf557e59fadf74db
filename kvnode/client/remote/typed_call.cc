// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/remote/typed_call.h"

namespace metaring::client {

Failure FailureOf(wire::KvError&& refusal) {
  RemoteError said = FromWire(std::move(refusal));
  Failure failure{std::move(said.error)};
  failure.said = true;
  failure.retry_after = said.retry_after;
  failure.elsewhere = failure.error.code == ErrorCode::kUnavailable;
  // Something went wrong within the node, at any time; or its leadership ended, and the next leader
  // knows. Without a hint nobody does.
  const bool can_be_settled =
      failure.error.code == ErrorCode::kUnknownOutcome && said.retry_after.count() > 0;
  failure.maybe_done = failure.error.code == ErrorCode::kInternal || can_be_settled;
  return failure;
}

Failure NonsenseOf(const Error& why) {
  Failure failure{{ErrorCode::kIo, "invalid reply from the node: " + why.message}};
  failure.maybe_done = true;
  return failure;
}

}  // namespace metaring::client
