// SPDX-License-Identifier: Apache-2.0
//
// metaring::Volume of the public library: Files over a keyspace of a cluster.
#include <sys/stat.h>
#include <unistd.h>

#include <utility>

#include "fusefs/events/file_watcher.h"
#include "fusefs/path/files.h"
#include "fusefs/path/tree_import.h"
#include "fusefs/search/searcher.h"
#include "kvnode/client/metaring/cores.h"
#include "kvnode/client/metaring/volume.h"
#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/client/remote/remote_snapshots.h"
#include "kvnode/client/remote/remote_watch.h"

namespace metaring {

class VolumeCore {
 public:
  static Result<std::shared_ptr<VolumeCore>> Open(std::shared_ptr<ClientCore> owner,
                                                  const std::string& name,
                                                  const std::optional<std::string>& snapshot) {
    RETURN_IF_ERROR(owner->CheckProcess());
    auto core = OwnedByThisProcess(std::make_unique<VolumeCore>());
    if (snapshot) {
      ASSIGN_OR_RETURN(const auto snapshots, client::RemoteSnapshots::Of(owner->cluster(), name));
      ASSIGN_OR_RETURN(const client::SnapshotInfo found, snapshots.Find(*snapshot));
      core->snapshot_ = found.id;
      core->kv_ = snapshots.Open(found.id);
    } else {
      ASSIGN_OR_RETURN(core->kv_, client::OpenRemoteKv(owner->cluster(), name));
    }
    core->name_ = name;
    core->owner_ = std::move(owner);
    ASSIGN_OR_RETURN(core->files_, fusefs::Files::Open(*core->kv_, core->clock_));
    return core;
  }
  Status CheckProcess() const { return owner_->CheckProcess(); }
  fusefs::Files& files() { return *files_; }
  fusefs::Files& updates() { return files_->ForUpdates(); }
  fusefs::search::Searcher searcher() {
    return {*kv_, &owner_->cluster(), name_, clock_, snapshot_};
  }
  bool is_snapshot() const { return snapshot_.has_value(); }
  fusefs::FileWatcher::Parts WatcherParts() {
    return {*kv_, client::WatchersOf(owner_->cluster(), kv_->slots().keyspace), hints_, clock_};
  }

 private:
  std::string name_;
  std::optional<state::CheckpointId> snapshot_;
  // Each outlives those below it.
  std::shared_ptr<ClientCore> owner_;
  std::unique_ptr<client::Kv> kv_;
  const SystemClock clock_{};
  std::unique_ptr<fusefs::Files> files_;
  fusefs::PlaceHints hints_;
};

class Volume::Watcher::Core {
 public:
  std::shared_ptr<VolumeCore> volume;  // outlives the watcher
  std::unique_ptr<fusefs::FileWatcher> watcher;
};

namespace {

fusefs::Follow FollowOf(LastLink last) {
  return last == LastLink::kFollow ? fusefs::Follow::kAll : fusefs::Follow::kNotLast;
}

FileTime TimeOf(fusefs::Time time) {
  return {time.seconds, time.nanos};
}

FileStat StatOf(const fusefs::Inode& inode) {
  FileStat stat;
  stat.ino = inode.ino.value();
  stat.mode = inode.mode;
  stat.nlink = inode.nlink;
  stat.uid = inode.uid;
  stat.gid = inode.gid;
  stat.rdev = inode.rdev;
  stat.size = inode.size;
  stat.bytes_allocated = inode.bytes_allocated;
  stat.atime = TimeOf(inode.atime);
  stat.mtime = TimeOf(inode.mtime);
  stat.ctime = TimeOf(inode.ctime);
  stat.symlink_target = inode.symlink_target;
  return stat;
}

VersionedStat VersionedOf(const fusefs::Node& node) {
  return {StatOf(node.inode), fusefs::FileVersion(node), node.inode.content_absent};
}

Result<VersionedStat> VersionedResult(const Result<fusefs::Node>& node) {
  if (!node) return Fail(node.error());
  return VersionedOf(*node);
}

fusefs::UpdateOptions UpdateOptionsOf(IfVersion condition) {
  return {.if_version = condition.version};
}

fusefs::Caller ThisProcess() {
  fusefs::Caller caller;
  caller.uid = ::getuid();
  caller.gid = ::getgid();
  return caller;
}

Result<FileStat> MakeOne(fusefs::Files& files, std::string_view path, uint32_t type,
                         uint32_t mode) {
  if (mode > 07777)
    return Fail(ErrorCode::kInvalidArgument,
                "mode must contain only permission bits (at most 07777)");
  ASSIGN_OR_RETURN(const fusefs::Node made, files.Make(path, type | mode, ThisProcess()));
  return StatOf(made.inode);
}

Result<fusefs::search::Criteria> CriteriaOf(const fusefs::search::Searcher& searcher,
                                            const FindOptions& options) {
  fusefs::search::Criteria criteria{options.names, options.types, options.sizes, options.mtimes};
  if (options.user) {
    ASSIGN_OR_RETURN(criteria.uid, fusefs::search::UidOfUser(*options.user));
  }
  for (const auto& [name, value] : options.xattrs) criteria.xattrs.push_back({name, value});
  criteria.inames = options.inames;
  criteria.paths = options.paths;
  criteria.mmins = options.mmins;
  criteria.perms = options.perms;
  if (options.newer) {
    ASSIGN_OR_RETURN(criteria.newer, searcher.MtimeOf(*options.newer));
  }
  if (options.group) {
    ASSIGN_OR_RETURN(criteria.gid, fusefs::search::GidOfGroup(*options.group));
  }
  criteria.is_empty = options.empty;
  criteria.depth_min = options.depth_min;
  criteria.depth_max = options.depth_max;
  return criteria;
}

}  // namespace

Result<Volume> Volume::Open(Client& client, const std::string& name) {
  ASSIGN_OR_RETURN(auto core, VolumeCore::Open(client.core(), name, std::nullopt));
  return Volume(std::move(core));
}

Result<Volume> Volume::OpenSnapshot(Client& client, const std::string& name,
                                    const std::string& snapshot) {
  ASSIGN_OR_RETURN(auto core, VolumeCore::Open(client.core(), name, snapshot));
  return Volume(std::move(core));
}

Result<FileStat> Volume::Stat(std::string_view path, LastLink last) {
  RETURN_IF_ERROR(core_->CheckProcess());
  ASSIGN_OR_RETURN(const fusefs::Node node, core_->files().Stat(path, FollowOf(last)));
  return StatOf(node.inode);
}

Result<std::vector<ListEntry>> Volume::List(std::string_view path) {
  RETURN_IF_ERROR(core_->CheckProcess());
  ASSIGN_OR_RETURN(auto entries, core_->files().List(path));
  std::vector<ListEntry> all;
  all.reserve(entries.size());
  for (fusefs::DirectoryEntry& entry : entries) {
    all.push_back({std::move(entry.name), StatOf(entry.node->inode)});
  }
  return all;
}

Result<std::string> Volume::GetXattr(std::string_view path, std::string_view name, LastLink last) {
  RETURN_IF_ERROR(core_->CheckProcess());
  return core_->files().GetXattr(path, name, FollowOf(last));
}

Result<std::vector<std::string>> Volume::ListXattr(std::string_view path, LastLink last) {
  RETURN_IF_ERROR(core_->CheckProcess());
  return core_->files().ListXattr(path, FollowOf(last));
}

Status Volume::SetXattr(std::string_view path, std::string_view name, std::string_view value,
                        SetXattrMode mode, LastLink last) {
  RETURN_IF_ERROR(SetXattr(path, name, value, mode, last, IfVersion{}));
  return {};
}

Result<VersionedStat> Volume::SetXattr(std::string_view path, std::string_view name,
                                       std::string_view value, SetXattrMode mode, LastLink last,
                                       IfVersion condition) {
  RETURN_IF_ERROR(core_->CheckProcess());
  fusefs::SetXattrRequest request;
  request.name = name;
  request.value = value;
  request.create = mode == SetXattrMode::kCreate;
  request.replace = mode == SetXattrMode::kReplace;
  return VersionedResult(core_->updates().SetXattr(path, std::move(request), FollowOf(last),
                                                   UpdateOptionsOf(condition)));
}

Status Volume::RemoveXattr(std::string_view path, std::string_view name, LastLink last) {
  RETURN_IF_ERROR(RemoveXattr(path, name, last, IfVersion{}));
  return {};
}

Result<VersionedStat> Volume::RemoveXattr(std::string_view path, std::string_view name,
                                          LastLink last, IfVersion condition) {
  RETURN_IF_ERROR(core_->CheckProcess());
  return VersionedResult(
      core_->updates().RemoveXattr(path, name, FollowOf(last), UpdateOptionsOf(condition)));
}

Result<ImportSummary> Volume::Import(const std::string& local_directory, const std::string& path,
                                     const ImportOptions& options) {
  RETURN_IF_ERROR(core_->CheckProcess());
  const auto summary_of = [](const fusefs::ImportCounts& each) {
    return ImportSummary{each.created, each.updated, each.unchanged,
                         each.errors,  each.bytes,   each.deleted};
  };
  const auto on_progress = [&](const fusefs::ImportCounts& so_far) {
    return !options.on_progress || options.on_progress(summary_of(so_far));
  };
  fusefs::TreeImportOptions how{options.metadata_only, options.on_error, on_progress,
                                options.deletes,       options.excludes, options.dry_run};
  if (options.on_change) {
    how.on_change = [&](fusefs::ImportChange change, const std::string& changed) {
      options.on_change(static_cast<ImportChange>(change), changed);
    };
  }
  ASSIGN_OR_RETURN(const fusefs::ImportCounts counts,
                   fusefs::ImportTree(core_->updates(), local_directory, path, how));
  return summary_of(counts);
}

Result<Volume::Watcher> Volume::Watch(std::string_view path, std::string_view cursor) {
  RETURN_IF_ERROR(core_->CheckProcess());
  if (core_->is_snapshot()) return Fail(ErrorCode::kUnsupported, "a snapshot cannot be watched");
  auto core = OwnedByThisProcess(std::make_unique<Watcher::Core>());
  core->volume = core_;
  ASSIGN_OR_RETURN(core->watcher, fusefs::FileWatcher::Open(core_->WatcherParts(), path, cursor));
  return Watcher(std::move(core));
}

Result<std::vector<FileEvent>> Volume::Watcher::Poll(std::chrono::milliseconds wait) {
  RETURN_IF_ERROR(core_->volume->CheckProcess());
  ASSIGN_OR_RETURN(auto found, core_->watcher->Poll(wait, fusefs::kWatchEventsMax));
  std::vector<FileEvent> events;
  events.reserve(found.size());
  for (fusefs::FileEvent& each : found) {
    events.push_back({static_cast<FileEventType>(each.type), each.ino.value(), each.file_type,
                      each.place.parent.value(), std::move(each.place.name), std::move(each.path),
                      each.old_place.parent.value(), std::move(each.old_place.name),
                      std::move(each.old_path), std::move(each.changed), std::move(each.cursor)});
  }
  return events;
}

std::string Volume::Watcher::cursor() const {
  return core_->watcher->cursor();
}

Result<FileStat> Volume::Create(std::string_view path, uint32_t mode) {
  RETURN_IF_ERROR(core_->CheckProcess());
  return MakeOne(core_->updates(), path, S_IFREG, mode);
}

Result<FileStat> Volume::Mkdir(std::string_view path, uint32_t mode) {
  RETURN_IF_ERROR(core_->CheckProcess());
  return MakeOne(core_->updates(), path, S_IFDIR, mode);
}

Status Volume::Remove(std::string_view path) {
  return Remove(path, IfVersion{});
}

Status Volume::Remove(std::string_view path, IfVersion condition) {
  RETURN_IF_ERROR(core_->CheckProcess());
  return core_->updates().Remove(path, fusefs::Removable::kAny, UpdateOptionsOf(condition));
}

Status Volume::Rename(std::string_view from, std::string_view to, Replace replace) {
  RETURN_IF_ERROR(Rename(from, to, replace, IfVersion{}));
  return {};
}

Result<VersionedStat> Volume::Rename(std::string_view from, std::string_view to, Replace replace,
                                     IfVersion condition) {
  RETURN_IF_ERROR(core_->CheckProcess());
  return VersionedResult(
      core_->updates().Rename(from, to, replace == Replace::kRefuse, UpdateOptionsOf(condition)));
}

Result<VersionedStat> Volume::Symlink(std::string_view path, std::string_view target) {
  RETURN_IF_ERROR(core_->CheckProcess());
  return VersionedResult(core_->updates().Symlink(path, target, ThisProcess()));
}

Result<VersionedStat> Volume::Link(std::string_view path, std::string_view new_path,
                                   IfVersion condition) {
  RETURN_IF_ERROR(core_->CheckProcess());
  return VersionedResult(core_->updates().Link(path, new_path, UpdateOptionsOf(condition)));
}

Result<VersionedStat> Volume::StatVersion(std::string_view path, LastLink last) {
  RETURN_IF_ERROR(core_->CheckProcess());
  return VersionedResult(core_->files().Stat(path, FollowOf(last)));
}

Result<std::vector<Result<VersionedStat>>> Volume::StatMany(const std::vector<std::string>& paths,
                                                            LastLink last) {
  RETURN_IF_ERROR(core_->CheckProcess());
  ASSIGN_OR_RETURN(const auto nodes, core_->files().StatMany(paths, FollowOf(last)));
  std::vector<Result<VersionedStat>> all;
  all.reserve(nodes.size());
  for (const Result<fusefs::Node>& node : nodes) all.push_back(VersionedResult(node));
  return all;
}

Result<ListPage> Volume::List(std::string_view path, std::string_view cursor, size_t limit) {
  RETURN_IF_ERROR(core_->CheckProcess());
  ASSIGN_OR_RETURN(auto found, core_->files().ListPage(path, cursor, limit, /*attributes=*/true));
  ListPage page;
  page.cursor = std::move(found.cursor);
  for (fusefs::DirectoryEntry& entry : found.entries) {
    if (entry.node) page.entries.push_back({std::move(entry.name), VersionedOf(*entry.node)});
  }
  return page;
}

Result<std::string> Volume::ReadLink(std::string_view path) {
  RETURN_IF_ERROR(core_->CheckProcess());
  return core_->files().ReadLink(path);
}

Status Volume::Find(std::string_view path, const FindOptions& options,
                    const std::function<bool(const std::vector<FoundFile>& page)>& take) {
  RETURN_IF_ERROR(core_->CheckProcess());
  ASSIGN_OR_RETURN(fusefs::search::Criteria criteria, CriteriaOf(core_->searcher(), options));
  const auto convert = [&take](std::vector<fusefs::search::Match>& matches) {
    std::vector<FoundFile> page;
    page.reserve(matches.size());
    for (auto& [found, attributes] : matches) {
      page.push_back({std::move(found), std::nullopt});
      if (!attributes) continue;
      page.back().attributes = VersionedStat{StatOf(attributes->inode), attributes->version,
                                             attributes->inode.content_absent};
    }
    return take(page);
  };
  return core_->searcher().Find(std::string(path), std::move(criteria), options.attributes,
                                convert);
}

Status Volume::DiskUsage(std::string_view path, std::optional<uint32_t> depth_max,
                         const std::function<bool(const std::vector<TreeSize>& page)>& take) {
  RETURN_IF_ERROR(core_->CheckProcess());
  return core_->searcher().DiskUsage(std::string(path), depth_max, [&take](auto& directories) {
    std::vector<TreeSize> page;
    page.reserve(directories.size());
    for (auto& directory : directories)
      page.push_back({std::move(directory.path), directory.bytes});
    return take(page);
  });
}

Result<FileData> Volume::Read(std::string_view path, int64_t offset, size_t length) {
  RETURN_IF_ERROR(core_->CheckProcess());
  ASSIGN_OR_RETURN(fusefs::FileContent content, core_->files().Read(path, offset, length));
  return FileData{std::move(content.data), VersionedOf(content.node)};
}

Result<VersionedStat> Volume::Write(std::string_view path, int64_t offset, std::string_view data,
                                    IfVersion condition) {
  RETURN_IF_ERROR(core_->CheckProcess());
  return VersionedResult(core_->updates().Write(path, fusefs::WriteMode::kAtOffset, offset, data,
                                                UpdateOptionsOf(condition)));
}

Result<VersionedStat> Volume::Append(std::string_view path, std::string_view data,
                                     IfVersion condition) {
  RETURN_IF_ERROR(core_->CheckProcess());
  return VersionedResult(core_->updates().Write(path, fusefs::WriteMode::kAppend, 0, data,
                                                UpdateOptionsOf(condition)));
}

Result<VersionedStat> Volume::ReplaceContent(std::string_view path, std::string_view data,
                                             IfVersion condition) {
  RETURN_IF_ERROR(core_->CheckProcess());
  return VersionedResult(core_->updates().Write(path, fusefs::WriteMode::kReplace, 0, data,
                                                UpdateOptionsOf(condition)));
}

Result<VersionedStat> Volume::SetAttr(std::string_view path, const NewAttributes& attributes,
                                      LastLink last, IfVersion condition) {
  RETURN_IF_ERROR(core_->CheckProcess());
  fusefs::SetAttrRequest request;
  request.mode = attributes.mode;
  request.uid = attributes.uid;
  request.gid = attributes.gid;
  request.size = attributes.size;
  if (const auto& time = attributes.atime) request.atime = fusefs::Time{time->seconds, time->nanos};
  if (const auto& time = attributes.mtime) request.mtime = fusefs::Time{time->seconds, time->nanos};
  return VersionedResult(core_->updates().SetAttr(path, std::move(request), FollowOf(last),
                                                  UpdateOptionsOf(condition)));
}

}  // namespace metaring
