// SPDX-License-Identifier: Apache-2.0
//
// The files of a cluster that `kvctl dev` makes: certificates, the nodes' and the clients'
// configurations. dev_cluster.h says where each of them is.
#ifndef METARING_KVNODE_CTL_DEV_DEV_FILES_H_
#define METARING_KVNODE_CTL_DEV_DEV_FILES_H_

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "kvnode/base/result.h"

namespace metaring::ctl {

// What is in a certificate of a client of such a cluster, and in an admin's.
inline constexpr const char* kDevClient = "client";
inline constexpr const char* kDevAdmin = "admin";

// A descriptor of its own: the lock of a cluster that is changed, a socket that keeps its port.
class HeldFile {
 public:
  explicit HeldFile(int fd) : fd_(fd) {}
  ~HeldFile();
  HeldFile(HeldFile&& other) noexcept;
  HeldFile& operator=(HeldFile&&) = delete;
  HeldFile(const HeldFile&) = delete;
  HeldFile& operator=(const HeldFile&) = delete;

  int fd() const { return fd_; }

  // kBusy: another process has it.
  static Result<HeldFile> Lock(const std::string& file);

 private:
  int fd_;
};

// Whole or not at all under its name.
Status WriteText(const std::string& file, const std::string& text);
// With its parents; only the owner may look into it.
Status MakePrivate(const std::string& directory);

// A loopback port that is reserved while this object lives. Its socket is bound but does not
// listen, so a kvnode, which sets SO_REUSEADDR, can still listen on the port.
struct ReservedPort {
  std::string endpoint;  // HOST:PORT
  HeldFile socket;
};
// Chooses a port below Linux's ephemeral range, so that the kernel does not assign it to another
// program while the node is stopped. `excluded` has HOST:PORT endpoints to avoid even if they are
// free. kUnavailable: no free port was found.
Result<ReservedPort> ReservePort(const std::set<std::string>& excluded);

// A CA, an admin's certificate and a client's, anew.
Status MakePki(const std::string& pki);
Status MakeNodeCertificate(const std::string& pki, const std::string& name);

// What `kvctl dev` has written of a node, or its user since.
struct DevNodeConfig {
  std::string rack;     // empty: none
  std::string clients;  // HOST:PORT
  std::string nodes;    // HOST:PORT
  std::string http;     // HOST:PORT
};
Status WriteNodeConfig(const std::string& file, unsigned number, const DevNodeConfig& config);
// kNotFound: there is none.
Result<DevNodeConfig> ReadNodeConfig(const std::string& file);

// With the certificate of `name`.
Status WriteClientConfig(const std::string& file, const std::vector<std::string>& endpoints,
                         const std::string& name);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_DEV_DEV_FILES_H_
