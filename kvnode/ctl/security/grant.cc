// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/security/grant.h"

#include <fmt/format.h>

#include <memory>
#include <nlohmann/json.hpp>

#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/note.h"
#include "kvnode/ctl/store_access.h"

namespace metaring::ctl {
namespace {

using client::Access;

struct GrantArguments {
  StoreOptions store;
  std::string client;
  std::string keyspace;
  std::string access;
};

const char* NameOf(const std::optional<Access>& access) {
  if (!access) return "none";
  if (*access == Access::kRead) return "read";
  return *access == Access::kWrite ? "write" : "admin";
}

Access AccessOf(const std::string& name) {
  if (name == "read") return Access::kRead;
  return name == "write" ? Access::kWrite : Access::kAdmin;
}

// A client has the higher of its grants for a keyspace and for '*'.
Result<int> ChangeGrant(client::RemoteCluster& cluster, const client::Grant& wanted) {
  client::RemoteAdmin admin(cluster);
  // The list serves only the warnings, so it gets a part of the time.
  const auto now = std::chrono::steady_clock::now();
  const auto before = admin.ListGrants(wanted.client, now + (cluster.DefaultDeadline() - now) / 3);
  RETURN_IF_ERROR(admin.SetGrant(wanted, cluster.DefaultDeadline()));
  if (!before) return kExitOk;
  bool existed = false;
  for (const client::Grant& each : *before) {
    if (each.keyspace == wanted.keyspace) {
      existed = true;
    } else if ((each.keyspace == "*" || wanted.keyspace == "*") && each.access > wanted.access) {
      PrintNote(fmt::format("warning: '{}' keeps its {} grant for '{}'", Escaped(each.client),
                            NameOf(each.access), Escaped(each.keyspace)));
    }
  }
  if (!existed && !wanted.access) PrintNote("warning: there was no such grant");
  return kExitOk;
}

Result<int> Set(client::RemoteCluster& cluster, const GrantArguments& args) {
  return ChangeGrant(cluster, {args.client, args.keyspace, AccessOf(args.access)});
}

Result<int> Remove(client::RemoteCluster& cluster, const GrantArguments& args) {
  return ChangeGrant(cluster, {args.client, args.keyspace, std::nullopt});
}

Result<int> List(client::RemoteCluster& cluster, const GrantArguments& args) {
  client::RemoteAdmin admin(cluster);
  ASSIGN_OR_RETURN(const auto grants, admin.ListGrants(args.client, cluster.DefaultDeadline()));
  if (args.store.json()) {
    nlohmann::json all = nlohmann::json::array();
    for (const client::Grant& grant : grants) {
      all.push_back({{"client", grant.client},
                     {"keyspace", grant.keyspace},
                     {"access", NameOf(grant.access)}});
    }
    RETURN_IF_ERROR(PrintJson(all));
    return kExitOk;
  }
  Print(fmt::format("{:<32} {:<32} {}\n", "CLIENT", "KEYSPACE", "ACCESS"));
  for (const client::Grant& grant : grants) {
    Print(fmt::format("{:<32} {:<32} {}\n", Shown(grant.client), Shown(grant.keyspace),
                      NameOf(grant.access)));
  }
  return kExitOk;
}

using Body = Result<int> (*)(client::RemoteCluster& cluster, const GrantArguments& args);

struct Declared {
  CLI::App* app;
  std::shared_ptr<GrantArguments> args;
  Command Runs(Body body) const {
    return {app, [args = args, body] {
              return RunOnCluster(args->store, [&](client::RemoteCluster& cluster) {
                return body(cluster, *args);
              });
            }};
  }
};

Declared Declare(CLI::App& group, const char* name, const char* what) {
  Declared declared{AddCommand(group, name, what), std::make_shared<GrantArguments>()};
  DeclareClusterOptions(*declared.app, declared.args->store);
  return declared;
}

}  // namespace

std::vector<Command> AddGrantCommands(CLI::App& root) {
  CLI::App& group = *AddCommand(root, "grant", "Manage client access to keyspaces");
  group.require_subcommand(1);
  group.footer("Administrators need no grant. write includes read, and admin includes write.");
  const Declared set = Declare(group, "set", "Set a client's access level for a keyspace");
  const Declared remove = Declare(group, "remove", "Remove a client's grant");
  const Declared list = Declare(group, "list", "List grants");
  for (const Declared& each : {set, remove}) {
    AddOption(*each.app, "CLIENT", each.args->client, "Name in the client's certificate")
        ->required();
    AddOption(*each.app, "KEYSPACE", each.args->keyspace, "Keyspace name, or '*' for all keyspaces")
        ->required();
  }
  AddOption(*set.app, "ACCESS", set.args->access, "read, write or admin")
      ->check(OneOf({"read", "write", "admin"}))
      ->required();
  AddOption(*list.app, "CLIENT", list.args->client, "List only this client's grants");
  return {set.Runs(Set), remove.Runs(Remove), list.Runs(List)};
}

}  // namespace metaring::ctl
