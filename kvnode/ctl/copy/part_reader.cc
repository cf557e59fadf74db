// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/copy/part_reader.h"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <memory>
#include <utility>

#include "kvnode/client/wire/withheld.h"
#include "kvnode/ctl/exit_status.h"

namespace metaring::ctl {
namespace {

// Reads the siblings of a key that do not fit into one reply. Each page becomes one item.
Status ReadSiblings(Instant& instant, uint32_t part, const Bytes& key,
                    const std::function<Status(PartPage page)>& take) {
  for (std::optional<state::VersionCursor> next = state::VersionCursor{key, 1}; next;) {
    ASSIGN_OR_RETURN(state::ExportPage page, instant.Export(part, *std::move(next)));
    next = std::move(page.next);
    if (page.versions.empty()) continue;
    const auto siblings = std::make_shared<state::Versions>();
    for (auto each = page.versions.rbegin(); each != page.versions.rend(); ++each) {
      siblings->others.push_back({std::move(each->value), each->codec, each->version});
    }
    PartPage piece{.part = part, .items = {}, .splits_key = next.has_value()};
    piece.items.push_back({key, std::move(siblings->others.front())});
    siblings->others.erase(siblings->others.begin());
    piece.items.back().record.versions = siblings;
    RETURN_IF_ERROR(take(std::move(piece)));
  }
  return {};
}

Status ReadPart(Instant& instant, uint32_t part, Bytes cursor, const Lane& lane,
                const std::function<Status(PartPage page)>& take) {
  client::ScanRequest request;
  request.limit = 10'000;
  request.cursor = std::move(cursor);
  while (!lane.Stopping()) {
    ASSIGN_OR_RETURN(client::ScanPage page, instant.Scan(part, request));
    request.cursor = std::move(page.cursor);
    const bool ends = request.cursor.empty();
    std::vector<client::ScanItem> items;
    for (client::ScanItem& item : page.items) {
      if (!client::HasWithheld(item.record)) {
        items.push_back(std::move(item));
        continue;
      }
      RETURN_IF_ERROR(take({part, false, std::exchange(items, {})}));
      RETURN_IF_ERROR(ReadSiblings(instant, part, item.key, take));
    }
    RETURN_IF_ERROR(take({part, ends, std::move(items)}));
    if (ends) return {};
  }
  return {};
}

Status ExportPart(Instant& instant, uint32_t part, Bytes first_key, const Lane& lane,
                  const std::function<Status(PartPage page)>& take) {
  std::optional<state::VersionCursor> next = state::VersionCursor{std::move(first_key), 0};
  while (next && !lane.Stopping()) {
    ASSIGN_OR_RETURN(state::ExportPage page, instant.Export(part, *std::move(next)));
    next = std::move(page.next);
    RETURN_IF_ERROR(take({part, !next, {}, std::move(page.versions)}));
  }
  return {};
}

}  // namespace

std::vector<PartStart> FromTheBeginning(const Instant& instant) {
  return std::vector<PartStart>(instant.parts(), PartStart{Bytes()});
}

Result<int> ReadParts(Instant& instant, const std::vector<PartStart>& starts,
                      std::chrono::seconds idle, const std::function<Status(PartPage page)>& take,
                      const std::function<void()>& progress, bool exports) {
  std::atomic<uint32_t> next{0};
  const auto body = [&](Lane& lane) -> Status {
    for (uint32_t part = next++; part < starts.size() && !lane.Stopping(); part = next++) {
      if (!starts[part].cursor) continue;
      RETURN_IF_ERROR(
          (exports ? ExportPart : ReadPart)(instant, part, *starts[part].cursor, lane, take));
    }
    return {};
  };
  auto renewed = std::chrono::steady_clock::now();
  const auto look = [&](uint64_t /*done*/) {
    const auto now = std::chrono::steady_clock::now();
    // That it is over is told to whoever reads it.
    if (now - renewed > idle / 4) {
      (void)instant.Renew();
      renewed = now;
    }
    progress();
  };
  SignalWatch signals;
  const auto lanes =
      static_cast<unsigned>(std::clamp<size_t>(starts.size(), 1, size_t{kCopyLanes}));
  return OutcomeOf(RunLanes(lanes, body, signals, look), signals);
}

Result<int> OutcomeOf(const LanesResult& result, const SignalWatch& signals) {
  if (result.error) return Fail(*result.error);
  return result.stopped ? kExitSignalled + *signals.taken() : kExitOk;
}

}  // namespace metaring::ctl
