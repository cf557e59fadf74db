// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/dev/dev_files.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <fstream>
#include <random>
#include <utility>

#include "kvnode/client/config/toml_file.h"
#include "kvnode/rpc/certificates.h"

namespace metaring::ctl {
namespace {

namespace fs = std::filesystem;

constexpr int kDays = 3650;
constexpr uint16_t kPortMin = 20000;
constexpr uint16_t kPortMax = 29999;
constexpr int kPortAttemptsMax = 1000;

rpc::CertificateFiles FilesOf(const std::string& pki, const std::string& base) {
  return {pki + "/" + base + ".crt", pki + "/" + base + ".key"};
}

Status MakeCertificate(const std::string& pki, rpc::Role role, const std::string& name) {
  rpc::CertificateRequest request;
  request.identity = {role, name};
  if (role == rpc::Role::kNode) request.names = {"127.0.0.1", "localhost"};
  request.days_valid = kDays;
  return rpc::CreateCertificate(FilesOf(pki, "ca"), request, FilesOf(pki, name),
                                /*overwrite=*/true);
}

// "" when it is not there.
std::string TextAt(const toml::value& root, const char* section, const char* key) {
  if (!root.contains(section) || !root.at(section).is_table()) return "";
  const toml::value& table = root.at(section);
  if (!table.contains(key) || !table.at(key).is_string()) return "";
  return toml::get<std::string>(table.at(key));
}

}  // namespace

HeldFile::~HeldFile() {
  if (fd_ >= 0) ::close(fd_);
}

HeldFile::HeldFile(HeldFile&& other) noexcept : fd_(std::exchange(other.fd_, -1)) {}

Result<HeldFile> HeldFile::Lock(const std::string& file) {
  HeldFile lock(::open(file.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600));
  if (lock.fd_ < 0) return Fail(ErrnoError(errno, "open " + file));
  if (::flock(lock.fd_, LOCK_EX | LOCK_NB) == 0) return lock;
  return Fail(ErrorCode::kBusy,
              "another `kvctl dev` command holds the lock " + file + "; wait until it finishes");
}

Status WriteText(const std::string& file, const std::string& text) {
  const std::string fresh = file + ".new";
  std::ofstream out(fresh, std::ios::binary | std::ios::trunc);
  out << text;
  out.close();
  if (!out)
    return Fail(ErrorCode::kIo, "cannot write " + fresh + "; check the free space and permissions");
  if (::rename(fresh.c_str(), file.c_str()) != 0) return Fail(ErrnoError(errno, "rename " + fresh));
  return {};
}

Status MakePrivate(const std::string& directory) {
  std::error_code error;
  fs::create_directories(directory, error);
  if (!error) fs::permissions(directory, fs::perms::owner_all, error);
  if (error) return Fail(ErrnoError(error.value(), "create directory " + directory));
  return {};
}

Result<ReservedPort> ReservePort(const std::set<std::string>& excluded) {
  HeldFile held(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  if (held.fd() < 0) return Fail(ErrnoError(errno, "create a socket"));
  std::random_device random;
  for (int attempt = 0; attempt < kPortAttemptsMax; ++attempt) {
    const uint16_t port = std::uniform_int_distribution<uint16_t>(kPortMin, kPortMax)(random);
    std::string endpoint = fmt::format("127.0.0.1:{}", port);
    if (excluded.contains(endpoint)) continue;
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    address.sin_port = htons(port);
    if (::bind(held.fd(), reinterpret_cast<const sockaddr*>(&address), sizeof(address)) != 0) {
      if (errno == EADDRINUSE) continue;
      return Fail(ErrnoError(errno, "bind " + endpoint));
    }
    // Set after bind, which must fail for a port that another `kvctl dev` has reserved.
    const int yes = 1;
    if (::setsockopt(held.fd(), SOL_SOCKET, SO_REUSEADDR, &yes, sizeof(yes)) != 0) {
      return Fail(ErrnoError(errno, "set SO_REUSEADDR"));
    }
    return ReservedPort{std::move(endpoint), std::move(held)};
  }
  return Fail(ErrorCode::kUnavailable,
              fmt::format("found no free port between {} and {} on 127.0.0.1", kPortMin, kPortMax));
}

Status MakePki(const std::string& pki) {
  RETURN_IF_ERROR(rpc::CreateCa("Metaring-dev-CA", kDays, FilesOf(pki, "ca"), /*overwrite=*/true));
  RETURN_IF_ERROR(MakeCertificate(pki, rpc::Role::kAdmin, kDevAdmin));
  return MakeCertificate(pki, rpc::Role::kClient, kDevClient);
}

Status MakeNodeCertificate(const std::string& pki, const std::string& name) {
  return MakeCertificate(pki, rpc::Role::kNode, name);
}

Status WriteNodeConfig(const std::string& file, unsigned number, const DevNodeConfig& config) {
  const std::string rack = config.rack.empty() ? "" : fmt::format("rack = \"{}\"\n", config.rack);
  return WriteText(
      file, fmt::format("# Created by `kvctl dev up`. You may edit it; kvctl never overwrites it.\n"
                        "[node]\ndata_directory = \"data\"\nid = {0}\n{1}\n"
                        "[listen]\nclients = \"{2}\"\nnodes = \"{3}\"\nadvertise = \"{2}\"\n"
                        "http = \"{4}\"\n\n"
                        "# Many nodes on one machine take long to connect to each other.\n"
                        "[limits]\nhandshake_ms = 60000\n\n"
                        "[tls]\nca = \"../pki/ca.crt\"\ncertificate = \"../pki/node-{0}.crt\"\n"
                        "key = \"../pki/node-{0}.key\"\n",
                        number, rack, config.clients, config.nodes, config.http));
}

Result<DevNodeConfig> ReadNodeConfig(const std::string& file) {
  ASSIGN_OR_RETURN(const toml::value root, client::ReadTomlFile(file));
  DevNodeConfig config;
  config.rack = TextAt(root, "node", "rack");
  config.clients = TextAt(root, "listen", "clients");
  config.nodes = TextAt(root, "listen", "nodes");
  config.http = TextAt(root, "listen", "http");
  if (!config.clients.empty() && !config.nodes.empty()) return config;
  return Fail(ErrorCode::kInvalidArgument, file + ": listen.clients and listen.nodes must be set");
}

Status WriteClientConfig(const std::string& file, const std::vector<std::string>& endpoints,
                         const std::string& name) {
  return WriteText(file, fmt::format("# Created by `kvctl dev up`.\n"
                                     "endpoints = [\"{0}\"]\nca = \"pki/ca.crt\"\n"
                                     "cert = \"pki/{1}.crt\"\nkey = \"pki/{1}.key\"\n",
                                     fmt::join(endpoints, "\", \""), name));
}

}  // namespace metaring::ctl
