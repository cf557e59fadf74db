// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/member/member.h"

#include <fmt/format.h>
#include <pthread.h>

#include <algorithm>
#include <filesystem>
#include <future>
#include <random>
#include <utility>

#include "kvnode/base/check.h"
#include "kvnode/base/logging.h"
#include "kvnode/fiber/fiber.h"
#include "kvnode/server/config/tls_options.h"
#include "kvnode/server/eventual/eventual_node.h"
#include "kvnode/server/member/damaged_store.h"

namespace metaring::server {
namespace {

using cluster::ClusterState;
using cluster::kMapGroup;

constexpr std::chrono::milliseconds kLookEvery{5};
// A node alone leads all of its groups at once; more would be a fault, and no reason not to start.
constexpr std::chrono::seconds kLeadsWithin{10};

uint64_t RandomSeed() {
  std::random_device device;
  return uint64_t{device()} << 32 | device();
}

}  // namespace

Member::Member(const Parts& parts) : parts_(parts) {}

Result<std::unique_ptr<Member>> Member::Open(const Parts& parts, const NodeIdentity& identity,
                                             const std::optional<ClusterState>& first) {
  auto member = std::unique_ptr<Member>(new Member(parts));
  RETURN_IF_ERROR(member->Start(identity, first));
  return member;
}

Status Member::Start(const NodeIdentity& identity, const std::optional<ClusterState>& first) {
  ASSIGN_OR_RETURN(store_, ReplicaStore::Open(parts_.config, parts_.clock, identity, first));
  RETURN_IF_ERROR(MakeLinks());
  const uint64_t seed = RandomSeed();
  if (Status started = store_->StartEngine(*links_, map_, seed); !started) {
    links_.reset();
    peer_threads_.Stop();
    return started;
  }
  const NodeId self(store_->identity().node_id);
  const ChangeListLimits change_lists{static_cast<uint64_t>(parts_.config.watch_bytes_max),
                                      parts_.config.watch_age_ms * 1'000'000};
  const auto has_grant = [this](std::string_view client, std::string_view keyspace) {
    return parts_.grants.Of(client, keyspace).has_value();
  };
  const auto free_disk_bytes = [this] {
    std::error_code ignored;  // the result is then the largest number
    return std::filesystem::space(parts_.config.data_directory, ignored).available;
  };
  // In a small cluster the links notice a silent node as soon.
  const auto is_suspect = [this](NodeId node) {
    return cluster::LetsGroupsSleep(*map_.Get()) && IsSuspect(node);
  };
  replicated_ = std::make_unique<ReplicatedParts>(ReplicatedParts::World{
      self, loop(), store_->store(), map_, parts_.fibers, parts_.clock, StepsFunction(), seed,
      change_lists, has_grant, free_disk_bytes, is_suspect});
  keeper_ = std::make_unique<MapKeeper>(MapKeeper::Parts{
      self, store_->disk(), map_, parts_.keyspaces, parts_.grants, *replicated_, [this] { Wake(); },
      [this](ClusterState&& state) { NoteFetched(std::move(state)); }});
  keeper_->Begin(ClusterState(store_->state()));
  StartEventual();
  controller_ = std::make_unique<cluster::Controller>(self);
  tend_ = std::thread([this] { Tend(); });
  ::pthread_setname_np(tend_.native_handle(), "tend");
  if (!IsAlone()) return {};
  // Who is alone waits for nobody, so it is ready when it says so.
  const auto latest = std::chrono::steady_clock::now() + kLeadsWithin;
  while (std::chrono::steady_clock::now() < latest) {
    const MemberReport report = Report();
    if (report.leads_map && report.replicas.leaders == report.replicas.replicas) break;
    std::this_thread::sleep_for(kLookEvery);
  }
  return {};
}

Status Member::MakeLinks() {
  cluster::PeerLinksOptions options;
  options.whereabouts = {parts_.address, parts_.peer_address};
  options.lease_ms = LeaseMs();
  options.cluster_id = store_->identity().cluster_id;
  options.self = NodeId(store_->identity().node_id);
  options.directory = store_->identity().directory;
  options.process = static_cast<int64_t>(RandomSeed() >> 1);
  options.allow_insecure_plain_text = parts_.config.insecure_plain_text;
  if (!parts_.config.insecure_plain_text) {
    ASSIGN_OR_RETURN(options.tls, rpc::TlsContext::ForClient(TlsOptionsOf(parts_.config)));
  }
  first_tls_ = options.tls;
  options.seed = RandomSeed();
  cluster::PeerInboxOptions inbox;
  inbox.cluster_id = options.cluster_id;
  inbox.self = options.self;
  peer_threads_.Start("peers", 1);
  finder_ = std::make_unique<PeerFinder>(PeerFinder::Parts{
      parts_.config, map_, peer_threads_, options.cluster_id, options.self,
      [this](NodeId node) { return IsAlive(node); },
      [this] {
        const MutexLock lock(mutex_);
        moved_ = wake_ = true;
        woken_.NotifyAll();
      },
      [this](NodeId node, const client::Endpoint& endpoint) { TakeBack(node, endpoint); }});
  links_ = std::make_unique<cluster::PeerLinks>(
      std::move(options), cluster::PeerLinks::Parts{peer_threads_, parts_.clock, map_, presence_,
                                                    *this, PostFunction()});
  inbox_ = std::make_unique<cluster::PeerInbox>(
      std::move(inbox),
      cluster::PeerInbox::Parts{parts_.clock, map_, presence_, parts_.settings, PostFunction(),
                                [this](NodeId from, strong::PeerMessage&& message) {
                                  auto shared =
                                      std::make_shared<strong::PeerMessage>(std::move(message));
                                  loop().Post([from, shared](strong::Engine& engine) {
                                    engine.Receive(from, std::move(*shared));
                                  });
                                }});
  return {};
}

void Member::StartEventual() {
  Config own = parts_.config;
  own.data_directory = EventualFiles::PathIn(parts_.config);
  const auto new_aside_path = [aside = SetAsidePath(parts_.config.data_directory)] {
    return aside + "/" + NewSetAsideName(aside, "eventual-", "");
  };
  eventual_ = std::make_unique<EventualNode>(
      EventualFiles::Setup{parts_.config, StoreOptionsOf(own), new_aside_path},
      store_->writable_store(),
      EventualLinks::Parts{
          NodeId(identity().node_id), identity().directory, parts_.clock, map_, peer_threads_,
          [this](const placement::ClusterNode& node) { return finder_->AddressOf(node); },
          std::move(first_tls_), [this](NodeId node) { return IsSuspect(node); }});
}

SlotSteps::Send Member::StepsFunction() {
  // The links are the loop's.
  return [this](NodeId to, const std::shared_ptr<const cluster::SlotStep>& step,
                SlotSteps::Done done) {
    const auto shared = std::make_shared<const SlotSteps::Done>(std::move(done));
    const bool posted = loop().Post([this, to, step, shared](strong::Engine&) {
      // Back to the loop: who goes on may read, which is not for the threads of the links.
      links_->Ask(to, *step, [this, shared](const Result<state::Applied>& answer) {
        if (!loop().Post([shared, answer](strong::Engine&) { (*shared)(answer); })) {
          (*shared)(answer);
        }
      });
    });
    if (!posted) (*shared)(Fail(ErrorCode::kCancelled, "the node is shutting down"));
  };
}

cluster::Post Member::PostFunction() {
  return [this](std::function<void()> task) {
    loop().Post([task = std::move(task)](strong::Engine&) { task(); });
  };
}

void Member::HandOver(TimePoint deadline) {
  const NodeId self(store_->identity().node_id);
  for (;;) {
    size_t led = 0;
    fiber::Baton ended;
    const bool posted = loop().Post([&](strong::Engine& engine) {
      engine.AnnounceShutdown();
      led = HandOverIn(engine, self);
      ended.Post();
    });
    if (!posted) return;
    ended.Wait();
    if (led == 0 || std::chrono::steady_clock::now() >= deadline) return;
    std::this_thread::sleep_for(kLookEvery);
  }
}

// How many groups it leads that somebody else can.
size_t Member::HandOverIn(strong::Engine& engine, NodeId self) {
  const auto worth = [](const strong::MemberStatus& member) {
    return std::pair(!member.disk_blocked, member.match);
  };
  size_t led = 0;
  for (const GroupId group : engine.Groups()) {
    const auto status = engine.Look(group);
    if (!status || status->role != raft::Role::kLeader) continue;
    const strong::MemberStatus* best = nullptr;
    for (const strong::MemberStatus& member : status->members) {
      const bool can = member.node != self && member.role == raft::MemberRole::kVoter &&
                       member.reachable && member.in_sync;
      if (can && (best == nullptr || worth(member) > worth(*best))) best = &member;
    }
    if (best == nullptr) continue;
    ++led;
    // Refused while one is under way; the next look tells what came of it.
    (void)engine.TransferLeadership(group, best->node);
  }
  return led;
}

Member::~Member() {
  CHECK(!tend_.joinable());
}

void Member::Stop() {
  finder_->Stop();  // it may wait for the thread
  {
    const MutexLock lock(mutex_);
    stopping_ = true;
    woken_.NotifyAll();
  }
  tend_.join();
  parts_.keyspaces.Clear();
  eventual_->Stop();
  store_->StopEngine();
  links_.reset();
  peer_threads_.Stop();
}

Status Member::ReloadCertificates() {
  if (parts_.config.insecure_plain_text) return {};
  ASSIGN_OR_RETURN(auto context, rpc::TlsContext::ForClient(TlsOptionsOf(parts_.config)));
  eventual_->SetTls(context);
  loop().Post([this, context = std::move(context)](strong::Engine&) { links_->SetTls(context); });
  return {};
}

std::vector<std::string> Member::disagreements() const {
  const MutexLock lock(mutex_);
  std::vector<std::string> all;
  for (const auto& [about, text] : disagreements_) all.push_back(text);
  return all;
}

cluster::HealingHold Member::healing_hold() const {
  const MutexLock lock(mutex_);
  return hold_;
}

Result<std::unique_ptr<cluster::Newcomer>> Member::NewcomerAt(const client::Endpoint& endpoint,
                                                              const std::string& name) {
  std::shared_ptr<const rpc::TlsContext> tls;
  if (!parts_.config.insecure_plain_text) {
    ASSIGN_OR_RETURN(tls, rpc::TlsContext::ForClient(TlsOptionsOf(parts_.config)));
  }
  return std::make_unique<cluster::Newcomer>(peer_threads_, parts_.clock, endpoint, std::move(tls),
                                             name);
}

Status Member::CheckNewcomer(const cluster::NewcomerIdentity& newcomer,
                             const std::string& peer_address) const {
  const auto view = map_.Get();
  const placement::ClusterNode* const known = view->Find(newcomer.node);
  if (known != nullptr && known->name == newcomer.name && known->peer_address != peer_address &&
      IsAlive(known->id)) {
    return Fail(ErrorCode::kExists,
                fmt::format("node {} \"{}\" is running at {}, and the new node at {} has the same "
                            "id and name; give it its own node.id and certificate",
                            known->id.value(), known->name, known->peer_address, peer_address));
  }
  const auto differ =
      cluster::Disagreements({{newcomer.node, newcomer.said}}, parts_.settings.Get(),
                             [&](NodeId) { return Escaped(newcomer.name); });
  if (differ.empty()) return {};
  std::string why;
  for (const auto& [about, text] : differ) why += (why.empty() ? "" : "; ") + text;
  return Fail(ErrorCode::kFormatMismatch,
              fmt::format("cannot add {}: {}", Escaped(newcomer.name), why));
}

void Member::Reachable(NodeId peer, bool reachable) {
  loop().Post([peer, reachable](strong::Engine& engine) { engine.SetReachable(peer, reachable); });
}

void Member::Writable(NodeId peer) {
  loop().Post([peer](strong::Engine& engine) { engine.PeerWritable(peer); });
}

bool Member::IsAlone() const {
  return OtherNodes(*map_.Get(), NodeId(identity().node_id)).empty();
}

bool Member::IsAlive(NodeId node) const {
  if (node == NodeId(store_->identity().node_id)) return true;
  const MutexLock lock(mutex_);
  for (const MemberReport::Peer& peer : peers_) {
    if (peer.node == node) return peer.health.liveness == cluster::Liveness::kAlive;
  }
  return false;
}

bool Member::IsSuspect(NodeId node) const {
  const MutexLock lock(mutex_);
  const auto peer = std::ranges::find(peers_, node, &MemberReport::Peer::node);
  return peer != peers_.end() && peer->IsSuspect();
}

// --- looks ---------------------------------------------------------------------------------------

MemberReport Member::LastReport() const {
  MemberReport report;
  report.map_epoch = map_.epoch();
  report.stopped = loop().reads().Stopped();
  report.eventual = eventual_->summary().status;
  report.leads_map = store_->loop().reads().Leader(kMapGroup) == NodeId(identity().node_id);
  const MutexLock lock(mutex_);
  report.replicas = counts_;
  report.peers = peers_;
  report.hold = hold_;
  if (unplaced_epoch_ == report.map_epoch) report.unplaced = unplaced_;
  return report;
}

bool Member::LoopTurns(std::chrono::milliseconds within) const {
  const auto turned = std::make_shared<std::promise<void>>();
  std::future<void> future = turned->get_future();
  return loop().Post([turned](strong::Engine&) { turned->set_value(); }) &&
         future.wait_for(within) == std::future_status::ready;
}

MemberReport Member::Report() {
  MemberReport report;
  report.stopped = loop().reads().Stopped();
  report.eventual = eventual_->summary().status;
  fiber::Baton ended;
  const bool posted = loop().Post([&](strong::Engine& engine) {
    const auto view = map_.Get();
    report.replicas = CountReplicas(InputOf(engine, *view), engine.Groups());
    const auto map_group = engine.Look(kMapGroup);
    report.leads_map = map_group && map_group->role == raft::Role::kLeader;
    report.map_epoch = view->epoch();
    ended.Post();
  });
  if (posted) ended.Wait();
  const MutexLock lock(mutex_);
  if (posted) counts_ = report.replicas;
  report.peers = peers_;
  report.hold = hold_;
  if (unplaced_epoch_ == report.map_epoch) report.unplaced = unplaced_;
  return report;
}

std::optional<strong::GroupStatus> Member::Look(GroupId group) const {
  std::optional<strong::GroupStatus> status;
  fiber::Baton ended;
  const bool posted = loop().Post([&](strong::Engine& engine) {
    status = engine.Look(group);
    ended.Post();
  });
  if (posted) ended.Wait();
  return status;
}

Status Member::TransferLeadership(GroupId group, NodeId to, TimePoint deadline) const {
  if (loop().reads().Leader(group) == to) return {};
  Status begun;
  fiber::Baton ended;
  const bool posted = loop().Post([&](strong::Engine& engine) {
    begun = engine.TransferLeadership(group, to);
    ended.Post();
  });
  if (!posted) return Fail(ErrorCode::kUnavailable, "the node is shutting down");
  ended.Wait();
  if (!begun && begun.error().code == ErrorCode::kUnavailable) {
    return Fail(reads().Elsewhere(group));
  }
  RETURN_IF_ERROR(begun);
  while (loop().reads().Leader(group) != to) {
    if (std::chrono::steady_clock::now() >= deadline) {
      return Fail(ErrorCode::kDeadlineExceeded,
                  "the leadership transfer started but did not finish in time");
    }
    std::this_thread::sleep_for(kLookEvery);
  }
  return {};
}

}  // namespace metaring::server
