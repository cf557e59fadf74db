// SPDX-License-Identifier: Apache-2.0
//
// DecodingKv: Kv over EncodedKv. Values are compressed as the keyspace wants it on their way down,
// and decoded on their way up.
#ifndef METARING_KVNODE_CLIENT_DECODING_KV_H_
#define METARING_KVNODE_CLIENT_DECODING_KV_H_

#include <memory>

#include "kvnode/client/encoded_kv.h"
#include "kvnode/client/keyspace_info.h"
#include "kvnode/client/kv.h"

namespace metaring::client {

// Decodes the values of a page in place. kCorrupt.
Result<HistoryPage> DecodeHistory(Result<HistoryPage> page);

// Thread-safe.
class DecodingKv : public Kv {
 public:
  DecodingKv(std::unique_ptr<EncodedKv> encoded, const KeyspaceOptions& options)
      : encoded_(std::move(encoded)), options_(options) {}

  Result<std::optional<Record>> Get(ByteView key) override;
  Result<std::vector<std::optional<Record>>> MultiGet(std::span<const Bytes> keys) override;
  Result<ScanPage> Scan(const ScanRequest& request) override;
  Result<uint64_t> Put(ByteView key, ByteView value) override;
  Result<bool> Delete(ByteView key) override;
  Result<TransactReply> Transact(const Transaction& transaction) override;
  Result<uint64_t> PutExpiring(ByteView key, ByteView value, int64_t ttl_ms) override;
  Result<HistoryPage> History(const HistoryRequest& request) override;
  KeySlots slots() override { return encoded_->slots(); }

 private:
  Result<TransactReply> TransactEncoded(const Transaction& transaction);

  const std::unique_ptr<EncodedKv> encoded_;
  const KeyspaceOptions options_;
};

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_DECODING_KV_H_
