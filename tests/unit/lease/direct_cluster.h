// SPDX-License-Identifier: Apache-2.0
//
// DirectCluster: the lease tables of one node and any number of holders, connected by function
// calls. Commands commit at once, and time moves only when a test moves it.
#ifndef METARING_TESTS_UNIT_LEASE_DIRECT_CLUSTER_H_
#define METARING_TESTS_UNIT_LEASE_DIRECT_CLUSTER_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "kvnode/lease/holder.h"
#include "kvnode/lease/table.h"
#include "kvnode/store/store.h"

namespace metaring::lease {

class DirectCluster : private Routes {
 public:
  static constexpr int64_t kTermMs = 20'000;

  struct Client {
    Client(const Applicant& as, const HolderOptions& options, Routes& routes)
        : applicant(as), holder(options, routes) {}

    Applicant applicant;
    Holder holder;
    bool paused = false;   // it sends and receives nothing
    bool releases = true;  // else its recalled leases collect in `recalled`
    std::vector<LeasePtr> recalled;
  };

  Client& AddClient(bool may_write = true, const HolderOptions& options = {});
  void RemoveClients() { clients_.clear(); }
  void DropTables() { tables_.clear(); }
  Table& TableOf(SlotId slot);

  // A read of `key` that asks for a lease, after joining the slot. Null if none was granted, or if
  // the read would have to wait.
  LeasePtr Acquire(Client& client, ByteView key, const Want& want, SlotId slot = {});
  static Access WriteOf(ByteView key, const Client* client = nullptr);
  static Access ReadOf(ByteView key);
  // Checks in slot 0, delivers the recalls, and checks again.
  Table::Verdict Try(const Access& access);

  // Exchanges the client's messages until it has none.
  void Exchange(Client& client);
  // Moves the time in steps of 100 ms.
  void Advance(int64_t ms);
  // Replaces all tables by those of the next Raft term.
  void ChangeLeader();
  // Commits the commands and delivers the notices of a table.
  void Drain(SlotId slot);

  // Runs the command through its codec and the state machine, and returns its version.
  uint64_t Apply(SlotId slot, const state::LeaseSession& command);
  std::vector<state::LeaseSession> LoggedSessions(SlotId slot) const;
  uint64_t commands() const { return version_; }

  int64_t now_ns = 1;
  bool refuses_commands = false;
  Usage usage;

 private:
  Peer Choose(SlotId /*slot*/, std::span<const Peer> /*tried*/) override { return 0; }
  std::optional<Peer> Find(const std::string& /*address*/) override { return std::nullopt; }

  uint64_t raft_term_ = 1;
  uint64_t version_ = 0;
  const std::unique_ptr<store::Store> store_ = store::NewMemoryStore();
  std::map<SlotId, std::unique_ptr<Table>> tables_;
  std::vector<std::unique_ptr<Client>> clients_;  // session N is at N - 1
};

}  // namespace metaring::lease

#endif  // METARING_TESTS_UNIT_LEASE_DIRECT_CLUSTER_H_
