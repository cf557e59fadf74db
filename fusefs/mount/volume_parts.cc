// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/volume_parts.h"

#include "kvnode/base/logging.h"

namespace metaring::fusefs::mount {

VolumeParts::VolumeParts(const OpenedVolume& opened, const MountOptions& options,
                         const Clock& clock)
    : shared(opened.cluster != nullptr),
      delegation(clock),
      writer(shared && !options.read_only
                 ? std::make_unique<Writer>(*opened.kv, opened.volume, clock, NewWriterId(),
                                            options.delegation ? &delegation : nullptr)
                 : nullptr),
      writer_kv_(writer ? std::make_unique<WriterKv>(*opened.kv, *writer) : nullptr),
      recent(shared ? std::make_unique<RecentRecords>(writer ? *writer_kv_ : *opened.kv, clock,
                                                      &delegation)
                    : nullptr),
      inos(recent ? *recent : *opened.kv),
      usage(shared ? Counting::kBesideDirectories : Counting::kInVolume),
      append_ids(NewWriterId().value()),
      context{recent ? *recent : *opened.kv,
              opened.volume,
              inos,
              usage,
              clock,
              recent.get(),
              shared,
              shared ? &epochs : nullptr,
              shared ? &append_ids : nullptr} {}

VolumeParts::~VolumeParts() {
  if (!writer) return;
  if (const Status left = writer->Leave(); !left) {
    LogInfo(
        "mount",
        "cannot deregister as a writer; other mounts get no delegation until the entry expires: {}",
        left.error().message);
  }
}

}  // namespace metaring::fusefs::mount
