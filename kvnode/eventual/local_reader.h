// SPDX-License-Identifier: Apache-2.0
//
// LocalReader serves gets at level one on the threads of the network, so that they need not wait
// for the driver's thread. The driver publishes which slots may be read this way.
#ifndef METARING_KVNODE_EVENTUAL_LOCAL_READER_H_
#define METARING_KVNODE_EVENTUAL_LOCAL_READER_H_

#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "kvnode/base/board.h"
#include "kvnode/eventual/context.h"

namespace metaring::eventual {

// Get is thread-safe. Publish is for the driver's thread.
class LocalReader {
 public:
  LocalReader(const store::Store& store, const Replicas& replicas)
      : store_(store), replicas_(replicas) {}

  // Must be called before a commit that removes records other than purged tombstones. It takes
  // time in proportion to the slots.
  void Publish(Context& context);
  std::optional<state::Record> Get(Target target, ByteView key) const;

 private:
  struct Keyspace {
    std::vector<bool> readable{};  // by slot
    quorum::Stamp settled = 0;     // the lowest of these slots
  };
  struct Published {
    std::shared_ptr<const Layout> layout{};
    std::map<KeyspaceId, Keyspace> keyspaces{};
  };

  const store::Store& store_;
  const Replicas& replicas_;
  Board<Published> board_;
};

}  // namespace metaring::eventual

#endif  // METARING_KVNODE_EVENTUAL_LOCAL_READER_H_
