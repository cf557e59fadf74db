// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/api/front.h"

#include <fmt/format.h>

#include <Kv.tcc>
#include <algorithm>
#include <array>
#include <kv_types.tcc>

#include "kvnode/base/errno_table.h"
#include "kvnode/base/logging.h"
#include "kvnode/client/wire/wire_eventual.h"
#include "kvnode/fiber/fiber.h"
#include "kvnode/server/replicated/dropped_keyspace.h"

namespace metaring::server {
namespace {

constexpr char kAudit[] = "audit";
constexpr size_t kFileRequestsMax = 256;
constexpr int64_t kDenialEveryNanos = 100'000'000;
constexpr int64_t kSlowEveryNanos = 250'000'000;

// Ends itself.
class FiberTask : public fiber::Task {
 public:
  explicit FiberTask(std::unique_ptr<Job> job) : job_(std::move(job)) {}
  void Run() override {
    job_->Run();
    delete this;
  }
  std::chrono::steady_clock::time_point deadline() const override { return job_->deadline(); }

 private:
  std::unique_ptr<Job> job_;
};

std::string_view OutcomeOf(const Error* error) {
  return error == nullptr ? "done" : ErrorCodeName(error->code);
}

bool IsList(Rpc rpc) {
  return rpc == Rpc::kKeyspaceList || rpc == Rpc::kGrantList;
}

bool NamesSnapshot(const Exchange& exchange) {
  return exchange.checkpoint && state::IsSnapshot(*exchange.checkpoint);
}

// For a request that this node's map would turn away. Passes only if that map is confirmed.
Status DoubtMap(Exchange& exchange, std::string_view missing) {
  exchange.doubts_map = true;
  if (!exchange.caught_up) return Fail(ErrorCode::kUnavailable, "the cluster map may be behind");
  if (*exchange.caught_up) return {};
  return Fail(ErrorCode::kUnavailable,
              fmt::format("this node does not know {} \"{}\", and cannot confirm that its cluster "
                          "map is current: {}",
                          missing, Escaped(exchange.about), exchange.caught_up->error().message));
}

// Deleting keys is the usual remedy for kNoSpace, but it frees nothing in a keyspace with history.
Error WithHistoryAdvice(Error error, const client::KeyspaceInfo& keyspace) {
  constexpr std::string_view kCommand = "kvctl keyspace alter";
  // The node that a request was forwarded to has added it already.
  if (!keyspace.options.history.IsOn() || error.message.find(kCommand) != std::string::npos) {
    return error;
  }
  error.message += fmt::format(
      "; keyspace \"{1}\" keeps history, so its deleted, expired and overwritten values still take "
      "space; `{0} {1} --keep-for 1s` drops them",
      kCommand, keyspace.name);
  return error;
}

// Whether the client named a keyspace without its id, and this node's choice of the id was
// outdated. If the node knows by now that no keyspace has the name, the error is right.
bool ChoseDroppedKeyspace(const Exchange& exchange, const KeyspaceTable& keyspaces,
                          const Error& error) {
  if (exchange.keyspace == nullptr || exchange.keyspace_id) return false;
  const client::KeyspaceInfo& chosen = exchange.keyspace->info();
  return SaysKeyspaceIsGone(error, chosen.id) && keyspaces.Find(chosen.name, std::nullopt);
}

}  // namespace

Bytes EncodeRefusal(ByteView method, const Error& error) {
  const bool known = std::any_of(kAccessTable.begin(), kAccessTable.end(),
                                 [&](const AccessRow& row) { return row.method == method; });
  if (!known) return {};
  std::chrono::milliseconds retry_after{0};
  if (error.code == ErrorCode::kBusy) retry_after = kBusyRetryAfter;
  if (error.code == ErrorCode::kUnavailable && error.ask.empty()) {
    retry_after = kUnavailableRetryAfter;
  }
  if (error.retry_settles) retry_after = kSettleRetryAfter;
  // The exception is field 1 of every method's result.
  wire::Kv_get_result result;
  result.error = client::ToWire(error, retry_after);
  result.__isset.error = true;
  if (method.starts_with("file_")) {
    result.error.__set_code(static_cast<wire::ErrorCode::type>(error.code));
    result.error.__set_error_number(ToErrno(error));
  }
  Bytes out;
  rpc::AppendEncoded(out, result);
  return out;
}

Front::Front(const Parts& parts)
    : parts_(parts),
      denials_(parts.clock, kDenialEveryNanos),
      slow_(parts.clock, kSlowEveryNanos) {}

Result<std::chrono::milliseconds> Front::DeadlineOf(int32_t deadline_ms) {
  const std::chrono::milliseconds deadline(deadline_ms);
  if (deadline_ms >= 1 && deadline <= client::kRequestDeadlineMax) return deadline;
  return Fail(ErrorCode::kInvalidArgument,
              fmt::format("deadline_ms is {}; it must be 1 to {}", deadline_ms,
                          client::kRequestDeadlineMax.count()));
}

ReadMode Front::ReadModeOf(client::ReadMode mode) {
  switch (mode) {
    case client::ReadMode::kLease:
      return ReadMode::kLease;
    case client::ReadMode::kReadIndex:
      return ReadMode::kReadIndex;
    case client::ReadMode::kStale:
      return ReadMode::kStale;
  }
  return ReadMode::kReadIndex;
}

std::string Front::AboutOf(const wire::Grant& grant) {
  constexpr std::array<const char*, 4> kNames{"none", "read", "write", "admin"};
  const auto access = static_cast<size_t>(grant.__isset.access ? grant.access : 0);
  return fmt::format("{} in {}: {}", grant.client, grant.keyspace,
                     access < kNames.size() ? kNames[access] : "unknown");
}

Status Front::AcceptCaller(Exchange& exchange, const wire::Caller& caller) {
  const rpc::Identity& peer = exchange.call.peer();
  const bool may_forward = peer.role == rpc::Role::kNode || peer.role == rpc::Role::kNone;
  if (!may_forward || parts_.forwarder == nullptr) {
    (void)Denied(exchange);
    return Fail(ErrorCode::kPermissionDenied, "caller: only nodes may set this field");
  }
  RETURN_IF_ERROR(parts_.readiness.CheckServes(exchange.rpc));
  ASSIGN_OR_RETURN(rpc::Identity original, parts_.forwarder->CallerOf(peer, caller));
  exchange.call.ActFor(std::move(original));
  return {};
}

bool Front::Forward(Exchange& exchange, const Error* local) {
  if (exchange.forwardable == nullptr || !exchange.forwardable->IsDue(exchange, local)) {
    return false;
  }
  const std::unique_ptr<Forwardable> request = std::move(exchange.forwardable);
  parts_.counters.AddForwarded();
  request->Send(*this, std::move(exchange), local);
  return true;
}

Status Front::Admit(Exchange& exchange, Result<Claims>&& claims) {
  if (!claims) return Fail(std::move(claims).error());
  exchange.about = std::move(claims->about.empty() ? claims->keyspace : claims->about);
  exchange.read_mode = claims->read_mode.value_or(limits_.read_mode);
  exchange.checkpoint = claims->checkpoint;
  exchange.keyspace_id = claims->keyspace_id;
  exchange.consistency = claims->consistency;
  exchange.needs_keyspace = claims->needs_keyspace;
  exchange.expects_strong = claims->expects_strong;
  // What no grant would allow is denied whatever state the node is in.
  if (!IsAllowed(RowOf(exchange.rpc), exchange.call.peer().role, Access::kAdmin)) {
    return Fail(Denied(exchange));
  }
  RETURN_IF_ERROR(parts_.readiness.CheckServes(exchange.rpc));
  if (claims->deadline) exchange.call.set_deadline(exchange.call.arrived() + *claims->deadline);
  return AdmitByMap(exchange);
}

Status Front::AdmitByMap(Exchange& exchange) {
  if (IsList(exchange.rpc)) {
    if (!exchange.caught_up && parts_.readiness.HasMap()) return DoubtMap(exchange, "");
    if (!exchange.caught_up || !*exchange.caught_up) {
      RETURN_IF_ERROR(parts_.readiness.CheckMayList());
      // Programs written for 0.2.0 rely on a list in these two cases.
      exchange.accepts_unconfirmed =
          exchange.call.is_own_client() || parts_.readiness.HasStartedAlone();
    }
  }
  RETURN_IF_ERROR(CheckGrant(exchange));
  const AccessRow& row = RowOf(exchange.rpc);
  if (exchange.checkpoint && row.grant != Access::kRead) {
    return Fail(ErrorCode::kReadOnly, "target.checkpoint: a checkpoint is read-only");
  }
  if (NamesSnapshot(exchange) && row.method.starts_with("watch")) {
    return Fail(ErrorCode::kUnsupported, "a snapshot never changes and cannot be watched");
  }
  if (!exchange.needs_keyspace && exchange.rpc != Rpc::kKeyspaceRepair) return {};
  RETURN_IF_ERROR(FindKeyspace(exchange));
  const bool is_eventual = exchange.keyspace->info().options.IsEventual();
  return exchange.needs_keyspace && is_eventual ? AdmitEventual(exchange) : Status();
}

Status Front::CheckGrant(Exchange& exchange) {
  const AccessRow& row = RowOf(exchange.rpc);
  const rpc::Identity& peer = exchange.call.peer();
  const bool needs_grant = peer.role == rpc::Role::kClient && row.client == Right::kByGrant;
  if (needs_grant) exchange.granted = parts_.grants.Of(peer.name, exchange.about);
  if (IsAllowed(row, peer.role, exchange.granted)) return {};
  if (needs_grant && parts_.readiness.HasMap()) {
    RETURN_IF_ERROR(DoubtMap(exchange, "a grant for keyspace"));
  }
  return Fail(Denied(exchange));
}

Status Front::FindKeyspace(Exchange& exchange) const {
  auto found = parts_.keyspaces.Find(exchange.about, exchange.keyspace_id);
  if (!found && parts_.readiness.MayExist(exchange.keyspace_id)) {
    RETURN_IF_ERROR(DoubtMap(exchange, "keyspace"));
  }
  if (NamesSnapshot(exchange) && (found ? (*found)->info().options.IsEventual()
                                        : found.error().code != ErrorCode::kUnavailable)) {
    return Fail(SnapshotKeyspaceDropped());
  }
  ASSIGN_OR_RETURN(exchange.keyspace, std::move(found));
  return {};
}

Status Front::AdmitEventual(Exchange& exchange) const {
  constexpr std::array kServed{Rpc::kGet,     Rpc::kMultiGet,      Rpc::kScan,
                               Rpc::kPut,     Rpc::kDeleteKey,     Rpc::kSlotStatus,
                               Rpc::kHistory, Rpc::kHistoryExport, Rpc::kHistoryImport};
  const std::string& name = exchange.keyspace->info().name;
  exchange.forwardable.reset();  // every node coordinates
  if (exchange.checkpoint || exchange.rpc == Rpc::kCheckpointCreate) {
    return Fail(client::NeedsStrong(name, "checkpoints"));
  }
  if (std::ranges::find(kServed, exchange.rpc) == kServed.end()) {
    const std::string_view method = RowOf(exchange.rpc).method;
    if (exchange.rpc == Rpc::kTransact) return Fail(client::NeedsStrong(name, "transactions"));
    if (exchange.rpc == Rpc::kPutExpiring) return Fail(client::NeedsStrong(name, "TTLs"));
    if (method.starts_with("file_")) return Fail(client::NeedsStrong(name, "volumes"));
    if (method.starts_with("snapshot")) return Fail(client::NeedsStrong(name, "snapshots"));
    if (method.starts_with("watch")) return Fail(client::NeedsStrong(name, "watches"));
    return Fail(client::NeedsStrong(name, fmt::format("{} requests", method)));
  }
  if (exchange.expects_strong) {
    return Fail(ErrorCode::kStale,
                fmt::format("keyspace \"{}\" is eventual; look it up again", name));
  }
  if (find_eventual_) exchange.eventual = find_eventual_();
  if (exchange.eventual != nullptr) return {};
  return Fail(ErrorCode::kUnavailable, "the node is starting; retry, or use another node");
}

class Front::PendingAdmission : public Job {
 public:
  PendingAdmission(Front& front, Exchange&& exchange, std::function<void(Exchange&&)> go_on)
      : front_(front), exchange_(std::move(exchange)), go_on_(std::move(go_on)) {}

  Exchange& exchange() { return exchange_; }
  std::chrono::steady_clock::time_point deadline() const override {
    return exchange_.call.deadline();
  }
  void Run() override {
    constexpr std::chrono::milliseconds kRetryAfter{100};
    // A client that routes requests asks another node. For the others, this one outwaits elections.
    const bool routes = exchange_.call.follows_redirects();
    const std::chrono::seconds wait_max(routes && IsList(exchange_.rpc) ? 1 : 5);
    const auto until = std::min(deadline(), std::chrono::steady_clock::now() + wait_max);
    for (;; fiber::SleepFor(kRetryAfter)) {
      exchange_.caught_up = front_.parts_.readiness.CatchUp(until);
      if (*exchange_.caught_up || routes || fiber::Cancelled() || ListsAlone() ||
          std::chrono::steady_clock::now() + kRetryAfter >= until) {
        break;
      }
    }
    const Status admitted = front_.AdmitByMap(exchange_);
    if (!admitted) return front_.Refuse(exchange_, admitted.error());
    go_on_(std::move(exchange_));
  }

 private:
  // No election can end without a majority, and programs written for 0.2.0 expect a prompt list.
  bool ListsAlone() const {
    const Readiness& readiness = front_.parts_.readiness;
    return IsList(exchange_.rpc) && readiness.HasStartedAlone() && readiness.CheckMayList();
  }

  Front& front_;
  Exchange exchange_;
  std::function<void(Exchange&&)> go_on_;
};

void Front::AdmitLater(Exchange&& exchange, std::function<void(Exchange&&)> go_on) {
  auto pending = std::make_unique<PendingAdmission>(*this, std::move(exchange), std::move(go_on));
  Exchange& waiting = pending->exchange();
  std::unique_ptr<Job> job = std::move(pending);
  if (RunElsewhere(Runs::kOnFiber, job)) return;
  Refuse(waiting, Error{ErrorCode::kBusy, "the node's request queue is full; retry later"});
}

Error Front::Denied(const Exchange& exchange) {
  const AccessRow& row = RowOf(exchange.rpc);
  const rpc::Identity& peer = exchange.call.peer();
  if (const auto dropped = denials_.Admit()) {
    LogLine(LogLevel::kWarn, kAudit, "denied",
            {{"peer", peer.name},
             {"role", rpc::RoleName(peer.role)},
             {"address", exchange.call.remote_address()},
             {"method", row.method},
             {"about", Escaped(exchange.about)},
             {"not_logged", *dropped}});
  }
  std::string message =
      fmt::format("{} \"{}\" may not call {}", rpc::RoleName(peer.role), peer.name, row.method);
  if (row.grant) message += fmt::format(" in keyspace \"{}\"", Escaped(exchange.about));
  if (row.client == Right::kByGrant && peer.role == rpc::Role::kClient) {
    message += ": the client has no grant for this; see `kvctl grant set`";
  } else if (row.admin == Right::kAllowed && peer.role == rpc::Role::kClient) {
    message += ": this needs an admin certificate";
  } else if (exchange.rpc == Rpc::kIdentify && peer.role == rpc::Role::kNode) {
    message += " on the client port; use the address of listen.nodes";
  }
  return Error{ErrorCode::kPermissionDenied, std::move(message)};
}

Status Front::StillWanted(const Exchange& exchange) {
  if (exchange.call.cancelled()) {
    return Fail(ErrorCode::kCancelled, "the client closed the connection");
  }
  if (std::chrono::steady_clock::now() >= exchange.call.deadline()) {
    return Fail(ErrorCode::kDeadlineExceeded, "the deadline passed while the request was queued");
  }
  return {};
}

bool Front::RunElsewhere(Runs runs, std::unique_ptr<Job>& job) {
  if (runs == Runs::kOnReadThread) return parts_.reads.Push(job);
  if (runs == Runs::kOnSearchThread) {
    return (parts_.searches != nullptr ? *parts_.searches : parts_.reads).Push(job);
  }
  if (runs == Runs::kOnAdminThread) return parts_.admins.Push(job);
  if (runs == Runs::kOnFileFiber && parts_.file_fibers != nullptr) {
    if (parts_.file_fibers->live() >= kFileRequestsMax) return false;
    parts_.file_fibers->Run(*new FiberTask(std::move(job)));
    return true;
  }
  fiber::Pool& fibers = runs == Runs::kOnNodeFiber ? parts_.node_fibers : parts_.fibers;
  if (fibers.live() >= limits_.writes_max) return false;
  fibers.Run(*new FiberTask(std::move(job)));
  return true;
}

void Front::NoteEnd(const Exchange& exchange, const Error* error) {
  const auto took = std::chrono::steady_clock::now() - exchange.call.arrived();
  const AccessRow& row = RowOf(exchange.rpc);
  const rpc::Identity& peer = exchange.call.peer();
  EndedRequest ended{exchange.rpc, std::nullopt, took, {}, {}};
  if (error != nullptr) ended.error = error->code;
  if (exchange.keyspace) ended.keyspace = exchange.keyspace->info().name;
  if (peer.role != rpc::Role::kNode) ended.client = peer.name;
  parts_.counters.Add(ended);
  const bool denied = error != nullptr && error->code == ErrorCode::kPermissionDenied;
  if (row.is_admin_action && !denied) {  // denials have their own line, of which there are few
    LogLine(LogLevel::kInfo, kAudit, "admin action",
            {{"peer", peer.name},
             {"role", rpc::RoleName(peer.role)},
             {"address", exchange.call.remote_address()},
             {"method", row.method},
             {"about", Escaped(exchange.about)},
             {"outcome", OutcomeOf(error)}});
  }
  const int64_t slow_ms = limits_.slow_request_ms;
  if (slow_ms == 0 || took < std::chrono::milliseconds(slow_ms)) return;
  if (const auto dropped = slow_.Admit()) {
    const auto took_ms = std::chrono::duration_cast<std::chrono::milliseconds>(took);
    LogLine(LogLevel::kWarn, "slow", "slow request",
            {{"method", row.method},
             {"ms", took_ms.count()},
             {"about", Escaped(exchange.about)},
             {"outcome", OutcomeOf(error)},
             {"peer", peer.name},
             {"address", exchange.call.remote_address()},
             {"not_logged", *dropped}});
  }
}

void Front::Refuse(Exchange& exchange, const Error& error) {
  if (ChoseDroppedKeyspace(exchange, parts_.keyspaces, error)) {
    const Error behind{
        ErrorCode::kUnavailable,
        fmt::format("this node's cluster map has an outdated keyspace \"{}\"; retry, "
                    "or use another node",
                    exchange.keyspace->info().name)};
    NoteEnd(exchange, &behind);
    return exchange.call.Refuse(behind);
  }
  NoteEnd(exchange, &error);
  const bool lacks_space = error.code == ErrorCode::kNoSpace && exchange.keyspace != nullptr;
  exchange.call.Refuse(lacks_space ? WithHistoryAdvice(error, exchange.keyspace->info()) : error);
}

}  // namespace metaring::server
