// SPDX-License-Identifier: Apache-2.0
//
// The ring of a cluster as text and JSON: who has how much of it, how evenly, and a picture of
// whose token is on each slot.
#ifndef METARING_KVNODE_CTL_CLUSTER_RING_PICTURE_H_
#define METARING_KVNODE_CTL_CLUSTER_RING_PICTURE_H_

#include <nlohmann/json_fwd.hpp>
#include <string>

#include "kvnode/client/cluster_info.h"
#include "kvnode/placement/balance.h"
#include "kvnode/placement/ring.h"

namespace metaring::ctl {

// The picture has so many characters at most: on a larger ring each stands for several slots, and
// shows the first of them.
inline constexpr uint32_t kPictureMax = 2'048;
inline constexpr uint32_t kPictureWidth = 64;

// Immutable.
class RingPicture {
 public:
  // `map` is valid; shares are those of keyspaces of so many replicas.
  RingPicture(client::ClusterMap map, uint32_t replicas);

  std::string Table() const;
  // Rows of "SLOT  LETTERS"; which letter is whose is in the table.
  std::string Picture() const;
  nlohmann::json ToJson() const;

 private:
  uint32_t TokensOf(NodeId node) const;

  const client::ClusterMap map_;
  const placement::Ring ring_;
  const uint32_t replicas_;  // effective
  const std::vector<placement::NodeLoad> loads_;
};

// Of the `index`th node by id: A to Z, a to z, 0 to 9, then *.
char LetterOf(size_t index);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_CLUSTER_RING_PICTURE_H_
