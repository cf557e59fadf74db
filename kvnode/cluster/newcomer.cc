// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/newcomer.h"

#include <Node.h>

#include <Node.tcc>
#include <kv_types.tcc>
#include <node_types.tcc>
#include <utility>

#include "kvnode/cluster/peer_call.h"
#include "kvnode/fiber/fiber.h"

namespace metaring::cluster {
namespace {

rpc::ChannelOptions OptionsOf(const client::Endpoint& endpoint,
                              std::shared_ptr<const rpc::TlsContext> tls,
                              const std::string& name = "") {
  rpc::ChannelOptions options;
  options.host = endpoint.host;
  options.port = endpoint.port;
  options.allow_insecure_plain_text = tls == nullptr;
  options.tls = std::move(tls);
  options.peer_name = name;
  if (!name.empty()) options.server_name = "*";
  return options;
}

template <typename ResultStruct, typename Arguments>
Result<decltype(ResultStruct::success)> Ask(rpc::Channel& channel, ByteView method,
                                            const Arguments& arguments,
                                            Newcomer::TimePoint deadline) {
  fiber::Baton ended;
  std::optional<Result<decltype(ResultStruct::success)>> outcome;
  channel.Call(method, arguments, deadline, [&](const Result<ByteView>& raw) {
    outcome.emplace(ReplyOf<ResultStruct>(raw));
    ended.Post();
  });
  ended.Wait();
  return *std::move(outcome);
}

Result<NewcomerIdentity> IdentityOf(wire::IdentifyReply&& reply) {
  NewcomerIdentity identity;
  if (reply.__isset.cluster_id) identity.cluster_id = std::move(reply.cluster_id);
  if (reply.node_id < 1) return Fail(ErrorCode::kInvalidArgument, "the node reported no node id");
  identity.node = NodeId(static_cast<uint64_t>(reply.node_id));
  identity.name = std::move(reply.node_name);
  identity.address = std::move(reply.address);
  identity.rack = std::move(reply.rack);
  if (reply.directory < 0)
    return Fail(ErrorCode::kInvalidArgument, "the node reported a negative directory id");
  identity.directory = static_cast<uint64_t>(reply.directory);
  identity.version_max = placement::ClusterVersionOf(reply.cluster_version_max);
  identity.gives_up_old_directory = reply.gives_up_old_directory;
  return identity;
}

}  // namespace

Newcomer::Newcomer(rpc::IoThreads& threads, const Clock& clock, const client::Endpoint& endpoint,
                   std::shared_ptr<const rpc::TlsContext> tls, const std::string& name)
    : clock_(clock), channel_(threads, OptionsOf(endpoint, std::move(tls), name)) {}

Result<NewcomerIdentity> Newcomer::Identify(TimePoint deadline) {
  wire::Node_identify_args arguments;
  arguments.__isset.request = true;
  const int64_t asked_ns = clock_.MonotonicNanos();
  ASSIGN_OR_RETURN(wire::IdentifyReply reply,
                   Ask<wire::Node_identify_result>(channel_, "identify", arguments, deadline));
  Statement said = StatementOf(reply.clock_ms, std::move(reply.settings), clock_, asked_ns);
  ASSIGN_OR_RETURN(NewcomerIdentity identity, IdentityOf(std::move(reply)));
  identity.said = std::move(said);
  return identity;
}

Status Newcomer::Adopt(NodeId node, const ClusterState& state, TimePoint deadline) {
  wire::Node_adopt_args arguments;
  arguments.request.__set_node_id(static_cast<int64_t>(node.value()));
  wire::FetchMapReply whole = ToWire(state);
  arguments.request.__set_cluster_map(whole.cluster_map);
  if (whole.__isset.grants) arguments.request.__set_grants(whole.grants);
  if (whole.__isset.snapshot_keyspaces)
    arguments.request.__set_snapshot_keyspaces(whole.snapshot_keyspaces);
  if (whole.__isset.pending_drops) arguments.request.__set_pending_drops(whole.pending_drops);
  arguments.__isset.request = true;
  RETURN_IF_ERROR(Ask<wire::Node_adopt_result>(channel_, "adopt", arguments, deadline));
  return {};
}

std::vector<Encounter> IdentifyAll(rpc::IoThreads& threads,
                                   const std::vector<client::Endpoint>& endpoints,
                                   const std::shared_ptr<const rpc::TlsContext>& tls,
                                   Newcomer::TimePoint deadline) {
  struct Asked {
    std::unique_ptr<rpc::Channel> channel;
    Result<NewcomerIdentity> answer = Fail(ErrorCode::kUnavailable, "");
    fiber::Baton ended;
  };
  std::vector<std::unique_ptr<Asked>> all;
  wire::Node_identify_args arguments;
  arguments.__isset.request = true;
  for (const client::Endpoint& endpoint : endpoints) {
    Asked& asked = *all.emplace_back(std::make_unique<Asked>());
    rpc::ChannelOptions options = OptionsOf(endpoint, tls);
    options.server_name = "*";
    asked.channel = std::make_unique<rpc::Channel>(threads, std::move(options));
    asked.channel->Call("identify", arguments, deadline, [&asked](const Result<ByteView>& raw) {
      auto reply = ReplyOf<wire::Node_identify_result>(raw);
      if (reply) asked.answer = IdentityOf(*std::move(reply));
      asked.ended.Post();
    });
  }
  std::vector<Encounter> met;
  for (size_t i = 0; i < all.size(); ++i) {
    all[i]->ended.Wait();
    if (all[i]->answer) met.push_back({endpoints[i], *std::move(all[i]->answer)});
  }
  return met;
}

}  // namespace metaring::cluster
