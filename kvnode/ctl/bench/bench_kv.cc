// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/bench/bench_kv.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cmath>
#include <functional>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/ctl/bench/kv_load.h"
#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/store_access.h"

namespace metaring::ctl {
namespace {

using nlohmann::ordered_json;

constexpr int kJsonSchema = 1;

// In the order in which they run. "create" is the last: behind it all keys are deleted.
constexpr std::array<std::pair<const char*, KvPhase>, 5> kKvPhases{{
    {"put", KvPhase::kPut},
    {"get", KvPhase::kGet},
    {"txn", KvPhase::kTxn},
    {"txn-across", KvPhase::kTxnAcross},
    {"create", KvPhase::kCreate},
}};

struct KvBenchArguments {
  StoreOptions store;
  std::string keyspace;
  unsigned connections = 2;
  unsigned threads = 1;
  unsigned in_flight = 64;
  KvLoadOptions load;
  std::vector<std::string> phases{"put", "get"};
  CLI::Option* mix = nullptr;  // given: a mix instead of the phases; the parser's
  bool keep = false;
};

double Rounded(double v) {
  return std::round(v * 1e3) / 1e3;
}

double Micros(uint64_t nanos) {
  return Rounded(static_cast<double>(nanos) / 1e3);
}

// One line of the results.
struct Figures {
  const char* phase;
  double seconds;
  Histogram latency;
  double OpsPerSecond() const {
    return seconds > 0 ? Rounded(static_cast<double>(latency.count()) / seconds) : 0;
  }
};

ordered_json ResultJson(const Figures& figures) {
  const Histogram& latency = figures.latency;
  return {{"phase", figures.phase},
          {"ops", latency.count()},
          {"seconds", figures.seconds},
          {"ops_per_second", figures.OpsPerSecond()},
          {"latency_us",
           {{"mean", Rounded(latency.Mean() / 1e3)},
            {"p50", Micros(latency.Quantile(0.5))},
            {"p90", Micros(latency.Quantile(0.9))},
            {"p99", Micros(latency.Quantile(0.99))},
            {"p999", Micros(latency.Quantile(0.999))},
            {"max", Micros(latency.max())}}}};
}

std::string Head() {
  return fmt::format("{:<10} {:>10} {:>9} {:>10} {:>9} {:>9} {:>9} {:>9} {:>10}\n", "phase", "ops",
                     "seconds", "ops/s", "p50 us", "p90 us", "p99 us", "p99.9 us", "max us");
}

std::string Row(const Figures& figures) {
  const Histogram& latency = figures.latency;
  return fmt::format(
      "{:<10} {:>10} {:>9.3f} {:>10.0f} {:>9.1f} {:>9.1f} {:>9.1f} {:>9.1f} {:>10.1f}\n",
      figures.phase, latency.count(), figures.seconds, figures.OpsPerSecond(),
      Micros(latency.Quantile(0.5)), Micros(latency.Quantile(0.9)), Micros(latency.Quantile(0.99)),
      Micros(latency.Quantile(0.999)), Micros(latency.max()));
}

ordered_json ReportOf(const KvBenchArguments& args) {
  ordered_json report = {{"schema", kJsonSchema},
                         {"benchmark", "kv"},
                         {"keyspace", args.keyspace},
                         {"options",
                          {{"connections", args.connections},
                           {"threads", args.threads},
                           {"in_flight", args.in_flight},
                           {"value_bytes", args.load.value_bytes},
                           {"keys", args.load.keys},
                           {"operations", args.load.operations},
                           {"seconds", args.load.seconds},
                           {"seed", args.load.seed}}},
                         {"results", ordered_json::array()}};
  if (!args.store.consistency.empty()) report["options"]["consistency"] = args.store.consistency;
  if (args.mix->count() > 0) report["options"]["read_percent"] = args.load.read_percent;
  return report;
}

// The first `keys` keys, each once.
Status DeleteKeys(client::RemoteKv& kv, KvLoadOptions load, uint64_t keys) {
  load.keys = load.operations = keys;
  RETURN_IF_ERROR(RunKvLoad(kv, KvPhase::kDelete, load));
  return {};
}

// A mix is three lines: all of it, and its gets and puts, each by itself in the time of all.
Result<std::vector<Figures>> RunPhases(client::RemoteKv& kv, const KvBenchArguments& args,
                                       const std::function<void(const Figures&)>& show) {
  std::vector<Figures> all;
  const auto add = [&](const Figures& figures) {
    show(figures);
    all.push_back(figures);
  };
  if (args.mix->count() > 0) {
    ASSIGN_OR_RETURN(const KvLoadResult mix, RunKvLoad(kv, KvPhase::kMix, args.load));
    add({"mix", mix.seconds, mix.All()});
    add({"mix-get", mix.seconds, mix.reads});
    add({"mix-put", mix.seconds, mix.writes});
    return all;
  }
  for (const auto& [name, phase] : kKvPhases) {
    if (std::find(args.phases.begin(), args.phases.end(), name) == args.phases.end()) continue;
    ASSIGN_OR_RETURN(const KvLoadResult result, RunKvLoad(kv, phase, args.load));
    add({name, result.seconds, result.All()});
    if (phase == KvPhase::kCreate && !args.keep) {
      RETURN_IF_ERROR(DeleteKeys(kv, args.load, args.load.keys + result.ops));
    }
  }
  return all;
}

Status Measure(client::RemoteKv& kv, const KvBenchArguments& args) {
  // Every key is there before gets ask for it.
  KvLoadOptions fill = args.load;
  fill.operations = args.load.keys;
  RETURN_IF_ERROR(RunKvLoad(kv, KvPhase::kPut, fill));
  ordered_json report = ReportOf(args);
  const bool json = args.store.json();
  if (!json) Print(Head());
  ASSIGN_OR_RETURN(const std::vector<Figures> all, RunPhases(kv, args, [&](const Figures& figures) {
                     if (!json) Print(Row(figures));
                   }));
  for (const Figures& figures : all) report["results"].push_back(ResultJson(figures));
  if (json) Print(report.dump(2) + "\n");
  return {};
}

Result<int> Run(const KvBenchArguments& args) {
  ASSIGN_OR_RETURN(client::RemoteOptions options, ClusterOptionsOf(args.store));
  options.nodes.channels_per_node = args.connections;
  options.nodes.calls_per_channel = args.in_flight;
  options.nodes.io_threads = args.threads;
  ASSIGN_OR_RETURN(const auto cluster, ConnectCluster(options));
  ASSIGN_OR_RETURN(const client::OpenedRemote opened,
                   client::OpenRemote(*cluster, args.keyspace, cluster->DefaultDeadline()));
  RETURN_IF_ERROR(CheckConsistency(args.store, opened.info));
  if (opened.info.options.conflict == placement::Conflict::kSiblings) {
    return Fail(ErrorCode::kUnsupported,
                "every repeated put of this benchmark would add a sibling; use a keyspace with "
                "--conflict lww");
  }
  const Status measured = Measure(*opened.kv, args);
  if (!args.keep) {
    const Status deleted = DeleteKeys(*opened.kv, args.load, args.load.keys);
    if (measured && !deleted) return Fail(deleted.error());
  }
  if (!measured) return Fail(measured.error());
  return kExitOk;
}

}  // namespace

std::vector<Command> AddBenchKvCommand(CLI::App& root) {
  CLI::App* app =
      AddCommand(*root.get_subcommand("bench"), "kv", "Benchmark puts and gets in a keyspace");
  auto args = std::make_shared<KvBenchArguments>();
  DeclareClusterOptions(*app, args->store);
  DeclareReadMode(*app, args->store);
  DeclareConsistency(*app, args->store);
  AddOption(*app, "KEYSPACE", args->keyspace, "Keyspace name")->required();
  const auto number = [&](const char* name, auto& value, const char* what, auto min, auto max) {
    return AddOption(*app, name, value, what)->check(InRange(min, max))->capture_default_str();
  };
  number("--connections", args->connections, "Connections per node", 1U, 1024U);
  number("--in-flight", args->in_flight, "Concurrent operations per connection", 1U, 1024U);
  number("--threads", args->threads, "Number of client I/O threads", 1U, 64U);
  number("--value-bytes", args->load.value_bytes, "Size of the values", 0U, 16U << 20)
      ->transform(Size());
  number("--keys", args->load.keys, "Number of distinct keys", uint64_t{1},
         uint64_t{1'000'000'000});
  CLI::Option* seconds =
      number("--seconds", args->load.seconds, "Duration of each phase", 1U, 86'400U);
  number("--operations", args->load.operations, "Number of operations in each phase", uint64_t{1},
         uint64_t{1'000'000'000'000})
      ->excludes(seconds);
  args->mix = AddOption(*app, "--mix", args->load.read_percent,
                        "Run one phase of random gets and puts, with this percentage of gets")
                  ->check(InRange(0U, 100U))
                  ->type_name("READ%");
  std::vector<std::string> phases;
  phases.reserve(kKvPhases.size());
  for (const auto& [name, phase] : kKvPhases) phases.emplace_back(name);
  AddOption(*app, "--phases", args->phases,
            "Comma-separated phases (default: put,get). txn: two puts in one slot; txn-across: two "
            "puts in two slots; create: put if absent")
      ->delimiter(',')
      ->allow_extra_args(false)
      ->check(OneOf(phases))
      ->excludes(args->mix);
  AddOption(*app, "--seed", args->load.seed, "Seed for the values and the order of the gets")
      ->capture_default_str();
  AddFlag(*app, "--keep", args->keep, "Keep the keys afterwards");
  app->footer(
      "All keys are written once before timing starts. They begin with kvctl-bench/ and are\n"
      "deleted at the end. Puts visit the keys in order, gets at random. kvctl-bench(1)\n"
      "describes -o json.");
  return {{app, [args] {
             args->load.in_flight = args->connections * args->in_flight;
             return ExitStatusOf(Run(*args));
           }}};
}

}  // namespace metaring::ctl
