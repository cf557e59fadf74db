// SPDX-License-Identifier: Apache-2.0
//
// BufferedKv: a Buffer as the Kv of fusefs/ops.
#ifndef METARING_FUSEFS_WRITEBACK_BUFFERED_KV_H_
#define METARING_FUSEFS_WRITEBACK_BUFFERED_KV_H_

#include <atomic>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "fusefs/writeback/buffer.h"

namespace metaring::fusefs::writeback {

// Thread-safe. `buffer` outlives it.
//
// A sweep deletes leftovers, and then the notes that lead to them. With Role::kBackground, the
// first deletion of shared keys after a loss therefore fails, so that the sweep starts again. Each
// sweeper needs an object of its own for that.
class BufferedKv final : public client::Kv {
 public:
  BufferedKv(Buffer& buffer, Role role) : buffer_(buffer), role_(role) {}

  Result<std::optional<client::Record>> Get(ByteView key) override { return buffer_.Get(key); }
  Result<std::vector<std::optional<client::Record>>> MultiGet(
      std::span<const Bytes> keys) override {
    return buffer_.MultiGet(keys);
  }
  Result<client::ScanPage> Scan(const client::ScanRequest& request) override {
    return buffer_.Scan(request);
  }
  Result<uint64_t> Put(ByteView key, ByteView value) override;
  Result<bool> Delete(ByteView key) override;
  Result<client::TransactReply> Transact(const client::Transaction& transaction) override;
  client::KeySlots slots() override { return buffer_.slots(); }

 private:
  Buffer& buffer_;
  const Role role_;
  std::atomic<uint64_t> failures_seen_{0};
};

}  // namespace metaring::fusefs::writeback

#endif  // METARING_FUSEFS_WRITEBACK_BUFFERED_KV_H_
