// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/writeback_parts.h"

#include <algorithm>
#include <chrono>

#include "fusefs/mount/source.h"
#include "kvnode/base/logging.h"

namespace metaring::fusefs::mount {
namespace {

writeback::BufferOptions BufferOptionsOf(const MountOptions& options, bool shared) {
  writeback::BufferOptions buffer;
  buffer.dirty_bytes_max = options.writeback_bytes.value_or(buffer.dirty_bytes_max);
  buffer.client_id = NewWriterId().value();
  if (!shared) return buffer;
  // A recall has to be answered within one lease.
  const std::chrono::duration<double> lease_quarter(options.lease_seconds / 4);
  buffer.age_max =
      std::min(buffer.age_max, std::chrono::duration_cast<std::chrono::nanoseconds>(lease_quarter));
  buffer.wait_max = OpTimeoutOf(options);
  if (options.hard.value_or(false)) buffer.wait_max = std::chrono::years(10);
  return buffer;
}

}  // namespace

std::unique_ptr<WritebackParts> WritebackParts::Open(const Below& below,
                                                     const MountOptions& options,
                                                     const Clock& clock) {
  if (!options.writeback || options.read_only) return nullptr;
  if (options.sync || options.dirsync) {
    LogWarn("mount", "option writeback has no effect, because sync or dirsync overrides it");
    return nullptr;
  }
  if (below.shared && below.leases == nullptr) {
    LogWarn("mount",
            "option writeback has no effect without leases; they need cluster version 2 and "
            "delegation=on");
    return nullptr;
  }
  return std::make_unique<WritebackParts>(below, BufferOptionsOf(options, below.shared), clock);
}

WritebackParts::WritebackParts(const Below& below, const writeback::BufferOptions& options,
                               const Clock& clock)
    : local_(below.kv),
      leased_(below.shared ? std::make_unique<writeback::LeasedStore>(*below.leases, below.kv,
                                                                      below.writer, clock)
                           : nullptr),
      buffer_(leased_ ? static_cast<writeback::Store&>(*leased_) : local_, clock, options),
      kv_(buffer_, writeback::Role::kRequest) {
  if (leased_) leased_->Attach(buffer_);
}

WritebackParts::~WritebackParts() {
  if (leased_) leased_->Detach();
}

}  // namespace metaring::fusefs::mount
