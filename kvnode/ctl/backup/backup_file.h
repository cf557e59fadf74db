// SPDX-License-Identifier: Apache-2.0
//
// A backup: the records of a keyspace as they were at one instant, in blocks of which each is
// verified by itself, so that it can be written and read as a stream, and completed after a crash.
//
//   backup   = "METARING BACKUP 1\n" head records* end
//   block    = kind(u8) bytes(u32 LE) checksum(u64 LE) payload, of so many bytes
//   checksum = xxh3(payload, seed = kind | number << 8); the head has number 0
//   head     = block of kind 'H': flags(u8: 1 a volume) created(varint, seconds since 1970)
//              checkpoint(u64 LE, 0: none) parts(varint) name keyspace, both length-prefixed; the
//              keyspace as client/keyspaces.h has it
//   records  = block of kind 'R': part(varint) flags(u8: 1 the part ends here) count(varint)
//              last_key(length-prefixed) zstd(record*)
//   record   = key(length-prefixed) codec(u8) value(length-prefixed), of a part in the order of
//   keys end      = block of kind 'E': count(varint) of all records
//
// Parts come in any order, mixed; each has one block that ends it. Lengths are varints. Example:
// the end of a backup whose fourth block (number 3) it is, with 2 records:
//   45 | 01 00 00 00 | <8 bytes of checksum> | 02
//
// Format 2 holds an eventual keyspace, and is not one instant. Strong keyspaces still use format 1.
// It begins with "METARING BACKUP 2\n" and differs in two places:
//
//   head     has flag 2. Its keyspace is a strong one with one replica, and is followed by the real
//            replicas(u8) conflict(u8) consistency(u8), numbered as in kv.thrift
//   record   may be followed by its siblings, newest first, which `count` leaves out:
//            key(empty) codec(u8, plus 128) value(length-prefixed)
//
// Siblings that exceed 16 MiB together are saved as several records of the same key, each in a
// block of its own. All but the last of those blocks have an empty `last_key`, so that a resumed
// backup reads the key again.
//
// Format 3 is written only for a keyspace that keeps history or has had a key with a TTL. It begins
// with "METARING BACKUP 3\n". Its head has flag 4, and flag 2 as above for an lww keyspace.
//
//   record   = key kind(u8) version(varint) time_ms(varint) expires_at_ms(varint) codec(u8) value
//
// A record is one version, with a kind as in history.thrift. Those of a key are adjacent and newest
// first. After a resumed backup, some may appear twice.
//
// Format 4 is an increment: what differs between two snapshots. It begins with
// "METARING BACKUP 4\n". Its head has flags 4 and 8, and ends in since(u64 LE), the checkpoint of
// the backup that it follows. Its records are those of format 3: one put or delete for each key.
#ifndef METARING_KVNODE_CTL_BACKUP_BACKUP_FILE_H_
#define METARING_KVNODE_CTL_BACKUP_BACKUP_FILE_H_

#include <cstdint>
#include <cstdio>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "kvnode/client/encoded_kv.h"
#include "kvnode/client/keyspace_info.h"

namespace metaring::ctl {

// A page of a scan with its largest value; no reader takes more.
inline constexpr size_t kBackupBlockBytesMax = 32 << 20;

struct BackupHead {
  client::KeyspaceInfo keyspace;
  bool is_volume = false;
  int64_t created_seconds = 0;
  uint64_t checkpoint = 0;
  uint32_t parts = 1;
  bool has_versions = false;  // formats 3 and 4
  uint64_t since = 0;         // format 4
};

struct BackupRecords {
  uint32_t part = 0;
  bool ends_part = false;
  uint64_t count = 0;
  std::optional<Bytes> last_key;  // nothing: it completes no key
  ByteView packed;                // of the block
};

enum class BackupKind : char { kHead = 'H', kRecords = 'R', kEnd = 'E' };

struct BackupBlock {
  BackupKind kind = BackupKind::kEnd;
  Bytes payload;
};

// Tells backups apart, also two of one keyspace; not 0.
uint64_t MarkOf(const BackupHead& head);
Bytes EncodeHead(const BackupHead& head);
Result<BackupHead> DecodeHead(ByteView payload);  // kCorrupt, kFormatMismatch
Bytes EncodeRecords(uint32_t part, bool ends_part, const std::vector<client::ScanItem>& items,
                    bool splits_key = false);
Result<BackupRecords> DecodeRecords(ByteView payload);  // kCorrupt
Result<std::vector<client::ScanItem>> Unpack(const BackupRecords& records);
// The same two for format 3.
Bytes EncodeVersions(uint32_t part, bool ends_part,
                     const std::vector<client::KeyVersion>& versions);
Result<std::vector<client::KeyVersion>> UnpackVersions(const BackupRecords& records);

// One caller.
class BackupReader {
 public:
  // "-" is stdin. kFormatMismatch: it is no backup.
  static Result<BackupReader> Open(const std::string& path);

  const BackupHead& head() const { return head_; }
  // The next one behind the head. Nothing: the backup ends before its end. kCorrupt names the
  // place.
  Result<std::optional<BackupBlock>> Next();
  // After the last block. kCorrupt if another backup follows. Other bytes are ignored, because
  // tapes and devices add padding.
  Status CheckNoneFollows();
  // Of the blocks that were read.
  uint64_t bytes() const { return bytes_; }
  uint64_t blocks() const { return blocks_; }

 private:
  struct Close {
    void operator()(std::FILE* file) const { (void)std::fclose(file); }
  };
  explicit BackupReader(std::FILE* file) : file_(file) {}
  Error Damaged(const std::string& what) const;

  std::unique_ptr<std::FILE, Close> file_;
  BackupHead head_;
  uint64_t bytes_ = 0;
  uint64_t blocks_ = 0;
};

// What one of a crash has already.
struct BackupProgress {
  struct Part {
    bool ended = false;
    std::optional<Bytes> last_key;
  };
  BackupHead head;
  std::vector<Part> parts;
  uint64_t records = 0;
  uint64_t bytes = 0;  // up to the last whole block
  uint64_t blocks = 0;
  bool ended = false;
};
// Of what comes after the last whole block nothing is taken.
Result<BackupProgress> ReadProgress(const std::string& path);
// Makes the file and its name durable.
Status SyncBackupFile(const std::string& path);

// One caller.
class BackupWriter {
 public:
  // "-" is stdout. kExists: a file is there.
  static Result<BackupWriter> Create(const std::string& path, const BackupHead& head);
  // Goes on behind what was read.
  static Result<BackupWriter> Resume(const std::string& path, const BackupProgress& progress);
  BackupWriter(BackupWriter&& other) noexcept;
  BackupWriter(const BackupWriter&) = delete;
  BackupWriter& operator=(const BackupWriter&) = delete;
  BackupWriter& operator=(BackupWriter&&) = delete;
  ~BackupWriter();

  // kNoSpace, kIo: the last block may be there in part.
  Status Append(BackupKind kind, ByteView payload);
  // With the last block; on disk when it returns.
  Status End(uint64_t records);
  uint64_t bytes() const { return bytes_; }

 private:
  BackupWriter(int fd, std::string path) : fd_(fd), path_(std::move(path)) {}
  Status Write(ByteView raw);

  int fd_;
  std::string path_;
  uint64_t bytes_ = 0;
  uint64_t blocks_ = 0;
};

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_BACKUP_BACKUP_FILE_H_
