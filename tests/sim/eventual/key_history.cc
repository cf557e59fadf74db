// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/eventual/key_history.h"

#include <fmt/format.h>

#include <algorithm>

namespace metaring::sim::eventual_world {
namespace {

bool Lists(const std::vector<Bytes>& values, const Bytes& value) {
  return std::ranges::find(values, value) != values.end();
}

std::string CheckWereWritten(const std::deque<WriteEvent>& writes, const ReadEvent& read) {
  for (const Bytes& value : read.values) {
    if (std::ranges::none_of(writes, [&](const WriteEvent& each) { return each.value == value; })) {
      return fmt::format("{} was never written, or was refused", value);
    }
  }
  return {};
}

}  // namespace

std::string CheckLastWriterWins(const std::deque<WriteEvent>& writes, const ReadEvent& read) {
  if (read.values.size() > 1) return "an lww key has siblings";
  for (const WriteEvent& write : writes) {
    if (write.binding > read.called) continue;
    if (!read.values.empty() && read.stamp < write.stamp) {
      return fmt::format("{} was read after {} was acknowledged", read.values.front(),
                         write.value.value_or("a later delete"));
    }
    const auto may_delete = [&write](const WriteEvent& other) {
      return !other.value && other.stamp_max >= write.stamp;
    };
    if (read.values.empty() && std::ranges::none_of(writes, may_delete)) {
      return fmt::format("{} was lost", write.value.value_or(""));
    }
  }
  return CheckWereWritten(writes, read);
}

std::string CheckSiblings(const std::deque<WriteEvent>& writes, const ReadEvent& read) {
  for (const WriteEvent& write : writes) {
    if (write.binding > read.called) continue;
    for (const Bytes& value : write.replaces) {
      if (Lists(read.values, value))
        return fmt::format("{} came back after it was replaced", value);
    }
    if (!write.value || Lists(read.values, *write.value)) continue;
    const auto may_replace = [&write](const WriteEvent& other) {
      return Lists(other.replaces, *write.value) ||
             (other.replaces_any && other.ended > write.called);
    };
    if (std::ranges::none_of(writes, may_replace)) {
      return fmt::format("the sibling {} was lost", *write.value);
    }
  }
  return CheckWereWritten(writes, read);
}

}  // namespace metaring::sim::eventual_world
