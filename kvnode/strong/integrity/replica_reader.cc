// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/integrity/replica_reader.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "kvnode/strong/group/renewal.h"

namespace metaring::strong {

uint64_t ReplicaReader::FileBytes() const {
  const store::Usage usage = shared_.world.store.usage();
  return usage.bytes_used + usage.bytes_free;
}

ReplicaReport ReplicaReader::Failed(ReplicaReport report, const Error& error) {
  report.kind = error.code == ErrorCode::kCorrupt ? ReportKind::kDamaged : ReportKind::kSkipped;
  Group* const group = shared_.Find(report.group);
  if (group != nullptr && report.kind == ReportKind::kDamaged) Distrust(shared_, *group, error);
  return report;
}

void ReplicaReader::Read(Group& group, bool urgent, const Done& done) {
  ReplicaReport unread{group.id(), ReportKind::kSkipped, group.applied};
  if (group.distrusted) unread.kind = ReportKind::kDamaged;
  if (group.distrusted || jobs_.size() >= kJobsMax) return done(unread);
  auto source = SnapshotSource::Open(shared_.world.store, group.id());
  if (!source) return done(Failed(unread, source.error()));
  std::optional<std::vector<KeyspaceId>> scope;
  const auto& keyspaces_of = shared_.options.integrity.keyspaces_of;
  if (keyspaces_of) scope = keyspaces_of(group.id());
  jobs_.push_back({std::make_shared<Digest>(group.id(), *std::move(source), std::move(scope)),
                   urgent, FileBytes(), done});
  shared_.Schedule();
}

void ReplicaReader::ReadAll() {
  if (!shared_.groups.empty()) unread_ = GroupId();
  shared_.Schedule();
}

void ReplicaReader::ReadNextUnread() {
  const auto at = shared_.groups.lower_bound(*unread_);
  if (at == shared_.groups.end()) return unread_.reset();
  unread_ = GroupId(at->first.value() + 1);
  Read(at->second, false, [](const ReplicaReport&) {});
  shared_.Schedule();
}

std::optional<int64_t> ReplicaReader::Run() {
  if (at_work_) return std::nullopt;
  if (jobs_.empty() && !unread_) return std::nullopt;
  const bool may_read = shared_.Now() >= resume_at_ns_;
  if (jobs_.empty() && may_read) ReadNextUnread();
  const uint64_t file_bytes = FileBytes();
  auto next = std::find_if(jobs_.begin(), jobs_.end(), [&](const Job& job) {
    return job.urgent || file_bytes > job.file_bytes + kGrowthBytesMax;
  });
  if (next == jobs_.end() && may_read) next = jobs_.begin();
  if (next == jobs_.end()) return may_read ? std::nullopt : std::optional(resume_at_ns_);
  Job job = std::move(*next);
  jobs_.erase(next);
  Work(std::move(job));
  return std::nullopt;
}

void ReplicaReader::Work(Job job) {
  at_work_ = true;
  const auto read = std::make_shared<Result<uint64_t>>();
  const auto work = [digest = job.digest, read] { *read = digest->ReadSome(); };
  shared_.world.spool_worker.Work(work, [this, running = std::move(job), read] {
    at_work_ = false;
    shared_.Schedule();
    const ReplicaReport& report = running.digest->report();
    if (!*read) return running.done(Failed(report, read->error()));
    shared_.counters.scrubbed_bytes += **read;
    const uint64_t pause_ns =
        **read * 1'000'000'000 / shared_.options.integrity.scrub_bytes_per_second;
    resume_at_ns_ = shared_.Now() + static_cast<int64_t>(pause_ns);
    if (!running.digest->done()) return jobs_.push_front(running);
    if (Group* const group = shared_.Find(report.group)) group->unreadable = false;
    running.done(report);
  });
}

}  // namespace metaring::strong
