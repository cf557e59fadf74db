// SPDX-License-Identifier: Apache-2.0
//
// search: what nodes and clients receive during a find or a du, over a small volume in memory.
//
//   input = kind(u8, modulo 7) rest
//   0, 1: a FileFindRequest, a FileDuRequest     2: a FileScanRequest     3, 4, 5: their replies
//   6: a cursor of find without its format and tag
#include "fusefs/search/search.h"

#include <string>
#include <utility>
#include <vector>

#include "fusefs/search/search_wire.h"
#include "kvnode/base/check.h"
#include "kvnode/rpc/codec.h"
#include "tests/fuzz/fuzz_target.h"
#include "tests/unit/fusefs/ops/test_volume.h"

namespace metaring::fuzz {
namespace {

namespace search = fusefs::search;

constexpr size_t kCursorHeadBytes = 9;
constexpr int kPagesMax = 8;

// Searches do not change it.
const fusefs::Context& SmallTree() {
  static fusefs::TestVolume* const kVolume = [] {
    auto* const volume = new fusefs::TestVolume;
    const fusefs::Ino directory = volume->MakeDirectory("d").inode.ino;
    volume->MakeFile("caf\xc3\xa9", volume->MakeDirectory("e", directory).inode.ino);
    volume->Write(volume->MakeFile("f.txt", directory), 0, "content");
    return volume;
  }();
  return kVolume->ctx();
}

Bytes FirstCursor() {
  search::LocalSteps steps(SmallTree());
  return search::SearchPage(SmallTree(), steps, {.limit = 2}).value().cursor;
}

void WalkPages(search::Request request) {
  search::LocalSteps steps(SmallTree());
  for (int number = 0; number < kPagesMax; ++number) {
    const Result<search::Page> page = search::SearchPage(SmallTree(), steps, request);
    CHECK(page || (number == 0 && page.error().code != ErrorCode::kInternal));
    if (!page || page->cursor.empty()) return;
    request.cursor = page->cursor;
  }
}

template <typename Struct, typename Body>
void IfDecoded(ByteView raw, const Body& body) {
  rpc::Decoded<Struct> decoded(raw);
  if (decoded.status()) body(*decoded);
}

template <typename Struct>
Bytes SeedOf(uint8_t kind, const Struct& message) {
  Bytes seed(1, static_cast<char>(kind));
  rpc::AppendEncoded(seed, message);
  return seed;
}

}  // namespace

void RunInput(ByteView input) {
  if (input.empty()) return;
  const ByteView rest = input.substr(1);
  const auto walk = [](const auto& sent) {
    if (auto request = search::FromWire(sent)) WalkPages(*std::move(request));
  };
  switch (static_cast<uint8_t>(input[0]) % 7) {
    case 0:
      return IfDecoded<wire::FileFindRequest>(rest, walk);
    case 1:
      return IfDecoded<wire::FileDuRequest>(rest, walk);
    case 2:
      return IfDecoded<wire::FileScanRequest>(rest, [](const auto& sent) {
        if (const auto step = search::FromWire(sent)) Ended(search::RunStep(SmallTree(), *step));
      });
    case 3:
      return IfDecoded<wire::FileFindReply>(rest, [](const auto& reply) {
        Ended(search::FromWire(reply, search::Request{.output = search::Output::kAttributes}));
      });
    case 4:
      return IfDecoded<wire::FileDuReply>(
          rest, [](const auto& reply) { Ended(search::FromWire(reply)); });
    case 5:
      return IfDecoded<wire::FileScanReply>(rest, [](const auto& reply) {
        Ended(search::FromWire(reply, search::Step{.ranges = std::vector<search::Range>(2)}));
      });
    default:
      return WalkPages(
          {.cursor = FirstCursor().substr(0, kCursorHeadBytes) + Bytes(rest), .limit = 2});
  }
}

std::vector<Bytes> Seeds() {
  search::Criteria criteria{{"[a-f]*.t?t"}, {"f,d"}, {"-10k"}, {"-1.5"}, 0, {{"user.a", "1"}}};
  criteria.perms = {"-u+rX,g=u", "/644"};
  criteria.paths = {"d/*"};
  criteria.mmins = {"-5"};
  criteria.depth_max = 1;
  const search::Request find{.path = "/", .output = search::Output::kAttributes, .limit = 3};
  const search::Request du{.path = "d/", .output = search::Output::kSizes, .depth_max = 1};
  const search::Step step{.ranges = {{.directory = fusefs::kRootIno, .own_name = "/"}}};
  search::LocalSteps steps(SmallTree());
  return {SeedOf(0, search::FindRequestOf({.path = "d", .criteria = criteria})),
          SeedOf(1, search::DuRequestOf(du)),
          SeedOf(2, search::ToWire(step)),
          SeedOf(3, search::FindReplyOf(search::SearchPage(SmallTree(), steps, find).value())),
          SeedOf(4, search::DuReplyOf(search::SearchPage(SmallTree(), steps, du).value())),
          SeedOf(5, search::ToWire(search::RunStep(SmallTree(), step).value())),
          '\6' + FirstCursor().substr(kCursorHeadBytes)};
}

}  // namespace metaring::fuzz
