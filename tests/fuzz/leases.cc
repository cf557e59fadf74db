// SPDX-License-Identifier: Apache-2.0
//
// leases: messages of a broken client to a lease table, and of a broken node to a holder. Neither
// may crash or lose track of its memory.
//
//   input = (kind(u8, modulo 4) struct(length-prefixed))*
//   kind  = 0 LeaseReport, 1 LeaseClaim, 2 LeaseAnswer, 3 LeaseNotice
#include <kv_types.tcc>
#include <lease_types.tcc>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "kvnode/base/check.h"
#include "kvnode/client/wire/wire_lease.h"
#include "kvnode/lease/holder.h"
#include "kvnode/lease/table.h"
#include "kvnode/rpc/codec.h"
#include "kvnode/state/machine.h"
#include "tests/fuzz/fuzz_target.h"

namespace metaring::fuzz {
namespace {

constexpr int64_t kStepNs = 300 * lease::kNanosPerMs;

class OnePeer : public lease::Routes {
 public:
  lease::Peer Choose(SlotId /*slot*/, std::span<const lease::Peer> /*tried*/) override { return 0; }
  std::optional<lease::Peer> Find(const std::string& address) override { return address.size(); }
};

template <typename Struct, typename... Arguments>
auto Parsed(ByteView raw, Arguments... arguments)
    -> decltype(client::FromWire(Struct(), arguments...)) {
  rpc::Decoded<Struct> decoded(raw);
  RETURN_IF_ERROR(decoded.status());
  return client::FromWire(*decoded, arguments...);
}

void FeedTable(lease::Table& table, bool is_report, ByteView raw, int64_t now_ns) {
  if (is_report) {
    const auto report = Parsed<wire::LeaseReport>(raw, 1U);
    if (report) table.Renew({{1, 1}, 1'000, true}, *report, now_ns);
  } else if (const auto claim = Parsed<wire::LeaseClaim>(raw, uint64_t{1})) {
    const lease::Access access{*claim, {}, {lease::Span::Key("d/f")}};
    if (table.Check(access, now_ns) == lease::Table::Verdict::kGo) {
      const auto is_locked = [](ByteView /*prefix*/) { return false; };
      table.Log(claim->caller, table.Grant(*claim, now_ns, is_locked), lease::Reach::kDirectory,
                now_ns);
    }
  }
  table.Tick(now_ns);
  table.Take();
  for (const lease::Table::Command& command : table.TakeCommands()) {
    // Replicas stop at a command that they cannot decode.
    CHECK(state::DecodeCommand(state::EncodeCommand({}, 0, command.record)).has_value());
    table.Logged(command, raw.size() % 5 == 0 ? std::nullopt : std::optional<uint64_t>(1));
  }
}

void FeedHolder(lease::Holder& holder, bool is_answer, ByteView raw, int64_t now_ns) {
  holder.Join({}, now_ns);
  const lease::Want want{"d/" + std::to_string(now_ns % 7), lease::Mode::kRead};
  const lease::Holder::Ticket ticket =
      holder.Begin({}, std::span(&want, 1), lease::Holder::Request::kRead, now_ns);
  std::vector<lease::Answer> answers;
  if (is_answer) {
    if (const auto answer = Parsed<wire::LeaseAnswer>(raw)) answers.push_back(*answer);
  } else if (const auto notice = Parsed<wire::LeaseNotice>(raw)) {
    holder.Woken(0, std::vector{*notice}, now_ns);
  }
  const lease::Holder::Output output = holder.Take(now_ns);
  for (const auto& renewal : output.renewals) holder.Renewed(renewal, answers, now_ns);
  for (const lease::LeasePtr& recalled : output.recalled) holder.Release(recalled->id(), now_ns);
  holder.End(ticket, ticket.asks.empty() ? 0 : ticket.asks.front().id, now_ns);
}

template <typename Struct>
void AppendMessage(Bytes& input, uint8_t kind, const Struct& message) {
  Bytes raw;
  rpc::AppendEncoded(raw, message);
  AppendU8(input, kind);
  AppendLengthPrefixed(input, raw);
}

}  // namespace

void RunInput(ByteView input) {
  lease::Usage usage;
  OnePeer routes;
  lease::Holder holder({.term_ms = 1'000}, routes);
  int64_t now_ns = 1;
  {
    lease::Table table({}, 1, {{1, 1, 1, 1'000, true, 1}}, now_ns, usage);
    for (Reader reader(input); reader.ok() && !reader.Done(); now_ns += kStepNs) {
      const int kind = reader.U8() % 4;
      const ByteView raw = reader.LengthPrefixed();
      if (kind < 2) FeedTable(table, kind == 0, raw, now_ns);
      if (kind >= 2) FeedHolder(holder, kind == 2, raw, now_ns);
    }
  }
  holder.Close(now_ns);
  CHECK(usage.bytes == 0 && usage.leases == 0 && holder.bytes() == 0);
}

std::vector<Bytes> Seeds() {
  const std::vector<lease::Terms> terms{{2, {"d/", lease::Mode::kWrite}, 0}};
  const lease::Answer renewed{lease::Answer::Outcome::kRenewed, 1, 1, 1'000, {2}, {}, {3}};
  Bytes input;
  AppendMessage(
      input, 0,
      client::ToWire(lease::Report{{}, lease::Report::Action::kReclaim, 1, 1, 1, terms, {3}, {2}}));
  AppendMessage(input, 1, client::ToWire(lease::Claim{{1, 1}, 1, 1, terms, {{{}, 2}}, 0}));
  AppendMessage(input, 2, client::ToWire(renewed));
  AppendMessage(input, 2, client::ToWire(renewed));
  AppendMessage(input, 3, client::ToWire(lease::Notice{{}, {2}}));
  return {input};
}

}  // namespace metaring::fuzz
