// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/cluster_refusals.h"

namespace metaring::fusefs::vfs {
namespace {

constexpr char kDeniedText[] = "the cluster denied this mount access: ";

template <typename T>
Result<T> Seen(Result<T> outcome) {
  if (outcome || outcome.error().code != ErrorCode::kPermissionDenied) return outcome;
  return Fail(ErrorCode::kIo, kDeniedText + outcome.error().message);
}

}  // namespace

bool ClusterRefusals::IsRefusal(const Error& error) {
  return error.code == ErrorCode::kIo && error.message.starts_with(kDeniedText);
}

Result<std::optional<client::Record>> ClusterRefusals::Get(ByteView key) {
  return Seen(kv_->Get(key));
}

Result<std::vector<std::optional<client::Record>>> ClusterRefusals::MultiGet(
    std::span<const Bytes> keys) {
  return Seen(kv_->MultiGet(keys));
}

Result<client::ScanPage> ClusterRefusals::Scan(const client::ScanRequest& request) {
  return Seen(kv_->Scan(request));
}

Result<uint64_t> ClusterRefusals::Put(ByteView key, ByteView value) {
  return Seen(kv_->Put(key, value));
}

Result<bool> ClusterRefusals::Delete(ByteView key) {
  return Seen(kv_->Delete(key));
}

Result<client::TransactReply> ClusterRefusals::Transact(const client::Transaction& transaction) {
  return Seen(kv_->Transact(transaction));
}

}  // namespace metaring::fusefs::vfs
