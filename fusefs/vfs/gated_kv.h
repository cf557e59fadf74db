// SPDX-License-Identifier: Apache-2.0
//
// GatedKv: asks a gate before each transaction that changes a file or a directory.
#ifndef METARING_FUSEFS_VFS_GATED_KV_H_
#define METARING_FUSEFS_VFS_GATED_KV_H_

#include <algorithm>
#include <functional>
#include <utility>

#include "fusefs/session/leased_kv.h"
#include "kvnode/client/passing_kv.h"

namespace metaring::fusefs::vfs {

// Thread-safe if both are. `kv` outlives it.
class GatedKv final : public client::PassingKv {
 public:
  using Gate = std::function<Status()>;

  GatedKv(client::Kv& kv, Gate gate) : PassingKv(kv), gate_(std::move(gate)) {}

  Result<client::TransactReply> Transact(const client::Transaction& transaction) override {
    // Sessions and counters are volume keys, which have no home.
    const auto has_home = [](const client::Op& op) { return HomeOf(op.key).has_value(); };
    if (std::ranges::any_of(transaction.then_ops, has_home)) RETURN_IF_ERROR(gate_());
    return PassingKv::Transact(transaction);
  }

 private:
  const Gate gate_;
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_GATED_KV_H_
