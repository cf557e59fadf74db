// SPDX-License-Identifier: Apache-2.0
//
// CounterName: how `stats` calls a number that there is several times, by what it is of:
//
//   metaring_requests_total{method="get",outcome="done"}
#ifndef METARING_KVNODE_CTL_OBSERVE_COUNTER_NAME_H_
#define METARING_KVNODE_CTL_OBSERVE_COUNTER_NAME_H_

#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace metaring::ctl {

struct CounterName {
  std::string name;
  std::vector<std::pair<std::string, std::string>> labels;  // in their order

  // What is not of that form is a name without labels.
  static CounterName Parse(std::string_view text);
  std::string ToString() const;
  std::string_view Label(std::string_view label) const;  // empty: there is none
};

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_OBSERVE_COUNTER_NAME_H_
