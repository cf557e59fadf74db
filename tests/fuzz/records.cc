// SPDX-License-Identifier: Apache-2.0
//
// records: what is read back from the log and the store, and the records of a filesystem. Whatever
// decodes is encoded and decoded again, to the same.
//
//   input = decoder(u8, modulo) bytes
#include <array>

#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"
#include "kvnode/base/check.h"
#include "kvnode/state/codec.h"
#include "kvnode/state/kept_index.h"
#include "kvnode/state/layout.h"
#include "kvnode/state/machine.h"
#include "kvnode/state/outcomes.h"
#include "kvnode/state/snapshot_list.h"
#include "tests/fuzz/fuzz_target.h"

namespace metaring::fuzz {
namespace {

using state::Codec;

constexpr char kStoreKey[] = "\0\0\0\0\0\1dkey";
const ByteView kKey(kStoreKey, sizeof(kStoreKey) - 1);

void TryStored(ByteView raw) {
  const auto stored = state::DecodeStored(kKey, raw);
  if (!stored) return;
  if (stored->chunked) {
    Ended(state::DecodeHead(kKey, *stored));
    return;
  }
  Ended(state::Decode(stored->codec, stored->payload));
  const Bytes again = state::EncodeStored(kKey, stored->version, stored->codec, stored->payload);
  const auto back = state::DecodeStored(kKey, again);
  CHECK(back && back->version == stored->version && back->payload == stored->payload);
}

// The checksum holds what a fuzzer cannot guess, so here it is right.
void TryPayload(ByteView raw) {
  Reader reader(raw);
  const auto codec = static_cast<Codec>(reader.U8() % 2);
  const Bytes plain = state::EncodeStored(kKey, reader.Varint(), codec, reader.rest());
  TryStored(plain);
}

void TryCommand(ByteView raw) {
  const auto command = state::DecodeCommand(raw);
  if (!command) return;
  const Bytes again = std::visit(
      [&](const auto& body) {
        return state::EncodeCommand(command->scope, command->log_time_nanos, body);
      },
      command->body);
  const auto back = state::DecodeCommand(again);
  CHECK(back && back->body.index() == command->body.index());
  CHECK(back->log_time_nanos == command->log_time_nanos);
}

void TryOutcomes(ByteView raw) {
  const auto outcomes = state::DecodeOutcomes(raw);
  if (!outcomes) return;
  const auto back = state::DecodeOutcomes(state::EncodeOutcomes(*outcomes));
  CHECK(back && back->kept.size() == outcomes->kept.size() && back->floor == outcomes->floor);
}

void TryZstd(ByteView raw) {
  const auto decoded = state::Decode(Codec::kZstd, raw);
  CHECK(!decoded || decoded->size() <= state::kValueBytesMax);
  if (decoded) CHECK(state::ValidateEncoded(Codec::kZstd, raw));
}

void TryInode(ByteView raw) {
  const auto inode = fusefs::DecodeInode(raw);
  if (!inode) return;
  const Bytes again = fusefs::EncodeInode(*inode);
  const auto back = fusefs::DecodeInode(again);
  CHECK(back && fusefs::EncodeInode(*back) == again);
}

void TryEntry(ByteView raw) {
  const auto entry = fusefs::DecodeEntry(raw);
  if (!entry) return;
  const Bytes again = entry->inode ? fusefs::EncodeEntry(*entry->inode)
                                   : fusefs::EncodeReference(entry->ino, entry->type);
  const auto back = fusefs::DecodeEntry(again);
  CHECK(back && back->ino == entry->ino && back->type == entry->type);
}

void TryDirectory(ByteView raw) {
  const auto header = fusefs::DecodeDirectory(raw);
  if (!header) return;
  const Bytes again = fusefs::EncodeDirectory(*header);
  const auto back = fusefs::DecodeDirectory(again);
  CHECK(back && fusefs::EncodeDirectory(*back) == again);
}

void TryVolume(ByteView raw) {
  const auto volume = fusefs::DecodeVolume(raw);
  if (!volume || volume->read_only) return;
  CHECK(fusefs::DecodeVolume(fusefs::EncodeVolume(*volume)));
}

void TryKeys(ByteView raw) {
  using namespace fusefs::keys;  // NOLINT(google-build-using-namespace): all of them are tried
  const Bytes rest(raw);
  if (const auto under = ParseUnder(raw)) ParseBeside(under->rest);
  ParseEntry(fusefs::kRootIno, EntryPrefix(fusefs::kRootIno) + rest);
  ParseDirectoryCounter(fusefs::kRootIno, Header(fusefs::kRootIno) + rest);
  const Bytes xattrs = LargeXattrPrefix(fusefs::kRootIno, fusefs::Ino(9));
  ParseLargeXattr(xattrs, xattrs + rest);
  ParseBlock(raw);
  ParseSession(raw);
  ParseLeftoverNote(raw);
  ParseClaim(fusefs::kRootIno, raw);
  ParseReclaim(raw);
}

void TryLeftover(ByteView raw) {
  const auto leftover = fusefs::DecodeLeftover(raw);
  if (!leftover) return;
  const Bytes again = fusefs::EncodeLeftover(*leftover);
  const auto back = fusefs::DecodeLeftover(again);
  CHECK(back && fusefs::EncodeLeftover(*back) == again);
}

void TrySession(ByteView raw) {
  const auto quota = fusefs::DecodeQuota(raw);
  if (quota) CHECK(fusefs::DecodeQuota(fusefs::EncodeQuota(*quota)) == *quota);
  if (const auto ino = fusefs::keys::ParseQuota(raw)) CHECK(fusefs::keys::QuotaOf(*ino) == raw);
  if (const auto counter = fusefs::keys::ParseUsedInQuota(raw)) {
    CHECK(fusefs::keys::UsedInQuota(*counter).ends_with(raw.substr(raw.rfind('/'))));
  }
  const auto session = fusefs::DecodeSession(raw);
  if (session) CHECK(fusefs::DecodeSession(fusefs::EncodeSession(*session)));
}

void TryLocks(ByteView raw) {
  fusefs::keys::ParseLocks(raw);
  const auto locks = fusefs::DecodeLocks(raw);
  if (locks) CHECK(fusefs::DecodeLocks(fusefs::EncodeLocks(*locks)) == *locks);
}

// As a row of each kind that has a checksum which a fuzzer could not guess.
void TryHistoryRows(ByteView raw) {
  const state::Scope scope{SlotId(0), KeyspaceId(1)};
  const auto store = store::NewMemoryStore();
  const auto txn = store->Begin();
  state::PutSealed(**txn, state::StoreKey(scope, state::KeyKind::kHistory, "k"), Bytes(raw));
  state::PutSealed(**txn, state::StoreKey(scope, state::KeyKind::kRetention, ""), Bytes(raw));
  Ended(state::ReadVersionList(**txn, scope, "k"));
  Ended(state::ReadRetention(**txn, scope));
  state::PutSealed(**txn, state::StoreKey(scope, state::KeyKind::kKeptIndex, "k"), Bytes(raw));
  state::PutSealed(**txn, state::StoreKey(scope, state::KeyKind::kPinned, "12345678"), Bytes(raw));
  Ended(state::ReadKeptMarks(**txn, scope, "k"));
  Ended(state::ReadCheckpoints(**txn, scope));
  const auto list = state::DecodeSnapshotList(raw);
  if (list) CHECK(state::DecodeSnapshotList(state::EncodeSnapshotList(*list)) == *list);
}

constexpr std::array kDecoders = {TryStored,   TryPayload, TryCommand,   TryOutcomes,   TryZstd,
                                  TryInode,    TryEntry,   TryDirectory, TryVolume,     TryKeys,
                                  TryLeftover, TrySession, TryLocks,     TryHistoryRows};

Bytes For(char decoder, ByteView raw) {
  return Bytes(1, decoder) + Bytes(raw);
}

fusefs::Inode SomeInode() {
  fusefs::Inode inode;
  inode.ino = fusefs::Ino(12345);
  inode.mode = S_IFREG | 0644;
  inode.size = 777;
  inode.mtime = {1'700'000'000, 5};
  inode.xattrs["user.colour"] = "blue";
  return inode;
}

std::vector<Bytes> FilesystemSeeds() {
  fusefs::Inode link = SomeInode();
  link.mode = S_IFLNK | 0777;
  link.quotas = {fusefs::kRootIno, fusefs::Ino(7)};
  link.symlink_target = "../there";
  fusefs::DirectoryHeader header;
  header.parent = fusefs::kRootIno;
  header.name = "etc";
  header.mode = S_IFDIR | 0755;
  header.xattrs["user.x"] = "y";
  fusefs::Volume volume;
  volume.id = "0123456789abcdef";
  const fusefs::FileLock held{{fusefs::SessionId(5), 6}, fusefs::LockMode::kExclusive, 1, 9, 77};
  const fusefs::FileLock waiting{.owner = {fusefs::SessionId(8), 6}, .ticket = 1};
  return {
      For(5, fusefs::EncodeInode(SomeInode())),
      For(5, fusefs::EncodeInode(link)),
      For(6, fusefs::EncodeEntry(SomeInode())),
      For(6, fusefs::EncodeReference(fusefs::Ino(7), S_IFDIR)),
      For(7, fusefs::EncodeDirectory(header)),
      For(8, fusefs::EncodeVolume(volume)),
      For(9, fusefs::keys::Block(fusefs::Ino(7), 1, 3)),
      For(9, fusefs::keys::LeftoverNote({fusefs::SessionId(5), 6, fusefs::Ino(7)})),
      For(10, fusefs::EncodeLeftover({fusefs::Ino(7), {}, {fusefs::kRootIno, "there"}, 6})),
      For(10, fusefs::EncodeLeftover({fusefs::Ino(7), SomeInode(), {}, 6})),
      For(11, fusefs::EncodeSession({"host", "/mnt", {5, 6}, 20'000, 9})),
      For(11, fusefs::EncodeQuota({5, 6, true})),
      For(11, fusefs::keys::UsedInQuota({fusefs::Ino(7)}, 3)),
      For(12, fusefs::EncodeLocks({KeyspaceId(1), {fusefs::kRootIno, "db"}, {held}, {waiting}}))};
}

}  // namespace

void RunInput(ByteView input) {
  if (input.empty()) return;
  kDecoders[static_cast<uint8_t>(input[0]) % kDecoders.size()](input.substr(1));
}

std::vector<Bytes> Seeds() {
  const state::Scope scope{SlotId(3), KeyspaceId(1)};
  state::Transaction transaction;
  transaction.compares.resize(1);
  transaction.compares[0].kind = state::Compare::Kind::kVersion;
  transaction.compares[0].key = "k";
  transaction.compares[0].version = 4;
  transaction.then_ops.resize(2);
  transaction.then_ops[0].key = "k";
  transaction.then_ops[0].value = "v";
  transaction.then_ops[1].kind = state::Op::Kind::kAdd;
  transaction.then_ops[1].delta = -1;
  transaction.request_id = state::RequestId{5, 2, 1};
  state::Publish publish;
  publish.key = "large";
  publish.head = {77, 3, 1'500'000};
  state::ClientOutcomes outcomes;
  outcomes.Add({4, true, 9, 0}, 3);
  outcomes.Add({6, false, 0, 2}, 3);
  std::vector<Bytes> all = {For(0, state::EncodeStored(kKey, 7, Codec::kNone, "hi")),
                            For(0, state::EncodeStoredHead(kKey, 7, Codec::kNone, {1, 2, 600'000})),
                            For(1, Bytes("\1\7", 2) + state::Compress(Bytes(300, 'z')).value),
                            For(2, state::EncodeCommand(scope, 5, transaction)),
                            For(2, state::EncodeCommand(scope, 5, state::StageChunk{9, 1, "data"})),
                            For(2, state::EncodeCommand(scope, 5, publish)),
                            For(3, state::EncodeOutcomes(outcomes)),
                            For(4, state::Compress(Bytes(3000, 'q')).value)};
  const state::WriteTerms terms{1000, {3, 500, 1}};
  transaction.terms = publish.terms = terms;
  transaction.then_ops[0].ttl_ms = publish.ttl_ms = 30;
  const state::Restore restore{terms, {{.key = "k", .version = 9}}, publish.head};
  all.insert(all.end(),
             {For(0, state::EncodeStored(kKey, 7, Codec::kNone, "hi", 1030)),
              For(2, state::EncodeCommand(scope, 5, transaction)),
              For(2, state::EncodeCommand(scope, 5, publish)),
              For(2, state::EncodeCommand(scope, 5, state::Expire{terms, {"k", ""}})),
              For(2, state::EncodeCommand(scope, 5, state::Trim{terms})),
              For(2, state::EncodeCommand(scope, 5, restore)),
              For(2, state::EncodeCommand(scope, 5, state::StageValues{9, {{"v"}}, {8}})),
              For(2, state::EncodeCommand(
                         scope, 5,
                         state::Transaction{{}, {{.key = "k", .value = "", .staged = 9}}, {}, {}})),
              For(2, state::EncodeCommand(scope, 5, state::EditChangeList{.number = 9, .seed = 7})),
              For(2, state::EncodeCommand(
                         scope, 5,
                         state::BeginCheckpoint{state::CheckpointId(1),
                                                60,
                                                {state::CheckpointOwner::Pool::kReaders, "a"}})),
              For(13, Bytes("\0\2\7\x78\1\5\x64", 7)), For(13, Bytes("\0\1\2\0\3k", 6))});
  const Bytes list = state::EncodeSnapshotList({1, {1000, 3, 5}, {{state::CheckpointId(1), "a"}}});
  all.insert(
      all.end(),
      {For(13, list), For(2, state::EncodeCommand(scope, 5, state::EditSnapshots{.list = list}))});
  const std::vector<Bytes> more = FilesystemSeeds();
  all.insert(all.end(), more.begin(), more.end());
  return all;
}

}  // namespace metaring::fuzz
