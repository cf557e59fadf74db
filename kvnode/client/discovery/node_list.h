// SPDX-License-Identifier: Apache-2.0
//
// NodeList: where the nodes of a cluster are found, as every configuration and option spells it, in
// entries:
//
//   HOST[:PORT]  a node; or several, when the name HOST has several addresses
//   file:PATH    those that the file lists, HOST[:PORT] on each line; '#' begins a comment
//
// What it stands for changes with name servers and files, so it is asked for again when nodes fail:
// GetNodeList, the one interface behind which clients and nodes have it. A program may bring its
// own.
#ifndef METARING_KVNODE_CLIENT_DISCOVERY_NODE_LIST_H_
#define METARING_KVNODE_CLIENT_DISCOVERY_NODE_LIST_H_

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "kvnode/base/result.h"
#include "kvnode/client/discovery/endpoint.h"

namespace metaring::client {

// The nodes as of now, 1 to kEndpointsMax. It may wait.
using GetNodeList = std::function<Result<std::vector<Endpoint>>()>;
// The numeric addresses of a name. It may wait.
using ResolveHost = std::function<Result<std::vector<std::string>>(const std::string& host)>;

struct NodeList {
  std::vector<Endpoint> named;
  std::vector<std::string> files;
  uint16_t default_port = kClientPort;  // of hosts without one, also in the files

  bool empty() const { return named.empty() && files.empty(); }
  // ENTRY[,ENTRY...]
  std::string ToString() const;
  friend bool operator==(const NodeList&, const NodeList&) = default;
};

// Adds one entry, or several between commas. A path is relative to `directory`; empty: to that
// of the process. kInvalidArgument names the entry.
Status AddEntry(NodeList& list, std::string_view entry, const std::string& directory = "");
// ENTRY[,ENTRY...], at least one. kInvalidArgument names the entry that is wrong.
Result<NodeList> ParseNodeList(std::string_view text, uint16_t default_port = kClientPort);

// With what the files have now, names as they are: without waiting for a name server.
// kInvalidArgument with "FILE:LINE: what"; kNotFound.
Result<std::vector<Endpoint>> ReadNodes(const NodeList& list);
// Each address of a name that has several, too; a name that nobody knows now stays a name. Only
// the first 64 names are looked up: in a longer list, each further name stands for one node.
Result<std::vector<Endpoint>> FindNodes(const NodeList& list, const ResolveHost& resolve);
// By the system's name servers, which have a few seconds for each name.
Result<std::vector<Endpoint>> FindNodes(const NodeList& list);
// Null when the list never stands for anything else.
GetNodeList GetNodeListOf(const NodeList& list);

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_DISCOVERY_NODE_LIST_H_
