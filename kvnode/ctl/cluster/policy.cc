// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/cluster/policy.h"

#include <fmt/format.h>

#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>

#include "kvnode/base/clock.h"
#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/ctl/cluster/cluster_setup.h"
#include "kvnode/ctl/cluster/policy_text.h"
#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/store_access.h"

namespace metaring::ctl {
namespace {

struct PolicyArguments {
  StoreOptions store;
  std::string setting;
  std::string value;
  std::string duration;
};

// Nothing: the command only shows the settings.
using WantedPolicy = Result<std::optional<placement::PolicyUpdate>>;

WantedPolicy WantedSetting(const PolicyArguments& args) {
  if (args.setting.empty()) return std::nullopt;
  if (args.value.empty()) {
    return Fail(ErrorCode::kInvalidArgument, fmt::format("{} needs a value, or off", args.setting));
  }
  const bool is_delay = args.setting == "heal-after";
  int64_t value = 0;
  if (args.value != "off") {
    ASSIGN_OR_RETURN(value, (is_delay ? ParseDurationMs : ParseByteRate)(args.setting, args.value));
  }
  placement::PolicyUpdate update;
  (is_delay ? update.heal_after_ms : update.move_bytes_per_second) = value;
  return update;
}

WantedPolicy WantedMaintenance(const PolicyArguments& args) {
  placement::PolicyUpdate update;
  if (!args.duration.empty()) {
    if (args.value == "off") return Fail(ErrorCode::kInvalidArgument, "--for cannot go with off");
    ASSIGN_OR_RETURN(update.maintenance_ms, ParseDurationMs("--for", args.duration));
    return update;
  }
  if (args.value.empty()) return std::nullopt;
  update.maintenance_ms = args.value == "on" ? -1 : 0;
  return update;
}

Result<int> ApplyPolicy(client::RemoteCluster& cluster, const StoreOptions& options,
                        const std::optional<placement::PolicyUpdate>& update) {
  RETURN_IF_ERROR(RefuseWaiting(cluster));
  client::RemoteAdmin admin(cluster);
  ASSIGN_OR_RETURN(const client::ClusterMap map, admin.GetClusterMap(cluster.DefaultDeadline()));
  RETURN_IF_ERROR(RequireClusterVersion(map, placement::kClusterVersion2, "automatic healing"));
  placement::ClusterPolicy policy = map.policy;
  if (update) {
    ASSIGN_OR_RETURN(policy, admin.Configure(*update, cluster.DefaultDeadline()));
  }
  if (options.json()) {
    RETURN_IF_ERROR(PrintJson(PolicyJson(policy)));
    return kExitOk;
  }
  Print(fmt::format("heal-after   {}\nmove-rate    {}\nmaintenance  {}\n",
                    DurationText(policy.heal_after_ms), ByteRateText(policy.move_bytes_per_second),
                    MaintenanceText(policy, SystemClock().WallNanos() / 1'000'000)));
  return kExitOk;
}

int RunPolicyCommand(const StoreOptions& options, const WantedPolicy& wanted) {
  if (!wanted) return ExitStatusOf(Fail(wanted.error()));
  return RunOnCluster(options, [&](client::RemoteCluster& cluster) {
    return ApplyPolicy(cluster, options, *wanted);
  });
}

Command DeclareSetPolicy(CLI::App& group) {
  CLI::App* app = AddCommand(group, "set", "Show or change the settings for healing");
  auto args = std::make_shared<PolicyArguments>();
  DeclareClusterOptions(*app, args->store);
  AddOption(*app, "SETTING", args->setting, "Setting to change [show all]")
      ->check(OneOf({"heal-after", "move-rate"}));
  AddOption(*app, "VALUE", args->value, "New value, or off");
  app->footer(
      "heal-after: how long a node may be down before its replicas are rebuilt on other nodes,\n"
      "  such as 90s, 10m or 2h. The default is 10m.\n"
      "move-rate: bytes per second that each node may send to new replicas, such as 200M.\n"
      "  The default is 64M; off means no limit.");
  return {app, [args] { return RunPolicyCommand(args->store, WantedSetting(*args)); }};
}

Command DeclareMaintenance(CLI::App& group) {
  CLI::App* app = AddCommand(group, "maintenance", "Suspend or resume automatic healing");
  auto args = std::make_shared<PolicyArguments>();
  DeclareClusterOptions(*app, args->store);
  AddOption(*app, "STATE", args->value, "on suspends healing, off resumes it [show the state]")
      ->check(OneOf({"on", "off"}));
  AddOption(*app, "--for", args->duration, "Suspend healing for this long, such as 2h");
  app->footer("During maintenance a node that is down keeps its slots, however long it is down.");
  return {app, [args] { return RunPolicyCommand(args->store, WantedMaintenance(*args)); }};
}

}  // namespace

std::vector<Command> AddPolicyCommands(CLI::App& group) {
  return {DeclareSetPolicy(group), DeclareMaintenance(group)};
}

nlohmann::json PolicyJson(const placement::ClusterPolicy& policy) {
  const int64_t until_ms = policy.maintenance_until_ms;
  const bool expires = until_ms != 0 && until_ms != placement::ClusterPolicy::kUntilEnded;
  return {{"heal_after_ms", policy.heal_after_ms},
          {"move_bytes_per_second", policy.move_bytes_per_second},
          {"maintenance", until_ms != 0},
          {"maintenance_until_ms", expires ? nlohmann::json(until_ms) : nlohmann::json()}};
}

}  // namespace metaring::ctl
