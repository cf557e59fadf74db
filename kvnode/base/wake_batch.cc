// SPDX-License-Identifier: Apache-2.0
#include "kvnode/base/wake_batch.h"

#include <utility>
#include <vector>

#include "kvnode/base/check.h"
#include "kvnode/base/per_thread.h"

namespace metaring {
namespace {

struct Owed {
  int depth = 0;
  std::vector<std::function<void()>> releases;
  std::vector<std::function<void()>> wakes;
};

}  // namespace

WakeBatch::WakeBatch() {
  ++PerThread<Owed>().depth;
}

WakeBatch::~WakeBatch() {
  auto& owed = PerThread<Owed>();
  if (--owed.depth > 0) return;
  for (const auto& release : owed.releases) release();
  owed.releases.clear();
  if (owed.wakes.empty()) return;
  std::vector<std::function<void()>> wakes = std::exchange(owed.wakes, {});
  for (const auto& wake : wakes) wake();
  // Its memory serves the next batch.
  wakes.clear();
  if (owed.wakes.empty()) owed.wakes.swap(wakes);
}

bool WakeBatch::IsOpen() {
  return PerThread<Owed>().depth > 0;
}

void WakeBatch::AtEnd(std::function<void()> release) {
  auto& owed = PerThread<Owed>();
  CHECK(owed.depth > 0);
  owed.releases.push_back(std::move(release));
}

void WakeBatch::Wake(std::function<void()> wake) {
  auto& owed = PerThread<Owed>();
  if (owed.depth == 0) return wake();
  owed.wakes.push_back(std::move(wake));
}

}  // namespace metaring
