// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/metaring/client.h"

#include <utility>

#include "kvnode/client/metaring/cores.h"
#include "kvnode/client/remote/remote_admin.h"

namespace metaring {
namespace {

using client::Endpoint;
using client::RemoteAdmin;

Result<client::NodeList> ListOf(const std::vector<std::string>& entries) {
  client::NodeList list;
  for (const std::string& entry : entries) RETURN_IF_ERROR(client::AddEntry(list, entry));
  return list;
}

// The file's, with what the program says instead.
Result<client::ClientConfig> ConfigOf(const ClientOptions& options) {
  client::ClientConfig config;
  if (!options.config_file.empty()) {
    ASSIGN_OR_RETURN(config, client::LoadClientConfig(options.config_file));
  }
  const std::vector<std::string> entries =
      options.get_node_list ? options.get_node_list() : options.endpoints;
  if (!entries.empty()) {
    ASSIGN_OR_RETURN(config.endpoints, ListOf(entries));
  }
  if (!options.ca_file.empty()) config.ca_file = options.ca_file;
  if (!options.certificate_file.empty()) config.certificate_file = options.certificate_file;
  if (!options.key_file.empty()) config.key_file = options.key_file;
  if (options.insecure_plain_text) config.insecure_plain_text = true;
  if (options.deadline.count() > 0) config.deadline = options.deadline;
  if (options.read_mode) config.read_mode = static_cast<client::ReadMode>(*options.read_mode);
  return config;
}

Result<client::KeyspaceOptions> OptionsOf(const KeyspaceProperties& properties) {
  if (properties.place_by_parent && properties.place_whole) {
    return Fail(ErrorCode::kInvalidArgument, "place_by_parent cannot be combined with place_whole");
  }
  client::KeyspaceOptions options;
  options.replicas = properties.replicas;
  if (properties.ack_by_all_in_sync) options.write_ack = client::WriteAck::kAllInSync;
  if (properties.place_by_parent) options.placement = client::Placement::kParent;
  if (properties.place_whole) options.placement = client::Placement::kWhole;
  if (properties.compress) options.compression = client::Compression::kZstd;
  options.compression_bytes_min = properties.compress_bytes_min;
  return options;
}

}  // namespace

std::string DefaultConfigFile() {
  return client::DefaultClientConfigFile();
}

Result<Client> Client::Open(const ClientOptions& options) {
  ASSIGN_OR_RETURN(const client::ClientConfig config, ConfigOf(options));
  ASSIGN_OR_RETURN(client::RemoteOptions remote, client::RemoteOptionsOf(config));
  if (options.get_node_list) {
    remote.nodes.get_node_list = [get = options.get_node_list]() -> Result<std::vector<Endpoint>> {
      ASSIGN_OR_RETURN(const client::NodeList list, ListOf(get()));
      return client::FindNodes(list);
    };
  }
  remote.nodes.client_name = "libmetaring";
  remote.nodes.channels_per_node = options.connections_per_node;
  remote.nodes.io_threads = options.io_threads;
  remote.read_cache = {options.read_cache_bytes, options.read_cache_ttl};
  ASSIGN_OR_RETURN(auto cluster, client::RemoteCluster::Open(remote));
  return Client(OwnedByThisProcess(std::make_unique<ClientCore>(std::move(cluster))));
}

Result<HealthStatus> Client::HealthCheck() {
  RETURN_IF_ERROR(core_->CheckProcess());
  client::RemoteCluster& cluster = core_->cluster();
  ASSIGN_OR_RETURN(client::HealthReport report,
                   RemoteAdmin(cluster).HealthCheck(cluster.DefaultDeadline()));
  return HealthStatus{static_cast<HealthState>(report.health), std::move(report.message),
                      report.uptime, std::move(report.warnings)};
}

Result<ClusterHealth> Client::CheckCluster() {
  RETURN_IF_ERROR(core_->CheckProcessAndSeeds());
  client::RemoteCluster& cluster = core_->cluster();
  ASSIGN_OR_RETURN(const client::HealthReport report,
                   RemoteAdmin(cluster).CheckCluster(cluster.DefaultDeadline()));
  const client::DataHealth data = report.data.value_or(client::DataHealth());
  return ClusterHealth{data.readable, data.writable, data.message};
}

Result<std::map<std::string, int64_t>> Client::Stats() {
  RETURN_IF_ERROR(core_->CheckProcess());
  client::RemoteCluster& cluster = core_->cluster();
  return RemoteAdmin(cluster).Stats(cluster.DefaultDeadline());
}

Status ClientCore::CheckProcessAndSeeds() {
  RETURN_IF_ERROR(CheckProcess());
  if (seeds_agree_ || !cluster_->options().nodes.cluster_id.empty()) return {};
  if (cluster_->nodes().seeds().size() < 2) return {};
  RETURN_IF_ERROR(cluster_->Connect(cluster_->deadline()));
  seeds_agree_ = true;
  return {};
}

std::shared_ptr<client::RemoteKv> ClientCore::OpenKv(const client::KeyspaceInfo& info,
                                                     std::optional<state::CheckpointId> snapshot) {
  auto kv = std::make_shared<client::RemoteKv>(*cluster_, info, snapshot);
  if (snapshot || cluster_->options().read_cache.bytes_max == 0) return kv;
  const MutexLock lock(mutex_);
  std::erase_if(caching_, [](const auto& each) { return each.second.expired(); });
  if (auto shared = caching_[info.id].lock()) return shared;
  caching_[info.id] = kv;
  return kv;
}

Result<Keyspace> Client::OpenKeyspace(const std::string& name) {
  RETURN_IF_ERROR(core_->CheckProcessAndSeeds());
  client::RemoteCluster& cluster = core_->cluster();
  ASSIGN_OR_RETURN(const client::KeyspaceInfo info,
                   RemoteAdmin(cluster).FindKeyspace(name, cluster.DefaultDeadline()));
  return Keyspace(std::make_shared<KeyspaceCore>(core_, info));
}

Status Client::CreateKeyspace(const std::string& name, const KeyspaceProperties& properties) {
  RETURN_IF_ERROR(core_->CheckProcessAndSeeds());
  client::RemoteCluster& cluster = core_->cluster();
  ASSIGN_OR_RETURN(const client::KeyspaceOptions options, OptionsOf(properties));
  const auto made = RemoteAdmin(cluster).CreateKeyspace(name, options, cluster.DefaultDeadline());
  if (!made) return Fail(made.error());
  return {};
}

Status Client::CreateEventualKeyspace(const std::string& name, const EventualProperties& eventual,
                                      const KeyspaceProperties& properties) {
  RETURN_IF_ERROR(core_->CheckProcessAndSeeds());
  client::RemoteCluster& cluster = core_->cluster();
  ASSIGN_OR_RETURN(client::KeyspaceOptions options, OptionsOf(properties));
  options.mode = client::Mode::kEventual;
  if (eventual.siblings) options.conflict = placement::Conflict::kSiblings;
  options.consistency = static_cast<client::Consistency>(eventual.consistency);
  RETURN_IF_ERROR(RemoteAdmin(cluster).CreateKeyspace(name, options, cluster.DefaultDeadline()));
  return {};
}

Status Client::DropKeyspace(const std::string& name) {
  RETURN_IF_ERROR(core_->CheckProcessAndSeeds());
  client::RemoteCluster& cluster = core_->cluster();
  return RemoteAdmin(cluster).DropKeyspace(name, cluster.DefaultDeadline());
}

Result<std::vector<std::string>> Client::ListKeyspaces() {
  RETURN_IF_ERROR(core_->CheckProcessAndSeeds());
  client::RemoteCluster& cluster = core_->cluster();
  ASSIGN_OR_RETURN(const auto all,
                   RemoteAdmin(cluster).ListKeyspaces(cluster.DefaultDeadline(),
                                                      UnconfirmedIfStale(cluster.options())));
  std::vector<std::string> names;
  for (const client::KeyspaceInfo& info : all) names.push_back(info.name);
  return names;
}

Status Client::ReloadCertificates() {
  RETURN_IF_ERROR(core_->CheckProcess());
  return core_->cluster().nodes().ReloadCertificates();
}

}  // namespace metaring
