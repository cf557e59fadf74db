// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/discovery/node_list.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <system_error>
#include <utility>

#include "kvnode/base/bytes.h"
#include "kvnode/rpc/addresses.h"

namespace metaring::client {
namespace {

constexpr std::string_view kFileEntry = "file:";
constexpr size_t kListLinesMax = 4096;
constexpr std::chrono::seconds kLookupMax{3};

std::string_view Trimmed(std::string_view line) {
  line = line.substr(0, line.find('#'));
  const size_t begin = line.find_first_not_of(" \t\r");
  if (begin == std::string_view::npos) return {};
  return line.substr(begin, line.find_last_not_of(" \t\r") + 1 - begin);
}

void AddOnce(std::vector<Endpoint>& nodes, Endpoint node) {
  if (std::find(nodes.begin(), nodes.end(), node) == nodes.end()) nodes.push_back(std::move(node));
}

Status ReadFile(const std::string& file, std::vector<Endpoint>& nodes) {
  std::ifstream in(file);
  std::string line;
  size_t number = 0;
  const size_t before = nodes.size();
  while (number < kListLinesMax && std::getline(in, line)) {
    ++number;
    const std::string_view entry = Trimmed(line);
    if (entry.empty()) continue;
    auto node = ParseEndpoint(entry);
    if (!node) {
      return Fail(ErrorCode::kInvalidArgument,
                  fmt::format("{}:{}: {}", file, number, node.error().message));
    }
    nodes.push_back(*std::move(node));
  }
  // A directory can be opened, and not be read.
  if (!in.eof() && number < kListLinesMax) {
    return Fail(ErrorCode::kNotFound, fmt::format("{}: it cannot be read", file));
  }
  if (nodes.size() > before) return {};
  return Fail(ErrorCode::kInvalidArgument, fmt::format("{}: it lists no node", file));
}

// More than one of a kind: a node often has one of each.
bool IsOfSeveral(const std::vector<std::string>& addresses) {
  const auto v6 = std::count_if(addresses.begin(), addresses.end(), [](const std::string& each) {
    return each.find(':') != std::string::npos;
  });
  return v6 > 1 || static_cast<ptrdiff_t>(addresses.size()) - v6 > 1;
}

}  // namespace

std::string NodeList::ToString() const {
  std::vector<std::string> entries;
  for (const Endpoint& endpoint : named) entries.push_back(endpoint.ToString());
  for (const std::string& file : files) entries.push_back(std::string(kFileEntry) + file);
  return fmt::format("{}", fmt::join(entries, ","));
}

Status AddEntry(NodeList& list, std::string_view entry, const std::string& directory) {
  if (list.named.size() + list.files.size() == kEndpointsMax) {
    return Fail(ErrorCode::kInvalidArgument, fmt::format("more than {} endpoints", kEndpointsMax));
  }
  if (!entry.starts_with(kFileEntry)) {
    ASSIGN_OR_RETURN(Endpoint endpoint, ParseEndpoint(entry));
    list.named.push_back(std::move(endpoint));
    return {};
  }
  const std::string_view path = entry.substr(kFileEntry.size());
  if (path.empty() || path.find(',') != std::string_view::npos) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("'{}' is not file:PATH (without a comma)", Escaped(entry)));
  }
  // Read again when the process may work elsewhere.
  std::error_code error;
  const auto file = std::filesystem::absolute(std::filesystem::path(directory) / path, error);
  if (error) return Fail(ErrnoError(error.value(), "find " + Escaped(entry)));
  list.files.push_back(file.lexically_normal().string());
  return {};
}

Result<NodeList> ParseNodeList(std::string_view text) {
  NodeList list;
  for (size_t begin = 0; begin <= text.size();) {
    const size_t end = std::min(text.find(',', begin), text.size());
    RETURN_IF_ERROR(AddEntry(list, text.substr(begin, end - begin)));
    begin = end + 1;
  }
  return list;
}

Result<std::vector<Endpoint>> ReadNodes(const NodeList& list) {
  std::vector<Endpoint> nodes = list.named;
  for (const std::string& file : list.files) RETURN_IF_ERROR(ReadFile(file, nodes));
  if (nodes.size() > kEndpointsMax) nodes.resize(kEndpointsMax);
  return nodes;
}

Result<std::vector<Endpoint>> FindNodes(const NodeList& list, const ResolveHost& resolve) {
  ASSIGN_OR_RETURN(const std::vector<Endpoint> nodes, ReadNodes(list));
  std::vector<Endpoint> found;
  for (const Endpoint& node : nodes) {
    const bool numeric = rpc::IsNumericAddress(node.host);
    const Result<std::vector<std::string>> addresses =
        numeric ? std::vector<std::string>{node.host} : resolve(node.host);
    if (!addresses || !IsOfSeveral(*addresses)) {
      AddOnce(found, node);
      continue;
    }
    for (const std::string& address : *addresses) AddOnce(found, {address, node.port, node.host});
  }
  if (found.size() > kEndpointsMax) found.resize(kEndpointsMax);
  return found;
}

Result<std::vector<Endpoint>> FindNodes(const NodeList& list) {
  return FindNodes(list,
                   [](const std::string& host) { return rpc::AddressesOf(host, kLookupMax); });
}

GetNodeList GetNodeListOf(const NodeList& list) {
  const bool lasts = std::all_of(list.named.begin(), list.named.end(), [](const Endpoint& each) {
    return rpc::IsNumericAddress(each.host);
  });
  if (lasts && list.files.empty()) return nullptr;
  return [list] { return FindNodes(list); };
}

}  // namespace metaring::client
