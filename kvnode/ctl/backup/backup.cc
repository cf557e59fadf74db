// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/backup/backup.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <filesystem>
#include <memory>
#include <nlohmann/json.hpp>
#include <utility>

#include "fusefs/ops/ops.h"
#include "kvnode/ctl/backup/backup_file.h"
#include "kvnode/ctl/backup/backup_source.h"
#include "kvnode/ctl/backup/increment.h"
#include "kvnode/ctl/backup/progress_line.h"
#include "kvnode/ctl/backup/snapshot.h"
#include "kvnode/ctl/copy/copied_usage.h"
#include "kvnode/ctl/copy/eventual_sink.h"
#include "kvnode/ctl/copy/part_reader.h"
#include "kvnode/ctl/copy/record_sink.h"
#include "kvnode/ctl/copy/unfinished_keyspace.h"
#include "kvnode/ctl/copy/version_sink.h"
#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/files/fs_show.h"
#include "kvnode/ctl/note.h"
#include "kvnode/ctl/store_access.h"

namespace metaring::ctl {
namespace {

struct BackupArguments {
  StoreOptions store;
  std::string keyspace;
  std::string volume;
  std::string file;
  std::vector<std::string> increments;  // to restore after `file`
  const CLI::Option* since = nullptr;
  bool resumes = false;
  uint32_t resumable_seconds = 600;

  const std::string& name() const { return volume.empty() ? keyspace : volume; }
  std::chrono::seconds idle() const { return std::chrono::seconds(resumable_seconds); }
};

Status PrintSummary(const BackupArguments& args, const char* what, uint64_t records,
                    uint64_t bytes) {
  if (args.file == "-" && std::string_view(what) == "saved") return {};  // stdout is taken
  if (args.store.json()) return PrintJson({{"records", records}, {"bytes", bytes}});
  Print(fmt::format("{} records {}, {} bytes\n", records, what, bytes));
  return {};
}

// --- backup --------------------------------------------------------------------------------------

Status CheckIsVolume(Store& store, const std::string& name) {
  ASSIGN_OR_RETURN(const auto kv, store.Open(name));
  RETURN_IF_ERROR(fusefs::LoadVolume(*kv));
  return {};
}

// The snapshots that the options name; 0: none.
struct SnapshotRange {
  uint64_t since = 0;
  uint64_t until = 0;
};

Result<SnapshotRange> RangeOf(Store& store, const BackupArguments& args) {
  if (args.store.snapshot->count() == 0) return SnapshotRange();
  ASSIGN_OR_RETURN(const auto snapshots, SnapshotsIn(store, args.name()));
  ASSIGN_OR_RETURN(const auto listing, snapshots.List(/*with_usage=*/false));
  ASSIGN_OR_RETURN(const auto until, listing.Find(args.store.snapshot->results().back()));
  if (args.since->count() == 0) return SnapshotRange{0, until.id.value()};
  ASSIGN_OR_RETURN(const auto since, listing.Find(args.since->results().back()));
  const auto place_of = [&](const client::SnapshotInfo& snapshot) {
    return std::ranges::find(listing.snapshots, snapshot.id, &client::SnapshotInfo::id);
  };
  if (place_of(since) < place_of(until)) return SnapshotRange{since.id.value(), until.id.value()};
  return Fail(ErrorCode::kInvalidArgument, "--since must name an older snapshot than --snapshot");
}

// `range.until` may also be the checkpoint of an interrupted backup.
Result<std::unique_ptr<Instant>> OpenRange(Store& store, const std::string& name,
                                           SnapshotRange range) {
  ASSIGN_OR_RETURN(auto until, store.OpenInstant(name, {client::CheckpointId(range.until), {}}));
  if (range.since == 0) return until;
  ASSIGN_OR_RETURN(auto since, store.OpenInstant(name, {client::CheckpointId(range.since), {}}));
  return IncrementBetween(std::move(since), std::move(until));
}

bool IsOfSnapshot(const BackupHead& head) {
  return !head.keyspace.options.IsEventual() &&
         state::IsSnapshot(client::CheckpointId(head.checkpoint));
}

Result<BackupHead> HeadOf(const BackupArguments& args, Instant& instant, uint64_t since) {
  BackupHead head;
  head.since = since;
  ASSIGN_OR_RETURN(head.has_versions, instant.NeedsExport());
  head.keyspace = instant.info();
  head.is_volume = !args.volume.empty();
  head.created_seconds = SystemClock().WallNanos() / 1'000'000'000;
  head.checkpoint = instant.id().value_or(client::CheckpointId()).value();
  head.parts = static_cast<uint32_t>(instant.parts());
  return head;
}

// Writes what is not there yet. The records of all, or a signal's exit status.
struct Saved {
  int exit_status = kExitOk;
  uint64_t records = 0;
};
Result<Saved> SaveParts(const BackupArguments& args, const BackupHead& head, Instant& instant,
                        const std::vector<PartStart>& starts, uint64_t records_before,
                        BackupWriter& writer) {
  std::atomic<uint64_t> records{records_before};
  std::atomic<uint64_t> bytes{writer.bytes()};
  Mutex mutex;
  const ProgressLine line;
  const auto take = [&](const PartPage& page) -> Status {
    const Bytes payload =
        head.has_versions ? EncodeVersions(page.part, page.ends_part, page.versions)
                          : EncodeRecords(page.part, page.ends_part, page.items, page.splits_key);
    const MutexLock lock(mutex);
    RETURN_IF_ERROR(writer.Append(BackupKind::kRecords, payload));
    records += page.items.size() + page.versions.size();
    bytes = writer.bytes();
    return {};
  };
  ASSIGN_OR_RETURN(const int exit_status,
                   ReadParts(
                       instant, starts, args.idle(), take, [&] { line.Show(records, bytes); },
                       head.has_versions));
  if (exit_status == kExitOk) RETURN_IF_ERROR(writer.End(records));
  return Saved{exit_status, records};
}

// Whether the checkpoint was ended while its keyspace still exists.
bool HasEnded(Store& store, const Instant& instant, const Result<Saved>& saved) {
  if (saved || saved.error().code != ErrorCode::kNotFound || !instant.id()) return false;
  const auto now = store.Find(instant.info().name);
  return now && now->id == instant.info().id;
}

Result<int> Finish(Store& store, const BackupArguments& args, Instant& instant,
                   const BackupWriter& writer, const Result<Saved>& saved) {
  if (HasEnded(store, instant, saved)) {
    return Fail(
        ErrorCode::kNoSpace,
        fmt::format("the backup was cancelled because a node's store is full, or by `kvctl "
                    "checkpoint drop`. Nodes keep overwritten and deleted records until a backup "
                    "ends. Pause such writes, or free space on the nodes that `kvctl status` shows "
                    "as full or nearly full{}, and start again",
                    args.file == "-" ? "" : ", remove " + args.file));
  }
  const bool is_done = saved && saved->exit_status == kExitOk;
  const bool is_deleted = !saved && saved.error().code == ErrorCode::kTrimmed;
  const bool resumable = args.file != "-" && instant.id() && !is_deleted;
  if (is_done || !resumable) {
    (void)instant.End();  // else it ends by itself
  } else if (instant.info().options.IsEventual() || args.store.snapshot->count() > 0) {
    PrintNote(fmt::format("to complete {}, repeat the command with --resume", args.file));
  } else {
    PrintNote(fmt::format("to complete {}, repeat the command with --resume within {} s", args.file,
                          args.resumable_seconds));
  }
  if (!saved) return Fail(saved.error());
  if (is_done) RETURN_IF_ERROR(PrintSummary(args, "saved", saved->records, writer.bytes()));
  return saved->exit_status;
}

Result<int> BeginBackup(Store& store, const BackupArguments& args) {
  if (args.file != "-" && ::access(args.file.c_str(), F_OK) == 0) {
    return Fail(ErrorCode::kExists,
                args.file + " already exists; use --resume to complete an interrupted backup");
  }
  ASSIGN_OR_RETURN(const client::KeyspaceInfo info, store.Find(args.name()));
  RETURN_IF_ERROR(CheckConsistency(args.store, info));
  RETURN_IF_ERROR(CheckIsFinished(info));
  ASSIGN_OR_RETURN(const SnapshotRange range, RangeOf(store, args));
  ASSIGN_OR_RETURN(const auto instant,
                   range.until != 0 ? OpenRange(store, args.name(), range)
                                    : store.OpenInstant(args.name(), {std::nullopt, args.idle()}));
  const Result<BackupHead> head = HeadOf(args, *instant, range.since);
  auto writer =
      head ? BackupWriter::Create(args.file, *head) : Result<BackupWriter>(Fail(head.error()));
  if (!writer) {
    (void)instant->End();
    return Fail(std::move(writer).error());
  }
  if (info.options.IsEventual()) {
    PrintNote(
        fmt::format("keyspace \"{}\" is eventual: the backup merges the replicas of each key "
                    "and is not one instant",
                    info.name));
  }
  if (range.until != 0 && info.options.history.IsOn()) {
    PrintNote(
        "a snapshot holds no history: the backup has its values, and only those older "
        "versions that the keyspace still retains");
  }
  return Finish(store, args, *instant, *writer,
                SaveParts(args, *head, *instant, FromTheBeginning(*instant), 0, *writer));
}

Result<int> ResumeBackup(Store& store, const BackupArguments& args) {
  if (args.file == "-")
    return Fail(ErrorCode::kInvalidArgument, "--resume needs a file, not standard output");
  ASSIGN_OR_RETURN(const BackupProgress progress, ReadProgress(args.file));
  const BackupHead& head = progress.head;
  if (head.keyspace.name != args.name()) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("{} is a backup of \"{}\"", args.file, Escaped(head.keyspace.name)));
  }
  ASSIGN_OR_RETURN(const SnapshotRange range, RangeOf(store, args));
  if (range.since != head.since || range.until != (IsOfSnapshot(head) ? head.checkpoint : 0)) {
    return Fail(ErrorCode::kInvalidArgument,
                args.file + " was started with another --snapshot or --since");
  }
  if (progress.ended) {
    RETURN_IF_ERROR(SyncBackupFile(args.file));
    PrintNote(args.file + " is already complete");
    return kExitOk;
  }
  auto instant = OpenRange(store, args.name(), {head.since, head.checkpoint});
  if (!instant) {
    const ErrorCode code = instant.error().code;
    if (code != ErrorCode::kNotFound && code != ErrorCode::kUnsupported) {
      return Fail(std::move(instant).error());
    }
    return Fail(code, fmt::format("{0} cannot be completed because its checkpoint no longer "
                                  "exists; remove the file and start again",
                                  args.file));
  }
  if ((*instant)->parts() != progress.parts.size()) {
    return Fail(ErrorCode::kFormatMismatch, args.file + " is a backup of another cluster");
  }
  const client::KeyspaceInfo& now = (*instant)->info();
  RETURN_IF_ERROR(CheckConsistency(args.store, now));
  if (now.id != head.keyspace.id || now.options.mode != head.keyspace.options.mode) {
    return Fail(
        ErrorCode::kStale,
        args.file + " is a backup of another keyspace of this name; remove it and start again");
  }
  std::vector<PartStart> starts;
  for (const BackupProgress::Part& part : progress.parts) {
    PartStart& start = starts.emplace_back();
    if (part.ended) continue;
    start.cursor = part.last_key.value_or(Bytes());
    // The last key may have more versions, so it is read again.
    if (part.last_key && !head.has_versions) start.cursor->push_back('\0');
  }
  ASSIGN_OR_RETURN(BackupWriter writer, BackupWriter::Resume(args.file, progress));
  return Finish(store, args, **instant, writer,
                SaveParts(args, head, **instant, starts, progress.records, writer));
}

Result<int> Backup(Store& store, const BackupArguments& args) {
  if (!args.volume.empty()) RETURN_IF_ERROR(CheckIsVolume(store, args.volume));
  return args.resumes ? ResumeBackup(store, args) : BeginBackup(store, args);
}

// --- reading one ---------------------------------------------------------------------------------

// `take` is called by several threads. The exit status as ReadParts has it.
using TakeItems = std::function<Status(BackupContent content)>;
Result<int> ReadBackup(BackupSource& source, const TakeItems& take) {
  const auto body = [&](Lane& lane) -> Status {
    while (!lane.Stopping()) {
      ASSIGN_OR_RETURN(auto items, source.Next());
      if (!items) return {};
      RETURN_IF_ERROR(take(std::move(*items)));
    }
    return {};
  };
  const ProgressLine line;
  SignalWatch signals;
  const auto show = [&](uint64_t /*done*/) { line.Show(source.records(), source.bytes()); };
  return OutcomeOf(RunLanes(kCopyLanes, body, signals, show), signals);
}

Result<int> Verify(const BackupArguments& args) {
  ASSIGN_OR_RETURN(BackupReader reader, BackupReader::Open(args.file));
  BackupSource source(std::move(reader));
  ASSIGN_OR_RETURN(const int exit_status,
                   ReadBackup(source, [](const auto& /*items*/) -> Status { return {}; }));
  if (exit_status != kExitOk) return exit_status;
  const BackupHead& head = source.head();
  const std::string created = TimeText({head.created_seconds, 0});
  const auto id_of = [](uint64_t id) {
    return id == 0 ? nlohmann::json() : nlohmann::json(fmt::format("{:016x}", id));
  };
  if (args.store.json()) {
    RETURN_IF_ERROR(PrintJson({{"name", head.keyspace.name},
                               {"volume", head.is_volume},
                               {"one_instant", !head.keyspace.options.IsEventual()},
                               {"created", created},
                               {"snapshot", id_of(IsOfSnapshot(head) ? head.checkpoint : 0)},
                               {"since", id_of(head.since)},
                               {"records", source.records()},
                               {"bytes", source.bytes()}}));
  } else {
    Print(fmt::format("{} \"{}\" of {}: {} records, {} bytes, intact\n",
                      head.is_volume ? "volume" : "keyspace", Shown(head.keyspace.name), created,
                      source.records(), source.bytes()));
    if (head.keyspace.options.IsEventual()) Print("eventual keyspace: not one instant\n");
    if (IsOfSnapshot(head)) {
      Print(fmt::format("of snapshot {:016x}\n", head.checkpoint));
      Print("the time above is the backup's; its content is as old as the snapshot\n");
    }
    if (head.since != 0) Print(fmt::format("increment since snapshot {:016x}\n", head.since));
  }
  return kExitOk;
}

// --- restore -------------------------------------------------------------------------------------

// Opens and reads the files one after the other.
Result<int> ReadFiles(std::span<const BackupLink> links, const TakeItems& take) {
  for (const BackupLink& link : links) {
    ASSIGN_OR_RETURN(BackupReader reader, BackupReader::Open(link.file));
    if (MarkOf(reader.head()) != MarkOf(link.head))
      return Fail(ErrorCode::kStale, link.file + " was replaced during the restore");
    BackupSource source(std::move(reader));
    Result<int> read = ReadBackup(source, take);
    if (!read) read.error().message.insert(0, link.file + ": ");
    if (!read || *read != kExitOk) return read;
  }
  return kExitOk;
}

Result<std::vector<BackupLink>> ChainOf(const BackupArguments& args, const BackupHead& first) {
  std::vector<BackupLink> chain{{args.file, first}};
  for (const std::string& file : args.increments) {
    std::error_code ignored;
    if (file == "-" || std::filesystem::is_other(file, ignored)) {
      return Fail(
          ErrorCode::kInvalidArgument,
          "an increment must be a regular file, because it is verified before it is restored");
    }
    ASSIGN_OR_RETURN(const BackupReader reader, BackupReader::Open(file));
    chain.push_back({file, reader.head()});
  }
  RETURN_IF_ERROR(CheckChain(chain));
  return chain;
}

// Writes a chain of backups into an unfinished keyspace. One caller; its parts outlive it.
struct Filling {
  BackupSource& source;
  const std::vector<BackupLink>& chain;
  Store& store;
  const UnfinishedKeyspace& unfinished;
  const BackupArguments& args;
  CopiedUsage& usage;

  Result<int> Run() const {
    ASSIGN_OR_RETURN(const client::OpenedKeyspace target, store.OpenEncoded(args.name()));
    ASSIGN_OR_RETURN(const uint32_t ring_size, store.RingSize());
    const Sink kind = args.resumes ? Sink::kResumed : Sink::kEmpty;
    if (source.head().has_versions) return FillVersions(target, ring_size);
    if (target.info.options.IsEventual()) {
      ASSIGN_OR_RETURN(const bool imports, ImportsRecords(*store.cluster(), target.info));
      return imports ? FillVersions(target, ring_size) : FillEventual(target.info, kind);
    }
    RecordSink sink(target, ring_size, kind);
    const auto take = [&](BackupContent content) { return sink.Add(std::move(content.items)); };
    ASSIGN_OR_RETURN(const int exit_status, ReadBackup(source, Checked(take)));
    if (exit_status != kExitOk) return exit_status;
    return ApplyIncrements(sink, {});
  }

  // The input may have hung for any time before a block.
  TakeItems Checked(TakeItems take) const {
    return [this, take = std::move(take)](BackupContent content) -> Status {
      if (!content.items.empty() || !content.versions.empty()) RETURN_IF_ERROR(unfinished.Check());
      for (const client::ScanItem& item : content.items) usage.Note(item.key);
      for (const client::KeyVersion& version : content.versions) usage.Note(version.key);
      return take(std::move(content));
    };
  }

  Result<int> Finish(Copied copied) const {
    RETURN_IF_ERROR(unfinished.Finish());
    usage.Settle(store, args.name());
    RETURN_IF_ERROR(PrintSummary(args, "restored", copied.records, copied.bytes));
    return kExitOk;
  }

  Result<int> FillEventual(const client::KeyspaceInfo& target, Sink kind) const {
    EventualSink sink(*store.cluster(), target, kind);
    const auto take = [&](BackupContent content) { return sink.Add(std::move(content.items)); };
    ASSIGN_OR_RETURN(const int exit_status, ReadBackup(source, Checked(take)));
    if (exit_status != kExitOk) return exit_status;
    return Finish(sink.copied());
  }

  Result<int> FillVersions(const client::OpenedKeyspace& target, uint32_t ring_size) const {
    VersionSink sink(target, ring_size);
    const auto take = [&](BackupContent content) {
      return sink.Add(source.head().has_versions ? std::move(content.versions)
                                                 : AsOldestVersions(std::move(content.items)));
    };
    ASSIGN_OR_RETURN(const int exit_status, ReadBackup(source, Checked(take)));
    if (exit_status != kExitOk) return exit_status;
    RecordSink changes(target, ring_size, Sink::kEmpty);
    RETURN_IF_ERROR(chain.size() > 1 ? sink.EndBefore(changes) : sink.End());
    return ApplyIncrements(changes, sink.copied());
  }

  // A resumed restore applies all increments again, in order, so it does not matter which records
  // of the full backup it has written a second time.
  Result<int> ApplyIncrements(RecordSink& sink, Copied before) const {
    const auto take = [&](BackupContent each) { return sink.Change(std::move(each.versions)); };
    ASSIGN_OR_RETURN(const int exit_status, ReadFiles(std::span(chain).subspan(1), Checked(take)));
    if (exit_status != kExitOk) return exit_status;
    RETURN_IF_ERROR(unfinished.Check());
    RETURN_IF_ERROR(sink.End());
    return Finish({before.records + sink.copied().records, before.bytes + sink.copied().bytes});
  }
};

// A cluster refuses an eventual keyspace with more replicas than nodes, unless it has the default
// number. A backup must still be restorable on a smaller cluster.
Result<client::KeyspaceInfo> CreateTarget(Store& store, const std::string& name,
                                          client::KeyspaceOptions options) {
  Result<client::KeyspaceInfo> made = store.Create(name, options);
  const uint32_t wanted = std::exchange(options.replicas, client::KeyspaceOptions().replicas);
  if (made || made.error().code != ErrorCode::kInvalidArgument || !options.IsEventual() ||
      wanted <= options.replicas) {
    return made;
  }
  ASSIGN_OR_RETURN(client::KeyspaceInfo smaller, store.Create(name, options));
  PrintNote(
      fmt::format("the cluster has too few nodes for {} replicas, so \"{}\" has {}; change that "
                  "with `kvctl keyspace alter`",
                  wanted, name, options.replicas));
  return smaller;
}

// Creates the target, or finds the one that an interrupted restore of this chain has left.
Result<client::KeyspaceInfo> PrepareTarget(Store& store, const BackupArguments& args,
                                           const std::vector<BackupLink>& chain) {
  const uint64_t mark = MarkOfChain(chain);
  client::KeyspaceOptions options = chain.front().head.keyspace.options;
  options.replicas = chain.back().head.keyspace.options.replicas;
  options.filled_from = mark;
  if (!args.resumes) {
    auto made = CreateTarget(store, args.name(), options);
    if (made) return made;
    const auto there = store.Find(args.name());
    const bool was_begun =
        made.error().code == ErrorCode::kExists && there && there->options.filled_from == mark;
    if (!was_begun) return Fail(made.error());
    return Fail(ErrorCode::kExists,
                fmt::format("a restore of this backup into \"{0}\" was interrupted: complete it "
                            "with --resume, or remove it with `kvctl keyspace drop {0}`",
                            args.name()));
  }
  ASSIGN_OR_RETURN(client::KeyspaceInfo there, store.Find(args.name()));
  if (there.options.filled_from == mark) return there;
  return Fail(ErrorCode::kExists,
              fmt::format("\"{}\" is {}", args.name(),
                          there.options.filled_from == 0 ? "complete: there is nothing to resume"
                                                         : "not being restored from this backup"));
}

Result<int> Restore(Store& store, const BackupArguments& args) {
  ASSIGN_OR_RETURN(BackupReader reader, BackupReader::Open(args.file));
  if (!args.volume.empty() && !reader.head().is_volume) {
    return Fail(ErrorCode::kInvalidArgument,
                args.file + " is not a backup of a volume; restore it with --keyspace");
  }
  RETURN_IF_ERROR(CheckConsistency(args.store, reader.head().keyspace));
  ASSIGN_OR_RETURN(const std::vector<BackupLink> chain, ChainOf(args, reader.head()));
  // Clients can write to the target as soon as it exists, so damage must be found before that.
  // A pipe can be read only once.
  std::error_code ignored;
  const bool is_streamed =
      args.resumes || args.file == "-" || !std::filesystem::is_regular_file(args.file, ignored);
  ASSIGN_OR_RETURN(const int verified, ReadFiles(std::span(chain).subspan(is_streamed ? 1 : 0),
                                                 [](const auto& /*content*/) { return Status(); }));
  if (verified != kExitOk) return verified;
  ASSIGN_OR_RETURN(const client::KeyspaceInfo target, PrepareTarget(store, args, chain));
  const UnfinishedKeyspace unfinished(store, target);
  BackupSource source(std::move(reader));
  CopiedUsage usage;
  Result<int> filled = Filling{source, chain, store, unfinished, args, usage}.Run();
  if (filled && *filled < kExitSignalled) return filled;  // the keyspace is finished
  // A damaged stream leaves nothing behind. After other failures, the restore can be resumed.
  if (!filled && filled.error().code == ErrorCode::kCorrupt && is_streamed && !args.resumes) {
    if (unfinished.Drop()) {
      PrintNote(
          fmt::format("\"{}\" was dropped, with anything that clients wrote to it", args.name()));
    }
  } else if (filled || filled.error().code != ErrorCode::kStale || unfinished.Check()) {
    PrintNote(
        fmt::format("\"{0}\" is incomplete: repeat the command with --resume, or remove it with "
                    "`kvctl keyspace drop {0}`",
                    args.name()));
  }
  return filled;
}

// --- declarations --------------------------------------------------------------------------------

CLI::App& NameWhat(CLI::App& command, BackupArguments& args, const char* keyspace,
                   const char* volume) {
  CLI::App& what = *AddGroup(command, "What");
  AddOption(what, "--keyspace", args.keyspace, keyspace)->type_name("NAME");
  AddOption(what, "--volume", args.volume, volume)->type_name("NAME");
  return what;
}

}  // namespace

std::vector<Command> AddBackupCommands(CLI::App& root) {
  const auto backup = std::make_shared<BackupArguments>();
  CLI::App& save = *AddCommand(root, "backup", "Back up a keyspace or volume while it is in use");
  DeclareStoreOptions(save, backup->store);
  DeclareConsistency(save, backup->store, "all");
  NameWhat(save, *backup, "Keyspace to back up", "Volume to back up");
  AddOption(save, "OUT", backup->file, "Backup file to create, or - for stdout");
  CLI::Option* const snapshot = DeclareSnapshot(save, backup->store);
  backup->since = AddOption(save, "--since", "Save only what has changed since this snapshot")
                      ->type_name("NAME")
                      ->needs(snapshot);
  AddFlag(save, "--resume", backup->resumes, "Complete a backup that was interrupted");
  AddOption(save, "--resumable-for", backup->resumable_seconds,
            "Seconds for which an interrupted backup can be resumed")
      ->check(InRange(10U, 86'400U))
      ->capture_default_str();
  save.footer(
      "Give OUT and either --keyspace or --volume. Nodes keep overwritten and deleted records "
      "until the backup ends, which takes disk space. The backup of an eventual keyspace merges "
      "the replicas of each key and is not one instant.");

  const auto verified = std::make_shared<BackupArguments>();
  CLI::App& verify = *AddCommand(save, "verify", "Check that a backup is complete and undamaged");
  AddOption(verify, "FILE", verified->file, "Backup file, or - for stdin")->required();
  AddOption(verify, "-o,--output", verified->store.output, "Output format")
      ->check(OneOf({"table", "json"}))
      ->capture_default_str();

  const auto restored = std::make_shared<BackupArguments>();
  CLI::App& restore = *AddCommand(root, "restore", "Restore a backup as a new keyspace or volume");
  DeclareStoreOptions(restore, restored->store);
  DeclareConsistency(restore, restored->store, "quorum");
  AddOption(restore, "FILE", restored->file, "Backup file, or - for stdin")->required();
  AddOption(restore, "INCREMENT", restored->increments, "Increments that follow it, oldest first");
  NameWhat(restore, *restored, "Name of the keyspace to create", "Name of the volume to create")
      .require_option(1);
  AddFlag(restore, "--resume", restored->resumes, "Complete a restore that was interrupted");

  // `verify` is below `backup`, which is named then, too.
  return {{&verify, [verified] { return ExitStatusOf(Verify(*verified)); }},
          {&save,
           [backup] {
             if (backup->file.empty() || backup->keyspace.empty() == backup->volume.empty()) {
               PrintError({ErrorCode::kInvalidArgument,
                           "backup needs OUT and either --keyspace or --volume"});
               return kExitUsage;
             }
             return RunOnStore(backup->store, store::IfMissing::kFail,
                               [&](Store& store) { return Backup(store, *backup); });
           }},
          {&restore, [restored] {
             return RunOnStore(restored->store, store::IfMissing::kCreate,
                               [&](Store& store) { return Restore(store, *restored); });
           }}};
}

}  // namespace metaring::ctl
