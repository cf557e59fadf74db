// SPDX-License-Identifier: Apache-2.0
#include "kvnode/eventual/exchange.h"

#include <algorithm>

#include "kvnode/base/plant.h"

namespace metaring::eventual {
namespace {

constexpr size_t kPacketBytesWanted = 1 << 20;
constexpr size_t kPartBytes = kPacketBytesMax - 64;
constexpr size_t kAssemblyBytesMax = size_t{2} << 30;  // 100 replicas, each with a full sibling
constexpr size_t kReservedPartsMax = 32;
constexpr int64_t kAssemblyTimeoutNanos = 30'000'000'000;

}  // namespace

Exchange::Exchange(const Parts& parts, Counters& counters)
    : self_(parts.self),
      host_(parts.host),
      clock_(parts.clock),
      counters_(counters),
      next_id_(parts.seed >> 16) {}

CallId Exchange::Start(NodeId to, Message request, uint64_t after, int64_t timeout_ms,
                       std::function<void(Message*)> done) {
  const CallId call = ++next_id_;
  pending_.emplace_hint(
      pending_.end(), call,
      Pending{to, clock_.MonotonicNanos() + timeout_ms * 1'000'000, std::move(done)});
  Post(to, {call, std::move(request)}, after);
  return call;
}

void Exchange::Cancel(const std::vector<CallId>& calls) {
  for (const CallId call : calls) pending_.erase(call);
}

void Exchange::Reply(Caller caller, Message reply, uint64_t after) {
  Post(caller.node, {caller.call, std::move(reply)},
       IsPlanted(Plant::kReplyBeforeSync) ? 0 : after);
}

void Exchange::Post(NodeId to, Envelope envelope, uint64_t after) {
  if (after > durable_) {
    held_.emplace(after, Held{to, std::move(envelope)});
  } else if (to == self_) {
    local_.push_back(std::move(envelope));
  } else {
    Bytes& packet = packets_[to];
    if (packet.empty()) packet.push_back(kWholePacket);
    AppendEnvelope(packet, envelope);
    if (packet.size() >= kPacketBytesWanted) SendPacket(to, std::exchange(packet, {}));
  }
}

void Exchange::Release(uint64_t durable) {
  durable_ = durable;
  while (!held_.empty() && held_.begin()->first <= durable) {
    auto node = held_.extract(held_.begin());
    Post(node.mapped().to, std::move(node.mapped().envelope), 0);
  }
}

bool Exchange::DeliverLocal() {
  const size_t count = local_.size();
  for (size_t i = 0; i < count; ++i) {
    Envelope envelope = std::move(local_.front());
    local_.pop_front();
    Dispatch(self_, envelope);
  }
  return count > 0;
}

void Exchange::SendPackets() {
  for (auto& [to, packet] : packets_) {
    if (!packet.empty()) SendPacket(to, std::move(packet));
  }
  packets_.clear();
}

void Exchange::SendPacket(NodeId to, Bytes packet) {
  if (mark_) {
    StoreMark mark = *mark_;
    if (!replied_.contains(to)) mark.starts = starts_;
    Envelope last{.message = std::move(mark)};
    AppendEnvelope(packet, last);
  }
  if (packet.size() <= kPartBytes) return host_.Send(to, std::move(packet));
  const uint64_t id = ++next_id_;
  for (size_t offset = 0; offset < packet.size(); offset += kPartBytes) {
    Bytes part(1, kPacketPart);
    AppendVarint(part, id);
    AppendVarint(part, offset);
    AppendVarint(part, packet.size());
    part.append(packet, offset, kPartBytes);
    host_.Send(to, std::move(part));
  }
}

void Exchange::Receive(NodeId from, ByteView packet) {
  if (packet.starts_with(kPacketPart)) return ReceivePart(from, packet.substr(1));
  ReceiveWhole(from, packet);
}

void Exchange::ReceiveWhole(NodeId from, ByteView packet) {
  auto envelopes =
      packet.starts_with(kWholePacket) ? ParseEnvelopes(packet.substr(1)) : std::nullopt;
  if (!envelopes) {
    ++counters_.packets_malformed;
    return;
  }
  if (envelopes->empty()) return;
  const bool is_accepted = filter_(from, std::get_if<StoreMark>(&envelopes->back().message));
  for (Envelope& envelope : *envelopes) {
    if (std::holds_alternative<StoreMark>(envelope.message)) continue;
    // Two nodes that each take the other for an old copy must still learn of it.
    if (is_accepted || std::holds_alternative<RollbackNotice>(envelope.message)) {
      Dispatch(from, envelope);
    }
  }
}

void Exchange::ReceivePart(NodeId from, ByteView part) {
  Reader reader(part);
  const uint64_t id = reader.Varint();
  const uint64_t offset = reader.Varint();
  const uint64_t total = reader.Varint();
  if (!reader.ok() || total > kAssemblyBytesMax) {
    ++counters_.packets_malformed;
    return;
  }
  Assembly& assembly = assemblies_[from];
  if (offset == 0) {
    assembly = {.id = id};
    // The total is only the sender's claim, so the size of the first part bounds the reservation.
    assembly.bytes.reserve(std::min<uint64_t>(total, kReservedPartsMax * part.size()));
  }
  if (assembly.id != id || assembly.bytes.size() != offset) return;  // a part was lost
  assembly.deadline_nanos = clock_.MonotonicNanos() + kAssemblyTimeoutNanos;
  assembly.bytes.append(reader.rest());
  if (assembly.bytes.size() < total) return;
  const Bytes whole = std::move(assembly.bytes);
  assemblies_.erase(from);
  ReceiveWhole(from, whole);
}

void Exchange::Dispatch(NodeId from, Envelope& envelope) {
  if (!IsReply(envelope.message)) {
    return handler_({from, envelope.call}, envelope.message);
  }
  const auto call = pending_.find(envelope.call);
  if (call == pending_.end() || call->second.to != from) return;
  replied_.insert(from);
  pending_.extract(call).mapped().done(&envelope.message);
}

void Exchange::Expire() {
  const int64_t now = clock_.MonotonicNanos();
  std::erase_if(assemblies_, [now](const auto& each) { return each.second.deadline_nanos < now; });
  std::vector<CallId> expired;
  for (const auto& [call, pending] : pending_) {
    if (pending.deadline_nanos <= now || (pending.to != self_ && !host_.IsReachable(pending.to))) {
      expired.push_back(call);
    }
  }
  for (const CallId call : expired) {
    if (const auto node = pending_.extract(call)) node.mapped().done(nullptr);
  }
}

}  // namespace metaring::eventual
