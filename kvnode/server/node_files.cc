// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/node_files.h"

#include <chrono>
#include <string>
#include <utility>

#include "fusefs/service/file_methods.h"
#include "fusefs/service/import_method.h"
#include "fusefs/service/open_volumes.h"
#include "fusefs/service/watch_method.h"
#include "kvnode/server/api/client_error.h"
#include "kvnode/server/api/front.h"
#include "kvnode/server/api/watch_service.h"

namespace metaring::server {
namespace {

using fusefs::service::OpenVolumes;

constexpr std::chrono::seconds kCloseVolumesMax{1};
constexpr size_t kFileWatchBatchBytes = 1 << 20;

}  // namespace

Status CheckIsNowOrSnapshot(std::optional<state::CheckpointId> at) {
  if (!at || state::IsSnapshot(*at)) return {};
  return Fail(ErrorCode::kUnsupported,
              "target.checkpoint is not supported for files, unless it is a snapshot");
}

// A function on a fiber, with a deadline for its requests.
class VolumesTask final : public fiber::Task {
 public:
  using TimePoint = std::chrono::steady_clock::time_point;

  VolumesTask(std::function<void()> body, TimePoint end) : body_(std::move(body)), end_(end) {}
  void Run() override {
    body_();
    ended_.Post();
  }
  TimePoint deadline() const override { return end_; }
  void Join() { ended_.Wait(); }

 private:
  const std::function<void()> body_;
  const TimePoint end_;
  fiber::Baton ended_;
};

class NodeFiles::Core {
 public:
  Core(const Clock& clock, OpenKv open_kv)
      : clock_(clock), open_kv_(std::move(open_kv)), volumes_(clock) {}

  fiber::Pool& fibers() { return fibers_; }

  template <Rpc kRpc, typename Reply, typename Request>
  void Add(Front& front, rpc::Dispatcher& dispatcher,
           Result<Reply> (*method)(fusefs::Files&, const Request&)) {
    const auto serve = [this, method](const Exchange& exchange, Request& request) {
      const auto files = Open(exchange);
      Result<Reply> reply = files ? method(**files, request) : Result<Reply>(Fail(files.error()));
      if (!reply) AdaptForClient(reply.error());
      return reply;
    };
    front.Add<kRpc>(dispatcher, Runs::kOnFileFiber, serve);
  }

  void AddWatch(Front& front, rpc::Dispatcher& dispatcher, WatchService& watches) {
    const auto serve = [this, &watches](const Exchange& exchange, wire::FileWatchRequest& request) {
      Result<wire::FileWatchReply> reply = Watch(watches, exchange, request);
      if (!reply) AdaptForClient(reply.error());
      return reply;
    };
    watches.AddRelay<Rpc::kFileWatch>(front, dispatcher, serve);
  }

  void Start() {
    fibers_.Start("files");
    fibers_.Run(maintenance_);
  }
  void CloseVolumes() {
    if (!std::exchange(maintenance_ended_, true)) {
      maintenance_.Cancel();
      maintenance_.Join();
    }
    VolumesTask close([this] { volumes_.CloseAll(); },
                      std::chrono::steady_clock::now() + kCloseVolumesMax);
    fibers_.Run(close);
    close.Join();
  }
  void Stop() {
    fibers_.Stop();
    volumes_.CloseAll();
  }

 private:
  Result<std::shared_ptr<fusefs::Files>> Open(const Exchange& exchange) {
    RETURN_IF_ERROR(CheckIsNowOrSnapshot(exchange.checkpoint));
    const client::KeyspaceInfo& keyspace = exchange.keyspace->info();
    using Use = OpenVolumes::Use;
    Use use = exchange.read_mode == ReadMode::kStale ? Use::kStaleReads : Use::kReads;
    if (RowOf(exchange.rpc).grant == Access::kWrite) use = Use::kUpdates;
    const auto open = [&] {
      auto kv = open_kv_(keyspace, use == Use::kStaleReads, exchange.checkpoint);
      if (!kv) kv.error().message.insert(0, "the file service is not available: ");
      return kv;
    };
    return volumes_.Get(keyspace.id, use, open,
                        exchange.checkpoint ? exchange.checkpoint->value() : 0);
  }

  Result<wire::FileWatchReply> Watch(WatchService& watches, const Exchange& exchange,
                                     const wire::FileWatchRequest& request) {
    if (exchange.checkpoint) {
      return Fail(ErrorCode::kUnsupported, "target.checkpoint is not supported for watches");
    }
    const client::KeyspaceInfo& keyspace = exchange.keyspace->info();
    ASSIGN_OR_RETURN(const auto kv, open_kv_(keyspace, /*stale=*/false, std::nullopt));
    ASSIGN_OR_RETURN(watch::OpenWatcher open_watcher,
                     watches.WatchersOf(keyspace, kFileWatchBatchBytes));
    return fusefs::service::Watch({*kv, std::move(open_watcher), hints_, clock_}, request,
                                  exchange.call.deadline());
  }

  const Clock& clock_;
  const OpenKv open_kv_;
  fusefs::PlaceHints hints_;
  fiber::Pool fibers_;
  OpenVolumes volumes_;
  bool maintenance_ended_ = false;
  VolumesTask maintenance_{[this] { volumes_.MaintainUntilCancelled(); },
                           VolumesTask::TimePoint::max()};
};

NodeFiles::NodeFiles(const Clock& clock, OpenKv open_kv)
    : core_(std::make_unique<Core>(clock, std::move(open_kv))) {}

NodeFiles::~NodeFiles() = default;

fiber::Pool& NodeFiles::fibers() {
  return core_->fibers();
}

void NodeFiles::AddMethods(Front& front, rpc::Dispatcher& dispatcher, WatchService& watches) {
  namespace service = fusefs::service;
  core_->Add<Rpc::kFileStat>(front, dispatcher, service::Stat);
  core_->Add<Rpc::kFileStatMany>(front, dispatcher, service::StatMany);
  core_->Add<Rpc::kFileList>(front, dispatcher, service::List);
  core_->Add<Rpc::kFileRead>(front, dispatcher, service::Read);
  core_->Add<Rpc::kFileReadlink>(front, dispatcher, service::Readlink);
  core_->Add<Rpc::kFileGetXattr>(front, dispatcher, service::GetXattr);
  core_->Add<Rpc::kFileListXattr>(front, dispatcher, service::ListXattr);
  core_->Add<Rpc::kFileImport>(front, dispatcher, service::Import);
  core_->AddWatch(front, dispatcher, watches);
  core_->Add<Rpc::kFileMkdir>(front, dispatcher, service::Mkdir);
  core_->Add<Rpc::kFileCreate>(front, dispatcher, service::Create);
  core_->Add<Rpc::kFileSymlink>(front, dispatcher, service::Symlink);
  core_->Add<Rpc::kFileWrite>(front, dispatcher, service::Write);
  core_->Add<Rpc::kFileSetattr>(front, dispatcher, service::Setattr);
  core_->Add<Rpc::kFileSetXattr>(front, dispatcher, service::SetXattr);
  core_->Add<Rpc::kFileRemoveXattr>(front, dispatcher, service::RemoveXattr);
  core_->Add<Rpc::kFileLink>(front, dispatcher, service::Link);
  core_->Add<Rpc::kFileRename>(front, dispatcher, service::Rename);
  core_->Add<Rpc::kFileRemove>(front, dispatcher, service::Remove);
}

void NodeFiles::Start() {
  core_->Start();
}

void NodeFiles::CloseVolumes() {
  core_->CloseVolumes();
}

void NodeFiles::Stop() {
  core_->Stop();
}

}  // namespace metaring::server
