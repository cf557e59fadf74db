// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/files/volume_locks.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "fusefs/locks/lock_admin.h"
#include "fusefs/meta/volume.h"
#include "fusefs/ops/ops.h"
#include "fusefs/ops/sessions.h"
#include "fusefs/session/evictions.h"
#include "kvnode/base/utf8.h"
#include "kvnode/client/remote/lease_session.h"
#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/store_access.h"

namespace metaring::ctl {
namespace {

struct VolumeLockArguments {
  StoreOptions store;
  std::string volume;
  std::string mount;
};

std::string MountName(const fusefs::SessionRecord& session) {
  return session.host + ':' + session.mountpoint;
}

const char* LockTypeText(const fusefs::FileLock& lock) {
  return lock.owner.family == fusefs::LockFamily::kFlock ? "flock" : "fcntl";
}

const char* LockModeText(const fusefs::FileLock& lock) {
  return lock.mode == fusefs::LockMode::kExclusive ? "exclusive" : "shared";
}

const char* LockStateText(const fusefs::FileLock& lock) {
  return lock.ticket == 0 ? "held" : "waiting";
}

nlohmann::json LockJson(const fusefs::ListedLock& listed) {
  using nlohmann::json;
  const fusefs::FileLock& lock = listed.lock;
  // A session id is a string, because it may be too large for a JSON number.
  return {{"inode", listed.file.value()},
          {"path", listed.path.empty() ? json() : json(EscapedUtf8(listed.path))},
          {"type", LockTypeText(lock)},
          {"mode", LockModeText(lock)},
          {"state", LockStateText(lock)},
          {"start", lock.first},
          {"end", lock.last == fusefs::kLockOffsetMax ? json() : json(lock.last)},
          {"session", std::to_string(lock.owner.session.value())},
          {"host", EscapedUtf8(listed.mount.host)},
          {"mountpoint", EscapedUtf8(listed.mount.mountpoint)},
          {"pid", lock.pid}};
}

void PrintLockTable(const std::vector<fusefs::ListedLock>& locks) {
  static constexpr char kRow[] = "{:<7} {:<5} {:<9} {:<21} {:>8} {:>7} {:<24} {}\n";
  Print(fmt::format(kRow, "STATE", "TYPE", "MODE", "BYTES", "SESSION", "PID", "MOUNT", "FILE"));
  for (const fusefs::ListedLock& listed : locks) {
    const fusefs::FileLock& lock = listed.lock;
    const std::string last =
        lock.last == fusefs::kLockOffsetMax ? "EOF" : std::to_string(lock.last);
    const std::string file =
        listed.path.empty() ? fmt::format("inode {}", listed.file.value()) : Shown(listed.path);
    Print(fmt::format(kRow, LockStateText(lock), LockTypeText(lock), LockModeText(lock),
                      fmt::format("{}-{}", lock.first, last), lock.owner.session.value(), lock.pid,
                      Shown(MountName(listed.mount)), file));
  }
}

Result<int> ShowVolumeLocks(client::Kv& kv, const VolumeLockArguments& args) {
  RETURN_IF_ERROR(fusefs::LoadVolume(kv));
  ASSIGN_OR_RETURN(const auto locks, fusefs::ListLocks(kv));
  if (!args.store.json()) {
    PrintLockTable(locks);
    return kExitOk;
  }
  nlohmann::json all = nlohmann::json::array();
  for (const fusefs::ListedLock& listed : locks) all.push_back(LockJson(listed));
  RETURN_IF_ERROR(PrintJson(all));
  return kExitOk;
}

// A name means the running mount if there is one, because crashed ones may have had the same name.
Result<fusefs::SessionId> ChooseSession(const fusefs::Sessions& sessions,
                                        const VolumeLockArguments& args) {
  std::vector<fusefs::SessionId> running;
  std::vector<fusefs::SessionId> expired;
  for (const auto& [id, session] : sessions) {
    if (args.mount == std::to_string(id.value()) || args.mount == MountName(session))
      (session.expired_ns == 0 ? running : expired).push_back(id);
  }
  std::vector<uint64_t> matches;
  for (const fusefs::SessionId id : running.empty() ? expired : running)
    matches.push_back(id.value());
  if (matches.size() == 1) return fusefs::SessionId{matches.front()};
  if (matches.empty()) {
    return Fail(ErrorCode::kNotFound, fmt::format("volume \"{0}\" has no mount \"{1}\"; "
                                                  "`kvctl volume show {0}` lists the mounts",
                                                  args.volume, Shown(args.mount)));
  }
  return Fail(ErrorCode::kInvalidArgument,
              fmt::format("\"{}\" matches the sessions {}; give one of these numbers instead",
                          Shown(args.mount), fmt::join(matches, ", ")));
}

Status EvictLeases(client::RemoteCluster& cluster, const std::string& volume, uint64_t session) {
  if (session == 0) return {};  // the mount takes no leases
  ASSIGN_OR_RETURN(const client::KeyspaceInfo keyspace,
                   client::RemoteAdmin(cluster).FindKeyspace(volume, cluster.DefaultDeadline(),
                                                             client::Unconfirmed::kRefused));
  RETURN_IF_ERROR(client::EvictLeaseSession(cluster, keyspace, session));
  return {};
}

Result<int> EvictMount(client::RemoteCluster& cluster, const VolumeLockArguments& args) {
  ASSIGN_OR_RETURN(const auto kv, client::OpenRemoteKv(cluster, args.volume));
  RETURN_IF_ERROR(fusefs::LoadVolume(*kv));
  ASSIGN_OR_RETURN(fusefs::Sessions sessions, fusefs::ListSessions(*kv));
  ASSIGN_OR_RETURN(fusefs::Sessions expired, fusefs::ListExpiredSessions(*kv));
  sessions.merge(expired);
  ASSIGN_OR_RETURN(const fusefs::SessionId id, ChooseSession(sessions, args));
  const fusefs::SessionRecord& session = sessions.at(id);
  RETURN_IF_ERROR(fusefs::MarkEvicted(*kv, id, SystemClock()));
  // The leases go first: if this fails, the command can be repeated, because the session is there.
  RETURN_IF_ERROR(EvictLeases(cluster, args.volume, session.lease_session));
  ASSIGN_OR_RETURN(const uint64_t locks, fusefs::EvictSession(*kv, id));
  // A running mount may have taken new leases meanwhile, and would trust its session under them.
  RETURN_IF_ERROR(EvictLeases(cluster, args.volume, session.lease_session));
  if (args.store.json()) {
    RETURN_IF_ERROR(PrintJson({{"session", std::to_string(id.value())},
                               {"host", EscapedUtf8(session.host)},
                               {"mountpoint", EscapedUtf8(session.mountpoint)},
                               {"locks_released", locks}}));
  } else {
    Print(fmt::format("evicted {} (session {}); locks released: {}\n", Shown(MountName(session)),
                      id.value(), locks));
  }
  return kExitOk;
}

}  // namespace

Command AddVolumeLocks(CLI::App& group) {
  CLI::App* const app = AddCommand(group, "locks", "List the flock and fcntl locks of a volume");
  const auto args = std::make_shared<VolumeLockArguments>();
  DeclareStoreOptions(*app, args->store);
  AddOption(*app, "NAME", args->volume, "Volume name")->required();
  return {app, [args] {
            return RunOnKeyspace(args->store, args->volume,
                                 [&](client::Kv& kv) { return ShowVolumeLocks(kv, *args); });
          }};
}

Command AddVolumeEvict(CLI::App& group) {
  CLI::App* const app =
      AddCommand(group, "evict", "End a stuck mount's session and release its locks and leases");
  const auto args = std::make_shared<VolumeLockArguments>();
  DeclareClusterOptions(*app, args->store);
  AddOption(*app, "NAME", args->volume, "Volume name")->required();
  AddOption(*app, "MOUNT", args->mount,
            "Session number or HOST:MOUNTPOINT, as `volume locks` and `volume show` print them; "
            "the mount saves its unflushed writes in its rescue directory")
      ->required();
  return {app, [args] {
            return RunOnCluster(args->store, [&](client::RemoteCluster& cluster) {
              return EvictMount(cluster, *args);
            });
          }};
}

}  // namespace metaring::ctl
