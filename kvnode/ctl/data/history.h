// SPDX-License-Identifier: Apache-2.0
//
// What `kvctl history`, `get --at-version`, `put --ttl` and the history options of `kvctl keyspace`
// need besides the plain key commands.
#ifndef METARING_KVNODE_CTL_DATA_HISTORY_H_
#define METARING_KVNODE_CTL_DATA_HISTORY_H_

#include <CLI/App.hpp>
#include <cstdint>
#include <string>

#include "kvnode/client/kv.h"
#include "kvnode/placement/keyspace_history.h"

namespace metaring::ctl {

struct HistoryArguments {
  uint32_t keep_versions = 0;
  std::string keep_for;
  const CLI::Option* keep_versions_option = nullptr;  // owned by the parser
  const CLI::Option* keep_for_option = nullptr;
};

// --keep-versions and --keep-for.
void DeclareHistoryOptions(CLI::App& command, HistoryArguments& arguments);
// The options that were given. kInvalidArgument.
Result<placement::HistoryChange> HistoryChangeOf(const HistoryArguments& arguments);
// "off", "5 versions" or "5 versions for 1h".
std::string HistoryText(const HistoryPolicy& policy);

// A duration as ParseDurationMs takes it, or a number of ms such as 500ms. kInvalidArgument.
Result<int64_t> ParseLifetimeMs(const char* option, const std::string& text);
// ISO 8601, in UTC.
std::string WallTimeText(int64_t ms);

// The record that the key had as of a version. kNotFound if it had none; kTrimmed.
Result<client::Record> GetAtVersion(client::Kv& kv, ByteView key, uint64_t version);

struct HistoryFormat {
  bool json = false;
  bool hex = false;
  bool without_values = false;
  uint64_t limit = 0;  // 0: all
};
// Prints one line for each version, newest first. kNotFound if there is none.
Status PrintHistory(client::Kv& kv, ByteView key, const HistoryFormat& format);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_DATA_HISTORY_H_
