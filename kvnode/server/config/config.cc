// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/config/config.h"

#include <arpa/inet.h>
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <charconv>
#include <cstring>
#include <filesystem>
#include <optional>
#include <tuple>

#include "kvnode/base/bytes.h"
#include "kvnode/base/user_input.h"
#include "kvnode/base/utf8.h"
#include "kvnode/client/config/toml_file.h"
#include "kvnode/client/discovery/node_list.h"
#include "kvnode/rpc/identity.h"

namespace metaring::server {
namespace {

namespace fs = std::filesystem;

constexpr size_t kClusterIdDigits = 32;
constexpr size_t kTextBytesMax = 4096;

struct Problem {
  size_t line = 0;
  std::string message;
};

std::optional<Address> SplitAddress(std::string_view text) {
  const size_t colon = text.rfind(':');
  if (colon == std::string_view::npos) return std::nullopt;
  std::string_view host = text.substr(0, colon);
  const std::string_view digits = text.substr(colon + 1);
  const bool bracketed = host.starts_with('[') && host.ends_with(']');
  if (bracketed) host = host.substr(1, host.size() - 2);
  Address address{std::string(host), 0};
  const auto [end, error] =
      std::from_chars(digits.data(), digits.data() + digits.size(), address.port);
  if (error != std::errc() || end != digits.data() + digits.size()) return std::nullopt;
  in6_addr raw{};
  const int family = bracketed ? AF_INET6 : AF_INET;
  if (::inet_pton(family, address.host.c_str(), &raw) != 1) return std::nullopt;
  return address;
}

std::optional<int64_t> BytesOf(std::string_view text) {
  const std::optional<uint64_t> bytes = ParseSize(text);
  if (!bytes || *bytes > INT64_MAX) return std::nullopt;
  return static_cast<int64_t>(*bytes);
}

// A listen address without a port gets that of the option's default.
std::string WithDefaultPort(std::string_view text, const ConfigOption& option) {
  text = TrimBlanks(text);
  const bool has_port = text.find(':') != std::string_view::npos && !text.ends_with(']');
  if (text.empty() || has_port) return std::string(text);
  const Config defaults;
  const Address usual = ParseAddress(defaults.*std::get<std::string Config::*>(option.field));
  return fmt::format("{}:{}", text, usual.port);
}

std::string WantedText(const ConfigOption& option) {
  switch (option.kind) {
    case ConfigKind::kText:
    case ConfigKind::kPath:
      return "a string in quotes";
    case ConfigKind::kAddress:
      return "an IP address with an optional port, such as \"127.0.0.1:7400\"";
    case ConfigKind::kAddressOrNone:
      return "an IP address with an optional port, such as \"127.0.0.1:7402\", or empty";
    case ConfigKind::kChoice:
      return fmt::format("one of \"{}\"", fmt::join(option.choices, "\", \""));
    case ConfigKind::kFlag:
      return "true or false";
    case ConfigKind::kNumber:
      return fmt::format("an integer from {} to {}", option.min, option.max);
    case ConfigKind::kBytes:
      return fmt::format("a size from {} to {} bytes, such as \"64M\" or \"1.5GiB\"", option.min,
                         option.max);
    case ConfigKind::kNodes:
      return "a list of \"HOST:PORT\" or \"file:PATH\"";
    case ConfigKind::kNames:
      return "a list of certificate names";
  }
  return "a valid value";
}

// Takes one value; false when it is not what the option wants.
class Taking {
 public:
  Taking(const ConfigOption& option, Config& config, const fs::path& base)
      : option_(option), config_(config), base_(base) {}

  bool Take(const toml::value& value) {
    if (option_.kind == ConfigKind::kFlag) return TakeFlag(value);
    if (option_.kind == ConfigKind::kNumber || option_.kind == ConfigKind::kBytes) {
      return TakeNumber(value);
    }
    if (option_.kind == ConfigKind::kNodes) return TakeNodes(value);
    if (option_.kind == ConfigKind::kNames) return TakeNames(value);
    return value.is_string() && TakeText(toml::get<std::string>(value));
  }

  // Of a value that was not taken, when there is more to say than what is wanted.
  const std::string& why() const { return why_; }

 private:
  bool TakeNodes(const toml::value& value) {
    if (!value.is_array() && !value.is_string()) return false;
    client::NodeList list;
    list.default_port = client::kPeerPort;
    const toml::array entries = value.is_array() ? value.as_array() : toml::array(1, value);
    for (const toml::value& entry : entries) {
      if (!entry.is_string()) return false;
      const Status added = client::AddEntry(list, toml::get<std::string>(entry), base_.string());
      if (!added) why_ = added.error().message;
      if (!added) return false;
    }
    config_.*std::get<std::string Config::*>(option_.field) = list.ToString();
    return true;
  }

  bool TakeNames(const toml::value& value) {
    if (!value.is_array()) return false;
    std::string names;
    for (const toml::value& entry : value.as_array()) {
      if (!entry.is_string() || !rpc::IsValidName(toml::get<std::string>(entry))) return false;
      names += (names.empty() ? "" : ",") + toml::get<std::string>(entry);
    }
    config_.*std::get<std::string Config::*>(option_.field) = std::move(names);
    return true;
  }

  bool TakeFlag(const toml::value& value) {
    if (!value.is_boolean()) return false;
    config_.*std::get<bool Config::*>(option_.field) = value.as_boolean();
    return true;
  }

  bool TakeNumber(const toml::value& value) {
    std::optional<int64_t> number;
    if (value.is_integer()) number = value.as_integer();
    if (value.is_string() && option_.kind == ConfigKind::kBytes) {
      number = BytesOf(toml::get<std::string>(value));
    }
    if (!number || *number < option_.min || *number > option_.max) return false;
    config_.*std::get<int64_t Config::*>(option_.field) = *number;
    return true;
  }

  bool TakeText(std::string text) {
    if (text.size() > kTextBytesMax) {
      why_ = fmt::format("the value is longer than the limit of {} bytes", kTextBytesMax);
      return false;
    }
    if (Escaped(text, text.size()) != text) {
      why_ = "the value contains a backslash or an unprintable character";
      return false;
    }
    const auto& choices = option_.choices;
    if (option_.kind == ConfigKind::kChoice &&
        std::find(choices.begin(), choices.end(), text) == choices.end()) {
      return false;
    }
    const bool may_be_empty = option_.kind == ConfigKind::kAddressOrNone;
    const bool is_address = option_.kind == ConfigKind::kAddress || may_be_empty;
    if (is_address) text = WithDefaultPort(text, option_);
    if (is_address && !(may_be_empty && text.empty()) && !SplitAddress(text)) return false;
    if (option_.kind == ConfigKind::kPath) text = ResolvePath(text, base_.string());
    config_.*std::get<std::string Config::*>(option_.field) = std::move(text);
    return true;
  }

  const ConfigOption& option_;
  Config& config_;
  const fs::path& base_;
  std::string why_;
};

// One file onto what was loaded so far.
class FileReading {
 public:
  FileReading(std::string file, fs::path base, LoadedConfig& loaded)
      : file_(std::move(file)), base_(std::move(base)), loaded_(loaded) {}

  Status Read() {
    ASSIGN_OR_RETURN(const toml::value root, client::ReadTomlFile(file_));
    for (const auto& [section, content] : root.as_table()) ReadSection(section, content);
    if (problems_.empty()) return {};
    const auto first =
        std::min_element(problems_.begin(), problems_.end(),
                         [](const Problem& a, const Problem& b) { return a.line < b.line; });
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("{}:{}: {}", file_, first->line, first->message));
  }

 private:
  void Note(const toml::source_location& where, std::string message) {
    problems_.push_back({client::LineOf(where), std::move(message)});
  }

  void ReadSection(const std::string& section, const toml::value& content) {
    if (!content.is_table()) {
      return Note(content.location(), fmt::format("unknown option {}", Escaped(section)));
    }
    for (const auto& [key, value] : content.as_table()) {
      std::string name = fmt::format("{}.{}", section, key);
      if (name == "tls.cert") {  // as kvctl.toml spells it
        name = "tls.certificate";
        if (content.contains("certificate")) {
          Note(value.location(), "tls.cert and tls.certificate are one option; set only one");
          continue;
        }
      }
      const ConfigOption* option = FindConfigOption(name);
      if (option == nullptr) {
        Note(value.location(), fmt::format("unknown option {}", Escaped(name)));
        continue;
      }
      Taking taking(*option, loaded_.config, base_);
      if (taking.Take(value)) {
        loaded_.places[name] = fmt::format("{}:{}", file_, client::LineOf(value.location()));
      } else if (taking.why().empty()) {
        Note(value.location(), fmt::format("{} must be {}", name, WantedText(*option)));
      } else {
        Note(value.location(), fmt::format("{}: {}", name, taking.why()));
      }
    }
    const bool known = std::any_of(
        ConfigOptions().begin(), ConfigOptions().end(),
        [&](const ConfigOption& option) { return option.name.starts_with(section + "."); });
    if (!known) Note(content.location(), fmt::format("unknown section [{}]", Escaped(section)));
  }

  const std::string file_;
  const fs::path base_;
  LoadedConfig& loaded_;
  std::vector<Problem> problems_;
};

Result<std::vector<std::string>> FilesOf(const std::string& file) {
  std::vector<std::string> files = {file};
  std::error_code error;
  const fs::path directory = fs::path(file).parent_path() / "conf.d";
  if (!fs::is_directory(directory, error)) return files;
  for (const auto& entry : fs::directory_iterator(directory, error)) {
    if (entry.path().extension() == ".toml") files.push_back(entry.path().string());
  }
  if (error) return Fail(ErrnoError(error.value(), "cannot list " + directory.string()));
  std::sort(files.begin() + 1, files.end());
  return files;
}

// The refusal of what `name` was set to, at its place.
tl::unexpected<Error> Wrong(const LoadedConfig& loaded, std::string_view name,
                            const std::string& message) {
  const auto place = loaded.places.find(name);
  const std::string at = place == loaded.places.end() ? "the default" : place->second;
  return Fail(ErrorCode::kInvalidArgument, fmt::format("{}: {} {}", at, name, message));
}

// An advertised host without a port gets the port of its listener.
Status CompleteAdvertised(LoadedConfig& loaded) {
  Config& config = loaded.config;
  for (const auto& [name, advertised, listened] :
       {std::tuple{"listen.advertise", &config.advertise, &config.listen_clients},
        {"listen.advertise_nodes", &config.advertise_nodes, &config.listen_nodes}}) {
    if (advertised->empty() || client::ParseEndpoint(*advertised)) continue;
    const auto endpoint = client::ParseEndpoint(*advertised, ParseAddress(*listened).port);
    if (!endpoint) return Wrong(loaded, name, "has an " + endpoint.error().message);
    if (endpoint->port == 0) return Wrong(loaded, name, "needs a port if its listener has port 0");
    *advertised = endpoint->ToString();
  }
  return {};
}

}  // namespace

Address ParseAddress(std::string_view text) {
  return SplitAddress(text).value_or(Address());
}

std::vector<std::string> SplitNames(const std::string& names) {
  std::vector<std::string> split;
  for (size_t begin = 0; begin < names.size();) {
    const size_t end = std::min(names.find(',', begin), names.size());
    split.push_back(names.substr(begin, end - begin));
    begin = end + 1;
  }
  return split;
}

std::string AddressText(std::string_view host, uint16_t port) {
  const bool is_v6 = host.find(':') != std::string_view::npos;
  return fmt::format("{}{}{}:{}", is_v6 ? "[" : "", host, is_v6 ? "]" : "", port);
}

std::map<std::string, std::string> AllSettings(const Config& config) {
  std::map<std::string, std::string> settings;
  for (const ConfigOption& option : ConfigOptions()) {
    settings.emplace(option.name, ConfigValueText(option, config));
  }
  return settings;
}

std::map<std::string, std::string> SharedSettings(const Config& config) {
  std::map<std::string, std::string> settings;
  for (const char* name : {"limits.frame_bytes_max", "node.read_mode"}) {
    settings[name] = ConfigValueText(*FindConfigOption(name), config);
  }
  return settings;
}

bool IsLoopback(const Address& address) {
  return address.host == "::1" || address.host.starts_with("127.");
}

bool IsEveryAddress(const Address& address) {
  constexpr in6_addr kZeros{};
  in6_addr raw{};
  const int family = address.host.find(':') == std::string::npos ? AF_INET : AF_INET6;
  return ::inet_pton(family, address.host.c_str(), &raw) == 1 &&
         std::memcmp(&raw, &kZeros, sizeof(raw)) == 0;
}

Status ValidateConfig(const LoadedConfig& loaded) {
  const Config& config = loaded.config;
  const std::string& id = config.cluster_id;
  if (!id.empty() && (id.size() != kClusterIdDigits ||
                      id.find_first_not_of("0123456789abcdef") != std::string::npos)) {
    return Wrong(loaded, "node.cluster_id", "must be 32 lowercase hexadecimal digits");
  }
  if (config.insecure_plain_text) {
    for (const auto& [name, text] : {std::pair{"listen.clients", config.listen_clients},
                                     {"listen.nodes", config.listen_nodes},
                                     {"listen.http", config.listen_http}}) {
      if (!text.empty() && !IsLoopback(ParseAddress(text))) {
        return Wrong(loaded, name, "must be a loopback address with tls.insecure_plain_text");
      }
    }
  } else {
    for (const auto& [name, text] : {std::pair{"tls.ca", config.ca_file},
                                     {"tls.certificate", config.certificate_file},
                                     {"tls.key", config.key_file}}) {
      if (text.empty()) return Wrong(loaded, name, "must name a file");
    }
  }
  for (const auto& [name, listened, advertised] :
       {std::tuple{"listen.clients", config.listen_clients, config.advertise},
        {"listen.nodes", config.listen_nodes, config.advertise_nodes}}) {
    if (advertised.empty() && IsEveryAddress(ParseAddress(listened))) {
      return Wrong(
          loaded, name,
          fmt::format(
              "is a wildcard address; set listen.advertise{} to the address that others connect to",
              name == std::string_view("listen.nodes") ? "_nodes" : ""));
    }
  }
  if (ParseAddress(config.listen_nodes).port != 0 && config.listen_nodes == config.listen_clients) {
    return Wrong(loaded, "listen.nodes", "must differ from listen.clients");
  }
  if (ParseAddress(config.listen_http).port != 0 &&
      (config.listen_http == config.listen_clients || config.listen_http == config.listen_nodes)) {
    return Wrong(loaded, "listen.http", "must differ from listen.clients and listen.nodes");
  }
  if (config.data_directory.empty()) return Wrong(loaded, "node.data_directory", "must be a path");
  if (config.connections_reserved_for_nodes >= config.connections_max) {
    return Wrong(loaded, "limits.connections_reserved_for_nodes",
                 "must be less than limits.connections_max");
  }
  if (config.request_bytes_max < 4 * config.frame_bytes_max) {
    return Wrong(loaded, "limits.request_bytes_max",
                 "must be at least four times limits.frame_bytes_max");
  }
  if (config.quota_bytes > config.map_bytes) {
    return Wrong(loaded, "store.quota_bytes", "must not be more than store.map_bytes");
  }
  if (config.quota_bytes != 0 && config.quota_bytes <= config.reserve_bytes) {
    return Wrong(loaded, "store.quota_bytes", "must be more than store.reserve_bytes");
  }
  return {};
}

Result<LoadedConfig> LoadConfig(const std::string& file) {
  LoadedConfig loaded;
  std::error_code error;
  const std::string path = ResolvePath(file);
  const fs::path base = fs::absolute(path, error).parent_path();
  ASSIGN_OR_RETURN(const std::vector<std::string> files, FilesOf(path));
  for (const std::string& each : files) {
    RETURN_IF_ERROR(FileReading(each, base, loaded).Read());
  }
  RETURN_IF_ERROR(CompleteAdvertised(loaded));
  RETURN_IF_ERROR(ValidateConfig(loaded));
  return loaded;
}

}  // namespace metaring::server
