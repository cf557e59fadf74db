// SPDX-License-Identifier: Apache-2.0
//
// The daemon's side of `fusefs status`, `trace` and `upgrade`. Later releases use it too.
//
//   request = "S" | "T" | "U" seconds
//   answer  = "0" text | "1" reason
//
// The text of a status is a JSON object. A trace has many answers, with one such object per line.
#ifndef METARING_FUSEFS_MOUNT_ADMIN_ADMIN_SOCKET_H_
#define METARING_FUSEFS_MOUNT_ADMIN_ADMIN_SOCKET_H_

#include <functional>
#include <thread>

#include "fusefs/mount/admin/tracer.h"
#include "kvnode/base/descriptor.h"

namespace metaring::fusefs::mount {

inline constexpr char kAdminSocket[] = "metaring-admin";
inline constexpr size_t kAdminAnswerBytesMax = 128 << 10;

// Never waits. False: the client has gone, or does not read.
bool AnswerAdmin(const Descriptor& client, const Result<std::string>& answer);

struct UpgradeRequest {
  Descriptor client;
  std::chrono::seconds timeout;
};

// Thread-safe. If it cannot get its socket, it logs a warning and does nothing.
class AdminServer {
 public:
  // `tracer` outlives it.
  AdminServer(uint64_t device, Tracer& tracer, std::function<std::string()> status);
  ~AdminServer();
  AdminServer(const AdminServer&) = delete;
  AdminServer& operator=(const AdminServer&) = delete;

  // Further requests are refused until EndUpgrade.
  std::optional<UpgradeRequest> TakeUpgrade();
  void EndUpgrade() { is_upgrading_ = false; }
  // Frees the socket's name for the next mount.
  void BeginStop() const;

 private:
  struct Client {
    Descriptor socket;
    bool traces = false;
    uint64_t dropped = 0;  // lines that it has not been told about
  };

  void Run(Descriptor listener);
  void Serve(Client& client);
  void SendTrace();

  Tracer& tracer_;
  const std::function<std::string()> status_;
  const Descriptor stop_;        // an eventfd
  std::vector<Client> clients_;  // the thread's
  std::atomic<bool> is_upgrading_{false};
  Mutex mutex_;
  std::optional<UpgradeRequest> upgrade_ GUARDED_BY(mutex_);
  std::thread thread_;
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_ADMIN_ADMIN_SOCKET_H_
