// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/mount_program.h"

#include <fcntl.h>
#include <fmt/format.h>

#include <utility>

#include "kvnode/base/logging.h"

namespace metaring::sim {

void MountProgram::Rest() {
  if (is_hurried_) return;
  const int64_t term_ns = std::chrono::nanoseconds(parts_.world.term).count();
  const Lag lag{1, random_.OneIn(8) ? term_ns / 2 : term_ns / 16};
  fiber::SleepFor(std::chrono::nanoseconds(lag.Draw(random_)));
}

template <typename T>
Result<T> MountProgram::Checked(const std::string& call, const LedgerFile& file, Result<T> result) {
  last_call_ =
      fmt::format("{} us: {} pid {}: {} {}/{}: {}", Now() / 1000, facts().name, parts_.pid, call,
                  file.path.directory, file.path.name, result ? "ok" : result.error().message);
  LogDebug("sim", "{}", last_call_);
  if (!result && is_calm_ && !facts().is_killed) {
    parts_.world.invariants.Fail("a call fails in a healthy cluster at " + last_call_);
  }
  return result;
}

// --- calls ---------------------------------------------------------------------------------------

Status MountProgram::WithFile(LedgerFile& file, int flags,
                              const std::function<Status(Opened&)>& work) {
  ASSIGN_OR_RETURN(SimKernel::Descriptor descriptor,
                   Checked("open", file, kernel().Open(parts_.pid, file.path, flags)));
  Opened opened{file, std::move(descriptor)};
  Status worked = work(opened);
  Status closed = Checked("close", file, kernel().Close(std::move(opened.descriptor)));
  if (closed && !facts().is_writeback) parts_.ledger.NoteDurable(opened.writes);
  return worked ? closed : worked;
}

Status MountProgram::Write(Opened& opened, Written& write) {
  const Status written =
      Checked(fmt::format("write {} to", write.id), opened.file,
              kernel().Write(opened.descriptor, write.cell * kRecordBytes, write.Content()));
  parts_.ledger.NoteOutcome(write, written);
  // A write of several pages may be stored in part.
  write.was_refused = !written && written.error().code == ErrorCode::kNoSpace && write.copies == 1;
  RETURN_IF_ERROR(written);
  opened.writes.push_back(&write);
  parts_.wrote(1);
  return {};
}

Status MountProgram::Fsync(Opened& opened) {
  Status synced = Checked("fsync", opened.file, kernel().Fsync(opened.descriptor));
  if (synced) parts_.ledger.NoteDurable(opened.writes);
  parts_.ledger.NoteFsync(opened.file, facts(), synced);
  return synced;
}

Result<const Written*> MountProgram::Read(Opened& opened, int64_t began_ns) {
  ASSIGN_OR_RETURN(const Bytes content,
                   Checked("read", opened.file, kernel().ReadAll(opened.descriptor)));
  return parts_.ledger.CheckRead(opened.file, facts(), began_ns, content);
}

// --- jobs ----------------------------------------------------------------------------------------

// A document stays the one that was opened. The counter is read only under its lock.
Status MountProgram::ReadAgainAndAgain(LedgerFile& file) {
  if (file.kind == LedgerFile::Kind::kCounter) return {};
  const int64_t opened_ns = Now();
  return WithFile(file, O_RDONLY, [&](Opened& opened) -> Status {
    for (uint64_t reads = 1 + random_.Below(4); reads > 0; --reads) {
      RETURN_IF_ERROR(Read(opened, file.kind == LedgerFile::Kind::kDocument ? opened_ns : Now()));
      Rest();
    }
    return {};
  });
}

Status MountProgram::Append(LedgerFile& file) {
  return WithFile(file, O_WRONLY | O_APPEND, [&](Opened& opened) -> Status {
    for (uint64_t writes = 1 + random_.Below(3); writes > 0; --writes) {
      RETURN_IF_ERROR(Write(opened, parts_.ledger.Begin(file, facts())));
      Rest();
      if (random_.OneIn(6)) RETURN_IF_ERROR(Fsync(opened));
    }
    return {};
  });
}

// The records that it writes lie at both ends of the file.
Status MountProgram::Overwrite(LedgerFile& file) {
  return WithFile(file, O_RDWR, [&](Opened& opened) -> Status {
    for (uint64_t writes = 1 + random_.Below(3); writes > 0; --writes) {
      Written& write = parts_.ledger.Begin(file, facts());
      const auto cell = static_cast<int64_t>(random_.Below(2));
      write.cell = random_.OneIn(2) ? cell : file.records - 1 - cell;
      RETURN_IF_ERROR(Write(opened, write));
      Rest();
      if (random_.OneIn(3)) RETURN_IF_ERROR(Read(opened, Now()));
      if (random_.OneIn(6)) RETURN_IF_ERROR(Fsync(opened));
    }
    return {};
  });
}

// Without an unlock, the RELEASE after close gives up the lock.
Status MountProgram::Increment(Opened& opened) {
  LedgerFile& file = opened.file;
  const int64_t began_ns = Now();
  const int64_t patience_ns = std::chrono::nanoseconds(parts_.world.term).count();
  const auto keep_waiting = [&] {
    return !facts().is_killed && (is_calm_ || Now() < began_ns + patience_ns);
  };
  facts().has_locked = true;
  RETURN_IF_ERROR(Checked("lock", file, kernel().Lock(opened.descriptor, keep_waiting)));
  ASSIGN_OR_RETURN(const Written* const before, Read(opened, began_ns));
  if (before == nullptr) return {};
  Written& write = parts_.ledger.Begin(file, facts());
  write.based_on = before;
  write.copies = 1 + static_cast<int64_t>(random_.Below(10));
  write.is_exact = false;
  RETURN_IF_ERROR(Write(opened, write));
  if (random_.OneIn(2)) Rest();
  RETURN_IF_ERROR(
      Checked("truncate", file, kernel().Truncate(opened.descriptor, write.copies * kRecordBytes)));
  write.is_exact = true;
  if (random_.OneIn(3)) RETURN_IF_ERROR(Fsync(opened));
  return random_.OneIn(2) ? Checked("unlock", file, kernel().Unlock(opened.descriptor)) : Status{};
}

Status MountProgram::WriteTemporary(LedgerFile& file, const SimPath& path, Written& write) {
  ASSIGN_OR_RETURN(
      SimKernel::Descriptor descriptor,
      Checked("create for", file, kernel().Open(parts_.pid, path, O_WRONLY | O_CREAT | O_EXCL)));
  write.ino = descriptor.access.ino;
  // So that the content can be lost without the name.
  const bool is_synced = random_.OneIn(2);
  Status status = is_synced ? Checked("fsync for", file, kernel().Fsync(descriptor)) : Status{};
  if (status) {
    status = Checked(fmt::format("write {} for", write.id), file,
                     kernel().Write(descriptor, 0, write.Content()));
  }
  if (status) parts_.wrote(is_synced ? 4 : 1);
  Status closed = Checked("close for", file, kernel().Close(std::move(descriptor)));
  return status ? closed : status;
}

Status MountProgram::Replace(LedgerFile& file) {
  Written& write = parts_.ledger.Begin(file, facts());
  write.copies = 1 + static_cast<int64_t>(random_.Below(10));
  const SimPath temporary{file.path.directory, fmt::format("{}{}", kTemporaryName, write.id)};
  Status status = WriteTemporary(file, temporary, write);
  if (status) {
    Rest();
    write.began_ns = Now();
    status = Checked("rename to", file, kernel().Rename(parts_.pid, temporary, file.path.name));
    parts_.ledger.NoteOutcome(write, status);
    if (status && write.was_lost_as_temporary && !facts().is_killed) {
      parts_.world.invariants.Fail("a file that has lost changes is renamed at " + last_call_);
    }
  }
  Written* const renamed = &write;
  if (status && !facts().is_writeback) parts_.ledger.NoteDurable({&renamed, 1});
  if (!status) (void)Checked("unlink for", file, kernel().Unlink(parts_.pid, temporary));
  return status;
}

void MountProgram::RunJob() {
  is_calm_ = parts_.ledger.IsCalmAt(Now());
  is_hurried_ = random_.OneIn(4);
  LedgerFile& file = *parts_.writable[random_.Below(parts_.writable.size())];
  if (random_.OneIn(3)) {
    (void)ReadAgainAndAgain(random_.OneIn(2) ? file
                                             : parts_.files[random_.Below(parts_.files.size())]);
  } else if (file.kind == LedgerFile::Kind::kLog) {
    // As `echo >>` in a loop, whose opens meet the RELEASE of the one before.
    for (int times = is_hurried_ ? 4 : 1; times > 0 && Append(file);) --times;
  } else if (file.kind == LedgerFile::Kind::kTable) {
    for (int times = is_hurried_ ? 4 : 1; times > 0 && Overwrite(file);) --times;
  } else if (file.kind == LedgerFile::Kind::kCounter) {
    (void)WithFile(file, O_RDWR, [this](Opened& opened) { return Increment(opened); });
  } else {
    (void)Replace(file);
  }
  is_hurried_ = false;
  Rest();
}

void MountProgram::SyncAll() {
  for (LedgerFile* const file : parts_.writable) {
    while (!facts().is_killed &&
           !WithFile(*file, O_RDONLY, [this](Opened& opened) { return Fsync(opened); })) {
      Rest();
    }
  }
}

}  // namespace metaring::sim
