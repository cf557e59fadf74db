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
  const bool of_keyspace = claims->about.empty();
  exchange.about = std::move(of_keyspace ? claims->keyspace : claims->about);
  const std::string& keyspace = of_keyspace ? exchange.about : claims->keyspace;
  exchange.read_mode = claims->read_mode.value_or(limits_.read_mode);
  exchange.checkpoint = claims->checkpoint;
  const AccessRow& row = RowOf(exchange.rpc);
  const rpc::Identity& peer = exchange.call.peer();
  // What no grant would allow is denied whatever state the node is in.
  if (!IsAllowed(row, peer.role, Access::kAdmin)) return Fail(Denied(exchange));
  RETURN_IF_ERROR(parts_.readiness.CheckServes(exchange.rpc));
  const bool lists = exchange.rpc == Rpc::kKeyspaceList || exchange.rpc == Rpc::kGrantList;
  if (lists) RETURN_IF_ERROR(parts_.readiness.CheckMayList());
  if (peer.role == rpc::Role::kClient && row.client == Right::kByGrant) {
    exchange.granted = parts_.grants.Of(peer.name, keyspace);
    if (!IsAllowed(row, peer.role, exchange.granted)) {
      RETURN_IF_ERROR(parts_.readiness.CheckMapIsCurrent());
      exchange.granted = parts_.grants.Of(peer.name, keyspace);  // that map may have just arrived
    }
  }
  if (!IsAllowed(row, peer.role, exchange.granted)) return Fail(Denied(exchange));
  if (claims->checkpoint && row.grant != Access::kRead) {
    return Fail(ErrorCode::kReadOnly, "target.checkpoint: a checkpoint is read-only");
  }
  const bool is_snapshot = claims->checkpoint && state::IsSnapshot(*claims->checkpoint);
  if (is_snapshot && row.method.starts_with("watch")) {
    return Fail(ErrorCode::kUnsupported, "a snapshot never changes and cannot be watched");
  }
  if (claims->deadline) exchange.call.set_deadline(exchange.call.arrived() + *claims->deadline);
  if (claims->needs_keyspace || exchange.rpc == Rpc::kKeyspaceRepair) {
    auto found = parts_.keyspaces.Find(keyspace, claims->keyspace_id);
    exchange.keyspace_id = claims->keyspace_id;
    exchange.misses_keyspace = !found && parts_.readiness.MayExist(claims->keyspace_id);
    // kNotFound would look like a missing file.
    if (is_snapshot && (found ? (*found)->info().options.IsEventual()
                              : found.error().code != ErrorCode::kUnavailable)) {
      return Fail(ErrorCode::kTrimmed, "the snapshot no longer exists: its keyspace was dropped");
    }
    ASSIGN_OR_RETURN(exchange.keyspace, std::move(found));
    exchange.consistency = claims->consistency;
    if (claims->needs_keyspace && exchange.keyspace->info().options.IsEventual()) {
      return AdmitEventual(exchange, claims->expects_strong);
    }
  }
  return {};
}

Status Front::AdmitEventual(Exchange& exchange, bool expects_strong) const {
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
  if (expects_strong) {
    return Fail(ErrorCode::kStale,
                fmt::format("keyspace \"{}\" is eventual; look it up again", name));
  }
  if (find_eventual_) exchange.eventual = find_eventual_();
  if (exchange.eventual != nullptr) return {};
  return Fail(ErrorCode::kUnavailable, "the node is starting; retry, or use another node");
}

class Front::PendingMiss : public Job {
 public:
  PendingMiss(Front& front, Exchange&& exchange, Error miss)
      : front_(front), exchange_(std::move(exchange)), miss_(std::move(miss)) {}

  Exchange& exchange() { return exchange_; }
  std::chrono::steady_clock::time_point deadline() const override {
    return exchange_.call.deadline();
  }
  void Run() override {
    const Status absent =
        front_.parts_.readiness.ConfirmAbsent(exchange_.about, exchange_.keyspace_id);
    front_.Refuse(exchange_, absent ? miss_ : absent.error());
  }

 private:
  Front& front_;
  Exchange exchange_;
  const Error miss_;
};

void Front::TurnAway(Exchange&& exchange, const Error& error) {
  if (!exchange.misses_keyspace) return Refuse(exchange, error);
  auto pending = std::make_unique<PendingMiss>(*this, std::move(exchange), error);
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
  NoteEnd(exchange, &error);
  const bool lacks_space = error.code == ErrorCode::kNoSpace && exchange.keyspace != nullptr;
  exchange.call.Refuse(lacks_space ? WithHistoryAdvice(error, exchange.keyspace->info()) : error);
}

}  // namespace metaring::server
