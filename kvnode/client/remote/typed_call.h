// SPDX-License-Identifier: Apache-2.0
//
// TypedCall: a RemoteCall of one method of kv.thrift: encodes its request, turns its reply into a
// value of ours, and gives that to whoever asked.
#ifndef METARING_KVNODE_CLIENT_REMOTE_TYPED_CALL_H_
#define METARING_KVNODE_CLIENT_REMOTE_TYPED_CALL_H_

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "kvnode/client/remote/remote_call.h"
#include "kvnode/client/wire/methods.h"
#include "kvnode/client/wire/wire.h"
#include "kvnode/rpc/codec.h"

namespace metaring::client {

// A node's refusal, as one attempt that failed.
Failure FailureOf(wire::KvError&& refusal);
// A reply that makes no sense: of a write it is not known what it did.
Failure NonsenseOf(const Error& why);

// `Convert`: Result<Value>(Reply&&). `Done`: void(Result<Value>).
template <typename MethodOf, typename Convert, typename Done>
class TypedCall final : public RemoteCall {
 public:
  using Value = typename std::invoke_result_t<Convert&, typename MethodOf::Reply&&>::value_type;

  TypedCall(NodeSet& nodes, const MethodOf& method_of, typename MethodOf::Request&& request,
            Repeatable repeatable, TimePoint deadline, Convert convert, Done done, Route route)
      : RemoteCall(nodes, repeatable, deadline, route),
        method_(method_of),
        convert_(std::move(convert)),
        done_(std::move(done)) {
    if constexpr (requires { request.target.caller; }) {
      NameNode(nodes, request.target);
    } else if constexpr (requires { request.caller; }) {
      NameNode(nodes, request);
    }
    arguments_.request = std::move(request);
    arguments_.__isset.request = true;
  }

 protected:
  const char* method() const override { return method_.name; }

  Bytes Encode(std::chrono::milliseconds left) override {
    const auto deadline_ms = static_cast<int32_t>(std::min(left, kRequestDeadlineMax).count());
    if constexpr (requires { arguments_.request.target; }) {
      arguments_.request.target.__set_deadline_ms(deadline_ms);
    } else if constexpr (requires { arguments_.request.deadline_ms; }) {
      arguments_.request.__set_deadline_ms(deadline_ms);
    }
    Bytes frame = rpc::BeginFrame(rpc::MessageType::kCall, method_.name, 0);
    rpc::AppendEncoded(frame, arguments_);
    return frame;
  }

  std::optional<Failure> TakeReply(ByteView raw) override {
    rpc::Decoded<typename MethodOf::Result> result(raw);
    if (!result.status()) return NonsenseOf(result.status().error());
    if (result->__isset.error) return FailureOf(std::move(result->error));
    if (!result->__isset.success) {
      return NonsenseOf({ErrorCode::kInvalidArgument, "the reply is empty"});
    }
    Result<Value> value = convert_(std::move(result->success));
    if (!value) return NonsenseOf(value.error());
    value_.emplace(std::move(*value));
    return std::nullopt;
  }

  void Deliver(Status status) override {
    if (!status) return done_(Result<Value>(Fail(std::move(status).error())));
    done_(Result<Value>(std::move(*value_)));
  }

 private:
  template <typename Struct>
  static void NameNode(const NodeSet& nodes, Struct& holder) {
    if (!nodes.own_node()) return;
    holder.caller.__set_node(static_cast<int64_t>(nodes.own_node()->value()));
    holder.__isset.caller = true;
  }

  const MethodOf method_;
  typename MethodOf::Arguments arguments_;
  Convert convert_;
  Done done_;
  std::optional<Value> value_;
};

// Begins it. `done` is called once: on an IO thread, or before this returns when nothing was sent.
template <typename MethodOf, typename Convert, typename Done>
std::shared_ptr<RemoteCall> BeginCall(NodeSet& nodes, const MethodOf& method,
                                      typename MethodOf::Request&& request, Repeatable repeatable,
                                      RemoteCall::TimePoint deadline, Convert convert, Done done,
                                      Route route = {}) {
  auto call = std::make_shared<TypedCall<MethodOf, Convert, Done>>(
      nodes, method, std::move(request), repeatable, deadline, std::move(convert), std::move(done),
      route);
  call->Start();
  return call;
}

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_REMOTE_TYPED_CALL_H_
