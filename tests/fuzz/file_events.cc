// SPDX-License-Identifier: Apache-2.0
//
// file_events: the cursor of a directory watch, and the records from which events are derived.
//
//   input  = cursor | change*
//   change = key previous_value value, each as size(u8) bytes; an empty value is absent
#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "fusefs/events/derive_events.h"
#include "fusefs/events/file_cursor.h"
#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"
#include "kvnode/base/check.h"
#include "tests/fuzz/fuzz_target.h"

namespace metaring::fuzz {
namespace {

std::string KeyspaceCursor() {
  return watch::FormatCursor({.positions = {1, 2, 3}});
}

void CheckCursor(const std::string& text) {
  const Result<fusefs::FileCursor> cursor = fusefs::ParseFileCursor(text);
  if (!cursor) return;
  const Result<fusefs::FileCursor> again = fusefs::ParseFileCursor(FormatFileCursor(*cursor));
  CHECK(again && again->root == cursor->root && again->ahead == cursor->ahead &&
        again->departures == cursor->departures && again->partial_parts == cursor->partial_parts &&
        again->keyspace == cursor->keyspace);
}

Bytes TakeField(Reader& reader) {
  const size_t size = reader.U8();
  return Bytes(reader.Take(std::min(size, reader.rest().size())));
}

Bytes Field(const Bytes& bytes) {
  return static_cast<char>(bytes.size()) + bytes;
}

}  // namespace

void RunInput(ByteView input) {
  CheckCursor(std::string(input));
  CheckCursor(
      fmt::format("{}.{:x}:{}", input, static_cast<uint32_t>(Xxh3(input)), KeyspaceCursor()));
  watch::Commit commit;
  for (Reader reader(input); reader.ok() && !reader.rest().empty();) {
    watch::Change& change = commit.changes.emplace_back();
    change.key = TakeField(reader);
    for (std::optional<state::Encoded>* value : {&change.previous_value, &change.value}) {
      if (const Bytes raw = TakeField(reader); !raw.empty()) *value = state::Encoded{raw};
    }
  }
  const size_t events = fusefs::DeriveEvents({&commit, 1}).size();
  fusefs::SlimCommit(commit);
  CHECK(fusefs::DeriveEvents({&commit, 1}).size() == events);
}

std::vector<Bytes> Seeds() {
  const Bytes entry = fusefs::EncodeReference(fusefs::Ino{2}, S_IFDIR);
  return {"f1.2.3.0.0.0.1.7", "f1.2.3.0.0.0.0.8000000000000007.2.4000000000000009",
          Field(fusefs::keys::Entry(fusefs::kRootIno, 6, "a")) + Field(entry) + Field("") +
              Field(fusefs::keys::Entry(fusefs::kRootIno, 8, "b")) + Field("") + Field(entry)};
}

}  // namespace metaring::fuzz
