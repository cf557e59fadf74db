// SPDX-License-Identifier: Apache-2.0
//
// Client: a cluster as one program sees it.
#ifndef METARING_KVNODE_CLIENT_METARING_CLIENT_H_
#define METARING_KVNODE_CLIENT_METARING_CLIENT_H_

#include <metaring/keyspace.h>
#include <metaring/result.h>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace metaring {

// How far a read may be behind. The first two are linearizable: by the lease of the node that leads
// the key, or by a round of its majority. kStale: what the asked replica has, and any may be asked.
enum class ReadMode { kLease = 1, kReadIndex = 2, kStale = 3 };

struct ClientOptions {
  // A file as kvctl.toml(5) has it: endpoints, ca, cert, key and more. What is set below is taken
  // instead of what the file says. Empty: no file.
  std::string config_file{};
  // Seeds; any node answers for all. "HOST:PORT", where a name stands for all its addresses; or
  // "file:PATH", a list of those, one a line. Names and files are looked at again when nodes fail.
  std::vector<std::string> endpoints{};
  // Instead of that: says the seeds as of now. Asked by Open, then on a thread of its own when
  // nodes fail, until the client is gone; it does not throw. An empty list changes nothing.
  std::function<std::vector<std::string>()> get_node_list{};
  std::string ca_file{};           // PEM: who may sign the nodes' certificates
  std::string certificate_file{};  // PEM: who this program is
  std::string key_file{};
  bool insecure_plain_text = false;  // no TLS; loopback only

  // Of one operation, retries included; 0: as the file says, else 30 s.
  std::chrono::milliseconds deadline{0};
  // Of all reads. Nothing: as the file says, else in the way that the nodes are set.
  std::optional<ReadMode> read_mode{};
  unsigned connections_per_node = 2;  // at most; the next is used when those before it are busy
  unsigned io_threads = 1;

  // What Get has read is kept for so long and answered from memory, unless this client wrote it
  // meanwhile: reads may be `read_cache_ttl` behind what other clients write. Of each keyspace that
  // is opened. 0 bytes: off.
  size_t read_cache_bytes = 0;
  std::chrono::milliseconds read_cache_ttl{1'000};
};

// $XDG_CONFIG_HOME/metaring/kvctl.toml or ~/.config/metaring/kvctl.toml; empty without a home.
std::string DefaultConfigFile();

enum class HealthState { kOk = 1, kReadOnly = 2, kDraining = 3 };
struct HealthStatus {
  HealthState state = HealthState::kOk;
  std::string message;  // for a person; empty: nothing to say
  std::chrono::seconds uptime{0};
  std::vector<std::string> warnings;  // what is well and will not stay so, a sentence each
};

// Whether the data of the whole cluster can be used.
struct ClusterHealth {
  bool readable = false;  // every slot has a leader that a majority follows
  bool writable = false;  // besides, a majority of each slot's replicas has free space
  std::string message;    // why not; empty if both hold
};

// As the cluster has it; the defaults are the cluster's.
struct KeyspaceProperties {
  unsigned replicas = 3;
  bool ack_by_all_in_sync = false;  // else by a majority
  bool place_by_parent = false;     // keys with the same part up to their last '/' are together
  // All keys are together, so that a transaction is quick and a scan one snapshot. Instead of
  // the other: kInvalidArgument for both.
  bool place_whole = false;
  bool compress = false;  // values of `compress_bytes_min` and more, by the clients
  uint32_t compress_bytes_min = 512;
};

struct Snapshot {
  std::string name;
  int64_t created_ms = 0;  // since 1970
  bool scheduled = false;  // a schedule has created it and may delete it
  int64_t bytes_held = 0;  // per replica, by what changed between it and the next snapshot
  int slots_lost = 0;      // slots that lack it after a forced recovery
};

class ClientCore;

// Thread-safe. A handle: copies are the same client. It is kept by the keyspaces and volumes that
// were opened of it; the last of them must not go inside a callback.
//
// A client belongs to the process that opened it. After fork(), every operation on it, its
// keyspaces and its volumes fails in the child with kUnsupported; the child opens its own.
class Client {
 public:
  // kInvalidArgument, kNotFound for options, config file and certificates. It connects when
  // something is asked, and anew whenever that is needed.
  static Result<Client> Open(const ClientOptions& options);

  // Of the node that answers.
  Result<HealthStatus> HealthCheck();
  // Takes up to five seconds if data is unavailable. kUnsupported: the node is too old for this.
  Result<ClusterHealth> CheckCluster();
  // Counters of the node that answers, by name.
  Result<std::map<std::string, int64_t>> Stats();

  // kNotFound: there is none of that name that this client may use.
  Result<Keyspace> OpenKeyspace(const std::string& name);
  // For admins, and clients with the right to. kExists, kNotFound, kPermissionDenied. When the
  // reply is lost they are kUnknownOutcome: look what is there.
  Status CreateKeyspace(const std::string& name, const KeyspaceProperties& properties = {});
  // Up to 100 replicas. kUnsupported unless the cluster version is at least 2.
  Status CreateEventualKeyspace(const std::string& name, const EventualProperties& eventual = {},
                                const KeyspaceProperties& properties = {});
  // Changes what a strong or lww keyspace retains. Versions beyond the new limits are deleted.
  Status SetHistory(const std::string& name, const HistorySettings& settings);
  Status DropKeyspace(const std::string& name);
  Result<std::vector<std::string>> ListKeyspaces();

  // Snapshots of a volume or strong keyspace. Changing them needs an admin grant. kExists,
  // kNotFound, kTooBig, kNoSpace, kUnknownOutcome; kUnsupported below cluster version 3.
  Result<Snapshot> CreateSnapshot(const std::string& keyspace, const std::string& name);
  Status DeleteSnapshot(const std::string& keyspace, const std::string& name);
  Result<std::vector<Snapshot>> ListSnapshots(const std::string& keyspace);  // oldest first
  // An interval of 0 ends the schedule.
  Status ScheduleSnapshots(const std::string& keyspace, std::chrono::milliseconds every,
                           unsigned keep);
  // Writes are kReadOnly. Reads are kTrimmed after the snapshot was deleted.
  Result<Keyspace> OpenSnapshot(const std::string& keyspace, const std::string& name);

  // Loads the certificates anew, for connections to come. On error nothing changes. The client
  // also does this by itself when it connects and finds that the files were replaced.
  Status ReloadCertificates();

  const std::shared_ptr<ClientCore>& core() const { return core_; }

 private:
  explicit Client(std::shared_ptr<ClientCore> core) : core_(std::move(core)) {}

  std::shared_ptr<ClientCore> core_;
};

}  // namespace metaring

#endif  // METARING_KVNODE_CLIENT_METARING_CLIENT_H_
