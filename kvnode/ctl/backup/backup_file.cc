// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/backup/backup_file.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>
#include <unistd.h>
#include <zstd.h>

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <tuple>
#include <utility>

#include "kvnode/base/descriptor.h"
#include "kvnode/base/input_file.h"
#include "kvnode/client/keyspaces.h"
#include "kvnode/ctl/note.h"
#include "kvnode/state/versions.h"

namespace metaring::ctl {
namespace {

constexpr ByteView kMagic = "METARING BACKUP 1\n";
constexpr ByteView kMagicOfEventual = "METARING BACKUP 2\n";
constexpr ByteView kMagicOfVersions = "METARING BACKUP 3\n";
constexpr ByteView kMagicOfIncrement = "METARING BACKUP 4\n";
constexpr size_t kFrameBytes = 13;  // of a block, before its payload
constexpr int kPackLevel = 1;
constexpr uint8_t kVolumeFlag = 1;
constexpr uint8_t kEventualFlag = 2;
constexpr uint8_t kVersionsFlag = 4;
constexpr uint8_t kIncrementFlag = 8;
constexpr uint8_t kSiblingFlag = 128;
constexpr uint8_t kEndsPartFlag = 1;
constexpr size_t kUnpackedBytesMax = 64 << 20;

uint64_t ChecksumOf(BackupKind kind, uint64_t number, ByteView payload) {
  return Xxh3(payload, static_cast<uint8_t>(kind) | number << 8);
}

Error SystemError(const std::string& path) {
  const int error = errno;
  ErrorCode code = ErrorCode::kIo;
  if (error == ENOENT) code = ErrorCode::kNotFound;
  if (error == EEXIST) code = ErrorCode::kExists;
  if (error == ENOSPC || error == EDQUOT || error == EFBIG) code = ErrorCode::kNoSpace;
  return {code, fmt::format("{}: {}", path, std::strerror(error))};
}

Error BadBackup(const char* what) {
  return {ErrorCode::kCorrupt, std::string("the backup is damaged: ") + what};
}

ByteView MagicOf(const BackupHead& head) {
  if (head.since != 0) return kMagicOfIncrement;
  if (head.has_versions) return kMagicOfVersions;
  return head.keyspace.options.IsEventual() ? kMagicOfEventual : kMagic;
}

// The record of an embedded store's catalog, which has only strong keyspaces.
Bytes EncodeStrongPart(client::KeyspaceInfo keyspace) {
  if (!keyspace.options.history.IsOn()) keyspace.options.history = {};
  if (keyspace.options.IsEventual()) {
    keyspace.options.mode = client::Mode::kStrong;
    keyspace.options.replicas = 1;
  }
  return client::EncodeKeyspace(keyspace);
}

Status DecodeEventualPart(ByteView raw, client::KeyspaceOptions& options) {
  Reader reader(raw);
  options.mode = client::Mode::kEventual;
  options.replicas = reader.U8();
  options.conflict = static_cast<placement::Conflict>(reader.U8());
  options.consistency = static_cast<client::Consistency>(reader.U8());
  if (client::ValidateClusterKeyspace(options)) return {};
  return Fail(BadBackup("its header is invalid"));
}

Bytes PackBlock(uint32_t part, uint8_t flags, size_t count, ByteView last_key, ByteView plain) {
  Bytes raw;
  AppendVarint(raw, part);
  AppendU8(raw, flags);
  AppendVarint(raw, count);
  AppendLengthPrefixed(raw, last_key);
  const size_t head_bytes = raw.size();
  raw.resize(head_bytes + ZSTD_compressBound(plain.size()));
  const size_t packed = ZSTD_compress(raw.data() + head_bytes, raw.size() - head_bytes,
                                      plain.data(), plain.size(), kPackLevel);
  raw.resize(head_bytes + packed);  // with that much room it cannot fail
  return raw;
}

Result<Bytes> PlainOfBlock(const BackupRecords& records) {
  const auto size = ZSTD_getFrameContentSize(records.packed.data(), records.packed.size());
  if (size > kUnpackedBytesMax) return Fail(BadBackup("a block exceeds the size limit"));
  Bytes plain(size, '\0');
  const size_t done =
      ZSTD_decompress(plain.data(), plain.size(), records.packed.data(), records.packed.size());
  if (ZSTD_isError(done) != 0 || done != size)
    return Fail(BadBackup("a block cannot be decompressed"));
  return plain;
}

// Pipes and read-only media have nothing to sync.
bool SyncsDescriptor(int fd) {
  return ::fsync(fd) == 0 || errno == EINVAL || errno == EROFS;
}

Error SyncError() {
  Error error = SystemError("writing the backup");
  error.message += "; it may not be on disk, so make a new one";
  return error;
}

Status SyncName(int fd, const std::string& path) {
  const std::filesystem::path parent = std::filesystem::path(path).replace_filename(".");
  const Descriptor directory(::open(parent.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  // A directory can be writable without being readable.
  if (directory ? SyncsDescriptor(directory.get()) : ::syncfs(fd) == 0) return {};
  return Fail(SystemError("writing the backup's directory"));
}

}  // namespace

// --- payloads ------------------------------------------------------------------------------------

Bytes EncodeHead(const BackupHead& head) {
  Bytes raw;
  const client::KeyspaceOptions& options = head.keyspace.options;
  AppendU8(raw, (head.is_volume ? kVolumeFlag : 0) | (options.IsEventual() ? kEventualFlag : 0) |
                    (head.has_versions ? kVersionsFlag : 0) |
                    (head.since != 0 ? kIncrementFlag : 0));
  AppendVarint(raw, static_cast<uint64_t>(head.created_seconds));
  AppendLittleU64(raw, head.checkpoint);
  AppendVarint(raw, head.parts);
  AppendLengthPrefixed(raw, head.keyspace.name);
  AppendLengthPrefixed(raw, EncodeStrongPart(head.keyspace));
  if (options.IsEventual()) {
    AppendU8(raw, static_cast<uint8_t>(options.replicas));
    AppendU8(raw, static_cast<uint8_t>(options.conflict));
    AppendU8(raw, static_cast<uint8_t>(options.consistency));
  }
  if (head.since != 0) AppendLittleU64(raw, head.since);
  return raw;
}

uint64_t MarkOf(const BackupHead& head) {
  return Xxh3(EncodeHead(head), static_cast<uint8_t>(BackupKind::kHead)) | 1;
}

Result<BackupHead> DecodeHead(ByteView payload) {
  Reader reader(payload);
  BackupHead head;
  const uint8_t flags = reader.U8();
  head.is_volume = (flags & kVolumeFlag) != 0;
  head.has_versions = (flags & kVersionsFlag) != 0;
  head.created_seconds = static_cast<int64_t>(reader.Varint());
  head.checkpoint = reader.LittleU64();
  const uint64_t parts = reader.Varint();
  const std::string name(reader.LengthPrefixed());
  const ByteView keyspace = reader.LengthPrefixed();
  const ByteView eventual = reader.Take((flags & kEventualFlag) != 0 ? 3 : 0);
  if ((flags & kIncrementFlag) != 0) {
    head.since = reader.LittleU64();
    if (head.since == 0 || !head.has_versions) return Fail(BadBackup("its header is invalid"));
  }
  if (!reader.Done() || parts == 0 || parts > UINT16_MAX + 1)
    return Fail(BadBackup("its header is invalid"));
  head.parts = static_cast<uint32_t>(parts);
  ASSIGN_OR_RETURN(head.keyspace, client::DecodeKeyspace(name, keyspace));
  if (!eventual.empty()) RETURN_IF_ERROR(DecodeEventualPart(eventual, head.keyspace.options));
  return head;
}

Bytes EncodeRecords(uint32_t part, bool ends_part, const std::vector<client::ScanItem>& items,
                    bool splits_key) {
  Bytes plain;
  for (const client::ScanItem& item : items) {
    AppendLengthPrefixed(plain, item.key);
    AppendU8(plain, static_cast<uint8_t>(item.record.codec));
    AppendLengthPrefixed(plain, item.record.value);
    if (!item.record.versions) continue;
    for (const client::Record& sibling : item.record.versions->others) {
      AppendLengthPrefixed(plain, {});
      AppendU8(plain, static_cast<uint8_t>(sibling.codec) | kSiblingFlag);
      AppendLengthPrefixed(plain, sibling.value);
    }
  }
  const ByteView last_key = items.empty() || splits_key ? ByteView() : ByteView(items.back().key);
  return PackBlock(part, ends_part ? kEndsPartFlag : 0, items.size(), last_key, plain);
}

Bytes EncodeVersions(uint32_t part, bool ends_part,
                     const std::vector<client::KeyVersion>& versions) {
  Bytes plain;
  for (const client::KeyVersion& each : versions) {
    AppendLengthPrefixed(plain, each.key);
    AppendU8(plain, static_cast<uint8_t>(each.kind));
    AppendVarint(plain, each.version);
    AppendVarint(plain, static_cast<uint64_t>(each.time_ms));
    AppendVarint(plain, static_cast<uint64_t>(each.expires_at_ms));
    AppendU8(plain, static_cast<uint8_t>(each.codec));
    AppendLengthPrefixed(plain, each.value);
  }
  return PackBlock(part, ends_part ? kEndsPartFlag : 0, versions.size(),
                   versions.empty() ? ByteView() : ByteView(versions.back().key), plain);
}

Result<BackupRecords> DecodeRecords(ByteView payload) {
  Reader reader(payload);
  BackupRecords records;
  records.part = static_cast<uint32_t>(reader.Varint());
  records.ends_part = (reader.U8() & kEndsPartFlag) != 0;
  records.count = reader.Varint();
  const ByteView last_key = reader.LengthPrefixed();
  records.packed = reader.rest();
  if (!reader.ok()) return Fail(BadBackup("a block of records is invalid"));
  if (!last_key.empty()) records.last_key = Bytes(last_key);
  return records;
}

Result<std::vector<client::ScanItem>> Unpack(const BackupRecords& records) {
  ASSIGN_OR_RETURN(const Bytes plain, PlainOfBlock(records));
  std::vector<client::ScanItem> items;
  Reader reader(plain);
  std::shared_ptr<state::Versions> siblings;  // of the last item
  while (reader.ok() && !reader.Done()) {
    const ByteView key = reader.LengthPrefixed();
    const uint8_t codec = reader.U8();
    client::Record record;
    record.codec = static_cast<state::Codec>(codec & ~kSiblingFlag);
    record.value = Bytes(reader.LengthPrefixed());
    if ((codec & kSiblingFlag) == 0) {
      items.push_back({Bytes(key), std::move(record)});
      siblings = nullptr;
      continue;
    }
    if (items.empty() || !key.empty()) return Fail(BadBackup("a sibling belongs to no record"));
    if (!siblings) items.back().record.versions = siblings = std::make_shared<state::Versions>();
    siblings->others.push_back(std::move(record));
  }
  if (!reader.ok() || items.size() != records.count) return Fail(BadBackup("records are missing"));
  return items;
}

Result<std::vector<client::KeyVersion>> UnpackVersions(const BackupRecords& records) {
  ASSIGN_OR_RETURN(const Bytes plain, PlainOfBlock(records));
  std::vector<client::KeyVersion> versions;
  Reader reader(plain);
  while (reader.ok() && !reader.Done() && versions.size() < state::kScanLimitMax) {
    client::KeyVersion& each = versions.emplace_back();
    each.key = reader.LengthPrefixed();
    each.kind = static_cast<client::ChangeKind>(reader.U8());
    each.version = reader.Varint();
    each.time_ms = static_cast<int64_t>(reader.Varint());
    each.expires_at_ms = static_cast<int64_t>(reader.Varint());
    each.codec = static_cast<state::Codec>(reader.U8());
    each.value = reader.LengthPrefixed();
    if (each.kind < client::ChangeKind::kPut || each.kind > client::ChangeKind::kExpire ||
        each.codec > state::Codec::kZstd) {
      return Fail(BadBackup("a version is invalid"));
    }
  }
  if (!reader.Done() || versions.size() != records.count)
    return Fail(BadBackup("records are missing"));
  return versions;
}

// --- reading -------------------------------------------------------------------------------------

Error BackupReader::Damaged(const std::string& what) const {
  return {ErrorCode::kCorrupt,
          fmt::format("the backup is damaged: block {} at byte {} {}", blocks_, bytes_, what)};
}

Result<BackupReader> BackupReader::Open(const std::string& path) {
  std::FILE* file = stdin;
  if (path != "-") {
    ASSIGN_OR_RETURN(InputFile opened, OpenInputFile(path));
    file = opened.release();
  }
  (void)std::setvbuf(file, nullptr, _IONBF, 0);  // for the poll in CheckNoneFollows
  BackupReader reader(file);
  Bytes magic(kMagic.size(), '\0');
  if (std::fread(magic.data(), 1, magic.size(), file) != magic.size() ||
      (magic != kMagic && magic != kMagicOfEventual && magic != kMagicOfVersions &&
       magic != kMagicOfIncrement)) {
    return Fail(ErrorCode::kFormatMismatch,
                path + ": not a backup, or a backup format that this kvctl cannot read");
  }
  reader.bytes_ = kMagic.size();
  ASSIGN_OR_RETURN(const auto first, reader.Next());
  if (!first || first->kind != BackupKind::kHead) {
    return Fail(ErrorCode::kCorrupt, path + ": the backup has no header");
  }
  ASSIGN_OR_RETURN(reader.head_, DecodeHead(first->payload));
  if (magic != MagicOf(reader.head_)) return Fail(BadBackup("its header is of another format"));
  return reader;
}

Result<std::optional<BackupBlock>> BackupReader::Next() {
  Bytes frame(kFrameBytes, '\0');
  if (std::fread(frame.data(), 1, frame.size(), file_.get()) != frame.size()) return std::nullopt;
  Reader reader(frame);
  BackupBlock block;
  block.kind = static_cast<BackupKind>(reader.U8());
  const uint32_t size = reader.LittleU32();
  const uint64_t checksum = reader.LittleU64();
  if (size > kBackupBlockBytesMax) return Fail(Damaged("has a wrong length"));
  block.payload.resize(size);
  if (std::fread(block.payload.data(), 1, size, file_.get()) != size) return std::nullopt;
  if (checksum != ChecksumOf(block.kind, blocks_, block.payload)) {
    return Fail(Damaged("has a wrong checksum"));
  }
  bytes_ += kFrameBytes + size;
  ++blocks_;
  return block;
}

Status BackupReader::CheckNoneFollows() {
  // A sender such as nc keeps its pipe open until the reader exits.
  constexpr int kWaitMs = 3000;
  pollfd input{::fileno(file_.get()), POLLIN, 0};
  for (const char expected : kMagic.substr(0, kMagic.rfind(' '))) {
    if (::poll(&input, 1, kWaitMs) == 0) {
      PrintNote("the input stays open after the backup's end; anything that follows is ignored");
      return {};
    }
    if (std::fgetc(file_.get()) != expected) return {};
  }
  return Fail(ErrorCode::kCorrupt,
              fmt::format("a second backup begins at byte {}; split the input there", bytes_));
}

Result<BackupProgress> ReadProgress(const std::string& path) {
  ASSIGN_OR_RETURN(BackupReader reader, BackupReader::Open(path));
  BackupProgress progress;
  progress.head = reader.head();
  progress.parts.resize(progress.head.parts);
  for (;;) {
    progress.bytes = reader.bytes();
    progress.blocks = reader.blocks();
    const auto block = reader.Next();
    // What was being written when the machine stopped may have any content.
    if (!block || !*block) return progress;
    if ((*block)->kind == BackupKind::kEnd) {
      progress.ended = true;
      continue;
    }
    ASSIGN_OR_RETURN(BackupRecords records, DecodeRecords((*block)->payload));
    if (records.part >= progress.parts.size())
      return Fail(BadBackup("a block belongs to an unknown part"));
    BackupProgress::Part& part = progress.parts[records.part];
    part.ended = records.ends_part;
    // A key whose siblings are incomplete is read again. Equal siblings are restored once.
    if (records.last_key) part.last_key = std::move(records.last_key);
    progress.records += records.count;
  }
}

// --- writing -------------------------------------------------------------------------------------

Result<BackupWriter> BackupWriter::Create(const std::string& path, const BackupHead& head) {
  const int fd = path == "-" ? ::dup(STDOUT_FILENO)
                             : ::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
  if (fd < 0) return Fail(SystemError(path));
  BackupWriter writer(fd, path);
  RETURN_IF_ERROR(writer.Write(MagicOf(head)));
  RETURN_IF_ERROR(writer.Append(BackupKind::kHead, EncodeHead(head)));
  return writer;
}

Result<BackupWriter> BackupWriter::Resume(const std::string& path, const BackupProgress& progress) {
  const int fd = ::open(path.c_str(), O_WRONLY | O_CLOEXEC);
  if (fd < 0) return Fail(SystemError(path));
  BackupWriter writer(fd, path);
  const auto end = static_cast<off_t>(progress.bytes);
  if (::ftruncate(fd, end) != 0 || ::lseek(fd, end, SEEK_SET) != end) {
    return Fail(SystemError(path));
  }
  writer.bytes_ = progress.bytes;
  writer.blocks_ = progress.blocks;
  return writer;
}

BackupWriter::BackupWriter(BackupWriter&& other) noexcept
    : fd_(std::exchange(other.fd_, -1)),
      path_(std::move(other.path_)),
      bytes_(other.bytes_),
      blocks_(other.blocks_) {}

BackupWriter::~BackupWriter() {
  if (fd_ >= 0) ::close(fd_);
}

Status BackupWriter::Write(ByteView raw) {
  while (!raw.empty()) {
    const ssize_t written = ::write(fd_, raw.data(), raw.size());
    if (written < 0 && errno == EINTR) continue;
    if (written < 0) return Fail(SystemError("writing the backup"));
    raw.remove_prefix(static_cast<size_t>(written));
    bytes_ += static_cast<uint64_t>(written);
  }
  return {};
}

Status BackupWriter::Append(BackupKind kind, ByteView payload) {
  Bytes frame;
  AppendU8(frame, static_cast<uint8_t>(kind));
  AppendLittleU32(frame, static_cast<uint32_t>(payload.size()));
  AppendLittleU64(frame, ChecksumOf(kind, blocks_, payload));
  ++blocks_;
  RETURN_IF_ERROR(Write(frame));
  return Write(payload);
}

Status BackupWriter::End(uint64_t records) {
  Bytes payload;
  AppendVarint(payload, records);
  RETURN_IF_ERROR(Append(BackupKind::kEnd, payload));
  if (SyncsDescriptor(fd_)) return path_ == "-" ? Status() : SyncName(fd_, path_);
  Error error = SyncError();
  // The page cache would show a resumed backup the lost blocks, and a second sync would succeed.
  if (path_ != "-") std::ignore = ::ftruncate(fd_, 0);
  return Fail(std::move(error));
}

Status SyncBackupFile(const std::string& path) {
  const Descriptor file(::open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
  if (!file) return Fail(SystemError(path));
  if (!SyncsDescriptor(file.get())) return Fail(SyncError());
  return SyncName(file.get(), path);
}

}  // namespace metaring::ctl
