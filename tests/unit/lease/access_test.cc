// SPDX-License-Identifier: Apache-2.0
#include "kvnode/lease/access.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <map>
#include <vector>

#include "kvnode/base/random.h"
#include "kvnode/state/machine.h"

namespace metaring::lease {
namespace {

constexpr ByteView kLetters = "a\xff";

Bytes AnyShortKey(Random& random) {
  Bytes key(random.Below(4), 'a');
  for (char& letter : key) letter = kLetters[random.Below(kLetters.size())];
  return key;
}

bool SpanHas(const Span& span, const Bytes& key) {
  if (span.kind == Span::Kind::kKey) return key == span.begin;
  if (span.kind == Span::Kind::kPrefix) return key.starts_with(span.begin);
  return span.begin <= key && key < span.end;
}

TEST(LeaseAccess, OverlapsAreThePrefixesThatShareAKeyWithTheSpan) {
  std::vector<Bytes> keys{""};
  for (size_t i = 0; keys[i].size() < 4; ++i) {
    for (const char letter : kLetters) keys.push_back(keys[i] + letter);
  }
  Random random(1);
  for (int round = 0; round < 2000; ++round) {
    std::multimap<Bytes, int, std::less<>> prefixes;
    for (int i = 0; i < 8; ++i) prefixes.emplace(AnyShortKey(random), i);
    const Bytes begin = AnyShortKey(random);
    const Bytes end = AnyShortKey(random);
    const Span span =
        random.OneIn(3) ? Span::Key(begin) : Span::Range(begin, end > begin ? end : "");
    std::vector<int> expected;
    for (const auto& each : prefixes) {
      const bool shares = std::ranges::any_of(keys, [&](const Bytes& key) {
        return key.starts_with(each.first) && SpanHas(span, key);
      });
      ASSERT_EQ(span.Overlaps(each.first), shares) << "round " << round;
      if (shares) expected.push_back(each.second);
    }
    std::vector<int> found;
    ForEachOverlap(prefixes, span, [&](const auto& each) { found.push_back(each.second); });
    std::ranges::sort(expected);
    std::ranges::sort(found);
    ASSERT_EQ(found, expected) << "round " << round;
  }
}

// These bytes are in logs. Changing them needs a new cluster version.
TEST(LeaseSessionCommand, KeepsItsBytes) {
  const Bytes raw(
      "\x01\x0b\x02\x03\0\0\0\0\0\0\0\0\x04\0\0\0\0\0\0\0\x05\x06\0\0\0\0\0\0\0\x07\x01", 31);
  EXPECT_EQ(
      state::EncodeCommand({SlotId(2), KeyspaceId(3)}, 0, state::LeaseSession{4, 5, 6, 7, true}),
      raw);
  const auto command = state::DecodeCommand(raw);
  ASSERT_TRUE(command);
  EXPECT_EQ(state::EncodeCommand(command->scope, 0, std::get<state::LeaseSession>(command->body)),
            raw);
  EXPECT_FALSE(state::DecodeCommand(raw.substr(0, 30)));
  EXPECT_FALSE(state::DecodeCommand(raw.substr(0, 30) + '\x02'));
}

TEST(LeaseSessionCommand, AnUpdateKeepsItsBytes) {
  using std::string_literals::operator""s;
  const Bytes raw =
      "\x01\x0b\x02\x03\0\0\0\0\0\0\0\0\x04\0\0\0\0\0\0\0\x05\x06\0\0\0\0\0\0\0\x07\x0f\x03\x09"
      "\x01w\x02x/\x01r\x02y/"s;
  const state::LeaseSession update{
      4, 5, 6, 7, true, 9, true, 3, true, {{"y/", false}}, {{"x/", true}}};
  EXPECT_EQ(state::EncodeCommand({SlotId(2), KeyspaceId(3)}, 0, update), raw);
  const auto command = state::DecodeCommand(raw);
  ASSERT_TRUE(command);
  EXPECT_EQ(state::EncodeCommand(command->scope, 0, std::get<state::LeaseSession>(command->body)),
            raw);
  for (size_t size = 0; size < raw.size(); ++size) {
    EXPECT_FALSE(state::DecodeCommand(raw.substr(0, size))) << size;
  }
}

// These bytes are in stores.
TEST(LeaseSessionRecord, IsReadWithAndWithoutMarks) {
  using std::string_literals::operator""s;
  const state::Scope scope{SlotId(2), KeyspaceId(3)};
  const auto key_of = [&](char session, ByteView mark) {
    return state::StoreKey(scope, state::KeyKind::kLeaseSession,
                           Bytes(7, 0) + session + Bytes(mark));
  };
  const auto store = store::NewMemoryStore();
  const auto txn = store->Begin().value();
  state::PutSealed(*txn, key_of(1, ""), "\x09\x05\x06\0\0\0\0\0\0\0\x07\x01"s);
  for (const char session : {'\2', '\3'}) {
    state::PutSealed(*txn, key_of(session, ""), "\x09\x05\x06\0\0\0\0\0\0\0\x07\x07\x03"s);
    state::PutSealed(*txn, key_of(session, "wd/"), "");
  }
  txn->Put(key_of(3, "re/"), "damaged");
  const auto sessions = state::ReadLeaseSessions(*txn, scope).value();
  ASSERT_EQ(sessions.size(), 3U);
  EXPECT_TRUE(sessions[0].token == 9 && sessions[0].may_write && !sessions[0].has_marks);
  EXPECT_TRUE(sessions[1].token == 9 && sessions[1].remaining_ms == 3 && sessions[1].has_marks);
  EXPECT_EQ(sessions[1].marks, (std::vector<state::LeaseMark>{{"d/", true}}));
  EXPECT_FALSE(sessions[2].has_marks);
}

}  // namespace
}  // namespace metaring::lease
