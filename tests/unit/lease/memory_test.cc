// SPDX-License-Identifier: Apache-2.0
//
// The memory that leases take, as counted for the limits and as the allocator sees it. One node
// leads all slots, which is the worst case.
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <malloc.h>

#include <algorithm>

#include "kvnode/base/random.h"
#include "tests/unit/lease/direct_cluster.h"

namespace metaring::lease {
namespace {

constexpr uint64_t kFilesPerDirectory = 100;
constexpr double kMebibyte = 1 << 20;

struct Workload {
  uint64_t files = 0;
  uint64_t slots = 0;
  uint64_t mounts = 0;
  uint64_t directories_per_mount = 0;  // at random; 0: all of them, with one lease per file
  int64_t node_bytes_max = Usage().bytes_max;
  size_t mount_bytes_max = kHolderBytesMax;
};

// Zero with an allocator that does not report, such as a sanitizer's.
double HeapBytes() {
  return static_cast<double>(::mallinfo2().uordblks);
}

// Returns the most that the mount held at any time.
size_t WalkTree(DirectCluster& cluster, const Workload& workload, Random& random) {
  DirectCluster::Client& mount = cluster.AddClient(true, {.bytes_max = workload.mount_bytes_max});
  const bool per_file = workload.directories_per_mount == 0;
  size_t peak = 0;
  for (uint64_t i = 0; i < (per_file ? workload.files : workload.directories_per_mount); ++i) {
    const uint64_t file = per_file ? i : random.Below(workload.files);
    const uint64_t directory = file / kFilesPerDirectory;
    const Bytes place = fmt::format("/{:06}/0/", directory);
    const Bytes key = fmt::format("{}e{:013}file-{}.txt", place, file, file);
    const SlotId slot(static_cast<uint16_t>(directory % workload.slots));
    cluster.Acquire(mount, key, {per_file ? key : place, Mode::kRead}, slot);
    peak = std::max(peak, mount.holder.bytes());
  }
  return peak;
}

void Measure(const Workload& workload) {
  const double heap_before = HeapBytes();
  DirectCluster cluster;
  cluster.usage.bytes_max = workload.node_bytes_max;
  Random random(1);
  size_t mount_peak = 0;
  for (uint64_t i = 0; i < workload.mounts; ++i) {
    mount_peak = std::max(mount_peak, WalkTree(cluster, workload, random));
  }
  const double heap_of_all = HeapBytes();
  cluster.RemoveClients();
  const double heap_of_mounts = heap_of_all - HeapBytes();
  const int64_t counted = cluster.usage.bytes;
  const int64_t leases = cluster.usage.leases;
  const int64_t sessions = cluster.usage.sessions;
  const double heap_with_tables = HeapBytes();
  cluster.DropTables();
  const double heap_of_node = heap_with_tables - HeapBytes();
  fmt::print(
      "{} files, {} mounts: {} leases and {} registrations on the node\n"
      "  node:  {:.1f} MiB counted, {:.1f} MiB on the heap\n"
      "  mount: {:.2f} MiB counted at most, {:.2f} MiB on the heap on average\n",
      workload.files, workload.mounts, leases, sessions, static_cast<double>(counted) / kMebibyte,
      heap_of_node / kMebibyte, static_cast<double>(mount_peak) / kMebibyte,
      heap_of_mounts / static_cast<double>(workload.mounts) / kMebibyte);
  EXPECT_GT(leases, 0);
  EXPECT_LE(counted, workload.node_bytes_max);
  EXPECT_LE(mount_peak, workload.mount_bytes_max);
  if (heap_of_all > heap_before) {
    EXPECT_LE(heap_of_node, 1.25 * static_cast<double>(workload.node_bytes_max));
  }
}

TEST(LeaseMemory, StaysWithinTheLimitOfANode) {
  Measure({.files = 100'000,
           .slots = 16,
           .mounts = 50,
           .directories_per_mount = 200,
           .node_bytes_max = 1 << 20});
}

TEST(LeaseMemory, StaysWithinTheLimitOfAMount) {
  Measure({.files = 10'000, .slots = 16, .mounts = 1, .mount_bytes_max = 256 << 10});
}

TEST(LeaseMemory, DISABLED_AMillionFilesAndAThousandMounts) {
  Measure({.files = 1'000'000, .slots = 1024, .mounts = 1'000, .directories_per_mount = 200});
  Measure({.files = 1'000'000, .slots = 1024, .mounts = 1'000, .directories_per_mount = 1'000});
  Measure({.files = 1'000'000, .slots = 1024, .mounts = 1});
}

}  // namespace
}  // namespace metaring::lease
