// SPDX-License-Identifier: Apache-2.0
//
// TestMount: a mount of a volume that others have mounted too, as far as its session sees it: it
// knows what it has open and where that was last seen, and nothing of its own removals.
#ifndef METARING_TESTS_UNIT_FUSEFS_SESSION_TEST_MOUNT_H_
#define METARING_TESTS_UNIT_FUSEFS_SESSION_TEST_MOUNT_H_

#include <map>
#include <set>
#include <string>
#include <vector>

#include "fusefs/session/volume_session.h"
#include "tests/unit/fusefs/ops/test_volume.h"

namespace metaring::fusefs {

class TestMount : private OpenInodes {
 public:
  static constexpr std::chrono::milliseconds kLease{20'000};

  // It begins its session.
  TestMount(TestVolume& volume, const std::string& name, std::set<uint64_t> dead_daemons = {});
  // Without End: as a crash.
  ~TestMount() override = default;
  TestMount(const TestMount&) = delete;
  TestMount& operator=(const TestMount&) = delete;

  const Context& ctx() const { return ctx_; }
  VolumeSession& session() { return session_; }

  void Open(const Node& node) { open_[node.inode.ino] = node.ref(); }
  void Close(Ino ino) { open_.erase(ino); }
  const std::map<Ino, InodeRef>& open() const { return open_; }
  const std::set<Ino>& lost() const { return lost_; }
  // Runs once, when the session has found an open file in a new place and before it claims it.
  void WhenMoved(std::function<void()> action) { when_moved_ = std::move(action); }

  // Of what is open.
  Result<Node> Stat(Ino ino) const { return GetAttr(ctx_, open_.at(ino)); }
  Result<Bytes> Read(Ino ino) const;
  Result<Node> Write(Ino ino, const Bytes& data) const;

  Result<Removed> Remove(Ino parent, const std::string& name) const;
  Result<Renamed> Move(const Place& from, const Place& to) const;

 private:
  std::vector<InodeRef> List() override;
  void Moved(const InodeRef& from, const Place& to) override {
    if (when_moved_) std::exchange(when_moved_, nullptr)();
    open_[from.ino].place = to;
  }
  void Lost(const InodeRef& ref) override { lost_.insert(ref.ino); }

  Epochs epochs_;
  RecentRecords recent_;
  const Context ctx_;
  VolumeSession session_;
  std::map<Ino, InodeRef> open_;
  std::set<Ino> lost_;
  std::function<void()> when_moved_;
};

// The time between two renewals passes, and then each renews, `times` times.
void RenewAll(TestVolume& volume, const std::vector<TestMount*>& mounts, int times = 1);

}  // namespace metaring::fusefs

#endif  // METARING_TESTS_UNIT_FUSEFS_SESSION_TEST_MOUNT_H_
