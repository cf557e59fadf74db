// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/observe/bundle.h"

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <sys/utsname.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <deque>
#include <filesystem>
#include <istream>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <sstream>
#include <utility>

#include "kvnode/base/input_file.h"
#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/ctl/cluster/ask_nodes.h"
#include "kvnode/ctl/cluster/status_report.h"
#include "kvnode/ctl/data/keyspace.h"
#include "kvnode/ctl/observe/checkup.h"
#include "kvnode/ctl/observe/counter_name.h"
#include "kvnode/ctl/observe/doctor.h"
#include "kvnode/ctl/observe/redactor.h"
#include "kvnode/ctl/observe/tar_file.h"

namespace metaring::ctl {
namespace {

using nlohmann::json;

constexpr size_t kAddressMax = 50;  // of IPv6, with its port and quotes
constexpr std::string_view kOfOptionNames = "[]_abcdefghijklmnopqrstuvwxyz0123456789";
constexpr char kFolder[] = "metaring-debug/";
// The house's programs, whoever started them, and what systemd says of the nodes.
constexpr char kReadJournal[] =
    "journalctl --quiet --no-pager --output=short-iso --lines=10000 _COMM=kvnode + _COMM=fusefs "
    "+ _COMM=mount.metaring + _PID=1 UNIT=metaring-node.service 2>/dev/null";

std::string TextOf(const json& value) {
  return value.dump(2, ' ', true, json::error_handler_t::replace) + "\n";
}

// --- names ---------------------------------------------------------------------------------------

// What users have named, and what it is called here: keyspaces by their ids, clients as they come,
// also those that are no more and have left only counters.
class Names {
 public:
  using Map = std::map<std::string, std::string, std::less<>>;

  explicit Names(const Checkup& checkup) {
    if (checkup.map) {
      for (const client::KeyspaceInfo& keyspace : checkup.map->keyspaces) {
        names_[keyspace.name] = fmt::format("keyspace-{}", keyspace.id.value());
      }
    }
    for (const NodeFacts& facts : checkup.nodes) {
      for (const auto& [text, value] : facts.counters) {
        const CounterName counter = CounterName::Parse(text);
        Add(counter.Label(kOfKeyspace), "dropped-keyspace");
        Add(counter.Label(kOfClient), "client");
      }
    }
  }

  void Add(std::string_view name, const char* what) {
    if (name.empty() || names_.contains(name)) return;
    names_.emplace(name, fmt::format("{}-{}", what, ++last_));
  }
  const Map& map() const { return names_; }
  // The same name for the same counter.
  std::string OfCounter(const std::string& text) const {
    CounterName counter = CounterName::Parse(text);
    for (auto& [label, value] : counter.labels) {
      if (label != kOfKeyspace && label != kOfClient) continue;
      if (const auto named = names_.find(value); named != names_.end()) value = named->second;
    }
    return counter.ToString();
  }

 private:
  // Labels of counters whose values users have made.
  static constexpr std::string_view kOfKeyspace = "keyspace";
  static constexpr std::string_view kOfClient = "client";

  Map names_;
  size_t last_ = 0;
};

// Logs may name any client that has a grant. Bundles are also needed without a majority.
void AddClients(const client::RemoteOptions& options, const Checkup& checkup, Names& to) {
  if (!checkup.map || checkup.Answering() == 0) return;
  const auto any = OptionsOfMap(options, *checkup.map);
  if (!any) return;
  const auto cluster = client::RemoteCluster::Open(*any);
  if (!cluster) return;
  const auto end = std::chrono::steady_clock::now() + kAskNodeMax;
  const auto grants =
      client::RemoteAdmin(**cluster).ListGrants("", end, client::Unconfirmed::kAccepted);
  if (!grants) return;
  for (const client::Grant& grant : *grants) to.Add(grant.client, "client");
}

// --- the cluster ---------------------------------------------------------------------------------

json MapJson(const client::ClusterMap& map) {
  json tokens = json::array();
  for (const placement::Token& token : map.tokens) {
    tokens.push_back({token.slot.value(), token.node.value()});
  }
  json keyspaces = json::array();
  for (const client::KeyspaceInfo& info : map.keyspaces) {
    json keyspace = KeyspaceJson(info);
    keyspace.erase("name");
    keyspace["id"] = info.id.value();
    keyspaces.push_back(std::move(keyspace));
  }
  json classes = json::array();
  for (const placement::ReplicaClass& each : map.classes) {
    json founders = json::array();
    for (const NodeId node : each.founders) founders.push_back(node.value());
    classes.push_back({{"replicas", each.replicas},
                       {"write_ack", static_cast<int>(each.write_ack)},
                       {"founders", std::move(founders)},
                       {"founded", each.founded}});
  }
  return {{"cluster_id", map.cluster_id},      {"epoch", map.epoch},
          {"ring_size", map.ring_size},        {"tokens", std::move(tokens)},
          {"keyspaces", std::move(keyspaces)}, {"classes", std::move(classes)}};
}

// By node.
json CountersJson(const Checkup& checkup, const Names& names) {
  json all = json::object();
  for (const NodeFacts& facts : checkup.nodes) {
    json& counters = all[facts.node.name] = json::object();
    for (const auto& [name, value] : facts.counters) counters[names.OfCounter(name)] = value;
  }
  return all;
}

json VersionsJson(const Checkup& checkup) {
  utsname system{};
  ::uname(&system);
  json nodes = json::object();
  for (const NodeFacts& facts : checkup.nodes) nodes[facts.node.name] = facts.software;
  return {{"kvctl", checkup.software},
          {"kernel", std::string(system.sysname) + " " + system.release + " " + system.machine},
          {"nodes", std::move(nodes)}};
}

// What of the configuration of this client says how it speaks, and nothing of who it is.
json ClientJson(const client::RemoteOptions& options) {
  return {{"endpoints", options.nodes.endpoints.size()},
          {"deadline_ms", options.deadline.count()},
          {"plain_text", !options.nodes.tls},
          {"revocation_list", options.nodes.tls && !options.nodes.tls->crl_file.empty()},
          {"server_name_given", !options.nodes.server_name.empty()}};
}

// --- logs ----------------------------------------------------------------------------------------

struct LogTail {
  std::deque<std::string> lines;
  size_t strange = 0;  // were no lines of a log
  void Take(const Redactor& redactor, std::string_view line) {
    auto clean = redactor.LogLine(line);
    if (!clean) {
      ++strange;
      return;
    }
    lines.push_back(*std::move(clean));
    if (lines.size() > kLogLinesMax) lines.pop_front();
  }
};

void AddLog(const std::string& name, const std::string& what, const LogTail& tail, Bundle& to) {
  if (tail.lines.empty()) {
    to.left_out.push_back(fmt::format("{}: no readable log lines", what));
    return;
  }
  Bytes text;
  for (const std::string& line : tail.lines) text += line + "\n";
  to.files.push_back({name, fmt::format("{}, {} lines", what, tail.lines.size()), text});
  if (tail.strange > 0) {
    to.left_out.push_back(
        fmt::format("{}: {} lines that are not in the log format", what, tail.strange));
  }
}

struct CloseProgram {
  void operator()(FILE* program) const { ::pclose(program); }
};

void AddJournal(const Redactor& redactor, Bundle& to) {
  LogTail tail;
  const std::unique_ptr<FILE, CloseProgram> journal(::popen(kReadJournal, "re"));
  char* line = nullptr;
  size_t capacity = 0;
  for (ssize_t size = 0;
       journal != nullptr && (size = ::getline(&line, &capacity, journal.get())) > 0;) {
    std::string_view text(line, static_cast<size_t>(size));
    if (text.ends_with('\n')) text.remove_suffix(1);
    tail.Take(redactor, text);
  }
  std::free(line);
  AddLog("logs/journal.txt", "the journal of this machine", tail, to);
}

Status AddLogFile(const std::string& file, size_t number, const Redactor& redactor, Bundle& to) {
  constexpr size_t kLogBytesMax = 16 << 20;
  ASSIGN_OR_RETURN(const std::string end_of_log, ReadFileTail(file, kLogBytesMax));
  std::istringstream log(end_of_log);
  LogTail tail;
  for (std::string line; std::getline(log, line);) tail.Take(redactor, line);
  AddLog(fmt::format("logs/{}.txt", number), fmt::format("--log number {}", number), tail, to);
  return {};
}

// --- the nodes' configuration --------------------------------------------------------------------

// The form of what cannot be a name or a secret: true, 4096, "64M", "127.0.0.1:7400", "read_index".
bool IsHarmlessValue(std::string_view value) {
  constexpr std::array<std::string_view, 10> kWords = {
      "true",     "false",    "\"lease\"", "\"read_index\"", "\"debug\"",
      "\"info\"", "\"warn\"", "\"error\"", "\"text\"",       "\"json\""};
  if (std::find(kWords.begin(), kWords.end(), value) != kWords.end()) return true;
  return !value.empty() && value.size() <= kAddressMax &&
         value.find_first_not_of("\"0123456789_.:[]KMGT") == std::string_view::npos;
}

// The sections and such options of a file; of all others only that they are set.
Bytes SettingsOf(std::istream& config) {
  Bytes text;
  for (std::string line; std::getline(config, line);) {
    const std::string_view view = line;
    const size_t equals = view.find(" = ");
    const std::string_view name = view.substr(0, std::min(equals, view.size()));
    const bool plain = !name.empty() && name.find_first_not_of(kOfOptionNames) == name.npos;
    if (!plain) continue;
    if (equals == std::string_view::npos) {
      if (name.starts_with('[') && name.ends_with(']')) text += line + "\n";
      continue;
    }
    const std::string_view value = view.substr(equals + 3);
    text += fmt::format("{} = {}\n", name, IsHarmlessValue(value) ? value : "...");
  }
  return text;
}

// By node, as it has them now; a node that does not answer is not there.
json SettingsJson(const Checkup& checkup) {
  json all = json::object();
  for (const NodeFacts& facts : checkup.nodes) {
    if (!facts.status || facts.status->settings.empty()) continue;
    json& settings = all[facts.node.name]["settings"] = json::object();
    for (const client::Setting& each : facts.status->settings) {
      settings[each.name] = IsHarmlessValue(each.value) ? each.value : "...";
    }
  }
  return all;
}

void AddSettings(const std::vector<std::string>& given, Bundle& to) {
  namespace fs = std::filesystem;
  std::vector<std::string> files = given;
  std::error_code ignored;
  if (files.empty()) {
    files.emplace_back("/etc/metaring/kvnode.toml");
    for (const auto& each : fs::directory_iterator("/etc/metaring/conf.d", ignored)) {
      files.push_back(each.path().string());
    }
    std::sort(files.begin() + 1, files.end());
  }
  Bytes text;
  for (const std::string& file : files) {
    constexpr size_t kConfigBytesMax = 1 << 20;
    std::istringstream config(ReadTextFile(file, kConfigBytesMax).value_or(""));
    text += SettingsOf(config);
  }
  if (text.empty()) {
    to.left_out.emplace_back("settings of a node on this machine: no readable configuration");
  } else {
    to.files.push_back(
        {"settings.txt", "settings from the configuration files on this machine", text});
  }
}

// --- the manifest --------------------------------------------------------------------------------

constexpr char kNeverInIt[] = R"(
Never in it, because it is not read: private keys and certificates; keys and values, names and
content of files. Keyspaces and clients are called by numbers. In logs and messages "..." stands for
what may be a name, and so it does for texts of a configuration.
)";

std::string ManifestOf(const Bundle& bundle) {
  std::string text = fmt::format(
      "Collected by `kvctl debug bundle` at {:%Y-%m-%d %H:%M:%S} UTC. Review the files before you\n"
      "share them: they contain the names and addresses of nodes.\n"
      "\n"
      "Contents:\n",
      fmt::gmtime(static_cast<std::time_t>(bundle.made_at)));
  for (const BundleFile& file : bundle.files) {
    text += fmt::format("  {:<20} {:>9} bytes  {}\n", file.name, file.content.size(), file.what);
  }
  text += kNeverInIt;
  if (!bundle.left_out.empty())
    text +=
        "\n"
        "Not collected:\n";
  for (const std::string& each : bundle.left_out) text += "  " + each + "\n";
  return text;
}

}  // namespace

Result<Bundle> Collect(const client::RemoteOptions& options, const BundleSources& sources) {
  ASSIGN_OR_RETURN(const Checkup checkup, Examine(options));
  Names names(checkup);
  AddClients(options, checkup, names);
  const Redactor redactor(names.map());
  const std::vector<Finding> findings = FindingsOf(checkup);
  Bundle bundle;
  bundle.made_at = checkup.now_seconds;
  const auto add = [&](const char* name, const char* what, const json& value) {
    bundle.files.push_back({name, what, TextOf(redactor.Json(value))});
  };
  bundle.files.push_back(
      {"doctor.txt", "output of `kvctl doctor`", redactor.Text(DoctorText(checkup, findings))});
  add("doctor.json", "output of `kvctl doctor -o json`", DoctorJson(checkup, findings));
  add("versions.json", "program and kernel versions", VersionsJson(checkup));
  add("client.json", "client settings", ClientJson(options));
  if (checkup.map) {
    add("map.json", "the cluster map", MapJson(*checkup.map));
    add("status.json", "each node's state", StatusReport(*checkup.map, checkup.nodes).ToJson());
    add("stats.json", "each node's counters", CountersJson(checkup, names));
    add("settings.json", "each node's settings, without free text", SettingsJson(checkup));
  } else {
    bundle.left_out.emplace_back("map, status, counters and settings: no node is reachable");
  }
  AddSettings(sources.node_configs, bundle);
  AddJournal(redactor, bundle);
  for (size_t i = 0; i < sources.logs.size(); ++i) {
    RETURN_IF_ERROR(AddLogFile(sources.logs[i], i + 1, redactor, bundle));
  }
  return bundle;
}

Bytes ArchiveOf(const Bundle& bundle) {
  TarFile archive(bundle.made_at);
  archive.Add(std::string(kFolder) + "MANIFEST.txt", ManifestOf(bundle));
  for (const BundleFile& file : bundle.files) archive.Add(kFolder + file.name, file.content);
  return std::move(archive).Finish();
}

}  // namespace metaring::ctl
