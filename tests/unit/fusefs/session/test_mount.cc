// SPDX-License-Identifier: Apache-2.0
#include "tests/unit/fusefs/session/test_mount.h"

#include <utility>

#include "kvnode/base/check.h"

namespace metaring::fusefs {

TestMount::TestMount(TestVolume& volume, const std::string& name, std::set<uint64_t> dead_daemons)
    : recent_(volume.kv(), volume.clock()),
      ctx_{recent_,        volume.volume(), volume.ctx().inos, volume.ctx().usage,
           volume.clock(), &recent_,        /*shared=*/true,   &epochs_},
      session_(ctx_, *this,
               {.host = "host",
                .mountpoint = name,
                .lease = kLease,
                .daemon = Xxh3(name),
                .dead_daemons = std::move(dead_daemons)}) {
  CHECK(session_.Begin().has_value());
}

Result<Bytes> TestMount::Read(Ino ino) const {
  ASSIGN_OR_RETURN(const Node node, Stat(ino));
  return ReadAll(ctx_, node);
}

Result<Node> TestMount::Write(Ino ino, const Bytes& data) const {
  ASSIGN_OR_RETURN(const Node node, Stat(ino));
  return WriteAt(ctx_, node, 0, data);
}

Result<Removed> TestMount::Remove(Ino parent, const std::string& name) const {
  return Unlink(ctx_, {parent, name, IfLast::kErase, {}});
}

Result<Renamed> TestMount::Move(const Place& from, const Place& to) const {
  return Rename(ctx_, MoveOf(from, to));
}

std::vector<InodeRef> TestMount::List() {
  std::vector<InodeRef> all;
  for (const auto& [ino, ref] : open_) all.push_back(ref);
  return all;
}

void RenewAll(TestVolume& volume, const std::vector<TestMount*>& mounts, int times) {
  for (int i = 0; i < times; ++i) {
    volume.clock().Advance(SessionOptions{"", "", TestMount::kLease}.period().count());
    for (TestMount* const mount : mounts) CHECK(mount->session().Renew().has_value());
  }
}

}  // namespace metaring::fusefs
