// SPDX-License-Identifier: Apache-2.0
//
// Each look asks every node for its counters, all at once, on a thread of its own: keys work while
// a node does not answer.
#include "kvnode/ctl/observe/top.h"

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <future>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <utility>

#include "kvnode/base/logging.h"
#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/ctl/cluster/ask_nodes.h"
#include "kvnode/ctl/cluster/cluster_setup.h"
#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/observe/rates.h"
#include "kvnode/ctl/observe/terminal.h"
#include "kvnode/ctl/observe/top_screen.h"
#include "kvnode/ctl/store_access.h"

namespace metaring::ctl {
namespace {

using TimePoint = std::chrono::steady_clock::time_point;

// A node that has not answered by then is shown as one that does not.
constexpr std::chrono::milliseconds kReadingMax{1'000};
constexpr std::chrono::milliseconds kLookWhetherRead{20};
constexpr size_t kHeadLine = 3;  // of TopLines

struct TopArguments {
  StoreOptions store;
  uint32_t seconds = 2;
  uint32_t count = 0;  // 0: without end
  bool batch = false;
};

// Errors are those of the map; with no counters at all, the first node's.
Result<Reading> ReadCounters(client::RemoteCluster& cluster) {
  ASSIGN_OR_RETURN(const client::ClusterMap map,
                   client::RemoteAdmin(cluster).GetClusterMap(cluster.DefaultDeadline()));
  const auto nodes = NodesOf(map);
  std::vector<std::map<std::string, int64_t>> counters(nodes.size());
  client::RemoteOptions options = cluster.options();
  options.deadline = kReadingMax;
  const auto outcomes =
      AskNodes(options, map, nodes, [&](size_t index, client::RemoteCluster& node) -> Status {
        ASSIGN_OR_RETURN(counters[index], client::RemoteAdmin(node).Stats(node.DefaultDeadline()));
        return {};
      });
  Reading reading;
  reading.at = std::chrono::steady_clock::now();
  for (size_t i = 0; i < nodes.size(); ++i) {
    if (outcomes[i]) {
      reading.nodes[nodes[i].name] = std::move(counters[i]);
    } else {
      ++reading.silent;
    }
  }
  if (reading.nodes.empty() && !outcomes.empty()) return Fail(outcomes[0].error());
  return reading;
}

// What is on the screen, or goes out in lines.
class Top {
 public:
  Top(const TopArguments& args, client::RemoteCluster& cluster, const Signals& signals)
      : args_(args), cluster_(cluster), signals_(signals) {}

  Result<int> Run() {
    if (!args_.batch) {
      ASSIGN_OR_RETURN(Terminal terminal, Terminal::Open());
      terminal_.emplace(std::move(terminal));
    }
    ASSIGN_OR_RETURN(before_, ReadCounters(cluster_));
    Draw();
    for (uint32_t shown = 0; args_.count == 0 || shown < args_.count; ++shown) {
      if (const auto end = WaitUntil(before_.at + std::chrono::seconds(args_.seconds))) return *end;
      if (const auto end = Read()) return *end;
      RETURN_IF_ERROR(Show());
    }
    return kExitOk;
  }

 private:
  // Handles what happens until then. An exit status: that is the end.
  std::optional<int> WaitUntil(TimePoint time) {
    while (std::chrono::steady_clock::now() < time) {
      const Event event = signals_.Await(time, terminal_.has_value());
      if (event.signal != 0) return kExitSignalled + event.signal;
      if (event.key == 'q') return kExitOk;
      if (event.resized || view_.Press(event.key)) Draw();
    }
    return std::nullopt;
  }

  // A cluster that does not answer now is shown as it was; it may come back.
  std::optional<int> Read() {
    auto reading = std::async(std::launch::async, [this] { return ReadCounters(cluster_); });
    while (reading.wait_for(std::chrono::seconds(0)) != std::future_status::ready) {
      if (const auto end = WaitUntil(std::chrono::steady_clock::now() + kLookWhetherRead)) {
        cluster_.EndBy(std::chrono::steady_clock::now());
        return end;
      }
    }
    if (Result<Reading> now = reading.get()) {
      rates_ = RatesBetween(before_, *now);
      before_ = *std::move(now);
    } else {
      before_.silent += before_.nodes.size();
      before_.nodes.clear();
      before_.at = std::chrono::steady_clock::now();
      rates_ = {};
    }
    return std::nullopt;
  }

  Status Show() {
    if (terminal_) {
      Draw();
    } else if (args_.store.json()) {
      RETURN_IF_ERROR(PrintJson(TopJson(rates_, before_.nodes.size(), before_.silent, view_.sort)));
    } else {
      Print(TopTables(rates_, view_.sort));
    }
    (void)std::fflush(stdout);
    return {};
  }

  void Draw() {
    if (!terminal_) return;
    const auto [columns, rows] = Terminal::GetSize();
    terminal_->Draw(TopLines(rates_, before_.nodes.size(), before_.silent, view_, {columns, rows}),
                    kHeadLine);
  }

  const TopArguments& args_;
  client::RemoteCluster& cluster_;
  const Signals& signals_;
  std::optional<Terminal> terminal_;
  TopView view_;
  Reading before_;
  Rates rates_;
};

Result<int> RunTop(const TopArguments& args) {
  RETURN_IF_ERROR(InitLogging("", LogLevel::kError));  // the screen is not for lines of a log
  const Signals signals;
  ASSIGN_OR_RETURN(const client::RemoteOptions options, ClusterOptionsOf(args.store));
  ASSIGN_OR_RETURN(const auto cluster, ConnectCluster(options));
  RETURN_IF_ERROR(RefuseWaiting(*cluster));
  return Top(args, *cluster, signals).Run();
}

}  // namespace

std::vector<Command> AddTopCommand(CLI::App& root) {
  CLI::App* app =
      AddCommand(root, "top", "Show live request rates by node, keyspace, client and method");
  auto args = std::make_shared<TopArguments>();
  DeclareClusterOptions(*app, args->store);
  AddOption(*app, "--interval", args->seconds, "Seconds between samples")
      ->check(InRange(1, 3600))
      ->capture_default_str();
  AddOption(*app, "-n,--count", args->count, "Exit after this many samples [0: never]");
  AddFlag(*app, "--batch", args->batch,
          "Print plain lines instead of a full screen; implied by -o json");
  app->footer(
      "Group by: n node, k keyspace, c client, m method, Tab next. Sort by: r requests, f "
      "failures,\n"
      "l latency, a name. q quits. A mount appears as a client, under the name in its "
      "certificate.\n"
      "This command needs an admin certificate.");
  return {{app, [args] {
             args->batch = args->batch || args->store.json();
             return ExitStatusOf(RunTop(*args));
           }}};
}

}  // namespace metaring::ctl
