// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/observe/top_screen.h"

#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <tuple>
#include <utility>

#include "kvnode/base/bytes.h"

namespace metaring::ctl {
namespace {

using nlohmann::json;

constexpr std::array kAllBys = {By::kNode, By::kKeyspace, By::kClient, By::kMethod};
constexpr size_t kFigureColumns = 54;  // what stands beside the name
constexpr size_t kNameColumns = 25;
constexpr size_t kNodesShownMax = 16;

std::string ShownMillis(const std::optional<double>& millis) {
  if (!millis) return "-";
  return *millis < 100 ? fmt::format("{:.2f}", *millis) : fmt::format("{:.0f}", *millis);
}

std::string HeadRow(By by, size_t name_columns) {
  constexpr std::array kNames = {"NODE", "KEYSPACE", "CLIENT", "METHOD"};
  return fmt::format("{:<{}} {:>9} {:>8} {:>8} {:>8} {:>7} {:>8}", kNames[static_cast<size_t>(by)],
                     name_columns, "REQUEST/S", "READ/S", "WRITE/S", "FAIL/S", "MEAN ms", "P99 ms");
}

std::string RateRow(By by, const Rate& rate, size_t name_columns) {
  const bool of_method = by == By::kMethod;  // which is a read, a write or neither by itself
  const auto of_kind = [&](double value) {
    return of_method ? std::string("-") : fmt::format("{:.0f}", value);
  };
  return fmt::format("{:<{}} {:>9.0f} {:>8} {:>8} {:>8.0f} {:>7} {:>8}",
                     Escaped(rate.name).substr(0, name_columns), name_columns, rate.requests,
                     of_kind(rate.reads), of_kind(rate.writes), rate.failed,
                     ShownMillis(rate.mean_ms), ShownMillis(rate.p99_ms));
}

json RateJson(const Rate& rate) {
  json to = {{"requests", rate.requests},
             {"reads", rate.reads},
             {"writes", rate.writes},
             {"failed", rate.failed}};
  if (!rate.name.empty()) to["name"] = rate.name;
  if (rate.mean_ms) to["mean_ms"] = *rate.mean_ms;
  if (rate.p99_ms) to["p99_ms"] = *rate.p99_ms;
  return to;
}

}  // namespace

bool TopView::Press(char key) {
  switch (key) {
    case '\t':
      by = static_cast<By>((static_cast<size_t>(by) + 1) % kBys);
      return true;
    case 'n':
      by = By::kNode;
      return true;
    case 'k':
      by = By::kKeyspace;
      return true;
    case 'c':
      by = By::kClient;
      return true;
    case 'm':
      by = By::kMethod;
      return true;
    case 'r':
      sort = SortBy::kRequests;
      return true;
    case 'f':
      sort = SortBy::kFailed;
      return true;
    case 'l':
      sort = SortBy::kLatency;
      return true;
    case 'a':
      sort = SortBy::kName;
      return true;
    default:
      return false;
  }
}

std::vector<Rate> Sorted(const Rates& rates, const TopView& view) {
  std::vector<Rate> sorted = rates.by[static_cast<size_t>(view.by)];
  const auto rank = [&](const Rate& rate) {
    switch (view.sort) {
      case SortBy::kRequests:
        return rate.requests;
      case SortBy::kFailed:
        return rate.failed;
      case SortBy::kLatency:
        return rate.mean_ms.value_or(0);
      case SortBy::kName:
        break;
    }
    return 0.0;
  };
  std::sort(sorted.begin(), sorted.end(), [&](const Rate& a, const Rate& b) {
    return std::tuple(-rank(a), a.name) < std::tuple(-rank(b), b.name);
  });
  return sorted;
}

std::vector<std::string> TopLines(const Rates& rates, size_t nodes, size_t silent,
                                  const TopView& view, const ScreenSize& size) {
  std::vector<std::string> lines;
  lines.push_back(
      fmt::format("{} of {} nodes   {:.0f} requests/s   {:.0f} failed/s   mean {} ms   p99 {} ms",
                  nodes, nodes + silent, rates.total.requests, rates.total.failed,
                  ShownMillis(rates.total.mean_ms), ShownMillis(rates.total.p99_ms)));
  lines.emplace_back(
      "by: n node, k keyspace, c client, m method   order: r f l, a by name   q quit");
  lines.emplace_back();
  const size_t name_columns =
      std::max(kNameColumns, size.columns - std::min(size.columns, kFigureColumns + 1));
  lines.push_back(HeadRow(view.by, name_columns));
  for (const Rate& rate : Sorted(rates, view)) {
    if (lines.size() >= size.rows) break;
    lines.push_back(RateRow(view.by, rate, name_columns));
  }
  if (lines.size() > size.rows) lines.resize(size.rows);
  for (std::string& line : lines) line = line.substr(0, size.columns);
  return lines;
}

std::string TopTables(const Rates& rates, SortBy sort) {
  std::string text;
  for (const By by : kAllBys) {
    text += HeadRow(by, kNameColumns) + "\n";
    const std::vector<Rate> sorted = Sorted(rates, {by, sort});
    const size_t shown = by == By::kNode ? std::min(sorted.size(), kNodesShownMax) : sorted.size();
    for (size_t i = 0; i < shown; ++i) text += RateRow(by, sorted[i], kNameColumns) + "\n";
    if (shown < sorted.size()) {
      text += fmt::format("and {} more nodes; -o json lists all\n", sorted.size() - shown);
    }
    text += "\n";
  }
  return text;
}

json TopJson(const Rates& rates, size_t nodes, size_t silent, SortBy sort) {
  json all = {{"seconds", rates.seconds},
              {"nodes", nodes},
              {"silent", silent},
              {"total", RateJson(rates.total)}};
  for (const By by : kAllBys) {
    json list = json::array();
    for (const Rate& rate : Sorted(rates, {by, sort})) list.push_back(RateJson(rate));
    all[std::string("by_") + ByName(by)] = std::move(list);
  }
  return all;
}

}  // namespace metaring::ctl
