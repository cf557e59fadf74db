// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/sim_node.h"

#include "kvnode/base/check.h"

namespace metaring::sim {

log::LogOptions SmallLogOptions() {
  log::LogOptions options;
  options.segment_bytes = 64 << 10;  // which one payload more than fills
  options.payload_bytes_max = strong::kLogPayloadBytesMax;
  options.queued_bytes_max = 64 << 20;
  options.mends_damage = true;
  return options;
}

SimNode::SimNode(NodeId id, NodeOptions options, VirtualTime& time, SimNetwork& network)
    : id_(id),
      options_(std::move(options)),
      time_(time),
      network_(network),
      clock_(time, options_.clock_rate_ppm, options_.wall_error_ns),
      random_(options_.seed ^ id.value()),
      store_(NewMedium()) {
  network_.Attach(id, [this](NodeId from, strong::PeerMessage&& message) {
    Do([this, from, shared = std::make_shared<strong::PeerMessage>(std::move(message))] {
      if (!on_receive || on_receive(from, *shared)) engine_->Receive(from, std::move(*shared));
    });
  });
  store_.on_commit = [this] {
    if (!up()) return;
    if (on_commit && on_commit()) on_commit = nullptr;
    if (flush_one_in == 0 || store_.flushing() || !random_.OneIn(flush_one_in)) return;
    store_.BeginFlush();
    EndFlushLater();
  };
}

std::unique_ptr<StoreMedium> SimNode::NewMedium() const {
  return options_.lmdb ? NewLmdbMedium() : NewMemoryMedium();
}

SimNode::~SimNode() {
  StopEngine();
}

// -------------------------------------------------------------------------------------------------
// Its life

void SimNode::Start() {
  CHECK(!up());
  fatal_.clear();
  log_.reset();
  auto log = log::OpenLog(disk_, options_.log);
  if (!log) return End("the log does not open: " + log.error().message);
  log_ = std::move(*log);
  world_ = std::make_unique<strong::World>(
      strong::World{clock_, *this, *this, *log_, *this, store_, *this, spool_, *this,
                    [this](const Error& error) { End(error.message); }});
  strong::EngineOptions options = options_.engine;
  options.self = id_;
  options.seed = id_.value();
  options.numbers_from = numbers_from_;
  auto engine = strong::Engine::Open(options, *world_);
  if (!engine) return End("the engine does not open: " + engine.error().message);
  engine_ = std::move(*engine);
  if (on_start) on_start();
}

void SimNode::StopEngine() {
  engine_.reset();
  spool_work_.clear();
}

void SimNode::Crash() {
  if (up() && on_crash) on_crash();
  ++life_;
  StopEngine();
  timers_.clear();
  held_.clear();
  held_reads_.clear();
  paused_ = loop_waits_ = false;
  fatal_.clear();
  disk_.CutPowerAtCall(0);
  log_.reset();
  disk_.Crash(random_);
  spool_.Crash(random_);
  store_.Crash();
}

void SimNode::ReplaceDisks() {
  Crash();
  const std::vector<std::string> names = *disk_.List();
  for (const std::string& name : names) CHECK(disk_.Remove(name));
  CHECK(disk_.SyncDirectory());
  store_.Replace(NewMedium());
  numbers_from_ += uint64_t{1} << 32;
}

void SimNode::End(const std::string& why) {
  if (fatal_.empty()) fatal_ = why;
}

void SimNode::Do(Task task) {
  if (!up() || !fatal_.empty()) return;
  if (loop_waits_) return held_.push_back(std::move(task));
  task();
  if (on_step) on_step();
}

void SimNode::Resume() {
  if (!std::exchange(paused_, false)) return;
  for (Task& task : std::exchange(held_reads_, {})) InReader(0, std::move(task));
  time_.In(resume_lag.Draw(random_), [this, life = life_] {
    if (life == life_ && !paused_) LoopGoesOn();
  });
}

void SimNode::LoopGoesOn() {
  loop_waits_ = false;
  for (Task& task : std::exchange(held_, {})) In(0, std::move(task));
}

void SimNode::In(int64_t nanos, Task task) {
  if (!up()) return;
  time_.In(nanos, [this, life = life_, task = std::move(task)]() mutable {
    if (life == life_) Do(std::move(task));
  });
}

void SimNode::InReader(int64_t nanos, Task task) {
  if (!up()) return;
  time_.In(nanos, [this, life = life_, task = std::move(task)]() mutable {
    if (life != life_ || !up() || !fatal_.empty()) return;
    if (paused_) return held_reads_.push_back(std::move(task));
    task();
  });
}

// -------------------------------------------------------------------------------------------------
// The engine's world

strong::TimerId SimNode::RunAt(int64_t at_ns, Task task) {
  const uint64_t id = ++timer_;
  timers_.emplace(id, std::move(task));
  // Not In: an engine that is being made has timers, too.
  const int64_t at = clock_.WhenItShows(at_ns);
  time_.At(std::max(at, time_.now_ns()) + wake_lag.Draw(random_), [this, id, life = life_] {
    if (life != life_) return;
    Do([this, id] {
      if (auto due = timers_.extract(id)) due.mapped()();
    });
  });
  return TimerId(id);
}

void SimNode::Cancel(TimerId timer) {
  timers_.erase(timer.value());
}

void SimNode::Send(NodeId to, strong::PeerMessage&& message) {
  network_.Send(id_, to, std::move(message));
}

uint64_t SimNode::Room(NodeId to) const {
  return full.contains(to) ? 0 : UINT64_MAX;
}

void SimNode::Sync(log::Lsn end) {
  In(sync_lag.Draw(random_), [this, end] {
    if (syncs_held) return Sync(end);
    if (const Status synced = log_->Sync(end); !synced) return End(synced.error().message);
    engine_->LogDurable(log_->durable());
  });
}

void SimNode::TruncateBefore(log::Lsn keep_from) {
  In(sync_lag.Draw(random_), [this, keep_from] {
    const Status truncated = log_->TruncateBefore(keep_from);
    if (!truncated) End(truncated.error().message);
  });
}

void SimNode::Flush() {
  In(flush_lag.Draw(random_), [this] {
    if (flushes_held || store_.flushing()) return Flush();
    store_.BeginFlush();
    EndFlushLater();
  });
}

void SimNode::EndFlushLater() {
  In(flush_lag.Draw(random_), [this] {
    store_.EndFlush();
    engine_->StoreFlushed();
  });
}

void SimNode::Work(Task work, Task done) {
  spool_work_.emplace_back(std::move(work), std::move(done));
  WorkLater();
}

void SimNode::WorkLater() {
  In(sync_lag.Draw(random_), [this] {
    if (spool_work_.empty()) return;  // it was of an engine that has ended
    if (spool_held) return WorkLater();
    const auto [work, done] = std::move(spool_work_.front());
    spool_work_.pop_front();
    work();
    done();
  });
}

}  // namespace metaring::sim
