// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/filesystem.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "fusefs/meta/keys.h"
#include "kvnode/base/logging.h"
#include "kvnode/fiber/now.h"

namespace metaring::fusefs::vfs {
namespace {

// A waiting lock request ends this soon when the mount does.
constexpr std::chrono::seconds kLockWaitAtEnd{3};

std::unique_ptr<client::Kv> BackgroundKvOf(writeback::Buffer* buffer) {
  if (buffer == nullptr) return nullptr;
  return std::make_unique<writeback::BufferedKv>(*buffer, writeback::Role::kBackground);
}

}  // namespace

Filesystem::BackgroundContext::BackgroundContext(const VolumeStack& stack, client::Kv* instead)
    : kv(BackgroundKvOf(stack.buffer())),
      context(instead != nullptr ? stack.context().Over(*instead)
              : kv               ? stack.context().Over(*kv)
                                 : stack.context()) {}

Filesystem::Filesystem(VolumeAccess volume, Options options, const Environment& environment)
    : options_(std::move(options)),
      environment_(environment),
      stack_(std::move(volume), options_, [this] { return locks_.ConfirmLocks(); }),
      context_(stack_.context()),
      background_context_(stack_),
      // The lease session of a read-only mount may not write.
      session_context_(stack_, options_.read_only ? &stack_.raw_kv() : nullptr),
      opens_(options_.wait_max),
      grants_(stack_.leases() != nullptr
                  ? std::make_unique<KernelGrants>(*stack_.leases(), context_.clock)
                  : nullptr),
      evictions_(stack_.raw_kv(), context_.clock),
      invalidator_(environment.kernel, environment.scheduler, options_.wait_max),
      locator_({context_, inodes_, moves_, opens_, grants_ != nullptr, options_.wait_max,
                [this](Ino ino) { return unflushed_.files().Find(ino) != nullptr; }}),
      rescuer_(environment.rescue, inodes_, locator_, context_.volume.options.block_bytes,
               [this] { return locks_.in_use(); }),
      unflushed_({context_, options_, stack_.leases(), stack_.buffer(), inodes_, opens_, locator_,
                  losses_, rescuer_, evictions_, invalidator_}),
      attributes_({context_, options_, grants_ != nullptr, inodes_, locator_, unflushed_.files(),
                   directories_, atimes_}),
      pages_({options_, context_.clock, stack_.leases(), inodes_, opens_, unflushed_.files(),
              invalidator_, environment.kernel,
              [this](Ino ino) { return unflushed_.leases().IsValid(ino); }}),
      revalidator_({context_.clock, opens_, attributes_, pages_, environment.scheduler}),
      locks_({options_, stack_.raw_kv(), stack_.leases(), context_.clock, inodes_, attributes_,
              losses_, unflushed_, pages_, invalidator_, environment.kernel,
              environment.scheduler}),
      coherence_({options_, context_.clock, stack_.leases(), grants_.get(), inodes_, retries_,
                  attributes_, pages_, environment.kernel, locks_}),
      recalls_({context_, stack_.leases(), grants_.get(), inodes_, unflushed_.leases(), pages_,
                revalidator_, invalidator_, environment.kernel, environment.scheduler}),
      background_({background_context_.context, options_, stack_.buffer(), inodes_, opens_, atimes_,
                   attributes_, unflushed_, environment.scheduler}),
      orphans_({options_, inodes_, opens_, unflushed_.files(), atimes_, background_,
                [this](Ino directory) { return AwaitSession(directory); }}),
      doubts_(context_, inodes_, orphans_, environment.scheduler),
      buffer_threads_(environment.scheduler),
      parts_{context_,
             options_,
             grants_ != nullptr,
             environment.kernel,
             inodes_,
             moves_,
             opens_,
             directories_,
             retries_,
             atimes_,
             locator_,
             losses_,
             invalidator_,
             unflushed_,
             attributes_,
             pages_,
             revalidator_,
             coherence_,
             recalls_,
             locks_,
             background_,
             orphans_,
             doubts_} {
  context_.fence = locks_.fence();
  if (options_.shared) renewal_.emplace(RenewalParts());
}

// For a mount that has failed between Open and Start.
Filesystem::~Filesystem() {
  if (renewal_) renewal_->Stop();
  Leave();
}

Renewal::Parts Filesystem::RenewalParts() {
  const auto renewed = [this](SessionId id, int64_t sent_at) {
    options_.session.renewed(id, sent_at);
    evictions_.NoteSession(id);
    locks_.NoteRenewal(id, sent_at);
  };
  return {session_context_.context,
          options_,
          stack_.raw_kv(),
          stack_.writer(),
          inodes_,
          opens_,
          unflushed_.files(),
          losses_,
          background_,
          environment_.scheduler,
          renewed,
          [this](std::string_view why) { locks_.NoteNoSession(why); }};
}

// A change in a place that the buffer owns need not ask a node. An eviction would have ended the
// lease on that place too, and the change would be rescued.
Status Filesystem::AwaitSession(Ino directory) {
  if (!renewal_) return {};
  writeback::Buffer* const buffer = stack_.buffer();
  const auto owned = buffer != nullptr ? buffer->Covers(keys::PlaceOf(directory)) : std::nullopt;
  return renewal_->AwaitSession(owned ? owned->since_ns : context_.clock.MonotonicNanos());
}

// --- starting ------------------------------------------------------------------------------------

Status Filesystem::FindRoot() {
  const std::string& path = options_.subdirectory;
  if (path.empty()) return {};
  Result<Node> root = Walk(context_, path, Follow::kAll);
  if (root && !root->inode.IsDirectory()) root = Fail(ErrorCode::kNotDirectory, "not a directory");
  if (!root) {
    const bool is_missing = root.error().code == ErrorCode::kNotFound;
    return Fail(
        root.error().code,
        fmt::format("cannot mount directory '{}' of the volume: {}{}", Escaped(path, kPathBytesMax),
                    root.error().message, is_missing ? "; create it with `kvctl fs mkdir`" : ""));
  }
  locator_.SetRoot(*root);
  return {};
}

Status Filesystem::Open() {
  if (!options_.read_only) {
    // On an embedded volume, a file without a name was left by a crash. On a shared one, it may be
    // open in another mount.
    ASSIGN_OR_RETURN(const uint64_t swept, SweepVolume(context_, !options_.shared));
    if (swept > 0)
      LogInfo("mount", "completed {} deletions that an earlier mount left unfinished", swept);
  }
  RETURN_IF_ERROR(FindRoot());
  background_.Listen();
  return renewal_ ? renewal_->Start() : Status{};
}

Status Filesystem::Resume(SavedCore saved) {
  const SavedSession session = saved.session;
  keeps_session_ = session.id != SessionId{};
  if (!options_.read_only) {
    // After a crash nothing is known, and no orphan can still be used.
    if (!options_.shared && saved.inodes.entries.empty())
      RETURN_IF_ERROR(SweepVolume(context_, /*orphans_too=*/true));
    background_.Sweep();
  }
  succession_.Restore(std::move(saved));
  background_.Listen();
  return renewal_ ? renewal_->Start(session) : Status{};
}

void Filesystem::StartBuffer() {
  writeback::Buffer& buffer = *stack_.buffer();
  writeback::BufferEvents events;
  events.lost = [this](const writeback::Loss& loss) { unflushed_.NoteBufferLoss(loss); };
  events.may_own = [this] { return locks_.ConfirmLocks(); };
  events.may_replay = [this](int64_t since_ns) -> Result<Bytes> {
    ASSIGN_OR_RETURN(const bool was_evicted, evictions_.HappenedSince(since_ns));
    if (was_evicted) return Fail(EvictedError());
    return locks_.AdmitReplay(since_ns);
  };
  events.uncovered = [this](const std::vector<Ino>& homes) {
    if (!is_storing_) recalls_.Uncover(homes);
  };
  buffer.Start(std::move(events));
  buffer_threads_.StartThread("writeback", [&buffer] { buffer.RunFlusher(); });
  buffer_threads_.StartThread("releases", [&buffer] { buffer.RunReleaser(); });
}

void Filesystem::Start() {
  invalidator_.Start();
  recalls_.Start();
  if (grants_) revalidator_.Start();
  if (stack_.buffer() != nullptr) StartBuffer();
  background_.Start();
  doubts_.Start();
  locks_.Start([this] { renewal_->RenewNow(); });
  succession_.CheckOpenFiles();
  if (std::exchange(keeps_session_, false) && renewal_) renewal_->RenewNow();
}

// --- ending --------------------------------------------------------------------------------------

std::vector<Invalidator::Ticket> Filesystem::RequestMappedPages() {
  const std::vector<Ino> files = pages_.MappableFiles();
  std::vector<Invalidator::Ticket> drops;
  drops.reserve(files.size());
  for (const Ino ino : files) drops.push_back(invalidator_.Queue(ino, Stale::kContent));
  return drops;
}

bool Filesystem::AwaitMappedPages(std::span<const Invalidator::Ticket> drops,
                                  std::chrono::nanoseconds timeout) {
  if (drops.empty()) return true;
  const auto deadline = fiber::Now() + timeout;
  const auto is_sent = [&](const Invalidator::Ticket& drop) {
    return invalidator_.Await(drop, deadline - fiber::Now());
  };
  // Some kernels do not wait for the WRITEs that they had queued before the drop.
  return std::ranges::all_of(drops, is_sent) && content_.AwaitPageWrites(deadline - fiber::Now());
}

Status Filesystem::Sync(std::chrono::nanoseconds patience) {
  const bool has_pages = AwaitMappedPages(RequestMappedPages(), patience);
  RETURN_IF_ERROR(unflushed_.StoreAll());
  if (has_pages) return {};
  return Fail(ErrorCode::kDeadlineExceeded, "the kernel still has changed pages of a mapped file");
}

Rescuer::Counts Filesystem::ReportedLosses() const {
  const Rescuer::Counts counts = rescuer_.counts();
  return losses_.has_fences() || !losses_.Peek(root()) ? Rescuer::Counts{} : counts;
}

Status Filesystem::CollectMappedPages(std::chrono::nanoseconds patience,
                                      const std::function<void()>& cancel_requests) {
  constexpr std::chrono::seconds kWaitAfterCancel{20};
  unflushed_.CollectPages();
  const std::vector<Invalidator::Ticket> drops = RequestMappedPages();
  if (AwaitMappedPages(drops, patience)) return {};
  cancel_requests();
  if (AwaitMappedPages(drops, kWaitAfterCancel)) return {};
  return Fail(ErrorCode::kDeadlineExceeded,
              "changed pages of a mapped file may be neither stored nor saved");
}

void Filesystem::BeginEnd(std::chrono::nanoseconds patience) {
  doubts_.EndSoon();
  locks_.EndWithin(kLockWaitAtEnd);
  if (stack_.buffer() != nullptr) stack_.buffer()->GiveUpAfter(patience);
}

void Filesystem::StopNotifying(const std::function<void()>& unblock) {
  locks_.Stop();
  revalidator_.Stop();
  invalidator_.Stop(unblock);
}

Status Filesystem::Store(std::chrono::nanoseconds patience) {
  const auto deadline = fiber::Now() + patience;
  writeback::Buffer* const buffer = stack_.buffer();
  is_storing_ = true;
  if (buffer != nullptr) buffer->GiveUpAfter(patience);
  for (const auto& file : unflushed_.files().Pending()) file->ExpectNoSecondPart();
  // Before the background, which may wait for one of them.
  doubts_.Stop();
  background_.Stop();
  if (renewal_) renewal_->Stop();
  const size_t untold = unflushed_.StoreOrRescueFiles();
  background_.Finish();
  if (buffer != nullptr) buffer->Close(deadline - fiber::Now());
  buffer_threads_.Join();
  if (untold == 0 && losses_.Peek(root())) return {};
  const char* const where = rescuer_.counts().unsaved == 0
                                ? "they are saved, see `fusefs rescue`"
                                : "some are lost, and the log names them";
  return Fail(ErrorCode::kIo,
              fmt::format("not all acknowledged changes could be stored; {}", where));
}

void Filesystem::Leave() {
  if (std::exchange(has_left_, true)) return;
  if (!keeps_session_) {
    locks_.Finish();
    has_left_session_behind_ = renewal_ && !renewal_->Finish();
  }
  recalls_.Stop();
  if (stack_.writer() == nullptr) return;
  if (const Status left = stack_.writer()->Leave(); !left) {
    LogInfo("mount",
            "cannot deregister as a writer; mounts of release 0.1.0 get no delegation until the "
            "entry expires: {}",
            left.error().message);
  }
}

SavedCore Filesystem::HandOver(std::chrono::nanoseconds patience) {
  keeps_session_ = true;
  StopNotifying();
  // It can fail only because of earlier losses, which the successor reports.
  static_cast<void>(Store(patience));
  Leave();
  SavedCore saved = succession_.Save();
  if (renewal_) saved.session = renewal_->Save();
  return saved;
}

Statistics Filesystem::statistics() {
  Statistics current{unflushed_.files().dirty_bytes(), unflushed_.leases().late_flushes(),
                     unflushed_.files_lost(), rescuer_.counts(), opens_.OpenInodes().size()};
  if (stack_.buffer() != nullptr) current.buffer = stack_.buffer()->stats();
  return current;
}

}  // namespace metaring::fusefs::vfs
