// SPDX-License-Identifier: Apache-2.0
#include "fusefs/events/file_watcher.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "fusefs/events/derive_events.h"
#include "fusefs/events/link_names.h"
#include "fusefs/meta/keys.h"
#include "kvnode/fiber/fiber.h"

namespace metaring::fusefs {
namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;
using StepKind = CommitMerger::Step::Kind;

// Of commits that wait for other parts of their transactions.
constexpr size_t kMergerBytesMax = 32 << 20;
constexpr size_t kPageTransactionsMax = 10 * kWatchEventsMax;
constexpr milliseconds kPageTimeMax{500};
constexpr milliseconds kPollWaitMax = std::chrono::hours(24 * 365);
// How long to wait for commits that are known to be on their way.
constexpr milliseconds kExpectedWait{100};
constexpr int kStartAttemptsMax = 3;

// The event with its name and paths, or nothing if it happened outside.
Result<std::optional<FileEvent>> LocateEvent(EventLocator& locator, LinkNames& links,
                                             const EventPage& page, size_t index,
                                             const MergedCommits& transaction) {
  FileEvent event = page.events[index];
  if (event.place.own()) {
    ASSIGN_OR_RETURN(std::optional<Place> name, links.NameAt(index, transaction));
    if (!name) return std::nullopt;
    event.place = *std::move(name);
  } else {
    ASSIGN_OR_RETURN(const bool is_watched, locator.IsWatched(event, transaction));
    if (!is_watched) return std::nullopt;
  }
  if (event.type != EventType::kRename) event.old_place = {};
  ASSIGN_OR_RETURN(event.path, locator.PathOf(event.place));
  ASSIGN_OR_RETURN(event.old_path, locator.PathOf(event.old_place));
  return event;
}

// One half of a rename also looks like a removal.
Result<bool> RemovesRoot(const PageSource& source, const FileEvent& event) {
  if (event.type != EventType::kRemove || event.ino != source.cursor.root) return false;
  ASSIGN_OR_RETURN(const auto header, source.ctx.kv.Get(keys::Header(event.ino)));
  return !header.has_value();
}

// Returns the events to deliver, and moves the source's cursor over the page.
Result<std::deque<FileEvent>> SelectEvents(const PageSource& source, const EventPage& page) {
  FileCursor& cursor = source.cursor;
  EventLocator locator(source, page);
  RETURN_IF_ERROR(locator.Prefetch());
  LinkNames links(source, locator, page);
  RETURN_IF_ERROR(links.Search());
  std::deque<FileEvent> selected;
  size_t begin = 0;
  for (size_t t = 0; t < page.transactions.size(); begin = page.ends[t++]) {
    const MergedCommits& transaction = page.transactions[t];
    const auto parts = static_cast<uint32_t>(transaction.is_split ? transaction.commits.size() : 0);
    // Other parts give other events, so the count would skip the wrong ones.
    if (cursor.partial_parts != parts) cursor.partial_events = 0;
    bool has_last = false;
    for (size_t i = begin + cursor.partial_events; i < page.ends[t] && cursor.root != Ino{}; ++i) {
      ASSIGN_OR_RETURN(auto event, LocateEvent(locator, links, page, i, transaction));
      if (!event) continue;
      ASSIGN_OR_RETURN(const bool removes_root, RemovesRoot(source, *event));
      if (removes_root) cursor.root = {};
      cursor.partial_slot = transaction.lead;
      cursor.partial_events = static_cast<uint32_t>(i + 1 - begin);
      cursor.partial_parts = parts;
      for (const watch::Commit& commit : transaction.commits) cursor.keyspace.Pin(commit);
      has_last = i + 1 == page.ends[t];
      if (!has_last) event->cursor = FormatFileCursor(cursor);
      selected.push_back(*std::move(event));
    }
    RETURN_IF_ERROR(locator.Pass(t));
    if (has_last) selected.back().cursor = FormatFileCursor(cursor);
  }
  return selected;
}

}  // namespace

FileWatcher::FileWatcher(Parts parts, Volume volume)
    : parts_(std::move(parts)), volume_(std::move(volume)), inos_(parts_.kv) {}

Result<std::unique_ptr<FileWatcher>> FileWatcher::Open(Parts parts, std::string_view path,
                                                       std::string_view cursor) {
  // A stale header would place an event outside the directory, and the cursor would pass it.
  if (client::Kv* const leaders = parts.kv.slots().leaders)
    return Open({*leaders, std::move(parts.open_watcher), parts.hints, parts.clock}, path, cursor);
  ASSIGN_OR_RETURN(Volume volume, LoadVolume(parts.kv));
  std::unique_ptr<FileWatcher> watcher(new FileWatcher(std::move(parts), std::move(volume)));
  RETURN_IF_ERROR(cursor.empty() ? watcher->Start(path) : watcher->Resume(path, cursor));
  return watcher;
}

// Slots report their positions one after another. True: these are the positions of one instant.
Result<bool> FileWatcher::OpenAtPresent() {
  ASSIGN_OR_RETURN(watcher_, parts_.open_watcher(FileFilter(), std::nullopt));
  for (int attempt = 0; attempt < kStartAttemptsMax; ++attempt) {
    const std::vector<uint64_t> before = watcher_->cursor().positions;
    ASSIGN_OR_RETURN(watcher_, parts_.open_watcher(FileFilter(), std::nullopt));
    if (watcher_->cursor().positions == before) return true;
  }
  return false;
}

Status FileWatcher::Start(std::string_view path) {
  if (path.empty()) return Fail(ErrorCode::kNotFound, "the path is empty; the root is /");
  // In this order, so that the removal of the directory cannot be missed.
  ASSIGN_OR_RETURN(const bool is_instant, OpenAtPresent());
  ASSIGN_OR_RETURN(const Node node, Walk(context(), path, Follow::kAll));
  if (!node.inode.IsDirectory()) {
    return Fail(ErrorCode::kNotDirectory, "only a directory can be watched");
  }
  const auto now_ms = static_cast<uint64_t>(parts_.clock.WallNanos() / 1'000'000);
  cursor_ = {node.inode.ino, HashWatchedPath(path), now_ms, watcher_->cursor()};
  // A rename from before the cursor may then take away a name that was created after the cursor.
  cursor_.has_split = !is_instant;
  merger_.emplace(cursor_, parts_.clock);
  return {};
}

Status FileWatcher::Resume(std::string_view path, std::string_view cursor) {
  ASSIGN_OR_RETURN(cursor_, ParseFileCursor(cursor));
  if (cursor_.path_hash != HashWatchedPath(path)) {
    const Result<Node> node = Walk(context(), path, Follow::kAll);
    if (!node) return Fail(node.error());
    if (node->inode.ino != cursor_.root) {
      return Fail(ErrorCode::kInvalidArgument, "cursor: it is from a watch of another directory");
    }
  }
  return Connect();
}

Status FileWatcher::Connect() {
  ASSIGN_OR_RETURN(watcher_, parts_.open_watcher(FileFilter(), cursor_.keyspace));
  cursor_.keyspace = watcher_->cursor();
  merger_.emplace(cursor_, parts_.clock);
  has_more_ = true;
  has_delivered_ = false;
  return {};
}

Status FileWatcher::Check(const watch::Batch& batch) {
  RETURN_IF_ERROR(cursor_.keyspace.Check(batch));
  return merger_->Check(batch);
}

// Whether anything arrived.
Result<bool> FileWatcher::Receive(milliseconds wait) {
  ASSIGN_OR_RETURN(watch::Batch batch, watcher_->Next(wait));
  RETURN_IF_ERROR(Check(batch));
  const bool has_arrived = !batch.commits.empty() || !batch.progress.empty();
  has_more_ = std::any_of(batch.progress.begin(), batch.progress.end(),
                          [](const watch::Progress& progress) { return !progress.at_end; });
  merger_->Add(std::move(batch));
  return has_arrived;
}

// Gets what the merger needs. False: the page ends here.
Result<bool> FileWatcher::Feed(const CommitMerger::Step& step, Page& page, TimePoint until) {
  const TimePoint now = steady_clock::now();
  const bool is_empty = page.transactions.empty();
  if (!is_empty && now - page.began > kPageTimeMax) return false;
  const bool is_full = merger_->bytes() > kMergerBytesMax;
  if (is_full && !is_empty) return false;
  if (is_full && has_delivered_) {
    RETURN_IF_ERROR(Connect());  // to read only what is needed now
    return true;
  }
  if (is_full && step.reads_ahead) {
    merger_->SplitOne();
    return true;
  }
  if (step.kind == StepKind::kRead) {
    ASSIGN_OR_RETURN(watch::Batch commits,
                     watcher_->ReadSlot(step.slot, merger_->position(step.slot), FileFilter()));
    RETURN_IF_ERROR(Check(commits));
    merger_->AddSlotPage(std::move(commits));
    return true;
  }
  if (step.kind == StepKind::kAwait) {
    // Even a call that does not want to wait must get past a part that will never come.
    page.awaited_at = page.awaited_at.value_or(now);
    const TimePoint patient_until = *page.awaited_at + kPartWaitMin + kExpectedWait;
    if (!page.events.empty() || now > std::max(until, patient_until)) return false;
    if (is_full) {
      fiber::SleepFor(kExpectedWait);
    } else {
      RETURN_IF_ERROR(Receive(kExpectedWait));
    }
    return true;
  }
  const auto left = std::max(std::chrono::ceil<milliseconds>(until - now), milliseconds(0));
  if (is_empty) return Receive(left);
  return has_more_ ? Receive(kExpectedWait) : Result<bool>(false);
}

Result<FileWatcher::Page> FileWatcher::Gather(TimePoint until) {
  Page page;
  while (page.events.size() < kWatchEventsMax && page.transactions.size() < kPageTransactionsMax) {
    CommitMerger::Step step = merger_->Next();
    if (step.kind != StepKind::kDeliver) {
      ASSIGN_OR_RETURN(const bool goes_on, Feed(step, page, until));
      if (goes_on) continue;
      break;
    }
    if (page.transactions.empty()) page.began = steady_clock::now();
    has_delivered_ = true;
    if (std::ranges::any_of(step.merged.commits, LacksOldRecords)) {
      return Fail(ErrorCode::kTrimmed,
                  "a transaction replaced more records than the nodes retain for watches; start a "
                  "new watch and list the directory");
    }
    std::vector<FileEvent> events = DeriveEvents(step.merged.commits, step.merged.is_split);
    for (const DirectoryMove& move : DeriveMoves(step.merged.commits)) {
      page.moves.emplace(page.transactions.size(), move);
    }
    std::move(events.begin(), events.end(), std::back_inserter(page.events));
    page.ends.push_back(page.events.size());
    for (watch::Commit& commit : step.merged.commits) commit.changes = {};
    page.transactions.push_back(std::move(step.merged));
  }
  return page;
}

Status FileWatcher::ReadPage(TimePoint until) {
  if (watcher_ == nullptr) RETURN_IF_ERROR(Connect());
  ASSIGN_OR_RETURN(const Page page, Gather(until));
  const Context ctx = context();
  FileCursor cursor = cursor_;
  const PageSource source{ctx, *watcher_, parts_.open_watcher, parts_.hints, cursor};
  ASSIGN_OR_RETURN(ready_, SelectEvents(source, page));
  cursor_ = std::move(cursor);
  return {};
}

Result<std::vector<FileEvent>> FileWatcher::Poll(milliseconds wait, size_t limit) {
  const TimePoint until = steady_clock::now() + std::min(wait, kPollWaitMax);
  while (ready_.empty()) {
    if (cursor_.root == Ino{}) {
      return Fail(ErrorCode::kNotFound, "the watched directory was removed");
    }
    if (Status read = ReadPage(until); !read) {
      watcher_.reset();
      return Fail(std::move(read).error());
    }
    if (steady_clock::now() >= until || fiber::Cancelled()) break;
  }
  const auto count = static_cast<ptrdiff_t>(std::min(std::max<size_t>(limit, 1), ready_.size()));
  std::vector<FileEvent> events(std::make_move_iterator(ready_.begin()),
                                std::make_move_iterator(ready_.begin() + count));
  ready_.erase(ready_.begin(), ready_.begin() + count);
  if (!ready_.empty()) returned_cursor_ = events.back().cursor;
  return events;
}

std::string FileWatcher::cursor() const {
  return ready_.empty() ? FormatFileCursor(cursor_) : returned_cursor_;
}

}  // namespace metaring::fusefs
