// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/sim_mount.h"

#include <fmt/format.h>

#include <utility>

#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"

namespace metaring::sim {
namespace {

using client::Op;
using client::Transaction;
using fusefs::Inode;
using fusefs::Node;

constexpr uint32_t kObjectsMax = 1'000'000;  // of one mount
constexpr size_t kDirectoriesMax = 12;       // that it knows
constexpr std::chrono::milliseconds kSessionLease{4'000};
constexpr int64_t kClockErrorPpm = 101'000;  // as raft::LeaseLimits has it
constexpr uint64_t kStepsAtATime = 40;       // then it unmounts
constexpr uint64_t kLeasesAway = 40;

// Slow, fast, or something between.
int64_t AnyRate(Random& random) {
  if (random.OneIn(3)) return random.OneIn(2) ? kClockErrorPpm : -kClockErrorPpm;
  return Lag{-kClockErrorPpm, kClockErrorPpm}.Draw(random);
}

const Bytes& FirstKey(const Transaction& transaction) {
  return transaction.compares.empty() ? transaction.then_ops.front().key
                                      : transaction.compares.front().key;
}

}  // namespace

Result<fusefs::Volume> FormatSimVolume(client::Kv& kv, const fusefs::VolumeOptions& options,
                                       const Clock& clock, uint64_t hash_seed) {
  (void)fusefs::FormatVolume(kv, options, clock);
  ASSIGN_OR_RETURN(fusefs::Volume volume, fusefs::LoadVolume(kv));
  volume.id = "0123456789abcdef0123456789abcdef";
  volume.hash_seed = hash_seed;
  RETURN_IF_ERROR(kv.Put(fusefs::keys::Volume(), fusefs::EncodeVolume(volume)));
  return volume;
}

Ino NameOf(const Inode& inode) {
  return inode.uid == 0 ? fusefs::kRootIno : Ino(inode.uid);
}

// -------------------------------------------------------------------------------------------------
// SimVolumeKv

strong::ReadMode SimVolumeKv::AnyMode() {
  return random_.OneIn(2) ? strong::ReadMode::kLease : strong::ReadMode::kReadIndex;
}

Result<std::optional<client::Record>> SimVolumeKv::Get(ByteView key) {
  return kv_.Get(Bytes(key), AnyMode());
}

Result<std::vector<std::optional<client::Record>>> SimVolumeKv::MultiGet(
    std::span<const Bytes> keys) {
  return kv_.MultiGet(keys, AnyMode());
}

Result<client::ScanPage> SimVolumeKv::Scan(const client::ScanRequest& request) {
  return kv_.Scan(request, AnyMode());
}

Result<uint64_t> SimVolumeKv::Put(ByteView key, ByteView value) {
  Transaction transaction;
  Op& op = transaction.then_ops.emplace_back();
  op.key = Bytes(key);
  op.value = Bytes(value);
  ASSIGN_OR_RETURN(const client::TransactReply reply, Transact(transaction));
  return reply.version;
}

Result<bool> SimVolumeKv::Delete(ByteView key) {
  Transaction transaction;
  transaction.compares.emplace_back().key = Bytes(key);
  Op& op = transaction.then_ops.emplace_back();
  op.kind = Op::Kind::kDelete;
  op.key = Bytes(key);
  ASSIGN_OR_RETURN(const client::TransactReply reply, Transact(transaction));
  return reply.succeeded;
}

Result<client::TransactReply> SimVolumeKv::Transact(const Transaction& transaction) {
  ASSIGN_OR_RETURN(client::TransactReply reply, kv_.Transact(transaction));
  if (reply.succeeded) {
    invariants_.Acknowledged(keyspace_.GroupOf(FirstKey(transaction)),
                             raft::LogIndex(reply.version));
  }
  return reply;
}

client::KeySlots SimVolumeKv::slots() {
  return {.count = keyspace_.map().Get()->ring().ring_size(),
          .keyspace = keyspace_.info(),
          .few_nodes = random_.OneIn(2)};
}

// -------------------------------------------------------------------------------------------------
// SimMount

SimMount::SimMount(TreeWorld& world, NodeId address, uint64_t seed)
    : world_(world),
      random_(seed),
      clock_(world.keyspace.parts().cluster.time, AnyRate(random_), 0),
      kv_(world.keyspace, world.invariants, address, random_.Next()),
      delegation_(clock_),
      writer_(kv_, world.volume, clock_, fusefs::WritersRecord::Id(address.value()), &delegation_,
              OptionsOfWriter()),
      recent_(writer_, clock_, &delegation_),
      inos_(recent_),
      ctx_{recent_, world.volume, inos_, usage_, clock_, &recent_, /*shared=*/true, &epochs_},
      session_(ctx_, *this, {"host", fmt::format("/{}", address.value()), kSessionLease}),
      made_(static_cast<uint32_t>(address.value()) * kObjectsMax) {}

// What is on its way at the end of a call is over after some seconds.
fusefs::WriterOptions SimMount::OptionsOfWriter() {
  const std::chrono::nanoseconds lease(world_.keyspace.parts().lease_ns);
  fusefs::WriterOptions options;
  options.term = 4 * lease;
  options.look_age_max = 16 * lease;
  options.silence = 96 * lease + std::chrono::seconds(6);
  options.wait = [this](std::chrono::nanoseconds time) {
    const int64_t end_ns = clock_.WhenItShows(clock_.MonotonicNanos() + time.count());
    fiber::SleepFor(std::chrono::nanoseconds(end_ns - Now()));
  };
  return options;
}

void SimMount::Run() {
  while (!gone_ && !session_.Begin()) fiber::SleepFor(session_.options().period() / 10);
  begun_ = true;
  const Lag rest{0, world_.keyspace.parts().lease_ns / 2};
  while (!stops_) {
    if (!away_) Step();
    if (random_.OneIn(kStepsAtATime) && !hurries_) away_ = true;
    fiber::SleepFor(std::chrono::nanoseconds(rest.Draw(random_)));
  }
  over_ = true;
}

void SimMount::KeepPlace() {
  while (!over_) {
    if (begun_ && !away_) (void)writer_.Look();
    fiber::SleepFor(writer_.look_every(delegation_.TakeUsed()));
  }
}

void SimMount::StayAway() {
  const std::chrono::nanoseconds pause = session_.options().period() / 10;
  while (!gone_ && !session_.End()) fiber::SleepFor(pause);
  (void)writer_.Leave();
  looked_up_.clear();
  for (uint64_t leases = random_.Below(kLeasesAway); leases > 0 && !hurries_; --leases) {
    fiber::SleepFor(std::chrono::nanoseconds(world_.keyspace.parts().lease_ns));
  }
  while (!gone_ && !session_.Begin()) fiber::SleepFor(pause);
  away_ = false;
}

// As the mount's own threads do it.
void SimMount::KeepSession() {
  while (!over_) {
    if (begun_) (void)session_.Renew();
    (void)usage_.Settle(recent_);
    if (away_) StayAway();
    fiber::SleepFor(session_.options().period());
  }
  while (!gone_ && (!session_.End() || !usage_.Settle(recent_))) {
    fiber::SleepFor(session_.options().period() / 10);
  }
  (void)writer_.Leave();
}

const Node& SimMount::AnyDirectory() {
  const size_t chosen = random_.Below(world_.directories.size() + directories_.size());
  return chosen < world_.directories.size() ? world_.directories[chosen]
                                            : directories_[chosen - world_.directories.size()];
}

void SimMount::Know(const Node& node) {
  if (!node.inode.IsDirectory()) return;
  if (directories_.size() < kDirectoriesMax) {
    directories_.push_back(node);
  } else {
    directories_[random_.Below(directories_.size())] = node;
  }
}

void SimMount::Step() {
  const Node parent = AnyDirectory();
  const std::string name = AnyName();
  // Alone, it looks at the same few names most of the time.
  if (delegation_.Since() && !hurries_ && !random_.OneIn(4)) {
    if (looked_up_.empty() || random_.OneIn(4)) {
      Lookup(parent, name);
    } else {
      const auto again = looked_up_[random_.Below(looked_up_.size())];
      Lookup(again.first, again.second);
    }
    return;
  }
  switch (random_.Below(12)) {
    case 0:
    case 1:
      Make(parent, name, S_IFREG);
      return;
    case 2:
    case 3:
      Make(parent, name, S_IFDIR);
      return;
    case 4:
      return Link(parent, name);
    case 5:
      return Remove(parent, name, Kind::kUnlink);
    case 6:
      return Remove(parent, name, Kind::kRmdir);
    case 7:
      return Rename(parent, name, Kind::kExchange);
    case 8:
    case 9:
    case 10:
      return Rename(parent, name, Kind::kRename);
    default:
      Lookup(parent, name);
  }
}

// -------------------------------------------------------------------------------------------------
// Operations

template <typename T, typename ObjectOf>
bool SimMount::Note(TreeOperation operation, const Result<T>& result, const ObjectOf& object_of) {
  const bool changes = operation.kind != Kind::kLookup;
  if (changes) looked_up_.clear();
  if (result) {
    operation.return_ns = Now();
    operation.object = object_of(*result);
    if (changes) last_change_ns_ = Now();
  } else {
    switch (result.error().code) {
      case ErrorCode::kNotFound:
      case ErrorCode::kExists:
        operation.return_ns = Now();
        operation.refused = result.error().code;
        break;
      case ErrorCode::kUnknownOutcome:
        if (!changes) return false;
        break;
      case ErrorCode::kNotDirectory:
      case ErrorCode::kIsDirectory:
      case ErrorCode::kNotEmpty:
      case ErrorCode::kNotPermitted:
      case ErrorCode::kInvalidArgument:
      case ErrorCode::kStale:
      case ErrorCode::kUnavailable:
      case ErrorCode::kBusy:
      case ErrorCode::kNoSpace:
        return false;
      default:
        world_.invariants.Fail(fmt::format(
            "a mount is told {}: {}", ErrorCodeName(result.error().code), result.error().message));
    }
  }
  world_.seen.push_back(std::move(operation));
  return result.has_value();
}

std::optional<Node> SimMount::Lookup(const Node& parent, const std::string& name) {
  TreeOperation lookup{.kind = Kind::kLookup, .call_ns = Now()};
  lookup.at = {NameOf(parent.inode), name};
  const auto found = fusefs::Lookup(ctx_, parent.inode.ino, name);
  looked_up_.emplace_back(parent, name);
  const auto object_of = [](const Node& node) { return NameOf(node.inode); };
  if (!Note(std::move(lookup), found, object_of)) return std::nullopt;
  Know(*found);
  return *found;
}

std::optional<Node> SimMount::Make(const Node& parent, const std::string& name, uint32_t type) {
  TreeOperation make{.kind = Kind::kMake, .call_ns = Now()};
  make.at = {NameOf(parent.inode), name};
  make.directory = type == S_IFDIR;
  make.object = Ino(++made_);
  fusefs::MakeRequest request;
  request.parent = parent.inode.ino;
  request.name = name;
  request.mode = type | 0700;
  request.caller.uid = made_;
  const auto made = fusefs::Make(ctx_, request);
  const auto object_of = [](const Node& node) { return NameOf(node.inode); };
  if (!Note(std::move(make), made, object_of)) return std::nullopt;
  Know(*made);
  return *made;
}

bool SimMount::MakeHome(const std::string& name) {
  const auto root = fusefs::GetAttr(ctx_, {fusefs::kRootIno, {}, true});
  if (!root) return false;
  std::optional<Node> home = Make(*root, name, S_IFDIR);
  if (!home) home = Lookup(*root, name);
  if (home) world_.directories.push_back(*home);
  return home.has_value();
}

void SimMount::Link(const Node& parent, const std::string& name) {
  const Node from = AnyDirectory();
  const std::optional<Node> file = Lookup(from, AnyName());
  if (!file || file->inode.IsDirectory()) return;
  TreeOperation link{.kind = Kind::kLink, .call_ns = Now()};
  link.object = NameOf(file->inode);
  link.to = {NameOf(parent.inode), name};
  const auto linked = fusefs::Link(ctx_, {file->ref(), parent.inode.ino, name});
  Note(std::move(link), linked, [](const Node& node) { return NameOf(node.inode); });
}

void SimMount::Remove(const Node& parent, const std::string& name, Kind kind) {
  TreeOperation remove{.kind = kind, .call_ns = Now()};
  remove.at = {NameOf(parent.inode), name};
  const auto removed = kind == Kind::kRmdir
                           ? fusefs::Rmdir(ctx_, parent.inode.ino, name)
                           : fusefs::Unlink(ctx_, {parent.inode.ino, name, {}, {}});
  Note(std::move(remove), removed, [](const fusefs::Removed& gone) { return NameOf(gone.inode); });
}

void SimMount::Rename(const Node& parent, const std::string& name, Kind kind) {
  const Node to = AnyDirectory();
  TreeOperation rename{.kind = kind, .call_ns = Now()};
  rename.at = {NameOf(parent.inode), name};
  rename.to = {NameOf(to.inode), AnyName()};
  fusefs::RenameRequest request;
  request.old_parent = parent.inode.ino;
  request.old_name = name;
  request.new_parent = to.inode.ino;
  request.new_name = rename.to.name;
  request.exchange = kind == Kind::kExchange;
  const auto renamed = fusefs::Rename(ctx_, request);
  Note(std::move(rename), renamed,
       [](const fusefs::Renamed& done) { return NameOf(done.moved.inode); });
}

}  // namespace metaring::sim
