// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/agreement.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <utility>
#include <vector>

#include "kvnode/base/bytes.h"

namespace metaring::cluster {

Statement StatementOf(int64_t clock_ms, Settings settings, const Clock& clock, int64_t asked_ns) {
  Statement said;
  if (settings.size() <= kSettingsMax) said.settings = std::move(settings);
  if (clock_ms <= 0) return said;
  // The other clock was read in the middle of the way there and back, give or take half of it.
  const int64_t way_ms = (clock.MonotonicNanos() - asked_ns) / 2'000'000;
  const int64_t offset_ms = clock_ms - (clock.WallNanos() / 1'000'000 - way_ms);
  const std::chrono::milliseconds surely(std::max<int64_t>(std::abs(offset_ms) - way_ms, 0));
  if (surely <= kClockOffsetMax && way_ms > kClockOffsetMax.count()) return said;
  said.clock_offset = offset_ms < 0 ? -surely : surely;
  return said;
}

std::map<std::string, std::string> Disagreements(
    const std::map<NodeId, Statement>& others, const Settings& own,
    const std::function<std::string(NodeId)>& name_of) {
  std::map<std::string, std::string> all;
  std::map<std::string, std::map<std::string, std::vector<NodeId>>> options;  // by value
  for (const auto& [node, said] : others) {
    const auto offset = said.clock_offset.value_or(std::chrono::milliseconds(0));
    if (std::chrono::abs(offset) > kClockOffsetMax) {
      const double seconds = std::abs(static_cast<double>(offset.count())) / 1e3;
      all[fmt::format("{} clock", node.value())] =
          fmt::format("the wall clock of {} is {:.0f} s {} this node's", name_of(node), seconds,
                      offset.count() > 0 ? "ahead of" : "behind");
    }
    for (const auto& [option, value] : said.settings) {
      const auto here = own.find(option);
      if (here != own.end() && here->second != value) options[option][value].push_back(node);
    }
  }
  for (const auto& [option, by_value] : options) {
    std::vector<std::string> there;
    for (const auto& [value, nodes] : by_value) {
      const std::string more =
          nodes.size() == 1 ? "" : fmt::format(" and {} more", nodes.size() - 1);
      there.push_back(fmt::format("{} on {}{}", Escaped(value), name_of(nodes[0]), more));
    }
    all[option] = fmt::format("{} is {} but {} on this node; it should be the same on all nodes",
                              option, fmt::join(there, ", "), own.at(option));
  }
  return all;
}

}  // namespace metaring::cluster
