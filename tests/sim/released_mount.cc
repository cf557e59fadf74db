// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/released_mount.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <utility>

#include "kvnode/base/logging.h"
#include "tests/unit/fusefs/ops/walk_to_parent.h"

namespace metaring::sim {
namespace {

// Just within what fusefs::Writer::WaitFor allows.
constexpr int64_t kGuestClockErrorPpm = 100'000;

std::string PathInVolume(const LedgerFile& file) {
  return fmt::format("/{}/{}", file.path.directory, file.path.name);
}

}  // namespace

// The writer has the default options, as the production mounts beside it have.
ReleasedMount::ReleasedMount(Parts parts, NodeId address, uint64_t seed)
    : parts_(std::move(parts)),
      random_(seed),
      clock_(parts_.world.keyspace.parts().cluster.time,
             Lag{-kGuestClockErrorPpm, kGuestClockErrorPpm}.Draw(random_), 0),
      kv_(parts_.world.keyspace, parts_.world.invariants, address, random_.Next()),
      delegation_(clock_),
      writer_(kv_, parts_.world.volume, clock_, fusefs::WritersRecord::Id(address.value()),
              &delegation_, {}),
      recent_(writer_, clock_, &delegation_),
      inos_(recent_),
      ctx_{recent_,  parts_.world.volume, inos_,   usage_, clock_,
           &recent_, /*shared=*/true,     &epochs_},
      session_(ctx_, *this, {"host", facts_.name, 3 * parts_.world.term}) {}

void ReleasedMount::Rest(std::chrono::nanoseconds time_max) {
  fiber::SleepFor(std::chrono::nanoseconds(Lag{1, time_max.count()}.Draw(random_)));
}

// --- the daemon ----------------------------------------------------------------------------------

void ReleasedMount::Run() {
  const std::chrono::nanoseconds term = parts_.world.term;
  while (!has_given_up_ && !session_.Begin()) Rest(term / 10);
  keepers_ = 2;
  parts_.world.fibers.Spawn([this] { KeepDelegation(); });
  parts_.world.fibers.Spawn([this] { KeepSession(); });
  while (!is_stopped_) {
    RunJob();
    Rest(has_delegation() ? term / 64 : term / 4);
  }
  while (keepers_ > 0) Rest(term / 10);
  while (!has_given_up_ && (!session_.End() || !usage_.Settle(recent_))) Rest(term / 10);
  (void)writer_.Leave();
}

// When this thread is late, only the end of the term keeps the cache from being used.
void ReleasedMount::KeepDelegation() {
  while (!is_stopped_) {
    (void)writer_.Look();
    fiber::SleepFor(writer_.look_every(/*is_used=*/true));
    if (random_.OneIn(2)) Rest(fusefs::WriterOptions().term);
  }
  --keepers_;
}

void ReleasedMount::KeepSession() {
  while (!is_stopped_) {
    (void)session_.Renew();
    (void)usage_.Settle(recent_);
    fiber::SleepFor(session_.options().period());
  }
  --keepers_;
}

// --- the program ---------------------------------------------------------------------------------

void ReleasedMount::RunJob() {
  const bool is_calm = parts_.ledger.IsCalmAt(Now());
  const bool changes = random_.OneIn(has_delegation() ? 32 : 2);
  const std::vector<LedgerFile*>& files =
      changes || random_.OneIn(2) ? parts_.writable : parts_.readable;
  LedgerFile& file = *files[random_.Below(files.size())];
  const Status done = changes ? Change(file) : Read(file);
  const std::string call =
      fmt::format("{} us: {} {} {}: {}", Now() / 1000, facts_.name, changes ? "changes" : "reads",
                  PathInVolume(file), done ? "ok" : done.error().message);
  LogDebug("sim", "{}", call);
  if (!done && is_calm && !has_given_up_) {
    parts_.world.invariants.Fail("a call fails in a healthy cluster at " + call);
  }
}

Status ReleasedMount::WithFile(const LedgerFile& file,
                               const std::function<Status(const fusefs::Node&)>& use) {
  constexpr int kLookupsMax = 8;
  for (int lookups = 1;; ++lookups) {
    ASSIGN_OR_RETURN(const fusefs::Node node,
                     fusefs::Walk(ctx_, PathInVolume(file), fusefs::Follow::kAll));
    Status used = use(node);
    if (used || used.error().code != ErrorCode::kStale || lookups == kLookupsMax) return used;
  }
}

Status ReleasedMount::Read(const LedgerFile& file) {
  const int64_t began_ns = Now();
  return WithFile(file, [&](const fusefs::Node& node) -> Status {
    Pages& pages = pages_[PathInVolume(file)];
    if (pages.ino != node.inode.ino || pages.version != node.version) {
      ASSIGN_OR_RETURN(const auto blocks, fusefs::ReadBlocks(ctx_, node, 0, UINT64_MAX));
      pages = {node.inode.ino, node.version};
      for (const fusefs::Block& block : blocks) {
        pages.content.resize(block.index * ctx_.volume.options.block_bytes);
        pages.content += block.data;
      }
      pages.content.resize(static_cast<size_t>(node.inode.size));
    }
    parts_.ledger.CheckRead(file, facts_, began_ns, pages.content);
    return {};
  });
}

// A change that succeeds includes its close, so it is durable.
Status ReleasedMount::Change(LedgerFile& file) {
  Written* const write = &parts_.ledger.Begin(file, facts_);
  if (file.kind == LedgerFile::Kind::kTable) {
    const auto cell = static_cast<int64_t>(random_.Below(2));
    write->cell = random_.OneIn(2) ? cell : file.records - 1 - cell;
  }
  const auto change = [&](const fusefs::Node& node) -> Status {
    if (file.kind == LedgerFile::Kind::kTable) return WriteTo(node, *write);
    fusefs::WriteBackRequest request;
    request.ref = node.ref();
    fusefs::PendingAppend append{write->Content()};
    RETURN_IF_ERROR(fusefs::Append(ctx_, request, append));
    return {};
  };
  Status changed =
      file.kind == LedgerFile::Kind::kDocument ? Replace(file, *write) : WithFile(file, change);
  parts_.ledger.NoteOutcome(*write, changed);
  parts_.ledger.NoteDurable({&write, 1});
  return changed;
}

Status ReleasedMount::WriteTo(const fusefs::Node& node, const Written& write) {
  const int64_t offset = write.cell * kRecordBytes;
  fusefs::WriteBackRequest request;
  request.ref = node.ref();
  request.size = offset + write.copies * kRecordBytes;
  request.ranges = fusefs::RangesOf(offset, write.Content(), ctx_.volume.options.block_bytes);
  RETURN_IF_ERROR(fusefs::WriteBack(ctx_, request));
  return {};
}

// After an error, the temporary file stays.
Status ReleasedMount::Replace(const LedgerFile& file, Written& write) {
  write.copies = 1 + static_cast<int64_t>(random_.Below(10));
  ASSIGN_OR_RETURN(const fusefs::ParentAndName target,
                   fusefs::WalkToParent(ctx_, PathInVolume(file)));
  fusefs::MakeRequest make;
  make.parent = target.parent;
  make.name = fmt::format("{}{}", kTemporaryName, write.id);
  make.mode = S_IFREG | 0644;
  ASSIGN_OR_RETURN(const fusefs::Node temporary, fusefs::Make(ctx_, make));
  RETURN_IF_ERROR(WriteTo(temporary, write));
  fusefs::RenameRequest rename;
  rename.old_parent = rename.new_parent = target.parent;
  rename.old_name = make.name;
  rename.new_name = target.name;
  write.began_ns = Now();
  RETURN_IF_ERROR(fusefs::Rename(ctx_, rename));
  return {};
}

}  // namespace metaring::sim
