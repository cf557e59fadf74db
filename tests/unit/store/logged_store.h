// SPDX-License-Identifier: Apache-2.0
//
// A store with value files and the log that shares its segments with it, on a real directory, and a
// seeded workload for them. Files and values are small, so that a short run recycles segments,
// punches holes and removes files. The planted bugs of value files must fail RunValueWorkload.
#ifndef METARING_TESTS_UNIT_STORE_LOGGED_STORE_H_
#define METARING_TESTS_UNIT_STORE_LOGGED_STORE_H_

#include <deque>
#include <memory>
#include <string>
#include <utility>

#include "kvnode/log/log.h"
#include "tests/unit/store/model.h"

namespace metaring::store {

inline constexpr size_t kTestLargeBytes = 6000;

inline Bytes RandomBytes(Random& random, size_t size) {
  Bytes bytes;
  while (bytes.size() < size) AppendLittleU64(bytes, random.Next());
  bytes.resize(size);
  return bytes;
}

// The write with a given number, the same in every process.
struct NumberedWrite {
  NumberedWrite(uint64_t seed, uint64_t number) {
    Random random(seed << 32 | number);
    key = random.OneIn(8) ? HardKey(random) : "key" + std::to_string(random.Below(24));
    is_delete = random.OneIn(4);
    is_hinted = !random.OneIn(5);
    if (is_delete) return;
    if (random.OneIn(3)) old_key = "old" + std::to_string(random.Below(8));
    if (!old_key.empty() && random.OneIn(2)) copy_key = "copy" + std::to_string(random.Below(4));
    head = RandomBytes(random, random.Below(30));
    body = RandomBytes(random, random.OneIn(5) ? 100 : kTestLargeBytes - 20 + random.Below(30'000));
    // Equal values, and zeros that also match a hole.
    if (random.OneIn(8)) body.assign(3 * kTestLargeBytes, random.OneIn(2) ? 'x' : '\0');
  }

  void ApplyTo(Model& model) const {
    if (!old_key.empty() && model.contains(key)) model[old_key] = model[key];
    if (!copy_key.empty() && model.contains(old_key)) model[copy_key] = model[old_key];
    if (is_delete) {
      model.erase(key);
    } else {
      model[key] = head + body;
    }
  }

  Bytes key;
  Bytes old_key;   // if not empty, gets the value that is replaced
  Bytes copy_key;  // if not empty, then gets the value of old_key
  Bytes head;
  Bytes body;
  bool is_delete = false;
  bool is_hinted = false;
};

inline Model ModelAfter(uint64_t seed, uint64_t writes) {
  Model model;
  for (uint64_t number = 1; number <= writes; ++number) NumberedWrite(seed, number).ApplyTo(model);
  return model;
}

inline StoreOptions SmallValueOptions(const std::string& path) {
  StoreOptions options;
  options.overlay_bytes_max = 128 << 10;
  options.overlay_age_max_nanos = INT64_MAX / 2;
  options.map_bytes = 256 << 20;
  options.reserve_bytes = 0;
  options.value_files = {path + "/log", kTestLargeBytes, 0, false};
  return options;
}

// The store's applied index is the number of the last write.
class LoggedStore {
 public:
  explicit LoggedStore(uint64_t seed) : seed_(seed) {}

  Status Open(const std::string& path) {
    log_.reset();
    store_.reset();
    begins_.clear();
    ASSIGN_OR_RETURN(store_, OpenLmdbStore(path, SmallValueOptions(path)));
    store_->EnableValueFiles();
    ASSIGN_OR_RETURN(disk_, OpenPosixDisk(path + "/log"));
    ASSIGN_OR_RETURN(log_, log::OpenLog(*disk_, {.segment_bytes = 128 << 10,
                                                 .payload_bytes_max = 48 << 10,
                                                 .shared_bytes_min = kTestLargeBytes}));
    return log_->Replay(log::Lsn(), [&](const log::Record& record) -> Status {
      const uint64_t number = LoadLittleU64(record.payload.data());
      begins_.emplace_back(number, record.begin);
      if (number <= store_->applied()) return {};
      if (number != store_->applied() + 1) return Fail(ErrorCode::kCorrupt, "the log has a gap");
      return Apply(number, record.end);
    });
  }

  Status WriteNext() {
    const uint64_t number = store_->applied() + 1;
    Bytes payload;
    AppendLittleU64(payload, number);
    payload += NumberedWrite(seed_, number).body;
    const log::Lsn before = log_->durable();
    ASSIGN_OR_RETURN(const log::Lsn end,
                     log_->Append(GroupId(1), 1, payload, log::SpaceUse::kNormal));
    RETURN_IF_ERROR(log_->Sync(end));
    begins_.emplace_back(number, before);
    return Apply(number, end);
  }

  // Releases the records that are flushed, except for the last `kept` of them.
  Status Truncate(uint64_t kept) {
    while (begins_.size() > 1 && begins_.front().first + kept < store_->flushed()) {
      begins_.pop_front();
    }
    return begins_.empty() ? Status() : log_->TruncateBefore(begins_.front().second);
  }

  Store& store() { return *store_; }

 private:
  Status Apply(uint64_t number, log::Lsn end) {
    const NumberedWrite write(seed_, number);
    ASSIGN_OR_RETURN(const auto txn, store_->Begin());
    const auto place = log_->Share(log::Lsn(end.value() - sizeof(uint64_t)));
    if (place && write.is_hinted) {
      txn->NoteLogged(write.body, {place->file, place->offset - write.body.size()});
    }
    for (const auto& [to, from] :
         {std::pair(write.old_key, write.key), std::pair(write.copy_key, write.old_key)}) {
      if (to.empty()) continue;
      ASSIGN_OR_RETURN(const auto value, txn->Get(from));
      if (value) txn->PutCopy(to, *value, from);
    }
    if (write.is_delete) {
      txn->Delete(write.key);
    } else {
      txn->Put(write.key, write.head + write.body);
    }
    txn->Commit(number);
    return {};
  }

  const uint64_t seed_;
  std::unique_ptr<Store> store_;
  std::unique_ptr<Disk> disk_;
  std::unique_ptr<log::Log> log_;
  std::deque<std::pair<uint64_t, log::Lsn>> begins_;  // of the records that are kept, by number
};

inline Status CompareWithModel(const View& view, const Model& model) {
  if (Scan(view) != model) return Fail(ErrorCode::kCorrupt, "a scan differs from the model");
  for (const auto& [key, value] : model) {
    const ReadScope reading(view);
    ASSIGN_OR_RETURN(const auto found, view.Get(key));
    if (found != ByteView(value))
      return Fail(ErrorCode::kCorrupt, "a value differs: " + Escaped(key));
  }
  return {};
}

// Writes, flushes, truncates, compacts and restarts, while an old view stays open.
inline Status RunValueWorkload(const std::string& path, uint64_t seed, uint64_t steps) {
  LoggedStore subject(seed);
  RETURN_IF_ERROR(subject.Open(path));
  Random random(seed);
  Model model;
  Model old_model;
  std::unique_ptr<View> old_view;
  for (uint64_t number = 1; number <= steps; ++number) {
    RETURN_IF_ERROR(subject.WriteNext());
    NumberedWrite(seed, number).ApplyTo(model);
    if (random.OneIn(4)) RETURN_IF_ERROR(subject.store().Flush());
    if (random.OneIn(10)) RETURN_IF_ERROR(subject.Truncate(random.Below(20)));
    if (random.OneIn(150)) subject.store().StartCompaction();
    if (!random.OneIn(25)) continue;
    if (old_view) RETURN_IF_ERROR(CompareWithModel(*std::exchange(old_view, nullptr), old_model));
    if (random.OneIn(3)) RETURN_IF_ERROR(subject.Open(path));
    RETURN_IF_ERROR(CompareWithModel(*ViewOf(subject.store()), model));
    if (random.OneIn(2)) old_view = ViewOf(subject.store());
    old_model = model;
  }
  return CompareWithModel(*ViewOf(subject.store()), model);
}

}  // namespace metaring::store

#endif  // METARING_TESTS_UNIT_STORE_LOGGED_STORE_H_
