// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/node.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "kvnode/base/check.h"
#include "kvnode/server/api/admin_service.h"
#include "kvnode/server/api/kv_service.h"
#include "kvnode/server/api/lease_service.h"
#include "kvnode/server/api/lifecycle_service.h"
#include "kvnode/server/api/recovery_service.h"
#include "kvnode/server/api/repair_service.h"
#include "kvnode/server/api/snapshot_service.h"
#include "kvnode/server/api/status_service.h"
#include "kvnode/server/config/tls_options.h"
#include "kvnode/server/member/damaged_store.h"
#include "kvnode/server/node_volumes.h"
#include "kvnode/server/open_files.h"
#include "kvnode/server/status/volume_cache.h"

namespace metaring::server {
namespace {

constexpr unsigned kNodeThreads = 1;
constexpr unsigned kAdminThreads = 2;
constexpr size_t kAdminsQueuedMax = 64;

std::chrono::milliseconds Millis(int64_t count) {
  return std::chrono::milliseconds(count);
}

rpc::ServerLimits LimitsOf(const Config& config) {
  const auto count = [](int64_t value) { return static_cast<size_t>(value); };
  rpc::ServerLimits limits;
  limits.frame_bytes_max = count(config.frame_bytes_max);
  // Whatever the store holds can be read, also where requests are kept smaller.
  limits.answer_bytes_max = std::max(limits.frame_bytes_max, limits.answer_bytes_max);
  limits.connections_max = count(config.connections_max);
  limits.connections_per_address_max = count(config.connections_per_address_max);
  limits.connections_reserved_for_nodes = count(config.connections_reserved_for_nodes);
  limits.handshakes_max = count(config.handshakes_max);
  limits.requests_per_connection_max = count(config.requests_per_connection_max);
  limits.requests_max = count(config.requests_max);
  limits.request_bytes_max = count(config.request_bytes_max);
  limits.reply_bytes_per_connection_max = count(config.reply_bytes_per_connection_max);
  limits.handshake_deadline = Millis(config.handshake_ms);
  limits.idle_deadline = Millis(config.idle_ms);
  limits.write_deadline = Millis(config.write_ms);
  return limits;
}

rpc::ServerOptions ServerOptionsOf(const Config& config, const std::string& listen,
                                   const std::string& thread_name, unsigned threads) {
  const Address address = ParseAddress(listen);
  rpc::ServerOptions options;
  options.address = address.host;
  options.port = address.port;
  options.thread_name = thread_name;
  options.threads = threads;
  options.limits = LimitsOf(config);
  options.allow_insecure_plain_text = config.insecure_plain_text;
  if (!config.insecure_plain_text) options.tls = TlsOptionsOf(config);
  return options;
}

}  // namespace

Node::Node(const Config& config, const Clock& clock)
    : config_(config),
      clock_(clock),
      settings_(SharedSettings(config)),
      all_settings_(AllSettings(config)),
      reads_(static_cast<size_t>(config.reads_queued_max)),
      admins_(kAdminsQueuedMax),
      membership_({config_, clock, keyspaces_, grants_, node_fibers_, settings_}) {}

Node::~Node() {
  CHECK(!started_);
}

Status Node::Check() {
  RETURN_IF_ERROR(TakeName());
  const NodeIdentity own{config_.cluster_id, facts_.node.value()};
  ASSIGN_OR_RETURN(const auto found, FindIdentity(config_.data_directory, own));
  found_cluster_id_.reset();
  if (found) found_cluster_id_ = found->cluster_id;
  return {};
}

Status Node::Start() {
  RETURN_IF_ERROR(Check());
  RETURN_IF_ERROR(RepairDirectory(config_));
  RETURN_IF_ERROR(Check());  // a repair may have moved the node's identity aside
  fibers_.Start("fibers");
  node_fibers_.Start("node-fibers");
  reads_.Start(static_cast<unsigned>(config_.read_threads), "read");
  admins_.Start(kAdminThreads, "admin");
  watches_.Start();
  files_.Start();
  search_.threads().Start(static_cast<unsigned>(config_.read_threads), "search");
  StartVolumeCache();
  started_ = true;
  AddMethods();
  Status begun = Listen();
  if (begun) {
    begun =
        membership_.Begin({facts_.node, facts_.name, facts_.rack, ClientAddress(), NodeAddress()});
  }
  if (begun) readiness_.Opened();
  if (!begun) Stop(Millis(0));
  return begun;
}

Status Node::TakeName() {
  facts_.node = NodeId(static_cast<uint64_t>(config_.node_id));
  facts_.name = config_.node_name;
  if (config_.insecure_plain_text) {
    if (facts_.name.empty()) facts_.name = fmt::format("node-{}", config_.node_id);
    return {};
  }
  if (facts_.name.empty()) {
    ASSIGN_OR_RETURN(const auto context, rpc::TlsContext::ForServer(TlsOptionsOf(config_)));
    facts_.name = context->identity().name;
  }
  return CheckCertificate();
}

Status Node::CheckCertificate() const {
  if (config_.insecure_plain_text) return {};
  ASSIGN_OR_RETURN(const auto context, rpc::TlsContext::ForServer(TlsOptionsOf(config_)));
  const rpc::Identity& own = context->identity();
  if (own.role == rpc::Role::kNode && own.name == facts_.name) return {};
  return Fail(
      ErrorCode::kInvalidArgument,
      fmt::format("{} is the certificate of {} \"{}\", but this is node \"{}\"; check "
                  "tls.certificate and node.name",
                  config_.certificate_file, rpc::RoleName(own.role), own.name, facts_.name));
}

void Node::StartVolumeCache() {
  const auto read_usage =
      [this](const client::KeyspaceInfo& keyspace) -> Result<VolumeFigures::Usage> {
    // Stale reads recall no leases.
    ASSIGN_OR_RETURN(const auto kv, stale_client_.OpenKv(keyspace));
    return ReadVolumeUsage(*kv, clock_);
  };
  volumes_ = std::make_unique<VolumeCache>(clock_, read_usage);
  volumes_->Start();
}

void Node::AddMethods() {
  facts_.rack = config_.rack;
  facts_.software = kSoftware;
  facts_.frame_bytes_max = config_.frame_bytes_max;
  facts_.client_address = [this] { return ClientAddress(); };
  facts_.cluster_id = [this] { return cluster_id(); };
  facts_.directory = [this] { return membership_.directory(); };
  facts_.is_full = [this] {
    const Member* const member = membership_.Get();
    return member != nullptr && member->usage().Full();
  };
  facts_.add_defects = [this](client::HealthReport& report) {
    if (const Member* const member = membership_.Get()) AddDefects(*member, report);
    if (auto warning = membership_.FounderWarning()) report.warnings.push_back(*std::move(warning));
  };
  facts_.expiry_warnings = [this] { return expiry_warnings(); };
  facts_.disagreements = [this] {
    const Member* const member = membership_.Get();
    return member == nullptr ? std::vector<std::string>() : member->disagreements();
  };
  facts_.healing_hold = [this] {
    const Member* const member = membership_.Get();
    return member == nullptr ? std::string() : HealingHoldText(member->healing_hold());
  };
  facts_.clock_ms = [this] { return clock_.WallNanos() / 1'000'000; };
  facts_.settings = [this] { return settings_.Get(); };
  facts_.all_settings = [this] { return all_settings_.Get(); };
  facts_.counters = [this] { return operators_->Gather().Scalars(); };
  facts_.check_data = [this](DataCheck::TimePoint deadline) { return data_check_.Run(deadline); };
  front_ = std::make_unique<Front>(Front::Parts{grants_, keyspaces_, counters_, fibers_,
                                                node_fibers_, reads_, admins_, clock_, readiness_,
                                                &files_.fibers(), &forwarder_, &search_.threads()});
  front_->SetEventual([this] {
    const Member* const member = membership_.Get();
    return member == nullptr ? nullptr : &member->eventual();
  });
  Apply(config_);
  AddKvMethods(*front_, client_methods_);
  AddSnapshotMethods(*front_, client_methods_, membership_);
  AddLeaseMethods(*front_, client_methods_, membership_, grants_);
  watches_.AddMethods(*front_, client_methods_);
  files_.AddMethods(*front_, client_methods_, watches_);
  search_.AddMethods(*front_, client_methods_);
  AddAdminMethods(*front_, client_methods_, keyspaces_, grants_, membership_);
  AddStatusMethods(*front_, client_methods_, membership_, facts_, clock_);
  AddLifecycleMethods(*front_, client_methods_, membership_, clock_);
  AddRecoveryMethods(*front_, client_methods_, membership_);
  AddRepairMethods(*front_, client_methods_, membership_, config_);
  AddInfoMethods(*front_, client_methods_, facts_, membership_);
  AddNodeMethods(*front_, node_methods_, facts_, membership_);
  AddMethodsElsewhere(*front_, client_methods_, node_methods_);
}

Status Node::Listen() {
  rpc::ServerOptions for_clients = ServerOptionsOf(config_, config_.listen_clients, "clients",
                                                   static_cast<unsigned>(config_.io_threads));
  rpc::ServerOptions for_nodes =
      ServerOptionsOf(config_, config_.listen_nodes, "nodes", kNodeThreads);
  RETURN_IF_ERROR(FitConnectionLimits(OpenFileLimit(), for_clients, for_nodes));
  clients_ = std::make_unique<rpc::Server>(std::move(for_clients), client_methods_);
  nodes_ = std::make_unique<rpc::Server>(std::move(for_nodes), node_methods_);
  operators_ = std::make_unique<Operators>(
      Operators::Parts{config_, facts_, membership_, counters_, front_->limits(), fibers_,
                       node_fibers_, reads_, admins_, *clients_, *nodes_, watches_, *volumes_});
  operators_->Start();
  // Other nodes are told the port of the clients' listener.
  RETURN_IF_ERROR(clients_->Start());
  return nodes_->Start();
}

// Requests that wait need the other nodes until they have ended.
void Node::Stop(std::chrono::milliseconds drain) {
  facts_.draining = true;
  files_.CloseVolumes();
  membership_.HandOver();
  // Long polls would keep the drain from ending.
  if (Member* const member = membership_.Get()) {
    member->replicated().lease_tables.mailboxes().Close();
  }
  watches_.Close();
  if (clients_) clients_->Stop(drain);
  // Volumes that the last requests reopened would leave this node registered as their writer.
  files_.CloseVolumes();
  cluster_client_.Close();
  stale_client_.Close();
  watches_.Stop();
  files_.Stop();
  search_.threads().Stop();
  reads_.Stop();
  admins_.Stop();
  fibers_.Stop();
  if (Member* const member = membership_.Get()) member->CloseTransactions();
  if (volumes_) volumes_->Stop();
  if (nodes_) nodes_->Stop(Millis(0));
  node_fibers_.Stop();
  if (operators_) operators_->Stop();
  forwarder_.AwaitIdle();
  membership_.Stop();
  front_.reset();
  started_ = false;
}

std::optional<std::string> Node::cluster_id() const {
  const Member* const member = membership_.Get();
  return member == nullptr ? found_cluster_id_ : member->identity().cluster_id;
}

Status Node::ReloadCertificates() {
  RETURN_IF_ERROR(CheckCertificate());
  RETURN_IF_ERROR(clients_->Reload());
  RETURN_IF_ERROR(nodes_->Reload());
  RETURN_IF_ERROR(operators_->Reload());
  RETURN_IF_ERROR(cluster_client_.ReloadCertificates());
  RETURN_IF_ERROR(stale_client_.ReloadCertificates());
  RETURN_IF_ERROR(watches_.ReloadCertificates());
  Member* const member = membership_.Get();
  return member == nullptr ? Status() : member->ReloadCertificates();
}

void Node::Apply(const Config& config) {
  front_->limits().writes_max = static_cast<size_t>(config.writes_max);
  front_->limits().slow_request_ms = config.slow_request_ms;
  front_->limits().read_mode =
      config.read_mode == "lease" ? ReadMode::kLease : ReadMode::kReadIndex;
  cluster_client_.set_read_mode(front_->limits().read_mode);
  expiry_warning_days_ = config.expiry_warning_days;
  reads_.set_queued_max(static_cast<size_t>(config.reads_queued_max));
  if (operators_) operators_->Apply(config);
  settings_.Set(SharedSettings(config));
  all_settings_.Set(AllSettings(config));
}

std::vector<ExpiryWarning> Node::expiry_warnings() const {
  const std::optional<rpc::TlsExpiry> expiry = clients_->tls_expiry();
  if (!expiry) return {};
  return ExpiryWarningsOf(facts_.name, *expiry, clock_.WallNanos() / 1'000'000'000,
                          expiry_warning_days_);
}

CommitProgress Node::progress() const {
  const Member* const member = membership_.Get();
  if (member == nullptr) return {false, counters_.ended()};
  return {fibers_.live() > 0 && !member->usage().disk_full,
          member->log_stats().syncs + counters_.ended()};
}

std::string Node::ClientAddress() const {
  if (!config_.advertise.empty()) return config_.advertise;
  return AddressText(ParseAddress(config_.listen_clients).host, clients_->port());
}

std::string Node::NodeAddress() const {
  if (!config_.advertise_nodes.empty()) return config_.advertise_nodes;
  return AddressText(ParseAddress(config_.listen_nodes).host, nodes_->port());
}

}  // namespace metaring::server
