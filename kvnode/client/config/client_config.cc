// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/config/client_config.h"

#include <fmt/format.h>

#include <cstdlib>
#include <filesystem>
#include <map>
#include <utility>

#include "kvnode/base/bytes.h"
#include "kvnode/base/user_input.h"
#include "kvnode/client/config/toml_file.h"
#include "kvnode/client/wire/wire.h"

namespace metaring::client {
namespace {

constexpr int64_t kDeadlineMsMax = kRequestDeadlineMax.count();

// Where a value is, for messages.
struct SettingOrigin {
  std::string file;
  const toml::value& value;
};

tl::unexpected<Error> Wrong(const SettingOrigin& at, const std::string& what) {
  return Fail(ErrorCode::kInvalidArgument,
              fmt::format("{}:{}: {}", at.file, LineOf(at.value.location()), what));
}

Result<std::string> StringAt(const SettingOrigin& at, const std::string& key) {
  if (!at.value.is_string()) return Wrong(at, key + " must be a string in quotes");
  std::string text = toml::get<std::string>(at.value);
  if (text.empty()) return Wrong(at, key + " must not be empty");
  return text;
}

// A path is relative to the directory of the file that names it.
Status SetPath(const SettingOrigin& at, const std::string& key, std::string& to) {
  ASSIGN_OR_RETURN(const std::string text, StringAt(at, key));
  const auto directory = std::filesystem::path(at.file).parent_path();
  to = std::filesystem::path(ResolvePath(text, directory)).lexically_normal().string();
  return {};
}

Status SetEndpoints(const SettingOrigin& at, NodeList& to) {
  const std::string directory = std::filesystem::path(at.file).parent_path().string();
  if (!at.value.is_array() && !at.value.is_string()) {
    return Wrong(at, "endpoints must be a list of \"HOST:PORT\"");
  }
  const toml::array items = at.value.is_array() ? at.value.as_array() : toml::array(1, at.value);
  for (const toml::value& item : items) {
    ASSIGN_OR_RETURN(const std::string text, StringAt({at.file, item}, "an endpoint"));
    const Status added = AddEntry(to, text, directory);
    if (!added) return Wrong({at.file, item}, added.error().message);
  }
  if (to.empty())
    return Wrong(at, fmt::format("endpoints must have 1 to {} entries", kEndpointsMax));
  return {};
}

Status SetDeadline(const SettingOrigin& at, std::chrono::milliseconds& to) {
  if (!at.value.is_integer() || at.value.as_integer() < 1 ||
      at.value.as_integer() > kDeadlineMsMax) {
    return Wrong(at, fmt::format("deadline_ms must be an integer from 1 to {}", kDeadlineMsMax));
  }
  to = std::chrono::milliseconds(at.value.as_integer());
  return {};
}

Status SetReadMode(const SettingOrigin& at, std::optional<ReadMode>& to) {
  ASSIGN_OR_RETURN(const std::string text, StringAt(at, "read_mode"));
  Result<ReadMode> mode = ParseReadMode(text);
  if (!mode) return Wrong(at, mode.error().message);
  to = *mode;
  return {};
}

Status SetKey(const SettingOrigin& at, const std::string& key, ClientConfig& to) {
  const std::map<std::string, std::string*> paths = {{"ca", &to.ca_file},
                                                     {"cert", &to.certificate_file},
                                                     {"certificate", &to.certificate_file},
                                                     {"key", &to.key_file},
                                                     {"crl", &to.crl_file}};
  const std::map<std::string, std::string*> texts = {{"server_name", &to.server_name},
                                                     {"cluster_id", &to.cluster_id}};
  if (const auto path = paths.find(key); path != paths.end()) {
    if (!path->second->empty()) return Wrong(at, "cert and certificate are one key; set only one");
    return SetPath(at, key, *path->second);
  }
  if (const auto text = texts.find(key); text != texts.end()) {
    ASSIGN_OR_RETURN(*text->second, StringAt(at, key));
    if (key == "server_name" && !ParseEndpoint(Endpoint{to.server_name, kClientPort}.ToString())) {
      return Wrong(at, "server_name must be a DNS name or an IP address");
    }
    return {};
  }
  if (key == "endpoints") return SetEndpoints(at, to.endpoints);
  if (key == "read_mode") return SetReadMode(at, to.read_mode);
  if (key == "deadline_ms") return SetDeadline(at, to.deadline);
  if (key == "insecure_plain_text") {
    if (!at.value.is_boolean()) return Wrong(at, key + " must be true or false");
    to.insecure_plain_text = at.value.as_boolean();
    return {};
  }
  return Wrong(at, fmt::format("unknown key '{}'", Escaped(key)));
}

}  // namespace

Result<ReadMode> ParseReadMode(std::string_view text) {
  for (const ReadMode mode : {ReadMode::kLease, ReadMode::kReadIndex, ReadMode::kStale}) {
    if (text == ReadModeName(mode)) return mode;
  }
  return Fail(ErrorCode::kInvalidArgument, "read_mode must be lease, read_index or stale");
}

std::string_view ReadModeName(ReadMode mode) {
  switch (mode) {
    case ReadMode::kLease:
      return "lease";
    case ReadMode::kReadIndex:
      return "read_index";
    case ReadMode::kStale:
      return "stale";
  }
  return "unknown";
}

Result<ClientConfig> LoadClientConfig(const std::string& file) {
  const std::string path = ResolvePath(file);
  ASSIGN_OR_RETURN(const toml::value root, ReadTomlFile(path));
  ClientConfig config;
  for (const auto& [key, value] : root.as_table()) {
    RETURN_IF_ERROR(SetKey({path, value}, key, config));
  }
  return config;
}

std::string DefaultClientConfigFile() {
  if (const char* xdg = std::getenv("XDG_CONFIG_HOME"); xdg != nullptr && *xdg == '/') {
    return fmt::format("{}/metaring/kvctl.toml", xdg);
  }
  const char* home = std::getenv("HOME");
  if (home == nullptr || *home == '\0') return "";
  return fmt::format("{}/.config/metaring/kvctl.toml", home);
}

Result<RemoteOptions> RemoteOptionsOf(const ClientConfig& config) {
  RemoteOptions options;
  options.deadline = config.deadline;
  options.read_mode = config.read_mode;
  options.nodes.server_name = config.server_name;
  options.nodes.cluster_id = config.cluster_id;
  options.nodes.allow_insecure_plain_text = config.insecure_plain_text;
  if (config.endpoints.empty()) {
    return Fail(ErrorCode::kInvalidArgument,
                "no endpoints are configured; set endpoints to the addresses of some nodes");
  }
  ASSIGN_OR_RETURN(options.nodes.endpoints, ReadNodes(config.endpoints));
  options.nodes.get_node_list = GetNodeListOf(config.endpoints);
  const bool any = !config.ca_file.empty() || !config.certificate_file.empty() ||
                   !config.key_file.empty() || !config.crl_file.empty();
  const bool all =
      !config.ca_file.empty() && !config.certificate_file.empty() && !config.key_file.empty();
  if (config.insecure_plain_text && any) {
    return Fail(ErrorCode::kInvalidArgument,
                "insecure_plain_text cannot be combined with ca, cert, key or crl");
  }
  if (!config.insecure_plain_text && !all) {
    return Fail(ErrorCode::kInvalidArgument, "ca, cert and key are all required for TLS");
  }
  if (all) {
    options.nodes.tls =
        rpc::TlsOptions{ResolvePath(config.ca_file), ResolvePath(config.certificate_file),
                        ResolvePath(config.key_file), ResolvePath(config.crl_file)};
  }
  return options;
}

}  // namespace metaring::client
