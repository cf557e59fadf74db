// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/wire/wire_eventual.h"

#include <fmt/format.h>

#include <charconv>
#include <memory>
#include <string>
#include <utility>

#include "kvnode/client/wire/wire_checks.h"
#include "kvnode/client/wire/withheld.h"

namespace metaring::client {
namespace {

// Error::ask of a level that was not met is "#NEEDED/ALIVE", which no address can be.
constexpr char kCountsMark = '#';
constexpr std::string_view kNothingWritten = "; nothing was written";
constexpr std::string_view kPerhapsWritten = "; the write may have been applied";

Error Restated(Error unmet, ErrorCode code, std::string_view outcome) {
  if (const size_t at = unmet.message.find(kNothingWritten); at != std::string::npos) {
    unmet.message.replace(at, kNothingWritten.size(), outcome);
  }
  unmet.code = code;
  return unmet;
}

std::string ReplicaCounts(int64_t needed, int64_t alive) {
  return fmt::format("{}{}/{}", kCountsMark, needed, alive);
}

wire::Dot DotToWire(const state::Dot& dot) {
  wire::Dot to;
  to.__set_actor(static_cast<int64_t>(dot.actor));
  to.__set_counter(static_cast<int64_t>(dot.counter));
  return to;
}

Result<state::Dot> DotOf(const wire::Dot& from) {
  ASSIGN_OR_RETURN(const uint64_t counter, Unsigned("dot.counter", from.counter));
  return state::Dot{static_cast<uint64_t>(from.actor), counter};
}

Result<Bytes> CheckedContext(Bytes&& context) {
  if (context.size() <= kContextBytesMax) return std::move(context);
  return Wrong("context",
               fmt::format("has {} bytes; the limit is {}", context.size(), kContextBytesMax));
}

template <typename Reply>
Reply WriteReplyOf(state::Written&& written) {
  Reply to;
  to.__set_version(static_cast<int64_t>(written.stamp));
  to.__isset.context = !written.context.empty();
  to.context = std::move(written.context);
  if (written.dot) to.__set_dot(DotToWire(*written.dot));
  return to;
}

template <typename Reply>
Result<state::Written> WrittenIn(Reply& from) {
  if (from.version <= 0) return Wrong("version", "missing or not positive");
  state::Written to;
  to.stamp = static_cast<uint64_t>(from.version);
  ASSIGN_OR_RETURN(to.context, CheckedContext(std::move(from.context)));
  if (from.__isset.dot) {
    ASSIGN_OR_RETURN(to.dot, DotOf(from.dot));
  }
  return to;
}

}  // namespace

wire::WriteOrder ToWire(state::WriteOrder order) {
  wire::WriteOrder to;
  if (order.stamp_min != 0) to.__set_stamp_min(static_cast<int64_t>(order.stamp_min));
  if (order.stamp_max) to.__set_stamp_max(static_cast<int64_t>(*order.stamp_max));
  if (order.replay) to.__set_replay(true);
  to.__isset.context = !order.context.empty();
  to.context = std::move(order.context);
  return to;
}

Result<state::WriteOrder> FromWire(wire::WriteOrder&& from) {
  state::WriteOrder to;
  ASSIGN_OR_RETURN(to.stamp_min, Unsigned("order.stamp_min", from.stamp_min));
  if (from.__isset.stamp_max) {
    if (from.stamp_max < from.stamp_min) return Wrong("order.stamp_max", "is below stamp_min");
    to.stamp_max = static_cast<uint64_t>(from.stamp_max);
  }
  to.replay = from.replay;
  if (to.replay && to.stamp_min == 0) return Wrong("order.replay", "needs stamp_min");
  ASSIGN_OR_RETURN(to.context, CheckedContext(std::move(from.context)));
  return to;
}

wire::PutReply ToPutReply(state::Written written) {
  return WriteReplyOf<wire::PutReply>(std::move(written));
}

wire::DeleteReply ToDeleteReply(state::Written written) {
  const bool existed = written.existed;
  auto to = WriteReplyOf<wire::DeleteReply>(std::move(written));
  to.__set_existed(existed);
  return to;
}

Result<state::Written> WrittenOf(wire::PutReply&& from) {
  return WrittenIn(from);
}

Result<state::Written> WrittenOf(wire::DeleteReply&& from) {
  ASSIGN_OR_RETURN(state::Written written, WrittenIn(from));
  written.existed = from.existed;
  return written;
}

void SetVersions(wire::Record& to, const state::Versions& versions) {
  to.__isset.others = !versions.others.empty();
  for (const state::Record& other : versions.others) {
    wire::Sibling& sibling = to.others.emplace_back();
    if (IsWithheld(other)) continue;
    sibling.__set_value(other.value);
    if (other.codec != state::Codec::kNone) {
      sibling.__set_codec(static_cast<wire::Codec::type>(other.codec));
    }
    sibling.__set_version(static_cast<int64_t>(other.version));
  }
  if (!versions.context.empty()) to.__set_context(versions.context);
  to.__isset.dots = !versions.dots.empty();
  for (const state::Dot& dot : versions.dots) to.dots.push_back(DotToWire(dot));
  if (versions.settled != 0) to.__set_settled(static_cast<int64_t>(versions.settled));
}

Status TakeVersions(wire::Record& from, state::Record& to) {
  const auto& has = from.__isset;
  if (!has.others && !has.context && !has.dots && !has.settled) return {};
  state::Versions versions;
  for (wire::Sibling& sibling : from.others) {
    state::Record& other = versions.others.emplace_back();
    RETURN_IF_ERROR(SetEnum("others.codec", sibling.__isset.codec, sibling.codec,
                            state::Codec::kNone, state::Codec::kZstd, other.codec));
    ASSIGN_OR_RETURN(other.version, Unsigned("others.version", sibling.version));
    other.value = std::move(sibling.value);
  }
  ASSIGN_OR_RETURN(versions.context, CheckedContext(std::move(from.context)));
  for (const wire::Dot& dot : from.dots) {
    ASSIGN_OR_RETURN(versions.dots.emplace_back(), DotOf(dot));
  }
  ASSIGN_OR_RETURN(versions.settled, Unsigned("settled", from.settled));
  to.versions = std::make_shared<const state::Versions>(std::move(versions));
  return {};
}

Error LevelUnmet(placement::Consistency level, uint32_t needed, uint32_t alive,
                 bool maybe_applied) {
  std::string message = fmt::format(
      "consistency level {} needs {} replica{}, but {} {} alive{}; restore the missing nodes{}",
      placement::ConsistencyName(level), needed, needed == 1 ? "" : "s", alive,
      alive == 1 ? "is" : "are", maybe_applied ? kPerhapsWritten : kNothingWritten,
      alive > 0 && level != placement::Consistency::kOne ? " or use a lower level" : "");
  return {maybe_applied ? ErrorCode::kUnknownOutcome : ErrorCode::kUnavailable, std::move(message),
          ReplicaCounts(needed, alive)};
}

bool IsLevelUnmet(const Error& error) {
  return error.code != ErrorCode::kCorrupt && error.ask.starts_with(kCountsMark);
}

Error UnmetByRead(Error unmet) {
  return Restated(std::move(unmet), ErrorCode::kUnavailable, "");
}

Error UnmetAfterAttempt(Error unmet) {
  return Restated(std::move(unmet), ErrorCode::kUnknownOutcome, kPerhapsWritten);
}

void SetReplicaCounts(wire::KvError& to, const Error& error) {
  const char* const end = error.ask.data() + error.ask.size();
  const char* const slash = std::from_chars(error.ask.data() + 1, end, to.replicas_needed).ptr;
  if (slash != end) std::from_chars(slash + 1, end, to.replicas_alive);
  to.__isset.replicas_needed = true;
  to.__isset.replicas_alive = true;
}

void TakeReplicaCounts(const wire::KvError& from, Error& to) {
  if (from.__isset.replicas_needed && to.code != ErrorCode::kCorrupt) {
    to.ask = ReplicaCounts(from.replicas_needed, from.replicas_alive);
  }
}

Error NeedsStrong(std::string_view keyspace, std::string_view what) {
  return {ErrorCode::kUnsupported,
          fmt::format("keyspace \"{}\" is eventual, and {} need a strong keyspace; create one with "
                      "`kvctl keyspace create NAME --mode strong`",
                      keyspace, what)};
}

}  // namespace metaring::client
