// SPDX-License-Identifier: Apache-2.0
//
// ClusterRefusals: the Kv of a cluster's volume, as a mount sees it. That the cluster does not let
// the mount in (its certificate is not accepted, a grant was taken away) is a failure of the mount:
// kIo, which is logged with its reason. Programs must not take it for the permissions of a file,
// which EACCES would mean.
#ifndef METARING_FUSEFS_VFS_CLUSTER_REFUSALS_H_
#define METARING_FUSEFS_VFS_CLUSTER_REFUSALS_H_

#include <memory>
#include <utility>

#include "kvnode/client/kv.h"

namespace metaring::fusefs::vfs {

// Thread-safe.
class ClusterRefusals : public client::Kv {
 public:
  explicit ClusterRefusals(std::unique_ptr<client::Kv> kv) : kv_(std::move(kv)) {}

  // Whether the error is such a refusal.
  static bool IsRefusal(const Error& error);

  Result<std::optional<client::Record>> Get(ByteView key) override;
  Result<std::vector<std::optional<client::Record>>> MultiGet(std::span<const Bytes> keys) override;
  Result<client::ScanPage> Scan(const client::ScanRequest& request) override;
  Result<uint64_t> Put(ByteView key, ByteView value) override;
  Result<bool> Delete(ByteView key) override;
  Result<client::TransactReply> Transact(const client::Transaction& transaction) override;
  client::KeySlots slots() override { return kv_->slots(); }

 private:
  const std::unique_ptr<client::Kv> kv_;
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_CLUSTER_REFUSALS_H_
