// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/remote/eventual_kv.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "kvnode/client/eventual/call_chain.h"
#include "kvnode/client/eventual/session_read.h"
#include "kvnode/client/remote/hedged_reads.h"
#include "kvnode/client/remote/ordered_write.h"
#include "kvnode/client/remote/slot_multi_get.h"
#include "kvnode/client/remote/slot_scan.h"
#include "kvnode/client/wire/withheld.h"
#include "kvnode/placement/cluster_version.h"

namespace metaring::client {
namespace {

constexpr Consistency kLevels[] = {Consistency::kOne, Consistency::kQuorum, Consistency::kAll};

Bytes CacheKeyOf(Consistency level, ByteView key) {
  return Bytes(1, static_cast<char>(level)).append(key);
}

bool HasValue(const std::optional<Record>& record) {
  return record && !(record->versions && record->versions->deleted);
}

Purges PurgesOf(RemoteCluster& cluster) {
  uint32_t version = 0;
  if (const auto routes = cluster.router().routes()) {
    version = routes->map.version;
  } else if (const std::optional<NodeHello> hello = cluster.nodes().hello()) {
    version = hello->cluster_version_max;  // the map is on its way
  }
  return version >= placement::kClusterVersion3 ? Purges::kReported : Purges::kUnreported;
}

template <typename T>
EventualKv::Handle RefuseCall(const EventualKv::Callback<T>& done, std::string message) {
  done(Fail(ErrorCode::kInvalidArgument, std::move(message)));
  return nullptr;
}

}  // namespace

EventualKv::EventualKv(RemoteCluster& cluster, KeyspaceInfo keyspace)
    : cluster_(cluster),
      keyspace_(std::move(keyspace)),
      cache_(cluster.options().read_cache, clock_),
      gets_(std::make_shared<HedgedReads>(cluster.nodes())),
      multi_gets_(std::make_shared<HedgedReads>(cluster.nodes())),
      scans_(std::make_shared<HedgedReads>(cluster.nodes())) {}

Consistency EventualKv::LevelOf(const EventualOptions& options) const {
  return options.level.value_or(
      cluster_.options().consistency.value_or(keyspace_.options.consistency));
}

wire::Target EventualKv::TargetAt(Consistency level) const {
  RequestTarget target{keyspace_.name, keyspace_.id};
  target.consistency = level;
  return ToWire(std::move(target));
}

Route EventualKv::RouteOf(ByteView key) const {
  Router& router = cluster_.router();
  return {.router = &router, .place = router.PlaceOf(keyspace_, key)};
}

// --- reads at one level --------------------------------------------------------------------------

EventualKv::Handle EventualKv::GetAt(Bytes key, Consistency level, TimePoint deadline,
                                     Callback<MaybeRecord> done) {
  if (cache_.enabled()) {
    Bytes name = CacheKeyOf(level, key);
    if (std::optional<MaybeRecord> known = cache_.Find(name)) {
      done(*std::move(known));
      return nullptr;
    }
    const ReadCache::Ticket ticket = cache_.Begin(name);
    done = [self = shared_from_this(), ticket, name = std::move(name),
            then = std::move(done)](Result<MaybeRecord> outcome) {
      if (outcome) self->cache_.Keep(ticket, name, *outcome);
      then(std::move(outcome));
    };
  }
  return gets_->Start<MaybeRecord>(
      [self = shared_from_this(), key = std::move(key), level,
       deadline](Callback<MaybeRecord> ended) {
        wire::GetRequest request;
        request.target = self->TargetAt(level);
        request.__isset.target = true;
        request.__set_key(key);
        WriteClock& stamps = self->cluster_.write_clock();
        return BeginCall(
            self->cluster_.nodes(), kGet, std::move(request), Repeatable::kAlways, deadline,
            [&stamps](wire::GetReply&& reply) {
              Result<MaybeRecord> record = FromWire(std::move(reply));
              if (record && *record) stamps.Observe((*record)->version);
              return record;
            },
            std::move(ended), self->RouteOf(key));
      },
      std::move(done));
}

EventualKv::Handle EventualKv::MultiGetAt(std::vector<Bytes> keys, Consistency level,
                                          TimePoint deadline,
                                          Callback<std::vector<MaybeRecord>> done) {
  return multi_gets_->Start<MaybeRecords>(
      [self = shared_from_this(), keys = std::move(keys), level,
       deadline](SlotMultiGet::Done ended) {
        auto reads =
            std::make_shared<SlotMultiGet>(self->cluster_, self->keyspace_, self->TargetAt(level),
                                           keys, deadline, std::move(ended));
        reads->Start();
        return reads;
      },
      [&stamps = cluster_.write_clock(), done = std::move(done)](Result<MaybeRecords> records) {
        for (size_t i = 0; records && i < records->size(); ++i) {
          if ((*records)[i]) stamps.Observe((*records)[i]->version);
        }
        done(std::move(records));
      });
}

EventualKv::Handle EventualKv::ScanAt(ScanRequest request, Consistency level, TimePoint deadline,
                                      Callback<ScanPage> done) {
  return scans_->Start<ScanPage>(
      [self = shared_from_this(), request = std::move(request), level,
       deadline](SlotScan::Done ended) {
        auto reads =
            std::make_shared<SlotScan>(self->cluster_, self->keyspace_, self->TargetAt(level),
                                       request, deadline, std::move(ended));
        reads->Start();
        return reads;
      },
      [&stamps = cluster_.write_clock(), done = std::move(done)](Result<ScanPage> page) {
        for (size_t i = 0; page && i < page->items.size(); ++i) {
          stamps.Observe(page->items[i].record.version);
        }
        done(std::move(page));
      });
}

// --- reads ---------------------------------------------------------------------------------------

EventualKv::Handle EventualKv::Read(Bytes key, const EventualOptions& options, TimePoint deadline,
                                    Callback<MaybeRecord> done) {
  if (!options.session) return GetAt(std::move(key), LevelOf(options), deadline, std::move(done));
  // The answer of all replicas is final, so it must not be a cached one.
  const auto read = [self = shared_from_this(), deadline](std::vector<Bytes> keys,
                                                          Consistency level, RecordsDone ended) {
    if (level == Consistency::kAll) {
      return self->MultiGetAt(std::move(keys), level, deadline, std::move(ended));
    }
    return self->GetAt(std::move(keys.front()), level, deadline,
                       [then = std::move(ended)](Result<MaybeRecord> record) {
                         if (!record) return then(Fail(std::move(record).error()));
                         MaybeRecords one(1);
                         one.front() = *std::move(record);
                         then(std::move(one));
                       });
  };
  return ReadInSession(
      options.session, keyspace_.id, {std::move(key)}, LevelOf(options), read,
      [done = std::move(done)](Result<MaybeRecords> records) {
        if (!records) return done(Fail(std::move(records).error()));
        done(std::move(records->front()));
      },
      PurgesOf(cluster_));
}

EventualKv::Handle EventualKv::Get(Bytes key, const EventualOptions& options, TimePoint deadline,
                                   Callback<MaybeRecord> done) {
  return Read(std::move(key), options, deadline,
              [done = std::move(done)](Result<MaybeRecord> record) {
                if (record && !HasValue(*record)) record->reset();
                done(std::move(record));
              });
}

EventualKv::Handle EventualKv::MultiGet(std::vector<Bytes> keys, const EventualOptions& options,
                                        TimePoint deadline,
                                        Callback<std::vector<MaybeRecord>> done) {
  if (keys.size() > state::kMultiGetKeysMax) {
    return RefuseCall(done, fmt::format("keys has {} elements; the limit is {}", keys.size(),
                                        state::kMultiGetKeysMax));
  }
  RecordsDone finish = [done = std::move(done)](Result<MaybeRecords> records) {
    for (size_t i = 0; records && i < records->size(); ++i) {
      if (!HasValue((*records)[i])) (*records)[i].reset();
    }
    done(std::move(records));
  };
  const Consistency first = LevelOf(options);
  if (!options.session) return MultiGetAt(std::move(keys), first, deadline, std::move(finish));
  const auto read = [self = shared_from_this(), deadline](std::vector<Bytes> some,
                                                          Consistency level, RecordsDone ended) {
    return self->MultiGetAt(std::move(some), level, deadline, std::move(ended));
  };
  return ReadInSession(options.session, keyspace_.id, std::move(keys), first, read,
                       std::move(finish), PurgesOf(cluster_));
}

EventualKv::Handle EventualKv::Scan(ScanRequest request, const EventualOptions& options,
                                    TimePoint deadline, Callback<ScanPage> done) {
  if (const Result<ScanStep> step = NextStep(request, true); !step) {
    return RefuseCall(done, step.error().message);
  }
  if (request.limit == 0 || request.limit > state::kScanLimitMax) {
    return RefuseCall(done, fmt::format("limit must be from 1 to {}", state::kScanLimitMax));
  }
  const Consistency wanted = LevelOf(options);
  const std::shared_ptr<ReadSession> session = options.session;
  if (!session) return ScanAt(std::move(request), wanted, deadline, std::move(done));
  const Callback<ScanPage> finish = [session, id = keyspace_.id,
                                     done = std::move(done)](Result<ScanPage> page) {
    for (size_t i = 0; page && i < page->items.size(); ++i) {
      session->NoteRead(KeyHash(id, page->items[i].key), page->items[i].record);
    }
    done(std::move(page));
  };
  if (session->empty() || wanted == Consistency::kAll) {
    return ScanAt(std::move(request), wanted, deadline, finish);
  }
  // A page cannot be checked against the session, because it does not show the keys that it lacks.
  auto chain = std::make_shared<CallChain>();
  chain->Add(ScanAt(request, Consistency::kAll, deadline,
                    [self = shared_from_this(), chain, session, request, deadline,
                     finish](Result<ScanPage> page) {
                      if (page || !IsLevelUnmet(page.error())) return finish(std::move(page));
                      if (session->is_weak()) return finish(Fail(BehindSession(page.error())));
                      chain->Add(self->ScanAt(request, Consistency::kQuorum, deadline, finish));
                    }));
  return chain;
}

// --- writes --------------------------------------------------------------------------------------

EventualKv::Handle EventualKv::ReadClock(const Route& route, TimePoint deadline,
                                         Callback<bool> done) {
  return BeginCall(
      cluster_.nodes(), kHello, wire::HelloRequest(), Repeatable::kAlways, deadline,
      [&stamps = cluster_.write_clock()](const wire::HelloReply& reply) -> Result<bool> {
        if (reply.stamp <= 0) return Nonsense("it has no clock reading; upgrade the node");
        stamps.Set(static_cast<uint64_t>(reply.stamp), std::chrono::steady_clock::now());
        return true;
      },
      std::move(done), route);
}

template <typename MethodOf>
EventualKv::Handle EventualKv::Write(const MethodOf& method, typename MethodOf::Request request,
                                     Bytes&& context, const EventualOptions& options,
                                     TimePoint deadline, Callback<state::Written> done) {
  if (!context.empty() && !has_siblings()) {
    return RefuseCall(done, fmt::format("keyspace \"{}\" resolves conflicts by lww and takes no "
                                        "context; leave the context out",
                                        keyspace_.name));
  }
  const Consistency level = LevelOf(options);
  const Route route = RouteOf(request.key);
  const uint64_t hash = KeyHash(keyspace_.id, request.key);
  const WriteSubject subject{hash, options.session ? options.session->StampOf(hash) : 0};
  request.target = TargetAt(level);
  request.__isset.target = true;
  request.__isset.key = true;
  request.order.__isset.context = !context.empty();
  request.order.context = std::move(context);
  const Callback<state::Written> finish = [self = shared_from_this(), session = options.session,
                                           hash, level,
                                           key = cache_.enabled() ? request.key : Bytes(),
                                           done = std::move(done)](Result<state::Written> written) {
    if (self->cache_.enabled()) {
      for (const Consistency each : kLevels) self->cache_.Drop(CacheKeyOf(each, key));
    }
    if (written && session) session->NoteWrite(hash, *written, level == Consistency::kOne);
    done(std::move(written));
  };
  WriteClock& stamps = cluster_.write_clock();
  auto call = std::make_shared<OrderedWrite<MethodOf>>(
      cluster_.nodes(), stamps, method, std::move(request), subject, deadline, route, finish);
  const WriteClock::Reading reading = stamps.Check(std::chrono::steady_clock::now());
  if (reading == WriteClock::Reading::kAging)
    ReadClock(route, deadline, [](const Result<bool>&) {});
  if (reading != WriteClock::Reading::kMissing) {
    call->Start();
    return call;
  }
  auto chain = std::make_shared<CallChain>();
  chain->Add(call);
  chain->Add(ReadClock(route, deadline, [call, finish](Result<bool> known) {
    if (!known) return finish(Fail(std::move(known).error()));
    call->StartNow();
  }));
  return chain;
}

EventualKv::Handle EventualKv::Put(Bytes key, state::Encoded value, Bytes context,
                                   const EventualOptions& options, TimePoint deadline,
                                   Callback<state::Written> done) {
  wire::PutRequest request;
  request.key = std::move(key);
  SetValue(request, std::move(value));
  return Write(kPut, std::move(request), std::move(context), options, deadline, std::move(done));
}

EventualKv::Handle EventualKv::SendDelete(Bytes key, Bytes context, const EventualOptions& options,
                                          TimePoint deadline, Callback<state::Written> done) {
  wire::DeleteRequest request;
  request.key = std::move(key);
  return Write(kDelete, std::move(request), std::move(context), options, deadline, std::move(done));
}

EventualKv::Handle EventualKv::Delete(Bytes key, Bytes context, const EventualOptions& options,
                                      TimePoint deadline, Callback<state::Written> done) {
  if (!has_siblings() || !context.empty()) {
    return SendDelete(std::move(key), std::move(context), options, deadline, std::move(done));
  }
  // The coordinator could read the context too, but a retry would then delete later values.
  for (const Consistency each : kLevels) cache_.Drop(CacheKeyOf(each, key));
  auto chain = std::make_shared<CallChain>();
  chain->Add(Read(key, options, deadline,
                  [self = shared_from_this(), chain, key, options, deadline,
                   done = std::move(done)](Result<MaybeRecord> record) {
                    // No replica has an intact copy, so there is no context.
                    if (!record && record.error().code == ErrorCode::kCorrupt) {
                      chain->Add(self->SendDelete(key, Bytes(), options, deadline, done));
                      return;
                    }
                    if (!record) return done(Fail(std::move(record).error()));
                    // A tombstone is written again: its delete may have missed the level.
                    if (!*record || !(*record)->versions || (*record)->versions->dots.empty())
                      return done(state::Written());
                    const bool existed = HasValue(*record);
                    // Only the coordinator can delete the values that it has withheld.
                    Bytes seen = HasWithheld(**record) ? Bytes() : (*record)->versions->context;
                    chain->Add(self->SendDelete(key, std::move(seen), options, deadline,
                                                [done, existed](Result<state::Written> written) {
                                                  if (written) written->existed = existed;
                                                  done(std::move(written));
                                                }));
                  }));
  return chain;
}

// --- values --------------------------------------------------------------------------------------

EventualKv::Callback<state::Written> StampTo(EventualKv::Callback<uint64_t> done) {
  return [done = std::move(done)](Result<state::Written> written) {
    if (!written) return done(Fail(std::move(written).error()));
    done(written->stamp);
  };
}

EventualKv::Callback<state::Written> ExistedTo(EventualKv::Callback<bool> done) {
  return [done = std::move(done)](Result<state::Written> written) {
    if (!written) return done(Fail(std::move(written).error()));
    done(written->existed);
  };
}

Result<Consistency> ParseConsistency(std::string_view text) {
  for (const Consistency level : kLevels) {
    if (text == placement::ConsistencyName(level)) return level;
  }
  return Fail(ErrorCode::kInvalidArgument, "consistency must be one, quorum or all");
}

Error NeedsEventual(std::string_view keyspace, std::string_view what) {
  return {ErrorCode::kInvalidArgument,
          fmt::format("keyspace \"{}\" is strong, and {} applies only to an eventual keyspace; "
                      "leave it out",
                      keyspace, what)};
}

Result<std::vector<Bytes>> DistinctValues(const Record& record) {
  RETURN_IF_ERROR(CheckNoneWithheld(record, "the key"));
  std::vector<Bytes> values;
  const auto add = [&values](const Record& each) -> Status {
    ASSIGN_OR_RETURN(Bytes value, state::Decode(each.codec, each.value));
    if (std::find(values.begin(), values.end(), value) == values.end()) {
      values.push_back(std::move(value));
    }
    return {};
  };
  RETURN_IF_ERROR(add(record));
  if (!record.versions) return values;
  for (const Record& other : record.versions->others) RETURN_IF_ERROR(add(other));
  return values;
}

}  // namespace metaring::client
