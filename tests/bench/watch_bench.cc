// SPDX-License-Identifier: Apache-2.0
//
// watch_bench CONFIG KEYSPACE WATCHERS WRITERS PAUSE_US SECONDS: the time from the start of a put
// to its event at each watcher, through libmetaring. Every watcher has a client of its own and gets
// every put. Each writer pauses after each put. watch_load.go does the same to etcd.
#include <fmt/format.h>
#include <metaring/client.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <iterator>
#include <string>
#include <thread>
#include <utility>
#include <vector>

namespace {

using metaring::Keyspace;
using Clock = std::chrono::steady_clock;

constexpr size_t kValueBytes = 256;
constexpr int64_t kKeys = 10'000;

template <typename T>
T Must(metaring::Result<T> result) {
  if (result) return *std::move(result);
  fmt::print(stderr, "watch_bench: {}\n", result.error().message);
  std::_Exit(1);
}

int64_t NowMicros() {
  const auto now = Clock::now().time_since_epoch();
  return std::chrono::duration_cast<std::chrono::microseconds>(now).count();
}

Keyspace Connect(const char* config, const char* name) {
  metaring::ClientOptions options;
  options.config_file = config;
  return Must(Must(metaring::Client::Open(options)).OpenKeyspace(name));
}

struct Run {
  std::atomic<int64_t> puts{0};
  std::atomic<bool> written{false};
};

void Write(Keyspace keyspace, Run& run, int64_t pause_us, Clock::time_point end) {
  while (Clock::now() < end) {
    const std::string key = fmt::format("/{:039}", run.puts++ % kKeys);
    Must(keyspace.Put(key, fmt::format("{:<{}}", NowMicros(), kValueBytes)));
    std::this_thread::sleep_for(std::chrono::microseconds(pause_us));
  }
}

void Follow(metaring::Watcher& watcher, const Run& run, std::vector<int64_t>& delays) {
  while (!run.written || static_cast<int64_t>(delays.size()) < run.puts) {
    const auto event = Must(watcher.Next(std::chrono::milliseconds(50)));
    if (event && event->value) delays.push_back(NowMicros() - std::stoll(*event->value));
  }
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 7) {
    fmt::print(stderr, "usage: watch_bench CONFIG KEYSPACE WATCHERS WRITERS PAUSE_US SECONDS\n");
    return 2;
  }
  const auto number = [argv](int at) { return std::strtoll(argv[at], nullptr, 10); };
  const Keyspace keyspace = Connect(argv[1], argv[2]);
  std::vector<metaring::Watcher> watchers;
  while (std::ssize(watchers) < number(3)) {
    watchers.push_back(Must(Connect(argv[1], argv[2]).Watch()));
  }

  Run run;
  std::vector<std::vector<int64_t>> delays(watchers.size());
  std::vector<std::jthread> readers;
  readers.reserve(watchers.size());
  for (size_t i = 0; i < watchers.size(); ++i) {
    readers.emplace_back([&, i] { Follow(watchers[i], run, delays[i]); });
  }
  const Clock::time_point began = Clock::now();
  std::vector<std::jthread> writers;
  while (std::ssize(writers) < number(4)) {
    writers.emplace_back(
        [&] { Write(keyspace, run, number(5), began + std::chrono::seconds(number(6))); });
  }
  writers.clear();
  run.written = true;
  readers.clear();
  const double seconds = std::chrono::duration<double>(Clock::now() - began).count();

  std::vector<int64_t> all;
  for (const auto& each : delays) all.insert(all.end(), each.begin(), each.end());
  std::ranges::sort(all);
  const auto percentile = [&](size_t percent) {
    return all.empty() ? 0 : all[all.size() * percent / 100];
  };
  fmt::print(R"({{"puts": {:.0f}, "events": {:.0f}, "p50": {}, "p99": {}}})"
             "\n",
             static_cast<double>(run.puts) / seconds, static_cast<double>(all.size()) / seconds,
             percentile(50), percentile(99));
  return 0;
}
