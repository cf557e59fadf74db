// SPDX-License-Identifier: Apache-2.0
//
// The fixtures of the handover format. Never change those of a released version.
#include <gtest/gtest.h>

#include "fusefs/mount/handover/format.h"

namespace metaring::fusefs::mount {
namespace {

Bytes BytesOfNumbers(std::initializer_list<char> numbers) {
  return {numbers};
}

// clang-format off
const Bytes kHandover1 = BytesOfNumbers({
    1, 9,                                                    // version, root
    1, 10, 9, 1, 'f', 3, 0, 1, 0, 1, 77,                     // inodes
    0, 0, 1, 10, 9, 1, 'g', 1, 10, 1, 9, 1, 'h',             // erased, symlinks, seen, names
    1, 10, 1, 2, 3, 4, 5, 6, 7, 8, 9, 1, 0, 1, 1, 5, 64,     // pages
    43, 5,
    1, 10, 1, 99, 4, 1, 9, 3,                                // aliases, revivals
    1, 10, 2, 1, 0,                                          // opens
    1, 10, 1, 2, 3, 4, 5, 6, 7, 1, 2, 3, 4, 5, 6, 8, 0, 9,   // writers
    0, 1, 1, 'k', 1, 'v', 1, 0, 6, 1, 9, 0, 2, 1,
    0,                                                       // directories
    50, 1, 10, 40, 2, 1, 'e', 0, 1, 9, 3, 0, 0, 5, 6,        // losses, rescued
    1, 10, 70, 1, 33, 1, 1, 2, 3, 44, 0, 0, 1, 33, 1, 41,    // locks
    1, 1, 0, 1, 55, 8, 0, 1, 10, 42,
    70, 1, 69, 12, 1, 2, 13, 71, 1, 10, 9, 1,                // session
    1, 1, 'r', 0, 1, 1, 11});                                // requests, dead nodes
// clang-format on

Handover SampleHandover() {
  const Ino root{9};
  const Ino file{10};
  Handover state;
  vfs::SavedCore& core = state.core;
  core.root = root;
  core.inodes.entries = {{file, {{root, "f"}, 3, false, true, false, true, 77}}};
  core.inodes.seen = {{file, {root, "g"}}};
  core.inodes.names = {{file, {{root, "h"}}}};
  core.inodes.pages = {
      {file, {{1, 2}, {3, 4}, 5, 6, 7, 8, 9, true, false, true, {{5, 64}}, {HandleId{43}, 5}}}};
  core.inodes.aliases = {{file, {99}}};
  core.inodes.aliases_used = 4;
  core.inodes.revivals = {{root, 3}};
  core.opens = {{file, {2, true, false}}};
  core.writers = {
      {{file,         1,    2,     3, 4,      5,    6, 7, {1, 2}, {3, 4}, {5, 6}, 8, false, 9, "",
        {{"k", "v"}}, true, false, 6, {root}, false},
       2,
       1}};
  core.losses = {
      50, {{file, {HandleId{40}, {ErrorCode::kNotFound, "e"}}}}, {root}, {ErrorCode::kExists, ""}};
  core.rescued = {5, 6};
  const FileLock lock{{{}, 33, LockFamily::kFlock}, LockMode::kExclusive, 2, 3, 44, 0};
  core.locks.locks = {
      {{file, SessionId{70}, {lock}, {}, {{lock.owner, 41}}, true, true, false, true, 55}},
      8,
      false};
  core.locks.suspect_mappings = {{file, HandleId{42}}};
  core.session = {SessionId{70}, {SessionId{69}}, 12, {1, 2}, 13, 71, {{file, root}}, true};
  state.unanswered.requests = {{"r", 0, true}};
  state.dead_nodes = {11};
  return state;
}

TEST(HandoverFormat, ReadsVersion1) {
  EXPECT_EQ(EncodeHandover(DecodeHandover(kHandover1).value()), EncodeHandover(SampleHandover()));
  const Bytes record = BytesOfNumbers(
      {1, 1, 1, 'p', 1, 's', 1, 'm', 1, 1, 'o', 1, 'v', 9, 1, 47, 1, 'i', 2, 1, 'c', 1, 1, 'n'});
  EXPECT_EQ(
      EncodeMountRecord(DecodeMountRecord(record).value()),
      EncodeMountRecord({1, "p", "s", "m", {"o"}, "v", Ino{9}, true, 47, "i", 2, "c", {"n"}}));
}

TEST(HandoverFormat, RefusesANewerVersionAndEveryTruncation) {
  EXPECT_EQ(DecodeHandover("\x7f").error().code, ErrorCode::kFormatMismatch);
  for (size_t size = 0; size < kHandover1.size(); ++size) {
    EXPECT_FALSE(DecodeHandover(kHandover1.substr(0, size))) << size;
  }
}

}  // namespace
}  // namespace metaring::fusefs::mount
