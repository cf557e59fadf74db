// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/watch_poll.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <iterator>
#include <map>
#include <memory>
#include <numeric>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "kvnode/base/random.h"
#include "kvnode/placement/cluster_version.h"
#include "kvnode/watch/page.h"

namespace metaring::server {
namespace {

// A poll that has passed over so much returns its progress, so that the cursor does not grow old.
constexpr size_t kSkippedBytesMax = 256 << 10;
// Of the lists, matching or not, by one poll. Other polls wait for the thread meanwhile.
constexpr size_t kPollReadBytesMax = 2 << 20;

tl::unexpected<Error> CursorRejected(const char* why) {
  return Fail(ErrorCode::kTrimmed, fmt::format("{}; start a new watch, then scan again", why));
}

tl::unexpected<Error> ShuttingDown() {
  return Fail(ErrorCode::kUnavailable, "the node is shutting down");
}

// Leaves the engine's or a connection's thread for that of the fiber's pool.
void MoveToPoolThread() {
  fiber::SleepFor(std::chrono::nanoseconds(1));
}

// One caller.
class WatchPoll {
 public:
  WatchPoll(ChangeLists& lists, const ReplicatedKv& kv, watch::PollRequest request, ReadMode mode)
      : lists_(lists),
        reads_(lists.parts().reads),
        kv_(kv),
        request_(std::move(request)),
        mode_(mode == ReadMode::kStale ? ReadMode::kLease : mode) {}

  Result<watch::PollReply> Run(const std::function<bool()>& wanted);

 private:
  using Indexes = std::vector<size_t>;  // in request_.slots
  struct SlotRead {
    state::ChangeList list{};
    watch::SlotPage page{};
  };

  int64_t Now() const { return lists_.parts().clock.MonotonicNanos(); }
  SlotId SlotAt(size_t index) const { return request_.slots[index].slot; }
  Status CheckMap();
  void NoteMoved(size_t index, const std::string& ask);
  // Those that are led here and now have everything that is committed. The rest are moved.
  Indexes Confirm(const Indexes& indexes);
  // Nothing: the slot was moved. Without `with_commits` the page is empty and ends at the present.
  Result<std::optional<SlotRead>> Read(size_t index, bool with_commits);
  // Notes the hash of the position at which the slot stands in this poll.
  Status NoteHash(size_t index, watch::ChainHash hash);
  Status Start();
  Status Collect(const Indexes& indexes, bool confirmed, Indexes& doubted);
  Status Follow(WatchedKeyspace::Waiter& waiter, const std::function<bool()>& wanted);
  bool IsFull() const { return bytes_ >= request_.bytes_max || read_bytes_ >= kPollReadBytesMax; }
  bool HasAnswer() const;
  Indexes All() const;

  ChangeLists& lists_;
  const GroupReads& reads_;
  const ReplicatedKv& kv_;
  watch::PollRequest request_;  // its positions advance
  const ReadMode mode_;

  std::shared_ptr<WatchedKeyspace> watched_;
  int64_t map_epoch_ = -1;  // that was checked
  uint32_t ring_size_ = 0;
  watch::PollReply reply_;
  std::map<size_t, watch::Progress> progress_;
  std::vector<std::optional<watch::SlotHash>> starts_{request_.slots.size()};
  std::map<std::string, std::vector<SlotId>> moves_;
  size_t bytes_ = 0;
  size_t read_bytes_ = 0;
};

Status WatchPoll::CheckMap() {
  const auto view = lists_.parts().map.Get();
  if (view == nullptr) return Fail(ErrorCode::kUnavailable, "this node has no cluster map yet");
  if (std::exchange(map_epoch_, view->epoch()) == view->epoch()) return {};
  const placement::ClusterMap& map = view->map();
  const KeyspaceId id = kv_.info().id;
  RETURN_IF_ERROR(placement::RequireClusterVersion(map, placement::kClusterVersion2, "a watch"));
  if (std::ranges::find(map.keyspaces, id, &placement::KeyspaceInfo::id) == map.keyspaces.end()) {
    return Fail(ErrorCode::kNotFound, fmt::format("keyspace \"{}\" was dropped", kv_.info().name));
  }
  ring_size_ = map.ring_size;
  reply_.origin = {static_cast<uint32_t>(Xxh3(map.cluster_id, id.value())),
                   static_cast<uint64_t>(map.recovery_epoch)};
  if (!request_.origin || *request_.origin == reply_.origin) return {};
  if (request_.origin->keyspace != reply_.origin.keyspace) {
    return CursorRejected(
        "the cursor belongs to another cluster or keyspace, or the keyspace was dropped and "
        "created again");
  }
  if (request_.origin->recovery > reply_.origin.recovery) {
    return Fail(ErrorCode::kUnavailable, "this node's cluster map is older than the cursor");
  }
  return CursorRejected(
      "the cursor is from before `kvctl cluster recover`, which may have lost writes");
}

void WatchPoll::NoteMoved(size_t index, const std::string& ask) {
  watched_->NoteElsewhere(SlotAt(index));
  moves_[ask].push_back(SlotAt(index));
}

WatchPoll::Indexes WatchPoll::Confirm(const Indexes& indexes) {
  Indexes led;
  std::vector<GroupId> groups;
  for (const size_t index : indexes) {
    const GroupId group = kv_.GroupOf(SlotAt(index));
    if (reads_.Leads(group)) {
      led.push_back(index);
      groups.push_back(group);
    } else {
      NoteMoved(index, reads_.Elsewhere(group).ask);
    }
  }
  if (led.empty()) return led;
  const auto nothing = [](const store::View&) -> Result<bool> { return true; };
  const bool confirmed = reads_.Read<bool>(groups, mode_, nothing).has_value() &&
                         reads_.CheckOwners(groups, kv_.info().id).has_value();
  MoveToPoolThread();
  if (confirmed) return led;
  for (const size_t index : led) NoteMoved(index, "");
  return {};
}

Result<std::optional<WatchPoll::SlotRead>> WatchPoll::Read(size_t index, bool with_commits) {
  const state::Scope scope{SlotAt(index), kv_.info().id};
  const uint64_t position = request_.slots[index].position;
  const GroupId group = kv_.GroupOf(scope.slot);
  watch::Room room;
  if (!IsFull()) room = {request_.bytes_max - bytes_, kPollReadBytesMax - read_bytes_, bytes_ == 0};
  const auto body = [&](const store::View& view) -> Result<SlotRead> {
    SlotRead found;
    ASSIGN_OR_RETURN(found.list, state::ReadChangeList(view, scope));
    found.page.position = found.list.last;
    if (!with_commits || position > found.list.last) return found;
    ASSIGN_OR_RETURN(found.page,
                     watch::ReadSlotPage(view, scope, found.list, position, request_.filter, room));
    return found;
  };
  std::optional<Result<SlotRead>> read;
  if (reads_.Leads(group)) read = reads_.Try<SlotRead>(group, ReadMode::kStale, body);
  const bool lost = !read || (!*read && (read->error().code == ErrorCode::kUnavailable ||
                                         read->error().code == ErrorCode::kBusy));
  // After a split the parent group says nothing about the state of these keys.
  if (lost || kv_.GroupOf(scope.slot) != group) {
    NoteMoved(index, reads_.Elsewhere(kv_.GroupOf(scope.slot)).ask);
    return std::nullopt;
  }
  ASSIGN_OR_RETURN(SlotRead found, *std::move(read));
  return found;
}

Status WatchPoll::NoteHash(size_t index, watch::ChainHash hash) {
  const auto advanced = progress_.find(index);
  if (advanced == progress_.end()) {
    starts_[index] = {SlotAt(index), request_.slots[index].position, hash};
  } else if (advanced->second.hash != hash) {
    return CursorRejected("the cursor is from a history that the cluster has lost");
  }
  return {};
}

Status WatchPoll::Start() {
  Indexes waiting = Confirm(All());
  for (const bool has_started : {false, true}) {
    Indexes off;
    std::vector<GroupId> groups;
    for (const size_t index : waiting) {
      ASSIGN_OR_RETURN(const std::optional<SlotRead> read, Read(index, false));
      if (!read) continue;
      if (lists_.IsUpToDate(read->list) || (has_started && read->list.IsOn())) {
        progress_[index] = {SlotAt(index), read->list.last, true, read->list.hash.value_or(0)};
      } else if (has_started) {
        NoteMoved(index, "");
      } else {
        off.push_back(index);
        groups.push_back(kv_.GroupOf(SlotAt(index)));
      }
    }
    if (off.empty()) break;
    lists_.Start(kv_.info().id, groups);
    MoveToPoolThread();
    waiting = std::move(off);
  }
  return {};
}

Status WatchPoll::Collect(const Indexes& indexes, bool confirmed, Indexes& doubted) {
  for (const size_t index : indexes) {
    // A probe goes on, because a resumed cursor is checked against the hashes of all slots.
    if (IsFull() && request_.wait.count() > 0 && !request_.linearizable) break;
    ASSIGN_OR_RETURN(std::optional<SlotRead> read, Read(index, true));
    if (!read) continue;
    uint64_t& position = request_.slots[index].position;
    if (!read->list.IsOn() || position > read->list.last) {
      // A new leader may not have applied what the watcher got from the old one.
      if (confirmed) return CursorRejected("the changes that the cursor refers to are not known");
      doubted.push_back(index);
      continue;
    }
    watch::SlotPage& page = read->page;
    watched_->NoteRead(SlotAt(index), read->list, Now());
    RETURN_IF_ERROR(NoteHash(index, page.start_hash));
    if (page.position != position || request_.linearizable) {
      progress_[index] = {SlotAt(index), page.position, page.position == read->list.last,
                          page.hash};
    }
    position = page.position;
    bytes_ += page.bytes;
    read_bytes_ += page.read_bytes;
    std::ranges::move(page.commits, std::back_inserter(reply_.batch.commits));
  }
  return {};
}

bool WatchPoll::HasAnswer() const {
  const size_t skipped_max =
      std::min<size_t>(kSkippedBytesMax, lists_.parts().limits.bytes_max / 4);
  return bytes_ > 0 || !moves_.empty() || read_bytes_ >= skipped_max;
}

WatchPoll::Indexes WatchPoll::All() const {
  Indexes all(request_.slots.size());
  std::iota(all.begin(), all.end(), size_t{0});
  return all;
}

Status WatchPoll::Follow(WatchedKeyspace::Waiter& waiter, const std::function<bool()>& wanted) {
  const int64_t end_ns = Now() + std::chrono::nanoseconds(request_.wait).count();
  for (bool on_pool_thread = false;; on_pool_thread = true) {
    auto found = waiter.FindDue(request_.slots, Now());
    if (!found && lists_.watched().closed()) return ShuttingDown();
    if (!found) return {};
    for (const auto& [index, hash] : found->at_end) RETURN_IF_ERROR(NoteHash(index, hash));
    Indexes& due = found->to_read;
    Indexes doubted;
    if (request_.linearizable) {
      doubted = All();
    } else if (!due.empty()) {
      if (!on_pool_thread) MoveToPoolThread();
      // A page that fills up should not always favour the low slots.
      const uint64_t first = Random(static_cast<uint64_t>(end_ns)).Below(due.size());
      std::rotate(due.begin(), due.begin() + static_cast<ptrdiff_t>(first), due.end());
      RETURN_IF_ERROR(Collect(due, false, doubted));
    }
    if (!doubted.empty()) RETURN_IF_ERROR(Collect(Confirm(doubted), true, doubted));
    const std::chrono::nanoseconds left(end_ns - Now());
    if (HasAnswer() || request_.linearizable || left.count() <= 0 || !wanted()) return {};
    waiter.Wait(std::min<std::chrono::nanoseconds>(left, kWatchRecheck));
    RETURN_IF_ERROR(CheckMap());
  }
}

Result<watch::PollReply> WatchPoll::Run(const std::function<bool()>& wanted) {
  RETURN_IF_ERROR(CheckMap());
  RETURN_IF_ERROR(lists_.Listen());
  watched_ = lists_.watched().Open(kv_.info().id, ring_size_);
  if (watched_ == nullptr) return ShuttingDown();
  WatchedKeyspace::Waiter waiter(*watched_, request_.watcher, Now());
  const Status done = request_.origin ? Follow(waiter, wanted) : Start();
  // A drop or a recovery explains an error best, and nothing read after one may be returned.
  RETURN_IF_ERROR(CheckMap());
  RETURN_IF_ERROR(done);
  for (const auto& [index, progress] : progress_) reply_.batch.progress.push_back(progress);
  for (const std::optional<watch::SlotHash>& start : starts_) {
    if (start) reply_.batch.starts.push_back(*start);
  }
  for (auto& [ask, slots] : moves_) reply_.moves.push_back({std::move(slots), ask});
  return std::move(reply_);
}

}  // namespace

Result<watch::PollReply> PollChanges(ChangeLists& lists, const ReplicatedKv& kv,
                                     watch::PollRequest request, ReadMode mode,
                                     const std::function<bool()>& wanted) {
  return WatchPoll(lists, kv, std::move(request), mode).Run(wanted);
}

}  // namespace metaring::server
