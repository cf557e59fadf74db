// SPDX-License-Identifier: Apache-2.0
#include "kvnode/findings/setting_findings.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <string>
#include <utility>

#include "kvnode/base/bytes.h"

namespace metaring::findings {
namespace {

// Names of nodes, by the value that they have.
using ByValue = std::map<std::string, std::vector<std::string>>;

// "limits.frame_bytes_max is not the same on all nodes: 1048576 on node-2; 20971520 on node-1 and 8
// more". The fewest first: they are those that somebody forgot.
std::string Difference(const std::string& option, const ByValue& by_value) {
  std::vector<std::pair<std::string, std::vector<std::string>>> all(by_value.begin(),
                                                                    by_value.end());
  std::stable_sort(all.begin(), all.end(),
                   [](const auto& a, const auto& b) { return a.second.size() < b.second.size(); });
  std::vector<std::string> each;
  for (const auto& [value, names] : all) {
    const std::string more = names.size() == 1 ? "" : fmt::format(" and {} more", names.size() - 1);
    each.push_back(fmt::format("{} on {}{}", Escaped(value), Escaped(names[0]), more));
  }
  return fmt::format("{} differs between nodes: {}", Escaped(option), fmt::join(each, "; "));
}

}  // namespace

std::vector<Finding> SettingFindings(const std::vector<NodeFacts>& nodes) {
  std::map<std::string, ByValue> by_option;
  for (const NodeFacts& facts : nodes) {
    if (!facts.status) continue;
    for (const client::Setting& setting : facts.status->settings) {
      if (setting.shared) by_option[setting.name][setting.value].push_back(facts.node.name);
    }
  }
  std::vector<Finding> findings;
  for (const auto& [option, by_value] : by_option) {
    if (by_value.size() == 1) continue;
    findings.push_back(
        {Severity::kWarning, "setting", Difference(option, by_value), kShareSetting, kRestartNode});
  }
  return findings;
}

}  // namespace metaring::findings
