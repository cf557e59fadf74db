// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/files/quota.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <nlohmann/json.hpp>
#include <thread>

#include "fusefs/check/quota_admin.h"
#include "fusefs/ops/sessions.h"
#include "fusefs/path/files.h"
#include "kvnode/base/utf8.h"
#include "kvnode/client/remote/frozen_kv.h"
#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/files/fs_show.h"
#include "kvnode/ctl/note.h"
#include "kvnode/ctl/store_access.h"
#include "kvnode/placement/cluster_version.h"

namespace metaring::ctl {
namespace {

struct QuotaArguments {
  StoreOptions store;
  std::string volume;
  std::string path;
  bool has_path = true;
  uint64_t bytes_max = 0;
  uint64_t inodes_max = 0;
  const CLI::Option* bytes_option = nullptr;
  const CLI::Option* inodes_option = nullptr;
};

struct QuotaCall {
  const QuotaArguments& args;
  client::RemoteCluster* cluster;  // null: an embedded store
  fusefs::Files& files;
  std::optional<fusefs::Ino> directory;
};

Status PrintQuotas(const QuotaCall& call) {
  ASSIGN_OR_RETURN(const auto quotas, ListQuotas(call.files.context(), call.directory));
  constexpr std::string_view kRow = "{:>15} {:>15} {:>12} {:>12}  {}{}\n";
  const auto limit = [](int64_t value) { return value == 0 ? "none" : std::to_string(value); };
  std::string table =
      fmt::format(kRow, "BYTES USED", "MAX BYTES", "INODES", "MAX INODES", "PATH", "");
  nlohmann::json all = nlohmann::json::array();
  for (const auto& [path, record, used] : quotas) {
    table += fmt::format(kRow, used.bytes, limit(record.bytes_max), used.inodes,
                         limit(record.inodes_max), Shown(path),
                         record.is_incomplete ? "\t(incomplete)" : "");
    all.push_back({{"path", EscapedUtf8(path)},
                   {"bytes_used", used.bytes},
                   {"max_bytes", record.bytes_max},
                   {"inodes_used", used.inodes},
                   {"max_inodes", record.inodes_max},
                   {"complete", !record.is_incomplete}});
  }
  if (call.args.store.json()) return PrintJson(call.directory ? all.front() : all);
  Print(table);
  return {};
}

// Checks that quotas may be changed.
Result<fusefs::Freeze> PrepareQuotaChange(const QuotaCall& call) {
  RETURN_IF_ERROR(call.files.ForUpdates().CheckWritable());
  if (call.cluster == nullptr) return fusefs::Freeze();
  if (call.cluster->options().read_mode == client::ReadMode::kStale) {
    return Fail(ErrorCode::kInvalidArgument,
                "a quota cannot be changed in read mode stale; add --read-mode lease");
  }
  client::RemoteAdmin admin(*call.cluster);
  ASSIGN_OR_RETURN(const auto map, admin.GetClusterMap(call.cluster->DefaultDeadline()));
  RETURN_IF_ERROR(
      placement::RequireClusterVersion(map, placement::kClusterVersion3, "a directory quota"));
  return fusefs::Freeze([&call]() -> Result<std::shared_ptr<client::Kv>> {
    return client::FrozenKv::Open(*call.cluster, call.args.volume);
  });
}

Status NoteOlderMounts(client::Kv& kv) {
  ASSIGN_OR_RETURN(const fusefs::Sessions sessions, fusefs::ListSessions(kv));
  for (const auto& [id, session] : sessions) {
    if (session.knows_quotas) continue;
    PrintNote(
        fmt::format("the mount {} on {} is of an older release and ignores directory quotas; "
                    "upgrade it, and then run `fusefs check --repair`",
                    Shown(session.mountpoint), Shown(session.host)));
  }
  return {};
}

std::optional<int64_t> GivenLimit(const CLI::Option* option, uint64_t value) {
  if (option->count() == 0) return std::nullopt;
  return static_cast<int64_t>(std::min<uint64_t>(value, INT64_MAX));
}

Status RunQuotaSet(const QuotaCall& call) {
  const QuotaArguments& args = call.args;
  const fusefs::QuotaChange change{GivenLimit(args.inodes_option, args.inodes_max),
                                   GivenLimit(args.bytes_option, args.bytes_max)};
  const fusefs::Context ctx = call.files.context();
  ASSIGN_OR_RETURN(const fusefs::Freeze freeze, PrepareQuotaChange(call));
  RETURN_IF_ERROR(NoteOlderMounts(ctx.kv));
  ASSIGN_OR_RETURN(const bool existed, SetQuota(ctx, *call.directory, change, freeze));
  // Other clients may still have credit from the old limits.
  if (existed && freeze) std::this_thread::sleep_for(fusefs::QuotaLedger::kCreditTerm);
  return PrintQuotas(call);
}

Status RunQuotaRemove(const QuotaCall& call) {
  ASSIGN_OR_RETURN(const fusefs::Freeze freeze, PrepareQuotaChange(call));
  RETURN_IF_ERROR(RemoveQuota(call.files.context(), *call.directory, freeze));
  // Other clients' credit would also hold for a new quota of the directory.
  if (freeze) std::this_thread::sleep_for(fusefs::QuotaLedger::kCreditTerm);
  return {};
}

using QuotaBody = Status (*)(const QuotaCall& call);

Status RunOnDirectory(QuotaCall& call, QuotaBody body) {
  ASSIGN_OR_RETURN(const fusefs::Node node, call.files.Stat(call.args.path, fusefs::Follow::kAll));
  if (!node.inode.IsDirectory()) return Fail(ErrorCode::kNotDirectory, "not a directory");
  call.directory = node.inode.ino;
  return body(call);
}

Result<int> RunQuotaCommand(Store& store, const QuotaArguments& args, QuotaBody body) {
  const SystemClock clock;
  ASSIGN_OR_RETURN(const auto kv, store.Open(args.volume));
  ASSIGN_OR_RETURN(const auto files, fusefs::Files::Open(*kv, clock));
  QuotaCall call{args, store.cluster(), *files, std::nullopt};
  Status done = args.has_path ? RunOnDirectory(call, body) : body(call);
  if (done) return kExitOk;
  if (args.has_path) done.error().message.insert(0, QuotedPath(args.path) + ": ");
  return Fail(done.error());
}

Command DeclareQuotaCommand(
    CLI::App& command, QuotaBody body,
    const std::shared_ptr<QuotaArguments>& args = std::make_shared<QuotaArguments>()) {
  DeclareStoreOptions(command, args->store);
  AddOption(command, "VOLUME", args->volume, "Volume name")->required();
  if (args->has_path) AddOption(command, "PATH", args->path, "Directory in the volume")->required();
  return {&command, [args, body] {
            return RunOnStore(args->store, store::IfMissing::kFail,
                              [&](Store& store) { return RunQuotaCommand(store, *args, body); });
          }};
}

}  // namespace

std::vector<Command> AddQuotaCommands(CLI::App& root) {
  CLI::App& group = *AddCommand(root, "quota", "Manage directory quotas");
  group.require_subcommand(1);
  CLI::App& set = *AddCommand(group, "set", "Create or change the quota of a directory");
  const auto limits = std::make_shared<QuotaArguments>();
  limits->bytes_option =
      AddOption(set, "--max-bytes", limits->bytes_max, "Limit on file content; 0: none [unchanged]")
          ->transform(Size());
  limits->inodes_option = AddOption(set, "--max-inodes", limits->inodes_max,
                                    "Limit on files and directories; 0: none [unchanged]")
                              ->transform(Size());
  const auto of_volume = std::make_shared<QuotaArguments>();
  of_volume->has_path = false;
  return {DeclareQuotaCommand(set, RunQuotaSet, limits),
          DeclareQuotaCommand(*AddCommand(group, "get", "Show a directory's quota and usage"),
                              PrintQuotas),
          DeclareQuotaCommand(*AddCommand(group, "list", "List the quotas of a volume"),
                              PrintQuotas, of_volume),
          DeclareQuotaCommand(*AddCommand(group, "remove", "Remove the quota of a directory"),
                              RunQuotaRemove)};
}

}  // namespace metaring::ctl
