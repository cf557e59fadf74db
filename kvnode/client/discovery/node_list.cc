// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/discovery/node_list.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <set>
#include <system_error>
#include <tuple>
#include <utility>

#include "kvnode/base/bytes.h"
#include "kvnode/base/input_file.h"
#include "kvnode/base/user_input.h"
#include "kvnode/base/utf8.h"
#include "kvnode/rpc/addresses.h"

namespace metaring::client {
namespace {

constexpr std::string_view kFileEntry = "file:";
constexpr size_t kListBytesMax = 4 << 20;
constexpr size_t kNamesLookedUpMax = 64;
constexpr std::chrono::seconds kLookupMax{3};

tl::unexpected<Error> TooManyEndpoints() {
  return Fail(ErrorCode::kInvalidArgument,
              fmt::format("more than the limit of {} endpoints", kEndpointsMax));
}

Status AddLine(std::string_view line, uint16_t default_port, std::vector<Endpoint>& nodes) {
  line = TrimBlanks(line.substr(0, line.find('#')));
  if (line.empty()) return {};
  ASSIGN_OR_RETURN(const std::vector<Endpoint> listed, ParseEndpoints(line, default_port));
  if (nodes.size() + listed.size() > kEndpointsMax) return TooManyEndpoints();
  nodes.insert(nodes.end(), listed.begin(), listed.end());
  return {};
}

Status ReadFile(const std::string& file, uint16_t default_port, std::vector<Endpoint>& nodes) {
  ASSIGN_OR_RETURN(const std::string content, ReadTextFile(file, kListBytesMax));
  const size_t before = nodes.size();
  std::string_view rest = content;
  for (size_t number = 1; !rest.empty(); ++number) {
    const size_t end = std::min(rest.find_first_of("\r\n"), rest.size());
    if (const Status added = AddLine(rest.substr(0, end), default_port, nodes); !added) {
      return Fail(ErrorCode::kInvalidArgument,
                  fmt::format("{}:{}: {}", file, number, added.error().message));
    }
    rest.remove_prefix(end);
    rest.remove_prefix(rest.starts_with("\r\n") ? 2 : std::min<size_t>(rest.size(), 1));
  }
  if (nodes.size() > before) return {};
  return Fail(ErrorCode::kInvalidArgument, fmt::format("{}: the file lists no nodes", file));
}

Status AddOneEntry(NodeList& list, std::string_view entry, const std::string& directory) {
  if (list.named.size() + list.files.size() == kEndpointsMax) return TooManyEndpoints();
  if (!entry.starts_with(kFileEntry)) {
    ASSIGN_OR_RETURN(Endpoint endpoint, ParseEndpoint(entry, list.default_port));
    list.named.push_back(std::move(endpoint));
    return {};
  }
  const std::string_view path = entry.substr(kFileEntry.size());
  if (path.empty()) return Fail(ErrorCode::kInvalidArgument, "'file:' must be followed by a path");
  // Read again when the process may work elsewhere.
  std::error_code error;
  const auto file = std::filesystem::absolute(ResolvePath(path, directory), error);
  if (error) return Fail(ErrnoError(error.value(), "cannot resolve " + Escaped(entry)));
  list.files.push_back(file.lexically_normal().string());
  return {};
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
  for (const std::string_view item : SplitAtCommas(entry)) {
    RETURN_IF_ERROR(AddOneEntry(list, item, directory));
  }
  return {};
}

Result<NodeList> ParseNodeList(std::string_view text, uint16_t default_port) {
  NodeList list;
  list.default_port = default_port;
  RETURN_IF_ERROR(AddEntry(list, text));
  return list;
}

Result<std::vector<Endpoint>> ReadNodes(const NodeList& list) {
  std::vector<Endpoint> nodes = list.named;
  for (const std::string& file : list.files) {
    RETURN_IF_ERROR(ReadFile(file, list.default_port, nodes));
  }
  return nodes;
}

Result<std::vector<Endpoint>> FindNodes(const NodeList& list, const ResolveHost& resolve) {
  ASSIGN_OR_RETURN(const std::vector<Endpoint> nodes, ReadNodes(list));
  std::vector<Endpoint> found;
  std::set<std::tuple<std::string, uint16_t, std::string>> seen;
  const auto add_once = [&](const Endpoint& one) {
    if (seen.emplace(one.host, one.port, one.certificate_name).second) found.push_back(one);
  };
  size_t names = 0;
  for (const Endpoint& node : nodes) {
    const bool as_written = rpc::IsNumericAddress(node.host) || ++names > kNamesLookedUpMax;
    const Result<std::vector<std::string>> addresses =
        as_written ? std::vector<std::string>{node.host} : resolve(node.host);
    if (!addresses || !IsOfSeveral(*addresses)) {
      add_once(node);
      continue;
    }
    for (const std::string& address : *addresses) add_once({address, node.port, node.host});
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
