// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/scan_pages.h"

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>

#include "kvnode/state/versions.h"

namespace metaring::client {
namespace {

size_t HighestBytes(ByteView key) {
  return std::min(key.find_first_not_of('\xff'), key.size());
}

// The first key behind all that begin with `prefix`; nothing: there is none.
std::optional<Bytes> EndOfPrefix(ByteView prefix) {
  while (!prefix.empty() && prefix.back() == '\xff') prefix.remove_suffix(1);
  if (prefix.empty()) return std::nullopt;
  Bytes end(prefix);
  end.back() = static_cast<char>(static_cast<uint8_t>(end.back()) + 1);
  return end;
}

void GoOnBehind(ScanStep& step, const Bytes& key) {
  ScanRequest& request = step.request;
  if (request.end.empty()) {
    const std::optional<Bytes> end = EndOfPrefix(request.begin);
    if (!end) step.rest = Bytes(HighestBytes(key) + 1, '\xff');
    request.end = end ? *end : *step.rest;
  }
  request.begin = key + '\0';
  // No key is longer, and nodes refuse a bound that is.
  if (key.size() >= state::kKeyBytesMax) request.begin = EndOfPrefix(key).value_or(request.begin);
}

// The cursor behind `page`, which is not the whole of the step when `more`.
Bytes CursorBehind(const ScanStep& step, const ScanPage& page, bool more) {
  if (more) return EncodeScanCursor({ScanCursor::Kind::kAfter, page.items.back().key, {}});
  if (step.rest) return EncodeScanCursor({ScanCursor::Kind::kFrom, *step.rest, {}});
  return {};
}

}  // namespace

tl::unexpected<Error> Nonsense(std::string what) {
  return Fail(ErrorCode::kIo, std::move(what));
}

Bytes EncodeScanCursor(const ScanCursor& cursor) {
  Bytes raw;
  AppendU8(raw, static_cast<uint8_t>(cursor.kind));
  AppendLengthPrefixed(raw, cursor.key);
  raw.append(cursor.of_node);
  return raw;
}

Result<ScanCursor> DecodeScanCursor(ByteView raw) {
  Reader reader(raw);
  ScanCursor cursor;
  cursor.kind = static_cast<ScanCursor::Kind>(reader.U8());
  cursor.key = Bytes(reader.LengthPrefixed());
  const bool of_node = cursor.kind == ScanCursor::Kind::kOfNode;
  const bool known =
      of_node || cursor.kind == ScanCursor::Kind::kAfter || cursor.kind == ScanCursor::Kind::kFrom;
  if (!reader.ok() || !known || reader.rest().empty() == of_node) {
    return Fail(ErrorCode::kInvalidArgument,
                "cursor: not a cursor that this client's scan returned");
  }
  cursor.of_node = Bytes(reader.rest());
  return cursor;
}

bool ScanStep::Has(ByteView key) const {
  const Bytes& end = request.end;
  const bool within =
      end.empty() ? key.starts_with(request.begin) : key >= request.begin && key < end;
  if (!within) return false;
  return !after || key > *after;
}

Result<ScanStep> NextStep(const ScanRequest& request, bool by_key) {
  ScanStep step{request, false, std::nullopt, std::nullopt};
  step.request.cursor.clear();
  if (request.cursor.empty()) return step;
  ASSIGN_OR_RETURN(ScanCursor cursor, DecodeScanCursor(request.cursor));
  const bool of_node = cursor.kind == ScanCursor::Kind::kOfNode && !by_key;
  step.goes_by_key = !of_node;
  if (cursor.kind == ScanCursor::Kind::kFrom) {
    step.request.begin = std::move(cursor.key);
    step.request.end.clear();
    return step;
  }
  step.after = cursor.key;
  if (of_node) {
    step.request.cursor = std::move(cursor.of_node);
  } else {
    GoOnBehind(step, cursor.key);
  }
  return step;
}

Status CheckPage(const ScanStep& step, const ScanPage& page) {
  if (page.items.size() > step.request.limit) return Nonsense("more records than requested");
  ByteView last;
  for (const ScanItem& item : page.items) {
    if (!step.Has(item.key)) return Nonsense("a key outside the requested range");
    const bool first = &item == page.items.data();
    if (!first && item.key <= last) return Nonsense("keys out of order");
    last = item.key;
  }
  if (!page.cursor.empty() && page.items.empty()) {
    return Nonsense("an empty page that is not the last");
  }
  return {};
}

ScanPage PageOfOne(const ScanStep& step, ScanPage page) {
  if (page.cursor.empty()) {
    page.cursor = CursorBehind(step, page, false);
  } else if (step.goes_by_key) {
    page.cursor = CursorBehind(step, page, true);
  } else {
    page.cursor = EncodeScanCursor(
        {ScanCursor::Kind::kOfNode, page.items.back().key, std::move(page.cursor)});
  }
  return page;
}

Result<ScanPage> Merged(const ScanStep& step, std::vector<ScanPage> pages) {
  ScanPage all;
  bool more = false;
  std::optional<Bytes> known_to;  // behind it some node may have more
  for (ScanPage& page : pages) {
    if (!page.cursor.empty()) {
      const Bytes& last = page.items.back().key;
      known_to = known_to ? std::min(*known_to, last) : last;
      more = true;
    }
    std::move(page.items.begin(), page.items.end(), std::back_inserter(all.items));
  }
  const auto by_key = [](const ScanItem& a, const ScanItem& b) { return a.key < b.key; };
  std::sort(all.items.begin(), all.items.end(), by_key);
  size_t count = 0;
  size_t bytes = 0;
  for (const ScanItem& item : all.items) {
    if (count > 0 && item.key == all.items[count - 1].key) return Nonsense("a duplicate key");
    if (count == step.request.limit || bytes >= state::kScanBytesMax) break;
    if (known_to && item.key > *known_to) break;
    bytes += item.key.size() + state::BytesOf(item.record);
    if (count > 0 && bytes > state::kScanBytesMax) break;
    ++count;
  }
  more = more || count < all.items.size();
  all.items.resize(count);
  all.cursor = CursorBehind(step, all, more);
  return all;
}

}  // namespace metaring::client
