// SPDX-License-Identifier: Apache-2.0
#include "kvnode/findings/finding.h"

#include <fmt/format.h>

#include <map>
#include <nlohmann/json.hpp>
#include <utility>

namespace metaring::findings {

const char* SeverityName(Severity severity) {
  return severity == Severity::kProblem ? "problem" : "warning";
}

std::vector<Finding> Condensed(const std::vector<Finding>& findings) {
  constexpr size_t kAllShownMax = 8;
  constexpr size_t kShownOfMore = 3;
  struct Kind {
    size_t all = 0;
    size_t seen = 0;
  };
  std::map<std::pair<Severity, std::string>, Kind> kinds;
  for (const Finding& each : findings) ++kinds[{each.severity, each.check}].all;
  std::vector<Finding> condensed;
  for (const Finding& each : findings) {
    Kind& kind = kinds[{each.severity, each.check}];
    if (++kind.seen <= kShownOfMore || kind.all <= kAllShownMax) {
      condensed.push_back(each);
    } else if (kind.seen == kShownOfMore + 1) {
      condensed.push_back(
          {each.severity, each.check,
           fmt::format("and {} more of the kind \"{}\"", kind.all - kShownOfMore, each.check),
           "list them all", "kvctl doctor --all"});
    }
  }
  return condensed;
}

nlohmann::json FindingsJson(const std::vector<Finding>& findings) {
  nlohmann::json list = nlohmann::json::array();
  for (const Finding& finding : findings) {
    list.push_back({{"severity", SeverityName(finding.severity)},
                    {"check", finding.check},
                    {"text", finding.text},
                    {"advice", finding.advice},
                    {"command", finding.command}});
  }
  return list;
}

}  // namespace metaring::findings
