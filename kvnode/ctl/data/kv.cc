// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/data/kv.h"

#include <fmt/format.h>

#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <vector>

#include "kvnode/client/kv.h"
#include "kvnode/ctl/bytes_argument.h"
#include "kvnode/ctl/data/eventual_access.h"
#include "kvnode/ctl/data/history.h"
#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/note.h"
#include "kvnode/ctl/store_access.h"
#include "kvnode/state/versions.h"

namespace metaring::ctl {
namespace {

struct KvArguments {
  StoreOptions store;
  EventualArguments eventual;
  std::string keyspace;
  std::string key;
  std::string value;
  std::string value_file;
  std::string prefix;
  std::string begin;
  std::string end;
  uint64_t limit = 0;  // 0: all
  bool keys_only = false;
  bool hex = false;
  uint64_t at_version = 0;  // 0: the current one
  std::string ttl;
  const CLI::Option* ttl_option = nullptr;  // owned by the parser
};

std::string Spelled(ByteView bytes, bool hex) {
  return hex ? ToHex(bytes) : std::string(bytes);
}

// More than one if the key has siblings.
std::vector<ByteView> ValuesOf(const client::Record& record) {
  std::vector<ByteView> values{record.value};
  if (!record.versions) return values;
  for (const client::Record& other : record.versions->others) values.emplace_back(other.value);
  return values;
}

nlohmann::json ToJson(ByteView key, const client::Record& record, const KvArguments& args) {
  nlohmann::json item = {{"key", Spelled(key, args.hex)}, {"version", record.version}};
  if (!args.keys_only) item["value"] = Spelled(record.value, args.hex);
  if (record.expires_at_ms != 0) {
    item["expires_at"] = WallTimeText(record.expires_at_ms);
    item["ttl_ms"] = record.ttl_ms;
  }
  if (args.keys_only || !record.versions || record.versions->context.empty()) return item;
  for (const ByteView value : ValuesOf(record)) item["values"].push_back(Spelled(value, args.hex));
  item["context"] = ToHex(record.versions->context);
  return item;
}

// The raw output has no way to separate values, so a script must not take this one for a value.
Result<int> ShowSiblings(const client::Record& record, const KvArguments& args) {
  const std::vector<ByteView> values = ValuesOf(record);
  for (const ByteView value : values) Print((args.hex ? ToHex(value) : Shown(value)) + "\n");
  return Fail(ErrorCode::kConflict,
              fmt::format("the key has {} concurrent values, printed one on each line; to replace "
                          "them, put a value with --context {}",
                          values.size(), ToHex(record.versions->context)));
}

Result<client::Record> Find(client::Kv& kv, ByteView key, const KvArguments& args) {
  if (args.at_version != 0) return GetAtVersion(kv, key, args.at_version);
  ASSIGN_OR_RETURN(std::optional<client::Record> record, kv.Get(key));
  if (record) return *std::move(record);
  return Fail(ErrorCode::kNotFound,
              fmt::format("key '{}' does not exist in keyspace {}", Shown(key), args.keyspace));
}

Result<int> Ttl(client::Kv& kv, const KvArguments& args) {
  ASSIGN_OR_RETURN(const Bytes key, ParseBytes(args.key, args.hex));
  ASSIGN_OR_RETURN(const client::Record record, Find(kv, key, args));
  const bool expires = record.expires_at_ms != 0;
  if (!args.store.json()) {
    Print(expires ? fmt::format("{}.{:03}s\n", record.ttl_ms / 1000, record.ttl_ms % 1000)
                  : "none\n");
  } else if (expires) {
    RETURN_IF_ERROR(
        PrintJson({{"ttl_ms", record.ttl_ms}, {"expires_at", WallTimeText(record.expires_at_ms)}}));
  } else {
    RETURN_IF_ERROR(PrintJson({{"ttl_ms", nullptr}, {"expires_at", nullptr}}));
  }
  return kExitOk;
}

Result<int> History(client::Kv& kv, const KvArguments& args) {
  ASSIGN_OR_RETURN(const Bytes key, ParseBytes(args.key, args.hex));
  RETURN_IF_ERROR(PrintHistory(kv, key, {args.store.json(), args.hex, args.keys_only, args.limit}));
  return kExitOk;
}

Result<int> Get(client::Kv& kv, const KvArguments& args) {
  ASSIGN_OR_RETURN(const Bytes key, ParseBytes(args.key, args.hex));
  const Result<client::Record> record = Find(kv, key, args);
  if (!record) return Fail(record.error());
  if (args.store.json()) {
    RETURN_IF_ERROR(PrintJson(ToJson(key, *record, args)));
  } else if (ValuesOf(*record).size() > 1) {
    return ShowSiblings(*record, args);
  } else if (args.hex) {
    Print(ToHex(record->value) + "\n");
  } else {
    Print(record->value);
  }
  return kExitOk;
}

Result<int> Put(client::Kv& kv, const KvArguments& args) {
  ASSIGN_OR_RETURN(const Bytes key, ParseBytes(args.key, args.hex));
  Bytes value;
  if (args.value_file.empty()) {
    ASSIGN_OR_RETURN(value, ParseBytes(args.value, args.hex));
  } else {
    ASSIGN_OR_RETURN(value, ReadBytes(args.value_file, state::kValueBytesMax));
  }
  int64_t ttl_ms = 0;
  if (args.ttl_option->count() > 0) {
    ASSIGN_OR_RETURN(ttl_ms, ParseLifetimeMs("--ttl", args.ttl));
  }
  ASSIGN_OR_RETURN(const uint64_t version,
                   ttl_ms == 0 ? kv.Put(key, value) : kv.PutExpiring(key, value, ttl_ms));
  if (args.store.json()) RETURN_IF_ERROR(PrintJson({{"version", version}}));
  return kExitOk;
}

Result<int> Delete(client::Kv& kv, const KvArguments& args) {
  ASSIGN_OR_RETURN(const Bytes key, ParseBytes(args.key, args.hex));
  ASSIGN_OR_RETURN(const bool existed, kv.Delete(key));
  if (args.store.json()) RETURN_IF_ERROR(PrintJson({{"existed", existed}}));
  if (existed) return kExitOk;
  return Fail(ErrorCode::kNotFound,
              fmt::format("key '{}' does not exist in keyspace {}", Shown(key), args.keyspace));
}

Status PrintItem(const client::ScanItem& item, const KvArguments& args) {
  if (args.store.json()) {
    nlohmann::json json = ToJson(item.key, item.record, args);
    if (item.damaged) json["damaged"] = true;
    return PrintJson(json);
  }
  const auto shown = [&](ByteView bytes) { return args.hex ? ToHex(bytes) : Shown(bytes); };
  std::string line = shown(item.key);
  if (item.damaged) {
    line += "\t(damaged)";
  } else if (!args.keys_only) {
    for (const ByteView value : ValuesOf(item.record)) line += "\t" + shown(value);
  }
  Print(line + "\n");
  return {};
}

Result<int> Scan(client::Kv& kv, const KvArguments& args) {
  client::ScanRequest request;
  ASSIGN_OR_RETURN(request.begin,
                   ParseBytes(args.begin.empty() ? args.prefix : args.begin, args.hex));
  ASSIGN_OR_RETURN(request.end, ParseBytes(args.end, args.hex));
  if (!args.begin.empty() && args.end.empty())
    PrintNote("warning: the value of --end is empty, so --begin is a prefix");
  request.keys_only = args.keys_only;
  request.keep_damaged = true;
  uint64_t left = args.limit == 0 ? UINT64_MAX : args.limit;
  bool damaged = false;
  do {
    request.limit = std::min<uint64_t>(left, 1000);
    ASSIGN_OR_RETURN(client::ScanPage page, kv.Scan(request));
    for (const client::ScanItem& item : page.items) {
      damaged = damaged || item.damaged;
      RETURN_IF_ERROR(PrintItem(item, args));
    }
    left -= page.items.size();
    request.cursor = std::move(page.cursor);
  } while (!request.cursor.empty() && left > 0);
  if (damaged)
    return Fail(ErrorCode::kCorrupt,
                "some records have a wrong checksum; they are marked in the output");
  return kExitOk;
}

using Body = Result<int> (*)(client::Kv& kv, const KvArguments& args);

// A subcommand on one keyspace.
struct Declared {
  CLI::App* app;
  std::shared_ptr<KvArguments> args;
  Command Runs(Body body) const {
    return {app, [args = args, body] {
              return RunOnAnyKeyspace(args->store, args->eventual, args->keyspace,
                                      [&](client::Kv& kv) { return body(kv, *args); });
            }};
  }
};

Declared Declare(CLI::App& root, const char* name, const char* what) {
  Declared declared{AddCommand(root, name, what), std::make_shared<KvArguments>()};
  KvArguments& args = *declared.args;
  DeclareStoreOptions(*declared.app, args.store);
  DeclareEventualOptions(*declared.app, args.store, args.eventual);
  AddOption(*declared.app, "KEYSPACE", args.keyspace, "Keyspace name")->required();
  AddFlag(*declared.app, "--hex", args.hex,
          "Use hexadecimal for keys and values, in arguments and output");
  return declared;
}

}  // namespace

std::vector<Command> AddKvCommands(CLI::App& root) {
  const Declared get = Declare(root, "get", "Print the raw value of a key");
  AddOption(*get.app, "KEY", get.args->key, "Key")->required();
  AddFlag(*get.app, "--partial", get.args->eventual.partial,
          "If the key's siblings exceed 16 MiB together, return the oldest that fit");
  AddOption(*get.app, "--at-version", get.args->at_version,
            "Print the value that the key had at this version")
      ->check(InRange(1U, INT64_MAX));
  DeclareSnapshot(*get.app, get.args->store)->excludes("--at-version");
  get.app->footer(
      "A key with siblings prints one value on each line and fails. With -o json, it\n"
      "succeeds and prints the values and their context.\n"
      "Exit status: 0 success, 1 failure or no such key, 2 usage error.");

  const Declared put = Declare(root, "put", "Set the value of a key");
  AddOption(*put.app, "KEY", put.args->key, "Key, up to 1 MiB")->required();
  DeclareContext(*put.app, put.args->eventual);
  put.args->ttl_option =
      AddOption(*put.app, "--ttl", put.args->ttl,
                "Strong keyspaces: delete the key after this time, such as 500ms, 30s or 2h")
          ->type_name("DURATION");
  AddValueOrFile(*put.app, put.args->value, put.args->value_file, "16 MiB");

  const Declared remove = Declare(root, "delete", "Delete a key");
  AddOption(*remove.app, "KEY", remove.args->key, "Key")->required();
  DeclareContext(*remove.app, remove.args->eventual);
  remove.app->footer("Exit status: 0 success, 1 failure or no such key, 2 usage error.");

  const Declared scan = Declare(root, "scan", "Print keys and values in key order");
  AddOption(*scan.app, "PREFIX", scan.args->prefix, "Print only keys with this prefix");
  CLI::Option* begin =
      AddOption(*scan.app, "--begin", scan.args->begin, "Start at this key")->excludes("PREFIX");
  CLI::Option* end = AddOption(*scan.app, "--end", scan.args->end, "Stop before this key");
  end->needs(begin);
  begin->needs(end);
  AddOption(*scan.app, "--limit", scan.args->limit, "Maximum number of records");
  AddFlag(*scan.app, "--keys-only", scan.args->keys_only, "Omit the values");
  DeclareSnapshot(*scan.app, scan.args->store);
  scan.app->footer(
      "Each line has the key, a tab and the value. Unprintable bytes appear as \\xHH.\n"
      "Siblings follow, each after another tab. With -o json, each line is a JSON object.");

  const Declared history =
      Declare(root, "history", "Print the retained versions of a key, newest first");
  AddOption(*history.app, "KEY", history.args->key, "Key")->required();
  AddOption(*history.app, "--limit", history.args->limit, "Maximum number of versions");
  AddFlag(*history.app, "--no-values", history.args->keys_only, "Omit the values");
  history.app->footer(
      "A keyspace keeps only the current value unless it was created or altered with\n"
      "--keep-versions. With -o json, each line is a JSON object.");

  const Declared ttl = Declare(root, "ttl", "Print the time until a key expires, or none");
  AddOption(*ttl.app, "KEY", ttl.args->key, "Key")->required();
  return {get.Runs(Get),   put.Runs(Put),         remove.Runs(Delete),
          scan.Runs(Scan), history.Runs(History), ttl.Runs(Ttl)};
}

}  // namespace metaring::ctl
