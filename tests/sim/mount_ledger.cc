// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/mount_ledger.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>

#include "fusefs/locks/locked_file.h"

namespace metaring::sim {
namespace {

using FileKind = LedgerFile::Kind;

std::string Describe(const Written& write) {
  const auto time = [](int64_t ns) {
    return ns == kNeverNs ? std::string("never") : fmt::format("at {} us", ns / 1000);
  };
  return fmt::format("write {} of {} (began {}, acknowledged {}, durable {})", write.id,
                     write.mount->name, time(write.began_ns), time(write.acknowledged_ns),
                     time(write.durable_ns));
}

}  // namespace

Bytes Written::Content() const {
  Bytes content;
  for (int64_t i = 0; i < copies; ++i) content += fmt::format("{:0{}}\n", id, kRecordBytes - 1);
  return content;
}

MountLedger::MountLedger(Invariants& invariants, const VirtualTime& time)
    : invariants_(invariants), time_(time) {
  writes_.push_back({.mount = &founder_, .acknowledged_ns = 0, .durable_ns = 0});
}

void MountLedger::Fail(const LedgerFile& file, const std::string& what) {
  invariants_.Fail(fmt::format("{}/{} at {} us: {}", file.path.directory, file.path.name,
                               time_.now_ns() / 1000, what));
}

// --- what programs are told ----------------------------------------------------------------------

Written& MountLedger::Begin(LedgerFile& file, const MountFacts& mount) {
  writes_.push_back({.id = writes_.size(), .mount = &mount, .began_ns = time_.now_ns()});
  return *file.writes.emplace_back(&writes_.back());
}

void MountLedger::NoteOutcome(Written& write, const Status& outcome) const {
  if (outcome && !write.mount->is_killed) write.acknowledged_ns = time_.now_ns();
}

void MountLedger::NoteDurable(std::span<Written* const> writes) const {
  for (Written* const write : writes) {
    if (write->acknowledged_ns == kNeverNs || write->mount->is_killed) continue;
    write->durable_ns = std::min(write->durable_ns, time_.now_ns());
  }
}

// In a shared file, another thread may have consumed the error.
void MountLedger::NoteFsync(LedgerFile& file, const MountFacts& mount,
                            const Status& outcome) const {
  if (!mount.is_writeback || file.is_shared || file.kind == FileKind::kDocument) return;
  for (Written* const write : file.writes) {
    if (write->mount != &mount || write->may_be_reported) continue;
    if (outcome) NoteDurable({&write, 1});
    write->may_be_reported = !outcome;
  }
}

void MountLedger::NoteRescue(MountFacts& mount, std::span<const fusefs::vfs::RescuedFile> files,
                             const std::string& reason) {
  if (mount.is_killed) return;
  if (IsCalmAt(time_.now_ns())) {
    invariants_.Fail(fmt::format("{} loses {} in a healthy cluster: {}", mount.name,
                                 files.front().path, reason));
  }
  for (const fusefs::vfs::RescuedFile& file : files) {
    mount.rescued.insert(file.inode.ino);
    Bytes content = file.appended;
    for (const auto& range : file.ranges) content += range.data;
    std::vector<Written*> records = Parse(content);
    // A lost rename is saved without content if that is stored under the old name.
    for (Written& write : writes_) {
      if (write.ino == file.inode.ino) records.push_back(&write);
    }
    for (Written* const write : records) {
      if (write == nullptr || write->mount != &mount || write->rescued_because) continue;
      write->rescued_because = reason;
      write->was_lost_as_temporary = file.path.find(kTemporaryName) != std::string::npos;
    }
  }
}

// --- what files hold -----------------------------------------------------------------------------

std::vector<Written*> MountLedger::Parse(ByteView content) {
  std::vector<Written*> records;
  for (size_t at = 0; at < content.size(); at += kRecordBytes) {
    const ByteView text = content.substr(at, kRecordBytes - 1);
    uint64_t id = 0;
    const auto parsed = std::from_chars(text.data(), text.data() + text.size(), id);
    const bool is_record = parsed.ptr - text.data() == kRecordBytes - 1 && id < writes_.size();
    records.push_back(is_record ? &writes_[id] : nullptr);
  }
  return records;
}

std::string MountLedger::FlawOf(const LedgerFile& file, std::span<Written* const> records) {
  if (records.empty()) return "it is empty";
  if (const auto bad = std::ranges::find(records, nullptr); bad != records.end()) {
    return fmt::format("record {} of {} is damaged", bad - records.begin(), records.size());
  }
  if (file.kind == FileKind::kLog) {
    std::set<uint64_t> ids;
    for (const Written* const record : records) {
      if (record->id != 0 && !ids.insert(record->id).second)
        return Describe(*record) + " is there twice";
    }
    return {};
  }
  if (file.kind == FileKind::kTable) {
    return std::ssize(records) == file.records ? "" : "its size has changed";
  }
  const Written& first = *records.front();
  // A rewrite of the counter is several changes, and a full volume takes a cut without its write.
  const bool is_rewritten = std::ranges::count(file.writes, &first, &Written::based_on) > 0;
  const bool is_whole = file.kind == FileKind::kDocument ||
                        (first.is_exact && first.durable_ns != kNeverNs && !is_rewritten);
  if (!is_whole || (std::ssize(records) == first.copies &&
                    std::ranges::count(records, &first) == first.copies)) {
    return {};
  }
  return fmt::format("it has {} records, not the {} of {}", records.size(), first.copies,
                     Describe(first));
}

std::vector<const Written*> MountLedger::MissingIn(const LedgerFile& file,
                                                   std::span<Written* const> records) {
  std::set<const Written*> included;
  if (file.kind == FileKind::kLog) included.insert(records.begin(), records.end());
  if (file.kind == FileKind::kCounter) {
    for (const Written* each = records.front(); each != nullptr; each = each->based_on) {
      included.insert(each);
    }
  }
  const bool replaces = file.kind == FileKind::kTable || file.kind == FileKind::kDocument;
  std::vector<const Written*> missing;
  for (const Written* const write : file.writes) {
    if (write->acknowledged_ns == kNeverNs) continue;
    if (replaces ? records[static_cast<size_t>(write->cell)]->acknowledged_ns < write->began_ns
                 : !included.contains(write)) {
      missing.push_back(write);
    }
  }
  return missing;
}

const Written* MountLedger::CheckRead(const LedgerFile& file, const MountFacts& reader,
                                      int64_t began_ns, ByteView content) {
  ++reads_;
  const std::vector<Written*> records = Parse(content);
  const bool is_calm = IsCalmAt(began_ns);
  const std::string flaw = FlawOf(file, records);
  // The kernel's size and pages can include changes that are lost, or are stored elsewhere.
  const bool has_written = std::ranges::any_of(
      file.writes, [&](const Written* write) { return write->mount == &reader; });
  if (reader.is_killed || (!flaw.empty() && !is_calm && has_written)) return nullptr;
  if (!flaw.empty()) {
    Fail(file, fmt::format("{} reads it, and {}", reader.name, flaw));
    return nullptr;
  }
  for (Written* const record : records) record->was_seen_calm |= is_calm;
  if (began_ns < reader.misled_until_ns) return records.front();
  for (const Written* const write : MissingIn(file, records)) {
    const int64_t visible_ns =
        IsCalmAt(write->began_ns) ? write->acknowledged_ns : write->durable_ns;
    if (visible_ns >= began_ns) continue;
    // A mount shows its own changes until it finds that they conflict.
    const Written& seen = *records[static_cast<size_t>(write->cell)];
    if (!is_calm && file.kind != FileKind::kLog && seen.mount == &reader &&
        write->mount != &reader && seen.durable_ns == kNeverNs) {
      continue;
    }
    Fail(file,
         fmt::format("a read of {} that began at {} us{} misses {}", reader.name, began_ns / 1000,
                     is_calm ? " in a healthy cluster" : "", Describe(*write)));
  }
  return records.front();
}

std::string MountLedger::WhyNotLost(const LedgerFile& file, const Written& write) {
  if (write.durable_ns != kNeverNs) return "it was reported as stored";
  const MountFacts& mount = *write.mount;
  if (mount.is_killed) return {};
  // A later write of the same mount may have replaced it in memory.
  const auto rescued = std::ranges::find_if(file.writes, [&](const Written* other) {
    const bool replaces = file.kind != FileKind::kLog && other->cell == write.cell &&
                          other->acknowledged_ns >= write.began_ns;
    return other->mount == &mount && other->rescued_because && (other == &write || replaces);
  });
  if (rescued == file.writes.end()) return "it is not rescued";
  const std::string& reason = *(*rescued)->rescued_because;
  // Only write-back mode takes two appends for a conflict.
  const bool may_conflict = file.is_shared && (file.kind != FileKind::kLog || mount.is_writeback);
  const bool has_lost_lock = mount.has_locked && reason == fusefs::LostLockError().message;
  if (may_conflict || has_lost_lock || mount.was_evicted) return {};
  return "there was no conflict, lost lock or eviction: " + reason;
}

void MountLedger::CheckStored(const LedgerFile& file, ByteView content) {
  const std::vector<Written*> records = Parse(content);
  if (const std::string flaw = FlawOf(file, records); !flaw.empty()) {
    return Fail(file, "at the end " + flaw);
  }
  for (const Written* const write : MissingIn(file, records)) {
    const std::string why = WhyNotLost(file, *write);
    if (!why.empty()) Fail(file, fmt::format("{} is lost, but {}", Describe(*write), why));
  }
  for (const Written* const write : file.writes) {
    const bool is_stored = std::ranges::count(records, write) > 0;
    if (is_stored && write->was_refused) Fail(file, Describe(*write) + " is stored after ENOSPC");
    if (!is_stored && write->was_seen_calm && file.kind == FileKind::kLog) {
      Fail(file, Describe(*write) + " was read in a healthy cluster, but is not stored");
    }
  }
}

}  // namespace metaring::sim
