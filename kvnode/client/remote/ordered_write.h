// SPDX-License-Identifier: Apache-2.0
//
// OrderedWrite is a put or a delete in an eventual keyspace. Each attempt gets fresh bounds for its
// stamp (write_clock.h) until one may have been applied. Later attempts replay that one.
#ifndef METARING_KVNODE_CLIENT_REMOTE_ORDERED_WRITE_H_
#define METARING_KVNODE_CLIENT_REMOTE_ORDERED_WRITE_H_

#include <algorithm>
#include <chrono>
#include <functional>
#include <optional>
#include <utility>

#include "kvnode/client/eventual/write_clock.h"
#include "kvnode/client/remote/typed_call.h"
#include "kvnode/client/wire/wire_eventual.h"

namespace metaring::client {

struct WriteSubject {
  uint64_t key_hash = 0;
  uint64_t after = 0;  // the stamp must be above this one
};

// Thread-safe: its attempts follow each other. The clock outlives it.
template <typename MethodOf>
class OrderedWrite final : public RemoteCall {
 public:
  using Done = std::function<void(Result<state::Written>)>;

  OrderedWrite(NodeSet& nodes, WriteClock& clock, const MethodOf& method_of,
               typename MethodOf::Request&& request, WriteSubject subject, TimePoint deadline,
               Route route, Done done)
      : RemoteCall(nodes, Repeatable::kUnderOneId, deadline, route),
        clock_(clock),
        method_(method_of),
        subject_(subject),
        done_(std::move(done)) {
    arguments_.request = std::move(request);
    arguments_.request.__isset.order = true;
    arguments_.__isset.request = true;
  }

 protected:
  const char* method() const override { return method_.name; }

  Bytes Encode(std::chrono::milliseconds left) override {
    wire::WriteOrder& order = arguments_.request.order;
    if (!may_be_done()) {
      uint64_t lower = subject_.after + 1;
      if (trusts_clock_) {
        lower = std::max(lower, clock_.NextLowerBound(subject_.key_hash, Now()));
        order.__set_stamp_max(static_cast<int64_t>(lower + window_us_));
      }
      order.__isset.stamp_max = trusts_clock_;
      order.__set_stamp_min(static_cast<int64_t>(lower));
    } else {
      order.__set_replay(true);
    }
    arguments_.request.target.__set_deadline_ms(
        static_cast<int32_t>(std::min(left, kRequestDeadlineMax).count()));
    Bytes frame = rpc::BeginFrame(rpc::MessageType::kCall, method_.name, 0);
    rpc::AppendEncoded(frame, arguments_);
    return frame;
  }

  std::optional<Failure> TakeReply(ByteView raw) override {
    rpc::Decoded<typename MethodOf::Result> result(raw);
    if (!result.status()) return NonsenseOf(result.status().error());
    if (result->__isset.error) return Refused(FailureOf(std::move(result->error)));
    Result<state::Written> written = WrittenOf(std::move(result->success));
    if (!written) return NonsenseOf(written.error());
    written_ = *std::move(written);
    return std::nullopt;
  }

  void Deliver(Status status) override {
    const wire::WriteOrder& order = arguments_.request.order;
    if (may_be_done() && order.__isset.stamp_max) {
      clock_.NoteAbandoned(subject_.key_hash, static_cast<uint64_t>(order.stamp_max), Now());
    }
    if (!status) return done_(Fail(std::move(status).error()));
    if (!trusts_clock_) clock_.Reset();
    clock_.Observe(written_.stamp);
    done_(std::move(written_));
  }

 private:
  static constexpr uint64_t kWindowUsMax = uint64_t{1} << 50;

  static TimePoint Now() { return std::chrono::steady_clock::now(); }

  // A refusal of the bounds leads to another attempt, with other bounds.
  Failure Refused(Failure failure) {
    ErrorCode& code = failure.error.code;
    if (may_be_done()) {
      // A replay that is refused says nothing about the first attempt.
      if (code == ErrorCode::kInvalidArgument) code = ErrorCode::kUnknownOutcome;
    } else if (code == ErrorCode::kConflict) {
      // The request was delayed, or the coordinator's clock is ahead.
      window_us_ = std::min(window_us_ * 4, kWindowUsMax);
      code = ErrorCode::kBusy;
    } else if (code == ErrorCode::kInvalidArgument && trusts_clock_) {
      // One node with a wrong clock must not stop the writes to all keys.
      trusts_clock_ = false;
      code = ErrorCode::kBusy;
    }
    return failure;
  }

  WriteClock& clock_;
  const MethodOf method_;
  const WriteSubject subject_;
  const Done done_;
  typename MethodOf::Arguments arguments_;
  uint64_t window_us_ = kStampWindowUs;
  bool trusts_clock_ = true;
  state::Written written_;
};

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_REMOTE_ORDERED_WRITE_H_
