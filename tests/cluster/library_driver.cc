// SPDX-License-Identifier: Apache-2.0
//
// library_driver CONFIG [cache]: lets a test call libmetaring. It reads one JSON request per line
// and prints one reply, {"value": ...} or {"error": CODE, "message": ...}. library_client.py is the
// other end.
#include <metaring/client.h>

#include <chrono>
#include <iostream>
#include <map>
#include <nlohmann/json.hpp>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "kvnode/base/result.h"
#include "kvnode/ctl/bytes_argument.h"

namespace metaring {
namespace {

using nlohmann::json;

std::string Joined(const std::vector<std::string>& values) {
  std::string joined;
  for (const std::string& value : std::set<std::string>(values.begin(), values.end())) {
    joined += (joined.empty() ? "" : "+") + value;
  }
  return joined;
}

json ValueOrNull(const Keyspace::MaybeRecord& record) {
  return record ? json(record->value) : json();
}

template <typename T>
Result<json> AsJson(const Result<T>& result) {
  if (!result) return Fail(result.error());
  return Result<json>(tl::in_place, *result);
}

Result<json> Read(Keyspace& keyspace, const std::string& op, const json& request) {
  const std::string key = request.value("key", "");
  json value = json::array();
  if (op == "get") {
    ASSIGN_OR_RETURN(const auto record, keyspace.Get(key));
    value = ValueOrNull(record);
  } else if (op == "multi_get") {
    ASSIGN_OR_RETURN(const auto records,
                     keyspace.MultiGet(request["keys"].get<std::vector<std::string>>()));
    for (const auto& record : records) value.push_back(ValueOrNull(record));
  } else if (op == "get_siblings") {
    ASSIGN_OR_RETURN(const Siblings siblings, request.value("partial", false)
                                                  ? keyspace.GetPartialSiblings(key)
                                                  : keyspace.GetSiblings(key));
    value = json::array({json(siblings.values), json(ctl::ToHex(siblings.context))});
  } else {
    ScanRange range = keyspace.Scan({.prefix = key, .page_records = 1});
    for (const ScanItem& item : range) value.push_back(json::array({item.key, item.value}));
    RETURN_IF_ERROR(range.status());
  }
  return Result<json>(tl::in_place, std::move(value));
}

Result<json> Versioned(Keyspace& keyspace, const std::string& op, const json& request) {
  const std::string key = request.value("key", "");
  const std::string text = request.value("value", "");
  const std::chrono::milliseconds ttl(request.value("ttl_ms", 0));
  json value;
  if (op == "put_ttl") return AsJson(keyspace.PutWithTtl(key, text, ttl));
  if (op == "commit_ttl") {
    RETURN_IF_ERROR(keyspace.Commit(Transaction().PutWithTtl(key, text, ttl)));
  } else if (op == "get_ttl") {
    ASSIGN_OR_RETURN(const auto left, keyspace.GetTtl(key));
    if (left) value = left->count();
  } else if (request.contains("at_version")) {
    ASSIGN_OR_RETURN(const auto record,
                     keyspace.GetAtVersion(key, request["at_version"].get<uint64_t>()));
    value = ValueOrNull(record);
  } else {
    ASSIGN_OR_RETURN(const std::vector<KeyVersion> versions, keyspace.History(key));
    for (const KeyVersion& each : versions) {
      value.push_back(json::array({static_cast<int>(each.kind), each.version, each.value}));
    }
  }
  return Result<json>(tl::in_place, std::move(value));
}

// `count` events, and the cursor after them.
Result<json> Watch(Keyspace& keyspace, const json& request) {
  WatchOptions options;
  options.prefix = request.value("key", "");
  options.cursor = request.value("cursor", "");
  ASSIGN_OR_RETURN(Watcher watcher, keyspace.Watch(options));
  json events = json::array();
  while (events.size() < request.value("count", size_t{0})) {
    ASSIGN_OR_RETURN(const auto event, watcher.Next(std::chrono::seconds(1)));
    if (!event) continue;
    events.push_back(json::array(
        {static_cast<int>(event->type), event->key, event->value ? json(*event->value) : json()}));
  }
  return Result<json>(tl::in_place, json::array({events, json(watcher.Cursor())}));
}

Result<json> Apply(Keyspace& keyspace, const json& request) {
  const std::string op = request.value("op", "");
  const std::string key = request.value("key", "");
  const std::string value = request.value("value", "");
  if (op == "history" || op.ends_with("_ttl")) return Versioned(keyspace, op, request);
  if (request.contains("context")) {
    ASSIGN_OR_RETURN(const Bytes context, ctl::ParseHex(request.value("context", "")));
    if (op == "put") return AsJson(keyspace.PutWithContext(key, value, context));
    return AsJson(keyspace.DeleteWithContext(key, context));
  }
  if (op == "put") return AsJson(keyspace.Put(key, value));
  if (op == "delete") return AsJson(keyspace.Delete(key));
  if (op == "watch") return Watch(keyspace, request);
  if (op != "transact") return Read(keyspace, op, request);
  RETURN_IF_ERROR(keyspace.Commit(Transaction().Put(key, value)));
  return Result<json>();
}

class LibraryDriver {
 public:
  explicit LibraryDriver(Client client) : client_(std::move(client)) {}

  Result<json> Serve(const json& request) {
    const std::string op = request.value("op", "");
    const std::string name = request.value("keyspace", "");
    if (op == "token") return AsJson<std::string>(session_.Token());
    if (op == "merge_token") {
      RETURN_IF_ERROR(session_.Merge(request.value("token", "")));
      return Result<json>();
    }
    if (op == "check_cluster") {
      ASSIGN_OR_RETURN(const ClusterHealth health, client_.CheckCluster());
      return Result<json>(tl::in_place, json::array({health.readable, health.writable}));
    }
    if (op == "create") {
      RETURN_IF_ERROR(client_.CreateEventualKeyspace(name, {.siblings = true}));
      return Result<json>();
    }
    if (op == "set_history") {
      RETURN_IF_ERROR(client_.SetHistory(name, {.keep_versions = request.value("versions", 0U)}));
      return Result<json>();
    }
    if (!keyspaces_.contains(name)) {
      ASSIGN_OR_RETURN(Keyspace opened, client_.OpenKeyspace(name));
      keyspaces_.emplace(name, std::move(opened));
    }
    Keyspace keyspace = keyspaces_.at(name);
    if (const int level = request.value("level", 0); level != 0) {
      keyspace = keyspace.At(static_cast<ConsistencyLevel>(level));
    }
    if (request.value("session", false)) keyspace = keyspace.In(session_);
    if (request.value("merge", false)) keyspace = keyspace.MergingWith(Joined);
    return Apply(keyspace, request);
  }

 private:
  Client client_;
  Session session_;
  std::map<std::string, Keyspace> keyspaces_;
};

}  // namespace
}  // namespace metaring

int main(int argc, char** argv) {
  if (argc < 2) return 2;
  metaring::ClientOptions options;
  options.config_file = argv[1];
  if (argc > 2) {
    options.read_cache_bytes = 1 << 20;
    options.read_cache_ttl = std::chrono::hours(1);
  }
  auto client = metaring::Client::Open(options);
  if (!client) {
    std::cerr << client.error().message << '\n';
    return 1;
  }
  metaring::LibraryDriver driver(*std::move(client));
  for (std::string line; std::getline(std::cin, line);) {
    const auto reply = driver.Serve(nlohmann::json::parse(line));
    nlohmann::json shown;
    if (reply) {
      shown["value"] = *reply;
    } else {
      shown["error"] = static_cast<int>(reply.error().code);
      shown["message"] = reply.error().message;
    }
    std::cout << shown.dump() << std::endl;
  }
  return 0;
}
