// SPDX-License-Identifier: Apache-2.0
//
// Whose a data directory is: the cluster and the node that it was made for, in a file NODE beside
// those of the store (store/directory.h). A daemon never serves the directory of another one.
//
//   NODE  text, written once, as NODE.new and then renamed:
//           "metaring node " VERSION "\n" "cluster " 32 hex digits "\n" "id " decimal "\n"
//           "directory " 16 hex digits "\n"
//           "sum " 16 hex digits "\n"
//         sum is the xxh3 of all bytes before its line. Version 2 has no directory. An example:
//           metaring node 3
//           cluster 6f1c0e0d5b9a4c2f8e7d6c5b4a392817
//           id 1
//           directory 5f3a9c1e7b2d4860
//           sum dc33f15df8b37fc6
#ifndef METARING_KVNODE_SERVER_MEMBER_NODE_IDENTITY_H_
#define METARING_KVNODE_SERVER_MEMBER_NODE_IDENTITY_H_

#include <cstdint>
#include <optional>
#include <string>

#include "kvnode/base/bytes.h"
#include "kvnode/base/result.h"

namespace metaring::server {

struct NodeIdentity {
  std::string cluster_id;  // 32 hex digits; empty in a configuration: any
  uint64_t node_id = 0;
  // Which of all directories that this node ever had (placement::ClusterNode::directory); 0: not
  // said, in a configuration and in version 2.
  uint64_t directory = 0;
};

// Whether the directory, if it is there and has an identity, is `wanted`'s. kFormatMismatch says
// which it is; also for another format, and for a NODE that is damaged.
Status CheckIdentity(const std::string& directory, const NodeIdentity& wanted);
// The same, and the identity; nothing: it has none, or is not there.
Result<std::optional<NodeIdentity>> FindIdentity(const std::string& directory,
                                                 const NodeIdentity& wanted);

// 32 random hex digits.
Result<std::string> NewClusterId();
// A random number above 0, and within an int64_t.
uint64_t NewDirectoryNumber();

// The same as CheckIdentity, with the directory's lock held by the caller; without an identity it
// gets `wanted`'s, which has a cluster id, and without a number `wanted`'s or a new one.
Result<NodeIdentity> TakeIdentity(const std::string& directory, const NodeIdentity& wanted);

// The two directions of the file's text; `where` is for the message.
Bytes EncodeIdentity(const NodeIdentity& identity);
Result<NodeIdentity> DecodeIdentity(const std::string& where, ByteView text);

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_MEMBER_NODE_IDENTITY_H_
