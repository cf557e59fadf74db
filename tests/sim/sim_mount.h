// SPDX-License-Identifier: Apache-2.0
//
// SimMount: a mount of a volume that others have mounted, too, over a simulated cluster: all of
// fusefs but the kernel's side. It does one operation after the other on the names of a few
// directories, on a fiber, and keeps its session and its place among the writers on others. While
// it knows that nobody else changes the volume names are looked up in memory. Now and then it
// unmounts, so that another one is alone.
#ifndef METARING_TESTS_SIM_SIM_MOUNT_H_
#define METARING_TESTS_SIM_SIM_MOUNT_H_

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "fusefs/session/volume_session.h"
#include "tests/sim/invariants.h"
#include "tests/sim/released_writer.h"
#include "tests/sim/sim_kv.h"
#include "tests/sim/tree_order.h"

namespace metaring::sim {

// The keyspace of a volume, as fusefs sees it: reads are by lease or by read_index.
class SimVolumeKv final : public client::Kv {
 public:
  SimVolumeKv(SimKeyspace& keyspace, Invariants& invariants, NodeId address, uint64_t seed)
      : keyspace_(keyspace), invariants_(invariants), random_(seed), kv_(keyspace, address, seed) {}

  Result<std::optional<client::Record>> Get(ByteView key) override;
  Result<std::vector<std::optional<client::Record>>> MultiGet(std::span<const Bytes> keys) override;
  Result<client::ScanPage> Scan(const client::ScanRequest& request) override;
  Result<uint64_t> Put(ByteView key, ByteView value) override;
  Result<bool> Delete(ByteView key) override;
  Result<client::TransactReply> Transact(const client::Transaction& transaction) override;
  // Of few nodes at one time, and of many at another.
  client::KeySlots slots() override;

 private:
  strong::ReadMode AnyMode();

  SimKeyspace& keyspace_;
  Invariants& invariants_;
  Random random_;
  SimKv kv_;
};

// With a fixed id and hash seed, so that a run depends on its own seed alone.
Result<fusefs::Volume> FormatSimVolume(client::Kv& kv, const fusefs::VolumeOptions& options,
                                       const Clock& clock, uint64_t hash_seed);

// What all mounts share.
struct TreeWorld {
  Invariants& invariants;
  SimKeyspace& keyspace;
  fusefs::Volume volume = {};
  std::vector<fusefs::Node> directories = {};  // that everybody knows, and nobody takes away
  std::vector<TreeOperation> seen = {};
};

// One thread.
class SimMount final : private fusefs::OpenInodes {
 public:
  // `address`: not of a node. The world has its volume.
  SimMount(TreeWorld& world, NodeId address, uint64_t seed);

  // On a fiber each; until Stop.
  void Run();
  void KeepSession();
  void KeepPlace();
  // From now on it does not unmount any more, and changes things all the time.
  void Hurry() { hurries_ = true; }
  void Stop() { stops_ = true; }
  // There are no nodes any more.
  void GiveUp() { stops_ = gone_ = true; }

  const fusefs::Context& ctx() const { return ctx_; }
  int64_t last_change_ns() const { return last_change_ns_; }
  // A directory of the root, which is of everybody then. False: it is not known whether it is
  // there.
  bool MakeHome(const std::string& name);

 private:
  using Kind = TreeOperation::Kind;

  std::vector<fusefs::InodeRef> List() override { return {}; }
  void Moved(const fusefs::InodeRef&, const fusefs::Place&) override {}
  void Lost(const fusefs::InodeRef&) override {}

  fusefs::WriterOptions OptionsOfWriter();
  void StayAway();
  void Step();
  std::optional<fusefs::Node> Lookup(const fusefs::Node& parent, const std::string& name);
  std::optional<fusefs::Node> Make(const fusefs::Node& parent, const std::string& name,
                                   uint32_t type);
  void Link(const fusefs::Node& parent, const std::string& name);
  void Remove(const fusefs::Node& parent, const std::string& name, Kind kind);
  void Rename(const fusefs::Node& parent, const std::string& name, Kind kind);
  // What came of it, and whether it was done.
  template <typename T, typename ObjectOf>
  bool Note(TreeOperation operation, const Result<T>& result, const ObjectOf& object_of);
  void Know(const fusefs::Node& node);
  const fusefs::Node& AnyDirectory();
  std::string AnyName() { return "name-" + std::to_string(random_.Below(4)); }
  int64_t Now() const { return world_.keyspace.parts().cluster.time.now_ns(); }

  TreeWorld& world_;
  Random random_;
  const SimClock clock_;
  SimVolumeKv kv_;
  fusefs::Delegation delegation_;
  fusefs::ReleasedWriter writer_;
  fusefs::RecentRecords recent_;
  fusefs::InoAllocator inos_;
  fusefs::UsageLedger usage_;
  fusefs::Epochs epochs_;
  const fusefs::Context ctx_;
  fusefs::VolumeSession session_;
  uint32_t made_;                          // the last object
  std::vector<fusefs::Node> directories_;  // of others and its own, which may be gone
  // Names, in their directories, since its own last change.
  std::vector<std::pair<fusefs::Node, std::string>> looked_up_;
  int64_t last_change_ns_ = 0;
  bool begun_ = false;
  bool away_ = false;
  bool hurries_ = false;
  bool stops_ = false;
  bool gone_ = false;
  bool over_ = false;  // no operation is under way any more
};

// The name of an object in TreeOperation: its owner, who is another one for each that is made.
Ino NameOf(const fusefs::Inode& inode);

}  // namespace metaring::sim

#endif  // METARING_TESTS_SIM_SIM_MOUNT_H_
