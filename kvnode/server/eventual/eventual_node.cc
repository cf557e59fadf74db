// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/eventual/eventual_node.h"

#include <fmt/format.h>
#include <pthread.h>

#include <algorithm>
#include <random>

#include "kvnode/base/check.h"
#include "kvnode/base/logging.h"
#include "kvnode/base/wake_batch.h"
#include "kvnode/client/wire/wire_eventual.h"
#include "kvnode/cluster/groups.h"

namespace metaring::server {
namespace {

constexpr char kEventualLog[] = "eventual";
constexpr std::chrono::milliseconds kPollEvery{eventual::kPollIntervalMillis};
constexpr std::chrono::milliseconds kPollWhileIdleEvery{250};
constexpr std::chrono::milliseconds kLookWhileClosedEvery{1'000};
constexpr int64_t kTickEveryNanos = 5'000'000;
constexpr int64_t kSummarizeEveryNanos = 250'000'000;
constexpr int64_t kReopenAfterNanos = 2'000'000'000;
constexpr uint64_t kWaitingBytesMax = 128 << 20;
constexpr uint64_t kPacketOverheadBytes = 256;

bool HasEventualKeyspace(const placement::ClusterMap& map) {
  return !map.eventual.current.replicas.empty();
}

eventual::Options DriverOptionsOf(const Config& config) {
  eventual::Options options;
  options.hint_bytes_max = static_cast<uint64_t>(config.hint_bytes_max);
  options.anti_entropy_interval_ms = config.anti_entropy_interval_ms;
  options.tombstone_age_min_ms = config.tombstone_age_ms;
  options.gives_up_lost_slots = config.gives_up_lost_slots;
  options.scrub_interval_ms = config.scrub_interval_seconds * 1'000;
  options.scrub_bytes_per_second = config.scrub_bytes_per_second;
  return options;
}

// After damage the node restarts and replaces the files.
void StopOn(const Error& error, const EventualFiles::Setup& setup, EventualFiles& files) {
  if (error.code != ErrorCode::kCorrupt) FatalExit(kEventualLog, error.message);
  if (const Status marked = files.MarkUnusable(); !marked) {
    FatalExit(kEventualLog, fmt::format("{}; {}", error.message, marked.error().message));
  }
  setup.store_options.on_damage(error);
  FatalExit(kEventualLog, error.message + "; start the node again to repair it");
}

}  // namespace

EventualNode::EventualNode(EventualFiles::Setup setup, store::Store& strong_store,
                           EventualLinks::Parts parts)
    : setup_(std::move(setup)),
      strong_store_(strong_store),
      self_(parts.self),
      clock_(parts.clock),
      map_(parts.map),
      links_(std::make_unique<EventualLinks>(std::move(parts))),
      thread_([this] { Run(); }) {
  ::pthread_setname_np(thread_.native_handle(), "eventual");
}

EventualNode::~EventualNode() {
  CHECK(!thread_.joinable());
}

void EventualNode::Stop() {
  {
    const MutexLock lock(mutex_);
    stopping_ = true;
    posted_.NotifyOne();
  }
  thread_.join();
  log_threads_.reset();
  links_.reset();
}

// --- other threads -------------------------------------------------------------------------------

bool EventualNode::Post(Task task) {
  {
    const MutexLock lock(mutex_);
    if (stopping_) return false;
    tasks_.push_back(std::move(task));
    if (!std::exchange(sleeping_, false)) return true;
  }
  WakeBatch::Wake([this] { posted_.NotifyOne(); });
  return true;
}

void EventualNode::Wake() {
  Post([] {});
}

void EventualNode::Wait(Waiter& waiter) {
  if (Post([this, &waiter] { Begin(waiter); })) return waiter.ended.Wait();
  waiter.error = Error{ErrorCode::kUnavailable, "the node is shutting down"};
}

std::optional<state::Record> EventualNode::TryGet(eventual::Target target, ByteView key) const {
  if (!is_open_) return std::nullopt;
  return driver_->TryGet(target, key);
}

Status EventualNode::Receive(NodeId from, std::vector<Bytes> packets) {
  uint64_t bytes = kPacketOverheadBytes;
  for (const Bytes& packet : packets) bytes += packet.size() + kPacketOverheadBytes;
  if (waiting_bytes_.fetch_add(bytes) + bytes > kWaitingBytesMax) {
    waiting_bytes_ -= bytes;
    return Fail(ErrorCode::kBusy, "this node's queue for eventual keyspaces is full");
  }
  Post([this, from, bytes, arrived_ns = clock_.MonotonicNanos(), taken = std::move(packets)] {
    waiting_bytes_ -= bytes;
    links_->HeardFrom(from);
    if (!is_open_) return;
    const int64_t queued_ms = (clock_.MonotonicNanos() - arrived_ns) / 1'000'000;
    for (const Bytes& packet : taken) driver_->Receive(from, packet, queued_ms);
  });
  // Peers then count this node as down, and do not wait for it.
  const MutexLock lock(mutex_);
  if (!summary_.status || summary_.status->failure.empty()) return {};
  return Fail(ErrorCode::kUnavailable, summary_.status->failure);
}

void EventualNode::SetTls(std::shared_ptr<const rpc::TlsContext> tls) {
  Post([this, context = std::move(tls)] { links_->SetTls(context); });
}

EventualSummary EventualNode::summary() const {
  const MutexLock lock(mutex_);
  return summary_;
}

Error EventualNode::LevelUnmet(placement::Consistency level, uint32_t needed, uint32_t alive,
                               bool maybe_applied) const {
  return client::LevelUnmet(level, needed, alive, maybe_applied);
}

// --- the thread ----------------------------------------------------------------------------------

void EventualNode::Run() {
  std::vector<Task> tasks;
  for (bool has_more = true; TakeTasks(tasks, !has_more);) has_more = Turn(tasks);
  ExpireWaiters(TimePoint::max());
  ResumeWaiters();
}

// Only the timeouts of clients' requests need frequent polls.
std::chrono::milliseconds EventualNode::PollInterval() const {
  const bool has_many_peers = view_->member_count() > eventual::kFewNodesMax;
  return waiters_.empty() && has_many_peers ? kPollWhileIdleEvery : kPollEvery;
}

// False when the thread is to end.
bool EventualNode::TakeTasks(std::vector<Task>& tasks, bool waits) {
  tasks.clear();
  const MutexLock lock(mutex_);
  if (waits && tasks_.empty() && !stopping_) {
    sleeping_ = true;
    posted_.WaitFor(mutex_, is_open_ ? PollInterval() : kLookWhileClosedEvery);
    sleeping_ = false;
  }
  tasks.swap(tasks_);
  return !tasks.empty() || !stopping_;
}

// True if the driver has more to do.
bool EventualNode::Turn(const std::vector<Task>& tasks) {
  FollowMap();
  if (!is_open_) OpenIfNeeded();
  const WakeBatch together;
  for (const Task& task : tasks) task();
  if (!is_open_) return false;
  if (const int64_t now_ns = clock_.MonotonicNanos(); now_ns >= tick_at_ns_) Tick(now_ns);
  const Result<bool> has_more = driver_->Poll();
  if (!has_more) StopOn(has_more.error(), setup_, *files_);
  ResumeWaiters();
  return *has_more;
}

void EventualNode::FollowMap() {
  auto view = map_.Get();
  if (view_ != nullptr && view->epoch() == view_->epoch()) return;
  view_ = std::move(view);
  summarize_at_ns_ = 0;
  if (is_open_) driver_->SetMap({view_, &view_->map()});
}

void EventualNode::OpenIfNeeded() {
  // Without a keyspace, the files may still hold a dropped one. A replaced directory must record
  // now which keyspaces it may have lost, or it would take the first one created for lost too.
  const placement::ClusterNode* const own = view_->Find(self_);
  const bool is_needed = HasEventualKeyspace(view_->map()) || EventualFiles::Exist(setup_.config) ||
                         (own != nullptr && own->directory_since != 0);
  if (!is_needed || clock_.MonotonicNanos() < open_at_ns_) return;
  Status opened = Open();
  // Damage that shows during the open costs first the unreadable pages, and then all files.
  while (!opened && opened.error().code == ErrorCode::kCorrupt && repairs_ < 2) {
    LogError(kEventualLog, "the files are damaged: {}", opened.error().message);
    opened = ++repairs_ == 1 ? EventualFiles::MarkDamaged(setup_.config)
                             : EventualFiles::SetAside(setup_);
    if (opened) opened = Open();
  }
  if (opened) {
    failure_.reset();
    is_open_ = true;
    // In a large cluster these would all be the control nodes, which have no more need to know.
    if (view_->member_count() > eventual::kFewNodesMax) return;
    for (const NodeId node : cluster::AskedNodes(*view_, self_)) links_->Greet(node);
    return;
  }
  if (!failure_) {
    LogError(kEventualLog, "cannot open {}/eventual, will retry: {}", setup_.config.data_directory,
             opened.error().message);
  }
  failure_ = opened.error();
  open_at_ns_ = clock_.MonotonicNanos() + kReopenAfterNanos;
  Publish(EventualSummary::OfFailure(opened.error().message));
}

Status EventualNode::Open() {
  const auto open = [this]() -> Status {
    ASSIGN_OR_RETURN(files_, EventualFiles::Open(setup_));
    log_threads_ = std::make_unique<LogThreads>(files_->log(), [this] { Wake(); });
    std::random_device device;
    eventual::Parts parts{self_, *this, clock_, files_->log(), files_->store()};
    parts.seed = uint64_t{device()} << 32 | device();
    parts.lost_data = files_->lost_data();
    parts.lost_rows = files_->lost_rows();
    ASSIGN_OR_RETURN(driver_, eventual::Driver::Open(parts, DriverOptionsOf(setup_.config)));
    driver_->SetMap({view_, &view_->map()});
    RETURN_IF_ERROR(driver_->Poll());
    return files_->MarkInUse();
  };
  Status opened = open();
  if (opened) return opened;
  driver_.reset();
  log_threads_.reset();
  files_.reset();
  return opened;
}

void EventualNode::Begin(Waiter& waiter) {
  if (!is_open_) {
    waiter.error =
        Error{ErrorCode::kUnavailable,
              fmt::format("this node cannot serve eventual keyspaces: {}; use another node",
                          failure_ ? failure_->message : "it has none")};
  } else if (std::chrono::steady_clock::now() >= waiter.deadline) {
    waiter.error =
        Error{ErrorCode::kDeadlineExceeded, "the deadline passed while the request was queued"};
  } else {
    waiters_.emplace(++waiter_id_, &waiter);
    return waiter.start(waiter_id_);
  }
  waiter.ended.Post();
}

void EventualNode::ExpireWaiters(TimePoint due) {
  for (auto at = waiters_.begin(); at != waiters_.end();) {
    Waiter& waiter = *at->second;
    if (waiter.deadline > due) {
      ++at;
      continue;
    }
    waiter.error = waiter.effect == Effect::kWrites
                       ? Error{ErrorCode::kUnknownOutcome,
                               "too few replicas answered in time; the write may have been applied"}
                       : Error{ErrorCode::kDeadlineExceeded, "too few replicas answered in time"};
    // The deadline may have been that of one attempt.
    waiter.error->retry_settles = waiter.effect == Effect::kWrites;
    ended_.push_back(&waiter);
    at = waiters_.erase(at);
  }
}

// Fibers run here, up to their replies.
void EventualNode::ResumeWaiters() {
  for (Waiter* const waiter : ended_) waiter->ended.Post();
  ended_.clear();
}

void EventualNode::Tick(int64_t now_ns) {
  tick_at_ns_ = now_ns + kTickEveryNanos;
  links_->Tick();
  if (view_->map().version >= placement::kClusterVersion3) files_->store().EnableValueFiles();
  ExpireWaiters(std::chrono::steady_clock::now());
  strong_bytes_ = strong_store_.usage().bytes_used - eventual_bytes_;
  files_->store().SetBytesElsewhere(strong_bytes_);
  eventual_bytes_ = files_->store().usage().bytes_used - strong_bytes_;
  strong_store_.SetBytesElsewhere(eventual_bytes_);
  if (now_ns < summarize_at_ns_) return;
  Publish(EventualSummary::Of(driver_->status(), view_->map()));
  // With very many slots and keyspaces, this still takes only a small share of the thread.
  const int64_t pace = view_->member_count() > eventual::kFewNodesMax ? 4 : 1;
  summarize_at_ns_ =
      now_ns + std::max(pace * kSummarizeEveryNanos, 50 * (clock_.MonotonicNanos() - now_ns));
}

void EventualNode::Publish(EventualSummary summary) {
  // The operator stops the node at this message, so it waits for the last slot.
  const auto reopened = [](const EventualSummary& of) {
    return of.status && of.status->incoming > 0 ? 0 : of.counters.slots_given_up;
  };
  if (reopened(summary) > reopened(this->summary())) {
    LogWarn(kEventualLog,
            "{} eventual slots had too few intact replicas and now serve the data that is left "
            "(--give-up-lost-slots)",
            summary.counters.slots_given_up);
  }
  if (summary.counters.rollbacks > this->summary().counters.rollbacks) {
    LogError(
        kEventualLog,
        "another node has seen later writes of this node: {} is an older copy. Its slots serve "
        "no reads until other replicas have refilled them",
        EventualFiles::PathIn(setup_.config));
  }
  const MutexLock lock(mutex_);
  summary_ = std::move(summary);
}

}  // namespace metaring::server
