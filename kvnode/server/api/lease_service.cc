// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/api/lease_service.h"

#include <fmt/format.h>

#include <Leases.tcc>
#include <functional>
#include <kv_types.tcc>
#include <lease_types.tcc>
#include <set>
#include <utility>
#include <vector>

#include "kvnode/base/logging.h"
#include "kvnode/client/wire/wire_lease.h"
#include "kvnode/placement/cluster_version.h"
#include "kvnode/server/member/membership.h"
#include "kvnode/server/replicated/lease_sessions.h"

namespace metaring::server {
namespace {

// Session ids are no secret, so a session also belongs to the certificate that registered it.
uint64_t LeaseOwnerOf(const Exchange& exchange) {
  const rpc::Identity& peer = exchange.call.peer();
  return Xxh3(peer.name, static_cast<uint64_t>(peer.role));
}

struct LeaseScope {
  LeaseTables& tables;
  lease::Caller caller;
  uint32_t ring_size;
};

Result<LeaseScope> LeaseScopeOf(Membership& membership, const Exchange& exchange, int64_t session) {
  ASSIGN_OR_RETURN(Member* const member, membership.Need());
  const auto view = member->map().Get();
  RETURN_IF_ERROR(
      placement::RequireClusterVersion(view->map(), placement::kClusterVersion2, "a lease"));
  if (!CanHaveLeases(exchange.keyspace->info().options)) {
    return Fail(ErrorCode::kUnsupported,
                "leases need a strong keyspace with placement parent or whole");
  }
  if (session == 0) return Fail(ErrorCode::kInvalidArgument, "session: must not be 0");
  return LeaseScope{member->replicated().lease_tables,
                    {static_cast<uint64_t>(session), LeaseOwnerOf(exchange)},
                    view->ring().ring_size()};
}

bool HasWriteGrant(const Grants& grants, const Exchange& exchange) {
  const rpc::Identity& peer = exchange.call.peer();
  return IsAllowed(RowOf(Rpc::kPut), peer.role,
                   grants.Of(peer.name, exchange.keyspace->info().name));
}

Result<wire::LeaseRenewReply> RenewLeaseSession(Membership& membership, const Grants& grants,
                                                const Exchange& exchange,
                                                const wire::LeaseRenewRequest& request) {
  ASSIGN_OR_RETURN(const LeaseScope scope, LeaseScopeOf(membership, exchange, request.session));
  std::vector<lease::Report> reports;
  std::set<SlotId> slots;
  for (const wire::LeaseReport& each : request.reports) {
    ASSIGN_OR_RETURN(reports.emplace_back(), client::FromWire(each, scope.ring_size));
    if (!slots.insert(reports.back().slot).second) {
      return Fail(ErrorCode::kInvalidArgument,
                  fmt::format("reports: slot {} appears twice", each.slot));
    }
  }
  const lease::Applicant applicant{scope.caller, request.term_ms,
                                   request.may_write && HasWriteGrant(grants, exchange),
                                   request.buffers};
  wire::LeaseRenewReply reply;
  for (const auto& answer : RenewLeases(scope.tables, *exchange.keyspace, applicant, reports)) {
    reply.answers.push_back(client::ToWire(answer));
  }
  reply.__isset.answers = true;
  return reply;
}

using LeaseWaitDone = std::function<void(Result<wire::LeaseWaitReply>)>;

void AwaitLeaseNotices(Membership& membership, const Exchange& exchange,
                       const wire::LeaseWaitRequest& request, const LeaseWaitDone& done) {
  const Result<LeaseScope> scope = LeaseScopeOf(membership, exchange, request.session);
  if (!scope) return done(Fail(scope.error()));
  if (request.wait_ms < 0 || request.wait_ms > lease::kWaitMsMax) {
    return done(Fail(ErrorCode::kInvalidArgument, fmt::format("wait_ms is {}; it must be 0 to {}",
                                                              request.wait_ms, lease::kWaitMsMax)));
  }
  scope->tables.mailboxes().Wait(exchange.keyspace->info().id, scope->caller,
                                 request.wait_ms * lease::kNanosPerMs,
                                 [done](const Result<std::vector<lease::Notice>>& notices) {
                                   if (!notices) return done(Fail(notices.error()));
                                   wire::LeaseWaitReply reply;
                                   for (const lease::Notice& notice : *notices) {
                                     reply.notices.push_back(client::ToWire(notice));
                                   }
                                   reply.__isset.notices = true;
                                   done(std::move(reply));
                                 });
}

Result<wire::LeaseEvictReply> EvictLeaseSession(Membership& membership, const Exchange& exchange,
                                                const wire::LeaseEvictRequest& request) {
  ASSIGN_OR_RETURN(const LeaseScope scope, LeaseScopeOf(membership, exchange, request.session));
  ASSIGN_OR_RETURN(const SlotId slot, client::LeaseSlotOf(request.slot, scope.ring_size));
  ASSIGN_OR_RETURN(const bool existed,
                   EvictLeases(scope.tables, *exchange.keyspace, slot, scope.caller.session));
  if (existed) {
    LogLine(LogLevel::kInfo, "leases", "session evicted",
            {{"keyspace", exchange.keyspace->info().name},
             {"session", scope.caller.session},
             {"slot", request.slot},
             {"peer", exchange.call.peer().name}});
  }
  wire::LeaseEvictReply reply;
  reply.__set_existed(existed);
  return reply;
}

}  // namespace

Result<lease::Claim> LeaseClaimOf(const Exchange& exchange, const wire::Target& target) {
  if (!target.__isset.lease) return lease::Claim();
  if (!CanHaveLeases(exchange.keyspace->info().options)) {
    return Fail(ErrorCode::kUnsupported,
                "target.lease: leases need a strong keyspace with placement parent or whole");
  }
  if (exchange.rpc != Rpc::kTransact && !target.lease.fences.empty()) {
    return Fail(ErrorCode::kInvalidArgument, "target.lease.fences: only transact takes fences");
  }
  return client::FromWire(target.lease, LeaseOwnerOf(exchange));
}

void AddLeaseMethods(Front& front, rpc::Dispatcher& dispatcher, Membership& membership,
                     const Grants& grants) {
  // Writers wait for the releases in these requests, so they must not compete for their fibers.
  front.Add<Rpc::kLeaseRenew>(
      dispatcher, Runs::kOnNodeFiber,
      [&membership, &grants](const Exchange& exchange, const wire::LeaseRenewRequest& request) {
        return RenewLeaseSession(membership, grants, exchange, request);
      });
  front.AddLongPoll<Rpc::kLeaseWait>(
      dispatcher, [&membership](const Exchange& exchange, const wire::LeaseWaitRequest& request,
                                const LeaseWaitDone& done) {
        AwaitLeaseNotices(membership, exchange, request, done);
      });
  front.Add<Rpc::kLeaseEvict>(
      dispatcher, Runs::kOnFiber,
      [&membership](const Exchange& exchange, const wire::LeaseEvictRequest& request) {
        return EvictLeaseSession(membership, exchange, request);
      });
}

}  // namespace metaring::server
