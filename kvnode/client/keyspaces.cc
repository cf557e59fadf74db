// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/keyspaces.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <functional>
#include <utility>

#include "kvnode/state/history_rows.h"

namespace metaring::client {
namespace {

constexpr char kPrefix[] = "keyspace/";
constexpr char kDroppedPrefix[] = "dropped/";
constexpr uint8_t kFormat = 2;
constexpr uint8_t kFormatOfCompressionOnly = 1;
constexpr uint8_t kFormatOfUnfinished = 3;  // the same as kFormat, then what it is filled from
constexpr uint8_t kFormatOfHistory = 4;     // the same as that, then the history policy
constexpr int kAttemptsMax = 16;
constexpr int64_t kProbedIds = 4096;  // beyond the highest known id, in case the counter is lost

// What becomes of one that is there. kNotFound; kConflict: others change it.
Status ChangeKeyspace(Kv& system, const std::string& name,
                      const std::function<Result<std::vector<Op>>(KeyspaceInfo keyspace)>& ops) {
  RETURN_IF_ERROR(ValidateKeyspaceName(name));
  const Bytes key = kPrefix + name;
  ASSIGN_OR_RETURN(const auto record, system.Get(key));
  if (!record) return Fail(ErrorCode::kNotFound, "there is no keyspace \"" + name + "\"");
  ASSIGN_OR_RETURN(KeyspaceInfo keyspace, DecodeKeyspace(name, record->value));
  Transaction transaction;
  transaction.compares = {{.kind = Compare::Kind::kVersion,
                           .key = key,
                           .version = record->version,
                           .value = {},
                           .end = {}}};
  ASSIGN_OR_RETURN(transaction.then_ops, ops(std::move(keyspace)));
  transaction.frees_space = true;
  ASSIGN_OR_RETURN(const TransactReply reply, system.Transact(transaction));
  if (reply.succeeded) return {};
  return Fail(ErrorCode::kConflict, "keyspace \"" + name + "\" is being changed; try again");
}

Status RemoveDamagedRecords(Kv& system) {
  ScanRequest request;
  request.keep_damaged = true;
  do {
    ASSIGN_OR_RETURN(const ScanPage page, system.Scan(request));
    for (const ScanItem& item : page.items) {
      if (item.damaged) RETURN_IF_ERROR(system.Delete(item.key));
    }
    request.cursor = page.cursor;
  } while (!request.cursor.empty());
  return {};
}

}  // namespace

Bytes EncodeKeyspace(const KeyspaceInfo& keyspace) {
  const KeyspaceOptions& options = keyspace.options;
  Bytes raw;
  uint8_t format = options.filled_from == 0 ? kFormat : kFormatOfUnfinished;
  if (options.history.epoch != 0) format = kFormatOfHistory;
  AppendU8(raw, format);
  AppendVarint(raw, keyspace.id.value());
  AppendU8(raw, static_cast<uint8_t>(options.mode));
  AppendU8(raw, static_cast<uint8_t>(options.replicas));
  AppendU8(raw, static_cast<uint8_t>(options.write_ack));
  AppendU8(raw, static_cast<uint8_t>(options.placement));
  AppendU8(raw, static_cast<uint8_t>(options.compression));
  AppendVarint(raw, options.compression_bytes_min);
  if (format >= kFormatOfUnfinished) AppendVarint(raw, options.filled_from);
  if (format == kFormatOfHistory) state::AppendPolicy(raw, options.history);
  return raw;
}

Result<KeyspaceInfo> DecodeKeyspace(const std::string& name, ByteView raw) {
  Reader reader(raw);
  const uint8_t format = reader.U8();
  if (format < kFormatOfCompressionOnly || format > kFormatOfHistory) {
    return Fail(ErrorCode::kFormatMismatch,
                fmt::format("keyspace \"{}\" has record format {}, but this version supports only "
                            "up to {}; upgrade it",
                            Escaped(name), format, kFormatOfHistory));
  }
  KeyspaceInfo keyspace;
  KeyspaceOptions& options = keyspace.options;
  keyspace.name = name;
  keyspace.id = KeyspaceId(static_cast<uint32_t>(reader.Varint()));
  if (format != kFormatOfCompressionOnly) {
    options.mode = static_cast<Mode>(reader.U8());
    options.replicas = reader.U8();
    options.write_ack = static_cast<WriteAck>(reader.U8());
    options.placement = static_cast<Placement>(reader.U8());
  }
  options.compression = static_cast<Compression>(reader.U8());
  options.compression_bytes_min = static_cast<uint32_t>(reader.Varint());
  if (format >= kFormatOfUnfinished) options.filled_from = reader.Varint();
  const std::optional<HistoryPolicy> history =
      format == kFormatOfHistory ? state::TakePolicy(reader) : HistoryPolicy();
  options.history = history.value_or(HistoryPolicy());
  if (!reader.Done() || !history) {
    return Fail(ErrorCode::kCorrupt, "the record of keyspace \"" + Escaped(name) + "\" is damaged");
  }
  if (const Status valid = ValidateKeyspaceOptions(options); !valid) {
    return Fail(ErrorCode::kFormatMismatch,
                fmt::format("keyspace \"{}\" is not supported by this version: {}", Escaped(name),
                            valid.error().message));
  }
  return keyspace;
}

Result<KeyspaceInfo> CreateKeyspace(Kv& system, const std::string& name,
                                    const KeyspaceOptions& options) {
  RETURN_IF_ERROR(ValidateKeyspaceName(name));
  RETURN_IF_ERROR(ValidateKeyspaceOptions(options));
  const Bytes key = kPrefix + name;
  for (int attempt = 0; attempt < kAttemptsMax; ++attempt) {
    ASSIGN_OR_RETURN(const auto next, system.Get(kNextKeyspaceIdKey));
    const int64_t id = next ? state::DecodeI64(next->value).value_or(1) : 1;
    Compare id_compare{
        .kind = Compare::Kind::kAbsent, .key = kNextKeyspaceIdKey, .value = {}, .end = {}};
    if (next) {
      id_compare.kind = Compare::Kind::kVersion;
      id_compare.version = next->version;
    }
    const KeyspaceInfo keyspace{name, KeyspaceId(static_cast<uint32_t>(id)),
                                placement::WithFirstHistoryEpoch(options)};
    Transaction transaction;
    transaction.compares = {{.kind = Compare::Kind::kAbsent, .key = key, .value = {}, .end = {}},
                            id_compare};
    transaction.then_ops = {
        {.kind = Op::Kind::kPut, .key = key, .value = EncodeKeyspace(keyspace)},
        {.kind = Op::Kind::kPut, .key = kNextKeyspaceIdKey, .value = state::EncodeI64(id + 1)}};
    ASSIGN_OR_RETURN(const TransactReply reply, system.Transact(transaction));
    if (reply.succeeded) return keyspace;
    if (reply.failed_compare == 0) {
      return Fail(ErrorCode::kExists, "keyspace \"" + name + "\" already exists");
    }
  }
  return Fail(ErrorCode::kConflict, "other keyspaces are being created; try again");
}

Result<KeyspaceInfo> FindKeyspace(Kv& system, const std::string& name) {
  RETURN_IF_ERROR(ValidateKeyspaceName(name));
  ASSIGN_OR_RETURN(const auto record, system.Get(kPrefix + name));
  if (!record) return Fail(ErrorCode::kNotFound, "there is no keyspace \"" + name + "\"");
  return DecodeKeyspace(name, record->value);
}

Result<std::vector<KeyspaceInfo>> ListKeyspaces(Kv& system) {
  std::vector<KeyspaceInfo> list;
  ScanRequest request;
  request.begin = kPrefix;
  do {
    ASSIGN_OR_RETURN(ScanPage page, system.Scan(request));
    for (const ScanItem& item : page.items) {
      ASSIGN_OR_RETURN(KeyspaceInfo keyspace,
                       DecodeKeyspace(item.key.substr(sizeof(kPrefix) - 1), item.record.value));
      list.push_back(std::move(keyspace));
    }
    request.cursor = page.cursor;
  } while (!request.cursor.empty());
  return list;
}

Status FinishKeyspace(Kv& system, const std::string& name) {
  return ChangeKeyspace(system, name, [&](KeyspaceInfo keyspace) {
    keyspace.options.filled_from = 0;
    return std::vector<Op>{
        {.kind = Op::Kind::kPut, .key = kPrefix + name, .value = EncodeKeyspace(keyspace)}};
  });
}

Status AlterKeyspace(Kv& system, const std::string& name, const placement::HistoryChange& change) {
  return ChangeKeyspace(system, name, [&](KeyspaceInfo keyspace) -> Result<std::vector<Op>> {
    RETURN_IF_ERROR(placement::ChangeHistory(keyspace.options, change));
    return std::vector<Op>{
        {.kind = Op::Kind::kPut, .key = kPrefix + name, .value = EncodeKeyspace(keyspace)}};
  });
}

Status UnnameKeyspace(Kv& system, const std::string& name) {
  return ChangeKeyspace(system, name, [&](const KeyspaceInfo& keyspace) {
    return std::vector<Op>{{.kind = Op::Kind::kDelete, .key = kPrefix + name, .value = {}},
                           {.kind = Op::Kind::kPut,
                            .key = kDroppedPrefix + std::to_string(keyspace.id.value()),
                            .value = {}}};
  });
}

Result<std::vector<KeyspaceId>> ListUnnamed(Kv& system) {
  std::vector<KeyspaceId> ids;
  ScanRequest request;
  request.begin = kDroppedPrefix;
  do {
    ASSIGN_OR_RETURN(ScanPage page, system.Scan(request));
    for (const ScanItem& item : page.items) {
      const ByteView digits = ByteView(item.key).substr(sizeof(kDroppedPrefix) - 1);
      uint32_t id = 0;
      const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), id);
      if (error != std::errc{} || end != digits.data() + digits.size() || id == 0) {
        return Fail(ErrorCode::kCorrupt, "the keyspace catalog has a damaged key");
      }
      ids.emplace_back(id);
    }
    request.cursor = page.cursor;
  } while (!request.cursor.empty());
  return ids;
}

Status ForgetUnnamed(Kv& system, KeyspaceId id) {
  RETURN_IF_ERROR(system.Delete(kDroppedPrefix + std::to_string(id.value())));
  return {};
}

Status RepairCatalog(Kv& system, const std::function<Result<bool>(KeyspaceId)>& has_keys) {
  RETURN_IF_ERROR(RemoveDamagedRecords(system));
  ASSIGN_OR_RETURN(const auto named, ListKeyspaces(system));
  ASSIGN_OR_RETURN(const auto counter, system.Get(kNextKeyspaceIdKey));
  int64_t next = counter ? state::DecodeI64(counter->value).value_or(1) : 1;
  for (const KeyspaceInfo& keyspace : named)
    next = std::max(next, int64_t{keyspace.id.value()} + 1);
  for (int64_t number = 1; number < next + kProbedIds; ++number) {
    const KeyspaceId id(static_cast<uint32_t>(number));
    if (std::ranges::count(named, id, &KeyspaceInfo::id) > 0) continue;
    ASSIGN_OR_RETURN(const bool is_lost, has_keys(id));
    if (!is_lost) continue;
    std::string name = fmt::format("lost-{}", number);
    while (std::ranges::count(named, name, &KeyspaceInfo::name) > 0) name += "-x";
    RETURN_IF_ERROR(
        system.Put(kPrefix + name, EncodeKeyspace({name, id, VolumeKeyspaceOptions()})));
    next = std::max(next, number + 1);
  }
  RETURN_IF_ERROR(system.Put(kNextKeyspaceIdKey, state::EncodeI64(next)));
  return {};
}

}  // namespace metaring::client
