// SPDX-License-Identifier: Apache-2.0
//
// Runs a simulated cluster under one of the loads of load.h, once for each of COUNT seeds from
// FIRST on. With "churn-" before the load, nodes also join, leave, die and return (churn.h).
// "incident-" adds changes of the replication factor and forced recoveries to that. With
// SECONDS it starts no further seed after that time, and names each seed first, in case it crashes.
// With SIMULATE_DEBUG in the environment it logs at debug level.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <optional>
#include <string>
#include <string_view>

#include "kvnode/base/logging.h"
#include "tests/sim/simulation.h"

namespace {

// Of the tree that it runs in, as a build directory is in it.
std::string Commit() {
  std::array<char, 64> line{};
  std::FILE* const git = ::popen("git describe --always --dirty 2>/dev/null", "r");
  if (git == nullptr) return "unknown";
  const bool found = std::fgets(line.data(), line.size(), git) != nullptr;
  ::pclose(git);
  return found ? std::string(line.data(), std::strcspn(line.data(), "\n")) : "unknown";
}

bool Parse(const char* text, uint64_t& number) {
  const char* const end = text + std::strlen(text);
  const auto parsed = std::from_chars(text, end, number);
  return parsed.ec == std::errc() && parsed.ptr == end;
}

std::optional<metaring::sim::LoadKind> LoadOf(std::string_view name) {
  if (name == "keys") return metaring::sim::LoadKind::kKeys;
  if (name == "snapshots") return metaring::sim::LoadKind::kSnapshots;
  if (name == "watches") return metaring::sim::LoadKind::kWatches;
  if (name == "transactions") return metaring::sim::LoadKind::kTransactions;
  if (name == "history") return metaring::sim::LoadKind::kHistory;
  if (name == "files") return metaring::sim::LoadKind::kFiles;
  if (name == "leases") return metaring::sim::LoadKind::kLeases;
  if (name == "writeback") return metaring::sim::LoadKind::kWriteback;
  if (name == "mounts") return metaring::sim::LoadKind::kMounts;
  return std::nullopt;
}

std::optional<metaring::sim::Nodes> NodesOf(std::string_view prefix) {
  if (prefix.empty()) return metaring::sim::Nodes::kFixed;
  if (prefix == "churn-") return metaring::sim::Nodes::kChanging;
  if (prefix == "incident-") return metaring::sim::Nodes::kIncidents;
  return std::nullopt;
}

void Add(const metaring::sim::Report& report, metaring::sim::Report& sum) {
  sum.steps += report.steps;
  sum.operations += report.operations;
  sum.entries += report.entries;
  sum.terms += report.terms;
  sum.snapshots += report.snapshots;
  sum.rotted += report.rotted;
  sum.nodes_removed += report.nodes_removed;
  sum.nodes_marked_out += report.nodes_marked_out;
  sum.nodes_taken_back += report.nodes_taken_back;
  sum.old_copies += report.old_copies;
  sum.splits += report.splits;
  sum.recoveries += report.recoveries;
  sum.trace ^= report.trace;
  sum.longest_call_ns = std::max(sum.longest_call_ns, report.longest_call_ns);
}

}  // namespace

int main(int argc, char** argv) {
  const std::string_view name = argc > 1 ? argv[1] : "";
  const size_t load_at = name.find('-') + 1;
  const auto nodes = NodesOf(name.substr(0, load_at));
  const auto load = LoadOf(name.substr(load_at));
  uint64_t first = 1;
  uint64_t count = 1;
  uint64_t seconds = 0;
  if (!nodes || !load || name == "incident-keys" || argc > 5 ||
      (argc > 2 && !Parse(argv[2], first)) || (argc > 3 && !Parse(argv[3], count)) ||
      (argc > 4 && !Parse(argv[4], seconds))) {
    fmt::print(stderr,
               "usage: simulate [churn-|incident-]LOAD [FIRST [COUNT [SECONDS]]]\n"
               "LOAD: keys, transactions, history, watches, snapshots, files, leases, writeback or "
               "mounts\n"
               "There is no incident-keys.\n");
    return 2;
  }
  // The nodes' log is useful only for a single seed.
  if (count > 1 && !metaring::InitLogging("/dev/null", metaring::LogLevel::kError)) return 2;
  if (std::getenv("SIMULATE_DEBUG") != nullptr) metaring::SetLogLevel(metaring::LogLevel::kDebug);
  fmt::print("commit {}, seeds {} to {}\n", Commit(), first, first + count - 1);
  std::fflush(stdout);
  uint64_t failures = 0;
  metaring::sim::Report sum;
  const auto begun = std::chrono::steady_clock::now();
  uint64_t seed = first;
  for (; seed < first + count; ++seed) {
    if (seconds > 0) {
      const std::chrono::duration<double> spent = std::chrono::steady_clock::now() - begun;
      if (spent.count() >= static_cast<double>(seconds)) break;
      fmt::print("running {} {} {}\n", argv[0], argv[1], seed);
      std::fflush(stdout);
    }
    const metaring::sim::Report report = metaring::sim::Simulate(seed, *load, *nodes);
    Add(report, sum);
    if (report.failure.empty()) continue;
    ++failures;
    fmt::print("seed {}: {}\n  alone: {} {} {}\n", seed, report.failure, argv[0], argv[1], seed);
    std::fflush(stdout);
  }
  fmt::print("{} steps, {} entries, {} terms, {} snapshots, {} rotten logs, {} operations judged, ",
             sum.steps, sum.entries, sum.terms, sum.snapshots, sum.rotted, sum.operations);
  fmt::print("longest call {} ms, trace {:016x}\n", sum.longest_call_ns / 1'000'000, sum.trace);
  fmt::print("{} nodes removed, {} marked out, {} taken back, ", sum.nodes_removed,
             sum.nodes_marked_out, sum.nodes_taken_back);
  fmt::print("{} old copies, {} splits, {} recoveries\n", sum.old_copies, sum.splits,
             sum.recoveries);
  fmt::print("{} of {} seeds failed\n", failures, seed - first);
  return failures == 0 ? 0 : 1;
}
