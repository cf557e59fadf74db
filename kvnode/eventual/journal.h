// SPDX-License-Identifier: Apache-2.0
//
// Journal makes changes of the store durable. The changes of one turn form one transaction with a
// sequence number. Commit shows them to readers at once and appends them to the log; they are
// durable when the log is synced or the store is flushed. Open replays the log from the last flush.
//
//   log record = sequence(varint) index(varint) last(u8) piece       type 1
//   pieces     = change...                                           joined in the order of index
//   change     = 00 key | 01 key value                               each with a varint length
//
// A failure of the log or the store is final. Reads then find nothing, and Commit returns the
// error, so nothing that was derived from such a read leaves the node.
#ifndef METARING_KVNODE_EVENTUAL_JOURNAL_H_
#define METARING_KVNODE_EVENTUAL_JOURNAL_H_

#include <atomic>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>

#include "kvnode/eventual/host.h"

namespace metaring::eventual {

// One caller, except for durable().
class Journal {
 public:
  Journal(log::Log& log, store::Store& store, Host& host) : log_(log), store_(store), host_(host) {}

  // Replays the log. `on_loss` is written to the store if the log was damaged, in which case the
  // store goes back to the last transaction before the damage.
  Status Open(ByteView on_loss);

  // What was written so far. Views and cursors are valid until Commit; a view from Get also ends
  // with the next Put or Delete.
  const store::View& view();
  std::optional<ByteView> Get(ByteView key);
  void Put(ByteView key, ByteView value);
  void Delete(ByteView key);
  // Records a failure that a cursor or a read of view() reported.
  void Check(const Status& status);

  // Commits the open transaction, if any, and updates durable().
  Status Commit();

  // Everything written so far is on disk once durable() has reached written().
  uint64_t written() const { return committed_ + (changes_.empty() ? 0 : 1); }
  uint64_t durable() const { return durable_.load(std::memory_order_acquire); }
  size_t uncommitted_bytes() const { return changes_.size(); }
  // Whether values must be refused. Deletes may use the reserve.
  bool IsFull();
  // Whether even the reserve of the log is used up, so that nothing more should be written.
  bool IsStalled() const { return !unlogged_.empty(); }

 private:
  struct Piece {
    uint64_t sequence = 0;
    bool last = false;
    Bytes payload{};
  };
  struct Position {
    uint64_t sequence = 0;
    log::Lsn end{};
  };

  store::Txn& Writable();
  Status Redo(uint64_t sequence, ByteView changes);
  void Split();
  Status AppendPieces();
  Status Advance();

  log::Log& log_;
  store::Store& store_;
  Host& host_;
  Status health_;
  std::unique_ptr<store::Store> fallback_;  // stands in for the store after a failure
  std::unique_ptr<store::View> view_;
  std::unique_ptr<store::Txn> txn_;
  Bytes changes_;             // of txn_
  std::optional<bool> full_;  // cached for one turn
  uint64_t committed_ = 0;
  std::atomic<uint64_t> durable_{0};  // <= committed_
  std::deque<Piece> unlogged_;        // committed, but the log had no space
  std::deque<Position> unsynced_;
  std::deque<Position> unflushed_;  // synced; the log is truncated when the store has them
};

}  // namespace metaring::eventual

#endif  // METARING_KVNODE_EVENTUAL_JOURNAL_H_
