// SPDX-License-Identifier: Apache-2.0
//
// Exchange matches requests to their replies and packs messages into packets. A message can be held
// until a journal sequence number is durable, which is how an acknowledgement comes to mean "on
// disk". Messages to the node itself take the same path, but are not encoded.
#ifndef METARING_KVNODE_EVENTUAL_EXCHANGE_H_
#define METARING_KVNODE_EVENTUAL_EXCHANGE_H_

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "kvnode/eventual/host.h"
#include "kvnode/eventual/messages.h"
#include "kvnode/eventual/requests.h"

namespace metaring::eventual {

using CallId = uint64_t;

// Where the reply to a request goes.
struct Caller {
  NodeId node{};
  CallId call = 0;
};

// One caller. Callbacks run from Receive, DeliverLocal and Expire, and may make further calls.
class Exchange {
 public:
  using Handler = std::function<void(Caller, Message&)>;
  // Gets the mark of a packet, or null. If it returns false, only a RollbackNotice is delivered.
  using Filter = std::function<bool(NodeId from, const StoreMark*)>;

  Exchange(const Parts& parts, Counters& counters);
  void SetHandler(Handler handler) { handler_ = std::move(handler); }
  void SetFilter(Filter filter) { filter_ = std::move(filter); }
  // Every packet ends with it from now on.
  void SetMark(std::optional<StoreMark> mark) { mark_ = std::move(mark); }
  // The marks to a peer also carry these starts, until a reply shows that it has accepted one.
  void SetStarts(Bytes starts) { starts_ = std::move(starts); }

  // Sends the request once `after` is durable. `done` gets null if the node becomes unreachable or
  // the time runs out; the request may have been served then.
  template <typename ReplyType, typename Callback>
  CallId Call(NodeId to, Message request, uint64_t after, int64_t timeout_ms, Callback done) {
    std::function<void(Message*)> on_reply = [callback = std::move(done)](Message* reply) {
      callback(std::get_if<ReplyType>(reply));
    };
    return Start(to, std::move(request), after, timeout_ms, std::move(on_reply));
  }
  // The callbacks will not run.
  void Cancel(const std::vector<CallId>& calls);
  void Reply(Caller caller, Message reply, uint64_t after);

  void Receive(NodeId from, ByteView packet);
  // Lets the messages go that waited for `durable`.
  void Release(uint64_t durable);
  // Returns whether there were messages to this node.
  bool DeliverLocal();
  void SendPackets();
  void Expire();

 private:
  struct Pending {
    NodeId to{};
    int64_t deadline_nanos = 0;
    std::function<void(Message*)> done{};
  };
  struct Held {
    NodeId to{};
    Envelope envelope{};
  };
  struct Assembly {
    uint64_t id = 0;
    int64_t deadline_nanos = 0;
    Bytes bytes{};
  };

  CallId Start(NodeId to, Message request, uint64_t after, int64_t timeout_ms,
               std::function<void(Message*)> done);
  void Post(NodeId to, Envelope envelope, uint64_t after);
  void SendPacket(NodeId to, Bytes packet);
  void ReceiveWhole(NodeId from, ByteView packet);
  void ReceivePart(NodeId from, ByteView part);
  void Dispatch(NodeId from, Envelope& envelope);

  const NodeId self_;
  Host& host_;
  const Clock& clock_;
  Counters& counters_;
  Handler handler_;
  Filter filter_;
  std::optional<StoreMark> mark_;
  Bytes starts_;
  std::set<NodeId> replied_;
  uint64_t next_id_;  // starts at random, so that replies to an earlier process match nothing
  uint64_t durable_ = 0;
  std::map<CallId, Pending> pending_;
  std::multimap<uint64_t, Held> held_;
  std::deque<Envelope> local_;
  std::map<NodeId, Bytes> packets_;
  std::map<NodeId, Assembly> assemblies_;
};

}  // namespace metaring::eventual

#endif  // METARING_KVNODE_EVENTUAL_EXCHANGE_H_
