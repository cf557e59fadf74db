// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/embedded/embedded.h"

#include <fmt/format.h>
#include <unistd.h>

#include <atomic>

#include "kvnode/base/logging.h"
#include "kvnode/client/decoding_kv.h"
#include "kvnode/client/embedded/embedded_kv.h"
#include "kvnode/client/embedded/salvage.h"
#include "kvnode/client/keyspaces.h"
#include "kvnode/client/volume_key.h"
#include "kvnode/state/layout.h"
#include "kvnode/state/log_time.h"

namespace metaring::client {
namespace {

constexpr char kEmbeddedLog[] = "embedded";
constexpr KeyspaceId kSystemKeyspace{0};
constexpr size_t kErasedKeysMax = 1000;                              // in one transaction
constexpr size_t kErasedBytesMax = state::kTransactionBytesMax / 2;  // of their keys, likewise

// Members end in the reverse of their order: the store's last flush comes before its lock is given
// up.
struct Parts {
  std::unique_ptr<store::Directory> directory;  // none when the parts came from outside
  std::unique_ptr<Disk> owned_disk;
  std::unique_ptr<store::Store> store;
  std::unique_ptr<log::Log> log;
};

// Skipping a record would lose an acknowledged write, so the store does not open.
Result<state::Command> CommandOf(const log::Record& record) {
  Result<state::Command> command = Fail(ErrorCode::kCorrupt, "unknown record type");
  if (record.type == kCommandRecord) command = state::DecodeCommand(record.payload);
  if (command) return command;
  return Fail(ErrorCode::kFormatMismatch,
              fmt::format("cannot decode the log record at position {} ({}); a newer release may "
                          "have written it, so open the store with that release",
                          record.begin.value(), command.error().message));
}

enum class OnDamage : bool { kFail, kSkipCommand };

// The store repeats these by itself, so skipping one loses nothing.
bool IsMaintenance(const state::Command& command) {
  return std::holds_alternative<state::Trim>(command.body) ||
         std::holds_alternative<state::Expire>(command.body);
}

// Brings the store up to the end of the log.
Status Replay(log::Log& log, store::Store& store, OnDamage on_damage) {
  state::Machine machine;
  state::LogTimes log_times;
  uint64_t count = 0;
  const uint64_t applied = store.applied();
  if (log::Lsn(applied) < log.begin()) {
    return Fail(
        ErrorCode::kCorrupt,
        "a part of the log is missing: the commit log begins after the store's last applied entry");
  }
  if (log.durable() < log::Lsn(applied)) {
    return Fail(ErrorCode::kCorrupt,
                "the newest part of the log is missing: the commit log ends before the store's "
                "last applied entry");
  }
  RETURN_IF_ERROR(log.Replay(log::Lsn(applied), [&](const log::Record& record) -> Status {
    if (record.end.value() <= applied) return {};
    ASSIGN_OR_RETURN(state::Command command, CommandOf(record));
    ASSIGN_OR_RETURN(const auto txn, store.Begin());
    ASSIGN_OR_RETURN(command.log_time_nanos,
                     log_times.Advance(*txn, command.scope, command.log_time_nanos));
    const auto outcome = machine.Apply(*txn, record.end.value(), command);
    if (!outcome && outcome.error().code == ErrorCode::kIo) return Fail(outcome.error());
    // Other errors were the first answer too, but damage can be newer than the command.
    if (!outcome && outcome.error().code == ErrorCode::kCorrupt && !IsMaintenance(command)) {
      const std::string what = fmt::format("the command at log position {}: {}",
                                           record.begin.value(), outcome.error().message);
      if (on_damage == OnDamage::kFail) {
        return Fail(ErrorCode::kCorrupt,
                    "cannot replay " + what +
                        "; restore the damaged file, or give the command up with `kvctl salvage`");
      }
      LogError(kEmbeddedLog, "gave up {}", what);
    }
    txn->Commit(record.end.value());
    ++count;
    return {};
  }));
  if (count > 0) LogInfo(kEmbeddedLog, "replayed {} commands from the commit log", count);
  return {};
}

// Deletes every key, in bounded steps from the first one on.
Status EraseAll(EncodedKv& kv) {
  ScanRequest request;
  request.limit = kErasedKeysMax;
  request.keys_only = true;
  request.keep_damaged = true;
  for (;;) {
    ASSIGN_OR_RETURN(ScanPage page, kv.Scan(request));
    if (page.items.empty()) return {};
    Transaction erase;
    size_t bytes = 0;
    for (ScanItem& item : page.items) {
      bytes += item.key.size();
      if (bytes > kErasedBytesMax && !erase.then_ops.empty()) break;
      erase.then_ops.push_back(
          {.kind = Op::Kind::kDelete, .key = std::move(item.key), .value = {}});
    }
    RETURN_IF_ERROR(kv.Transact(erase));
  }
}

class EmbeddedForm : public Embedded {
 public:
  EmbeddedForm(Parts parts, const EmbeddedOptions& options, const Clock& clock)
      : parts_(std::move(parts)),
        core_(*parts_.log, *parts_.store, clock, options.log.segment_bytes,
              options.own_commit_thread ? CommitLeader::kOwnThread : CommitLeader::kCallers),
        system_(std::make_unique<EmbeddedKv>(core_, kSystemKeyspace), KeyspaceOptions{}) {
    if (parts_.directory == nullptr) return;
    core_.is_extended = parts_.directory->is_extended();
    core_.extend_directory = [this] { return parts_.directory->Extend(); };
  }

  Result<std::unique_ptr<Kv>> Open(const std::string& keyspace) override {
    ASSIGN_OR_RETURN(OpenedKeyspace opened, OpenEncoded(keyspace));
    return std::make_unique<DecodingKv>(std::move(opened.kv), opened.info.options);
  }
  Result<OpenedKeyspace> OpenEncoded(const std::string& keyspace) override {
    ASSIGN_OR_RETURN(KeyspaceInfo found, Find(keyspace));
    auto kv = std::make_unique<EmbeddedKv>(core_, found.id, found.options.filled_from != 0);
    if (found.options.history.epoch != 0) {
      RETURN_IF_ERROR(core_.Extend());
      RETURN_IF_ERROR(kv->AdoptPolicy(found.options.history));
    }
    return OpenedKeyspace{std::move(found), std::move(kv)};
  }
  std::unique_ptr<Kv> OpenSystem() override {
    return std::make_unique<DecodingKv>(std::make_unique<EmbeddedKv>(core_, kSystemKeyspace),
                                        KeyspaceOptions{});
  }
  Result<KeyspaceInfo> Find(const std::string& keyspace) override {
    return FindKeyspace(system_, keyspace);
  }
  Result<KeyspaceInfo> Create(const std::string& keyspace,
                              const KeyspaceOptions& options) override {
    if (options.history.IsOn() && ValidateKeyspaceOptions(options)) RETURN_IF_ERROR(core_.Extend());
    return CreateKeyspace(system_, keyspace, options);
  }
  Result<std::vector<KeyspaceInfo>> List() override { return ListKeyspaces(system_); }
  Status Finish(const std::string& keyspace) override { return FinishKeyspace(system_, keyspace); }
  Status Alter(const std::string& keyspace, const placement::HistoryChange& change) override {
    ASSIGN_OR_RETURN(KeyspaceInfo found, Find(keyspace));
    ASSIGN_OR_RETURN(const bool changes, placement::ChangeHistory(found.options, change));
    if (!changes) return {};
    if (found.options.history.IsOn()) {
      ASSIGN_OR_RETURN(const OpenedKeyspace opened, OpenEncoded(keyspace));
      ASSIGN_OR_RETURN(const auto volume, opened.kv->Get(kVolumeRecordKey));
      if (volume) return VolumeKeepsNoHistory(keyspace);
    }
    RETURN_IF_ERROR(core_.Extend());
    RETURN_IF_ERROR(AlterKeyspace(system_, keyspace, change));
    RETURN_IF_ERROR(OpenEncoded(keyspace));
    return {};
  }
  Status Drop(const std::string& keyspace) override {
    RETURN_IF_ERROR(UnnameKeyspace(system_, keyspace));
    return EraseUnnamed();
  }
  // Finishes every Drop.
  Status EraseUnnamed() {
    ASSIGN_OR_RETURN(const std::vector<KeyspaceId> unnamed, ListUnnamed(system_));
    for (const KeyspaceId id : unnamed) {
      EmbeddedKv kv(core_, id);
      if (core_.is_extended) RETURN_IF_ERROR(kv.AdoptPolicy({.epoch = UINT32_MAX}));
      RETURN_IF_ERROR(EraseAll(kv));
      RETURN_IF_ERROR(ForgetUnnamed(system_, id));
    }
    return {};
  }
  Status NameLostKeyspaces() {
    return RepairCatalog(system_, [this](KeyspaceId id) -> Result<bool> {
      ScanRequest request;
      request.limit = 1;
      request.keys_only = true;
      request.keep_damaged = true;
      ASSIGN_OR_RETURN(const ScanPage page, EmbeddedKv(core_, id).Scan(request));
      return !page.items.empty() || !page.cursor.empty();
    });
  }
  EmbeddedStats stats() const override { return {parts_.log->stats(), parts_.store->usage()}; }
  Status Flush() override {
    RETURN_IF_ERROR(parts_.store->Flush());
    return parts_.log->TruncateBefore(log::Lsn(parts_.store->flushed()));
  }

 private:
  Parts parts_;
  EmbeddedCore core_;
  DecodingKv system_;
};

Result<std::unique_ptr<EmbeddedForm>> Finish(Parts parts, Disk& disk, EmbeddedOptions options,
                                             const Clock& clock, OnDamage on_damage) {
  options.log.payload_bytes_max = state::kTransactionBytesMax + (64 << 10);
  ASSIGN_OR_RETURN(parts.log, log::OpenLog(disk, options.log));
  RETURN_IF_ERROR(Replay(*parts.log, *parts.store, on_damage));
  parts.store->EnableValueFiles();
  auto form = std::make_unique<EmbeddedForm>(std::move(parts), options, clock);
  RETURN_IF_ERROR(form->EraseUnnamed());
  return form;
}

Result<bool> HasCatalog(const std::string& directory, store::StoreOptions options) {
  options.reserve_bytes = 0;
  options.value_files.is_detached = true;
  ASSIGN_OR_RETURN(const auto store, store::OpenLmdbStore(directory, options));
  ASSIGN_OR_RETURN(const auto view, store->NewView());
  return view->Contains(
      state::StoreKey({SlotId{0}, kSystemKeyspace}, state::KeyKind::kData, kNextKeyspaceIdKey));
}

// A kvnode before 0.3.0 that was started on an embedded store left a NODE file in it. A node's own
// store never has a catalog.
bool BelongsToNode(const std::string& directory, const store::StoreOptions& options) {
  if (::access((directory + "/NODE").c_str(), F_OK) != 0) return false;
  if (::access((directory + "/data.mdb").c_str(), F_OK) != 0) return true;
  return !HasCatalog(directory, options).value_or(false);
}

Result<std::unique_ptr<EmbeddedForm>> OpenLocked(std::unique_ptr<store::Directory> locked,
                                                 const EmbeddedOptions& options, const Clock& clock,
                                                 OnDamage on_damage) {
  const std::string directory = locked->path();
  Parts parts;
  parts.directory = std::move(locked);
  ASSIGN_OR_RETURN(parts.owned_disk,
                   OpenPosixDisk(parts.directory->path() + "/log", Renames::kReserved));
  store::StoreOptions store_options = options.store;
  store_options.value_files.log_directory = parts.directory->path() + "/log";
  if (!store_options.on_damage) {
    store_options.on_damage =
        [directory, said = std::make_shared<std::atomic<bool>>()](const Error& /*damage*/) {
          if (said->exchange(true)) return;
          LogError(kEmbeddedLog, "{}/data.mdb is damaged; `kvctl salvage` keeps what is readable",
                   directory);
        };
  }
  ASSIGN_OR_RETURN(parts.store, store::OpenLmdbStore(parts.directory->path(), store_options));
  Disk& disk = *parts.owned_disk;
  return Finish(std::move(parts), disk, options, clock, on_damage);
}

}  // namespace

Result<std::unique_ptr<Embedded>> OpenEmbedded(const std::string& directory,
                                               const EmbeddedOptions& options, const Clock& clock) {
  ASSIGN_OR_RETURN(auto locked, store::OpenDirectory(directory, options.if_missing));
  if (BelongsToNode(directory, options.store)) {
    return Fail(ErrorCode::kFormatMismatch,
                directory + " has a NODE file, so it belongs to a node; connect to that node");
  }
  if (::access((directory + "/" + kSalvageMark).c_str(), F_OK) == 0) {
    return Fail(ErrorCode::kCorrupt,
                "the salvage of " + directory + " did not finish; run `kvctl salvage` again");
  }
  return OpenLocked(std::move(locked), options, clock, OnDamage::kFail);
}

Result<std::unique_ptr<Embedded>> OpenSalvaged(const std::string& directory, const Clock& clock) {
  ASSIGN_OR_RETURN(auto locked, store::OpenDirectory(directory, store::IfMissing::kFail));
  ASSIGN_OR_RETURN(auto form, OpenLocked(std::move(locked), {}, clock, OnDamage::kSkipCommand));
  RETURN_IF_ERROR(form->NameLostKeyspaces());
  return form;
}

Result<std::unique_ptr<Embedded>> OpenEmbeddedOn(std::unique_ptr<store::Store> store, Disk& disk,
                                                 const EmbeddedOptions& options,
                                                 const Clock& clock) {
  Parts parts;
  parts.store = std::move(store);
  return Finish(std::move(parts), disk, options, clock, OnDamage::kFail);
}

}  // namespace metaring::client
