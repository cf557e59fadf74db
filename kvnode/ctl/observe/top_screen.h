// SPDX-License-Identifier: Apache-2.0
//
// What `kvctl top` shows of rates, and what its keys do: values in, text and JSON out.
#ifndef METARING_KVNODE_CTL_OBSERVE_TOP_SCREEN_H_
#define METARING_KVNODE_CTL_OBSERVE_TOP_SCREEN_H_

#include <nlohmann/json_fwd.hpp>
#include <string>
#include <vector>

#include "kvnode/ctl/observe/rates.h"

namespace metaring::ctl {

enum class SortBy : uint8_t { kRequests, kFailed, kLatency, kName };

struct TopView {
  By by = By::kNode;
  SortBy sort = SortBy::kRequests;
  // What a key does: n k c m and Tab choose what is listed, r f l a the order. False: it is none
  // of these.
  bool Press(char key);
};

// The rates of one kind, sorted; equal ones by name.
std::vector<Rate> Sorted(const Rates& rates, const TopView& view);

struct ScreenSize {
  size_t columns = 80;
  size_t rows = 24;
};
// At most so many lines of at most so many columns. `nodes`: those that answered, `silent`: the
// others.
std::vector<std::string> TopLines(const Rates& rates, size_t nodes, size_t silent,
                                  const TopView& view, const ScreenSize& size);
// All kinds, one below the other.
std::string TopTables(const Rates& rates, SortBy sort);
nlohmann::json TopJson(const Rates& rates, size_t nodes, size_t silent, SortBy sort);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_OBSERVE_TOP_SCREEN_H_
