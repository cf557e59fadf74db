// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/api/node_addition.h"

#include <fmt/format.h>

#include <algorithm>
#include <future>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/client/wire/wire_admin.h"
#include "kvnode/cluster/map_edit.h"
#include "kvnode/findings/founder_findings.h"
#include "kvnode/placement/node_changes.h"

namespace metaring::server {
namespace {

using cluster::ClusterState;

struct Applicant {
  std::unique_ptr<cluster::Newcomer> link;
  cluster::NewcomerIdentity identity;
  placement::ClusterNode node;  // as the map is to have it
};

Result<Applicant> MeetApplicant(Member& member, const std::string& peer_address,
                                MapKeeper::TimePoint deadline) {
  ASSIGN_OR_RETURN(const client::Endpoint endpoint, client::ParseEndpoint(peer_address));
  ASSIGN_OR_RETURN(auto link, member.NewcomerAt(endpoint));
  ASSIGN_OR_RETURN(cluster::NewcomerIdentity identity, link->Identify(deadline));
  const std::string& cluster_id = member.identity().cluster_id;
  if (identity.cluster_id && *identity.cluster_id != cluster_id) {
    return Fail(ErrorCode::kFormatMismatch,
                fmt::format("the node at {} belongs to cluster {}, not to cluster {}", peer_address,
                            Escaped(*identity.cluster_id), cluster_id));
  }
  if (!identity.cluster_id) RETURN_IF_ERROR(member.CheckNewcomer(identity, endpoint.ToString()));
  placement::ClusterNode node;
  node.id = identity.node;
  node.name = identity.name;
  node.address = identity.address;
  node.peer_address = endpoint.ToString();
  node.rack = identity.rack;
  node.directory = identity.directory;
  const auto view = member.map().Get();
  if (const placement::ClusterNode* const known = view->Find(node.id)) {
    node.weight = known->weight;
    if (node.rack.empty()) node.rack = known->rack;
  }
  return Applicant{std::move(link), std::move(identity), std::move(node)};
}

// A node that has replicas to receive is joining until it has them.
Result<bool> PutOrReplace(ClusterState& state, placement::ClusterNode node,
                          const wire::NodeAddRequest& request) {
  const bool stores_data = !state.map.classes.empty() || !state.map.keyspaces.empty();
  if (state.map.version >= placement::kClusterVersion2 && stores_data) {
    node.state = placement::NodeState::kJoining;
  }
  if (!request.__isset.replaces) return cluster::PutNode(state, node);
  return ReplaceNode(state.map, NodeId(static_cast<uint64_t>(request.replaces)), std::move(node));
}

// Nodes that share a node.cluster_id can create separate clusters with that ID. A true member is in
// the map, with its data directory.
Status CheckIsMember(const ClusterState& state, const placement::ClusterNode& node) {
  const placement::ClusterNode* const known = FindNode(state.map, node.id);
  if (known != nullptr && known->MayHave(node.directory)) return {};
  return Fail(ErrorCode::kFormatMismatch, findings::SeparateClusterText(node.name));
}

Result<bool> EnterApplicant(ClusterState& state, const Applicant& applicant,
                            const wire::NodeAddRequest& request) {
  const placement::ClusterNode& node = applicant.node;
  RETURN_IF_ERROR(CheckNodeVersion(state.map, applicant.identity.version_max, Escaped(node.name)));
  if (applicant.identity.cluster_id) RETURN_IF_ERROR(CheckIsMember(state, node));
  ASSIGN_OR_RETURN(const bool put, PutOrReplace(state, node, request));
  if (applicant.identity.cluster_id) return put;
  ASSIGN_OR_RETURN(const bool replaced, cluster::ReplaceDirectory(state, node.id, node.directory));
  return put || replaced;
}

// All at once: until the last one is told, the others keep connecting to it in vain. Members
// are told too, because only they can see that their own map has another history.
Status TellApplicants(const std::vector<Applicant>& applicants, NodeId self,
                      const ClusterState& state, MapKeeper::TimePoint deadline) {
  std::vector<std::future<Status>> told;
  for (const Applicant& each : applicants) {
    if (each.identity.cluster_id && each.identity.node == self) continue;
    told.push_back(std::async(std::launch::async, [&each, &state, deadline] {
      return each.link->Adopt(each.identity.node, state, deadline);
    }));
  }
  for (std::future<Status>& each : told) RETURN_IF_ERROR(each.get());
  return {};
}

Result<std::vector<Applicant>> MeetApplicants(Member& member, const wire::NodeAddRequest& request,
                                              MapKeeper::TimePoint deadline) {
  std::vector<std::string> addresses = request.more_peer_addresses;
  if (addresses.size() >= client::kNodesAddedAtOnceMax ||
      (request.__isset.replaces && !addresses.empty())) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("more_peer_addresses: at most {}, and none with `replaces`",
                            client::kNodesAddedAtOnceMax - 1));
  }
  addresses.insert(addresses.begin(), request.peer_address);
  std::vector<Applicant> applicants;
  std::set<NodeId> ids;
  for (const std::string& address : addresses) {
    ASSIGN_OR_RETURN(Applicant applicant, MeetApplicant(member, address, deadline));
    if (!ids.insert(applicant.node.id).second) {
      return Fail(ErrorCode::kExists,
                  fmt::format("two of the nodes have the id {}", applicant.node.id.value()));
    }
    if (request.__isset.weight) applicant.node.weight = static_cast<uint32_t>(request.weight);
    applicants.push_back(std::move(applicant));
  }
  return applicants;
}

}  // namespace

Result<wire::NodeAddReply> AddNodes(Membership& membership, const wire::NodeAddRequest& request,
                                    MapKeeper::TimePoint deadline) {
  ASSIGN_OR_RETURN(Member* const member, membership.Need());
  ASSIGN_OR_RETURN(const auto applicants, MeetApplicants(*member, request, deadline));
  const auto has_old_directory = [member](const Applicant& each) {
    return Member::HasOldDirectory(member->map().Get()->map(), each.identity);
  };
  if (!request.give_up_old_directory && std::ranges::any_of(applicants, has_old_directory)) {
    RETURN_IF_ERROR(member->AwaitHeartbeats(deadline));
  }
  const auto edit = [&](ClusterState& state) -> Result<bool> {
    const placement::ClusterMap before = state.map;
    bool any = false;
    for (const Applicant& each : applicants) {
      ASSIGN_OR_RETURN(const bool changed, EnterApplicant(state, each, request));
      any = any || changed;
      // Checked last, so that another node with a member's id is not advised to take its place.
      if (request.give_up_old_directory) continue;
      RETURN_IF_ERROR(
          member->CheckOldDirectoryIsSpare(before, each.identity, each.node.peer_address));
    }
    return any;
  };
  RETURN_IF_ERROR(member->keeper().Change(edit, deadline));
  const auto view = member->map().Get();
  const NodeId self(member->identity().node_id);
  RETURN_IF_ERROR(TellApplicants(applicants, self, view->state(), deadline));
  // The admin's next command may go to another node.
  constexpr std::chrono::seconds kSpreadWithin{2};
  member->AwaitPeers(std::min(deadline, std::chrono::steady_clock::now() + kSpreadWithin));
  wire::NodeAddReply reply;
  reply.__set_node(client::ToWire(*view->Find(applicants.front().node.id)));
  for (const Applicant& each : std::span(applicants).subspan(1)) {
    reply.more_nodes.push_back(client::ToWire(*view->Find(each.node.id)));
    reply.__isset.more_nodes = true;
  }
  return reply;
}

}  // namespace metaring::server
