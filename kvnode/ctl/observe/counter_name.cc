// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/observe/counter_name.h"

#include <fmt/format.h>

namespace metaring::ctl {

CounterName CounterName::Parse(std::string_view text) {
  CounterName whole{std::string(text), {}};
  const size_t brace = text.find('{');
  if (brace == std::string_view::npos || !text.ends_with('}')) return whole;
  CounterName parsed{std::string(text.substr(0, brace)), {}};
  text = text.substr(brace + 1, text.size() - brace - 2);
  while (!text.empty()) {
    const size_t value = text.find("=\"");
    const size_t end = value == std::string_view::npos ? value : text.find('"', value + 2);
    if (end == std::string_view::npos) return whole;
    parsed.labels.emplace_back(text.substr(0, value), text.substr(value + 2, end - value - 2));
    text.remove_prefix(end + 1);
    if (text.starts_with(',')) text.remove_prefix(1);
  }
  return parsed;
}

std::string CounterName::ToString() const {
  if (labels.empty()) return name;
  std::string text;
  for (const auto& [label, value] : labels) {
    text += fmt::format("{}{}=\"{}\"", text.empty() ? "" : ",", label, value);
  }
  return fmt::format("{}{{{}}}", name, text);
}

std::string_view CounterName::Label(std::string_view label) const {
  for (const auto& [name_of, value] : labels) {
    if (name_of == label) return value;
  }
  return {};
}

}  // namespace metaring::ctl
