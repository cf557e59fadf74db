// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/dev/dev_cluster.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <charconv>
#include <chrono>
#include <filesystem>
#include <map>
#include <set>
#include <sstream>
#include <thread>

#include "kvnode/base/input_file.h"
#include "kvnode/client/config/client_config.h"
#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/ctl/cluster/ask_nodes.h"
#include "kvnode/ctl/dev/process.h"

namespace metaring::ctl {
namespace {

namespace fs = std::filesystem;

constexpr std::chrono::seconds kStartMax{60};
constexpr std::chrono::seconds kEndMax{60};
constexpr std::chrono::milliseconds kTry{500};
constexpr size_t kLogTailMax = 400;
constexpr size_t kPortsOfNode = 3;  // for clients, nodes and /metrics
constexpr const char* kMark = "metaring-dev";
constexpr const char* kRemovedMark = "/removed";  // in a node's directory

std::string NameOf(unsigned number) {
  return fmt::format("node-{}", number);
}

// What the node's process was started with, but for where the program is.
bool IsNode(const std::vector<std::string>& command, const DevNode& node) {
  return command.size() == 3 && fs::path(command[0]).filename() == "kvnode" &&
         command[1] == "--config" && command[2] == node.config_file;
}

std::optional<pid_t> ReadPid(const std::string& file) {
  std::istringstream in(ReadTextFile(file, 64).value_or(""));
  pid_t pid = 0;
  return in >> pid && pid > 0 ? std::optional<pid_t>(pid) : std::nullopt;
}

std::string LastLineOf(const std::string& file) {
  std::istringstream in(ReadFileTail(file, 64 << 10).value_or(""));
  std::string last;
  for (std::string line; std::getline(in, line);) last = std::move(line);
  return Escaped(last, kLogTailMax);
}

unsigned RacksOf(const std::vector<DevNode>& nodes) {
  std::set<std::string> racks;
  for (const DevNode& node : nodes) {
    if (!node.rack.empty()) racks.insert(node.rack);
  }
  return static_cast<unsigned>(racks.size());
}

// The ports of a stopped node are free, but still belong to that node.
Result<std::vector<ReservedPort>> ReservePorts(size_t count, const std::vector<DevNode>& nodes) {
  std::set<std::string> taken;
  for (const DevNode& node : nodes) {
    taken.insert({node.endpoint, node.peer_endpoint, node.http_endpoint});
  }
  std::vector<ReservedPort> ports;
  while (ports.size() < count) {
    ASSIGN_OR_RETURN(ReservedPort port, ReservePort(taken));
    ports.push_back(std::move(port));
  }
  return ports;
}

}  // namespace

// --- what is there -------------------------------------------------------------------------------

Result<DevNode> DevCluster::LookAt(unsigned number) const {
  DevNode node;
  node.number = number;
  node.name = NameOf(number);
  node.config_file = Path(node.name + "/kvnode.toml");
  node.log_file = Path(node.name + "/kvnode.log");
  ASSIGN_OR_RETURN(DevNodeConfig config, ReadNodeConfig(node.config_file));
  node.rack = std::move(config.rack);
  node.endpoint = std::move(config.clients);
  node.peer_endpoint = std::move(config.nodes);
  node.http_endpoint = std::move(config.http);
  node.pid = ReadPid(Path(node.name + "/pid"));
  if (node.pid && !IsNode(CommandLineOf(*node.pid), node)) node.pid.reset();
  return node;
}

unsigned DevCluster::NumbersUsed() const {
  unsigned used = 0;
  std::error_code ignored;
  // The user may have deleted the directory of a removed node.
  for (const fs::directory_entry& entry : fs::directory_iterator(directory_, ignored)) {
    const std::string name = entry.path().filename();
    uint16_t number = 0;
    std::from_chars(name.data() + (name.rfind('-') + 1), name.data() + name.size(), number);
    if (name == NameOf(number) && fs::exists(entry.path() / "kvnode.toml", ignored))
      used = std::max<unsigned>(used, number);
  }
  return used;
}

Status DevCluster::NoteRemoved() const {
  const auto nodes = Look();
  const auto config = client::LoadClientConfig(admin_config());
  if (!nodes || !config) return {};  // there is no cluster yet
  ASSIGN_OR_RETURN(const client::RemoteOptions options, client::RemoteOptionsOf(*config));
  std::vector<Result<client::RemoteOptions>> running;
  for (const DevNode& node : *nodes) {
    ASSIGN_OR_RETURN(client::Endpoint endpoint, client::ParseEndpoint(node.endpoint));
    if (node.pid) running.emplace_back(OptionsOfEndpoint(options, std::move(endpoint)));
  }
  std::vector<client::ClusterMap> maps(running.size());
  AskEach(running, [&](size_t i, client::RemoteCluster& node) -> Status {
    ASSIGN_OR_RETURN(const client::NodeHello hello, node.Connect(kTry));
    if (hello.cluster_id.empty()) return {};
    ASSIGN_OR_RETURN(maps[i], client::RemoteAdmin(node).GetClusterMap(node.DefaultDeadline()));
    return {};
  });
  for (const DevNode& node : *nodes) {
    const auto says_removed = [&node](const client::ClusterMap& map) {
      const client::ClusterNode* const known = FindNode(map, NodeId(node.number));
      return known != nullptr && known->state == placement::NodeState::kRemoved;
    };
    if (std::ranges::none_of(maps, says_removed)) continue;
    const auto command = node.pid ? CommandLineOf(*node.pid) : std::vector<std::string>();
    if (IsNode(command, node)) RETURN_IF_ERROR(Terminate(*node.pid, command, kEndMax));
    RETURN_IF_ERROR(WriteText(Path(node.name + kRemovedMark), "removed from the cluster\n"));
  }
  return {};
}

Result<std::vector<DevNode>> DevCluster::Look() const {
  std::vector<DevNode> nodes;
  for (unsigned number = 1, used = NumbersUsed(); number <= used; ++number) {
    if (::access(Path(NameOf(number) + kRemovedMark).c_str(), F_OK) == 0) continue;
    if (::access(Path(NameOf(number) + "/kvnode.toml").c_str(), F_OK) != 0) continue;
    ASSIGN_OR_RETURN(DevNode node, LookAt(number));
    nodes.push_back(std::move(node));
  }
  if (!nodes.empty()) return nodes;
  return Fail(ErrorCode::kNotFound,
              fmt::format("there is no cluster in {}; create one with `kvctl dev up`", directory_));
}

Status DevCluster::RefuseForeign() const {
  std::error_code error;
  const bool foreign =
      !fs::exists(Path(kMark)) && fs::exists(directory_, error) && !fs::is_empty(directory_, error);
  if (!foreign) return {};
  return Fail(
      ErrorCode::kExists,
      directory_ + " is not empty and was not created by `kvctl dev`; choose another --dir");
}

// --- making --------------------------------------------------------------------------------------

Status DevCluster::MakeNode(unsigned number, unsigned racks,
                            std::span<const ReservedPort> ports) const {
  const std::string name = NameOf(number);
  RETURN_IF_ERROR(MakePrivate(Path(name)));
  RETURN_IF_ERROR(MakeNodeCertificate(Path("pki"), name));
  DevNodeConfig config;
  if (racks > 0) config.rack = fmt::format("rack-{}", (number - 1) % racks + 1);
  config.clients = ports[0].endpoint;
  config.nodes = ports[1].endpoint;
  config.http = ports[2].endpoint;
  return WriteNodeConfig(Path(name + "/kvnode.toml"), number, config);
}

Result<std::vector<ReservedPort>> DevCluster::MakeMissing(const DevWish& wish,
                                                          const std::vector<DevNode>& there) const {
  const auto count = static_cast<unsigned>(there.size());
  const unsigned wanted = wish.nodes == 0 ? std::max(1U, count) : wish.nodes;
  if (wanted < count) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("--nodes {}: the cluster already has {} nodes; use `kvctl cluster "
                            "remove` to remove one",
                            wanted, count));
  }
  if (there.empty()) {
    RETURN_IF_ERROR(MakePrivate(Path("pki")));
    RETURN_IF_ERROR(MakePki(Path("pki")));
  }
  const unsigned racks = wish.racks == 0 ? RacksOf(there) : wish.racks;
  ASSIGN_OR_RETURN(std::vector<ReservedPort> ports,
                   ReservePorts(kPortsOfNode * (wanted - count), there));
  const unsigned used = NumbersUsed();
  for (unsigned i = 0; i < wanted - count; ++i) {
    const auto own = std::span(ports).subspan(kPortsOfNode * i, kPortsOfNode);
    RETURN_IF_ERROR(MakeNode(used + i + 1, racks, own));
  }
  return ports;
}

// Only when they have not got all endpoints: they may have been given more since.
Status DevCluster::WriteClientConfigs(const std::vector<DevNode>& nodes) const {
  std::vector<std::string> endpoints;
  endpoints.reserve(nodes.size());
  for (const DevNode& node : nodes) endpoints.push_back(node.endpoint);
  for (const auto& [file, name] :
       {std::pair(admin_config(), kDevAdmin), {client_config(), kDevClient}}) {
    const auto config = client::LoadClientConfig(file);
    if (!config && config.error().code != ErrorCode::kNotFound) return Fail(config.error());
    std::vector<std::string> has;
    if (config) {
      for (const client::Endpoint& each : config->endpoints.named) has.push_back(each.ToString());
    }
    if (has != endpoints) RETURN_IF_ERROR(WriteClientConfig(file, endpoints, name));
  }
  return {};
}

// --- starting ------------------------------------------------------------------------------------

Result<pid_t> DevCluster::Start(const DevNode& node) const {
  ASSIGN_OR_RETURN(
      const pid_t pid,
      StartDetached({SiblingProgram("kvnode"), "--config", node.config_file}, node.log_file));
  RETURN_IF_ERROR(WriteText(Path(node.name + "/pid"), fmt::format("{}\n", pid)));
  return pid;
}

Status DevCluster::AwaitAnswer(const DevNode& node) const {
  ASSIGN_OR_RETURN(client::ClientConfig config, client::LoadClientConfig(admin_config()));
  ASSIGN_OR_RETURN(config.endpoints, client::ParseNodeList(node.endpoint));
  ASSIGN_OR_RETURN(const client::RemoteOptions options, client::RemoteOptionsOf(config));
  ASSIGN_OR_RETURN(const auto cluster, client::RemoteCluster::Open(options));
  const auto deadline = std::chrono::steady_clock::now() + kStartMax;
  for (;;) {
    const auto hello = cluster->Connect(kTry);
    if (hello) return {};
    if (HasEnded(*node.pid)) {
      return Fail(ErrorCode::kUnavailable,
                  fmt::format("{} exited during startup; last line of {}: {}", node.name,
                              node.log_file, LastLineOf(node.log_file)));
    }
    if (std::chrono::steady_clock::now() > deadline) return Fail(hello.error());
  }
}

Status DevCluster::Join(const std::vector<DevNode>& nodes, const DevWish& wish,
                        const Say& say) const {
  ASSIGN_OR_RETURN(const client::ClientConfig config, client::LoadClientConfig(admin_config()));
  ASSIGN_OR_RETURN(const client::RemoteOptions options, client::RemoteOptionsOf(config));
  ClusterSetup wanted;
  for (const DevNode& node : nodes) wanted.peer_addresses.push_back(node.peer_endpoint);
  wanted.ring_size = wish.ring_size;
  wanted.ring_size_must_match = false;
  wanted.members_may_wait = true;
  ASSIGN_OR_RETURN(const client::ClusterMap map, SetUpCluster(options, wanted, say));
  if (const std::string note = NoteOnRing(map.ring_size, nodes.size()); !note.empty()) say(note);
  ASSIGN_OR_RETURN(const auto cluster, client::RemoteCluster::Open(options));
  return client::RemoteAdmin(*cluster).SetGrant({kDevClient, "*", client::Access::kWrite},
                                                cluster->DefaultDeadline());
}

Status DevCluster::Up(const DevWish& wish, const Say& say) const {
  RETURN_IF_ERROR(RefuseForeign());
  RETURN_IF_ERROR(MakePrivate(directory_));
  ASSIGN_OR_RETURN(const HeldFile lock, HeldFile::Lock(Path(kMark)));
  RETURN_IF_ERROR(NoteRemoved());
  std::vector<DevNode> there;
  if (auto found = Look(); found) {
    there = *std::move(found);
  } else if (found.error().code != ErrorCode::kNotFound) {
    return Fail(found.error());
  }
  ASSIGN_OR_RETURN(const std::vector<ReservedPort> reserved, MakeMissing(wish, there));
  ASSIGN_OR_RETURN(std::vector<DevNode> nodes, Look());
  RETURN_IF_ERROR(WriteClientConfigs(nodes));
  for (DevNode& node : nodes) {
    if (node.pid) continue;
    ASSIGN_OR_RETURN(node.pid, Start(node));
  }
  // A node that was removed does not start, and only the others can tell that.
  std::map<unsigned, Status> answers;
  for (const DevNode& node : nodes) answers[node.number] = AwaitAnswer(node);
  RETURN_IF_ERROR(NoteRemoved());
  ASSIGN_OR_RETURN(nodes, Look());
  for (const DevNode& node : nodes) RETURN_IF_ERROR(answers[node.number]);
  RETURN_IF_ERROR(WriteClientConfigs(nodes));
  return Join(nodes, wish, say);
}

// --- ending --------------------------------------------------------------------------------------

Status DevCluster::Down() const {
  RETURN_IF_ERROR(Look());
  ASSIGN_OR_RETURN(const HeldFile lock, HeldFile::Lock(Path(kMark)));
  (void)NoteRemoved();  // the next `up` tries again; it must not keep nodes from being stopped
  ASSIGN_OR_RETURN(const std::vector<DevNode> nodes, Look());
  std::vector<Status> outcomes(nodes.size());
  std::vector<std::thread> threads;
  for (size_t i = 0; i < nodes.size(); ++i) {
    if (!nodes[i].pid) continue;
    threads.emplace_back([&node = nodes[i], &outcome = outcomes[i]] {
      const auto command = CommandLineOf(*node.pid);
      if (IsNode(command, node)) outcome = Terminate(*node.pid, command, kEndMax);
    });
  }
  for (std::thread& thread : threads) thread.join();
  for (const Status& outcome : outcomes) RETURN_IF_ERROR(outcome);
  return {};
}

}  // namespace metaring::ctl
