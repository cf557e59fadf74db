// SPDX-License-Identifier: Apache-2.0
#include "kvnode/eventual/local_reader.h"

#include <algorithm>
#include <utility>

#include "kvnode/eventual/answers.h"

namespace metaring::eventual {

void LocalReader::Publish(Context& context) {
  auto published = std::make_shared<Published>();
  published->layout = context.layout;
  for (const auto& [id, layout] : context.layout->keyspaces()) {
    Keyspace& keyspace = published->keyspaces[id];
    keyspace.readable.resize(layout.slots->size());
    keyspace.settled = context.Wall();
    for (size_t index = 0; index < layout.slots->size(); ++index) {
      const SlotReplicas& sets = (*layout.slots)[index];
      if (!sets.Contains(context.self)) continue;
      Replica& replica = context.replicas.Of({id, SlotId(static_cast<uint16_t>(index))});
      context.FillIfComplete(replica);
      if (!sets.IsCurrent(context.self) || !replica.filled) continue;
      keyspace.readable[index] = true;
      keyspace.settled = std::min(keyspace.settled, context.SettledAt(replica));
    }
  }
  board_.Post(std::move(published));
}

std::optional<state::Record> LocalReader::Get(Target target, ByteView key) const {
  const std::shared_ptr<const Published> published = board_.Get();
  const KeyspaceLayout* layout = published ? published->layout->Find(target.keyspace) : nullptr;
  if (layout == nullptr || key.size() > state::kKeyBytesMax ||
      target.level.value_or(layout->info.options.consistency) != placement::Consistency::kOne) {
    return std::nullopt;
  }
  const Scope scope = published->layout->ScopeOf(*layout, key);
  const Keyspace& keyspace = published->keyspaces.at(target.keyspace);
  if (!keyspace.readable[scope.slot.value()]) return std::nullopt;
  const auto view = store_.NewView();
  // Checked after the view was taken: it must show neither an erasure nor a write that a crash
  // could still undo.
  if (!view || board_.Get().get() != published.get() || !replicas_.IsDurable(scope.slot)) {
    return std::nullopt;
  }
  Result<StoredRecord> stored = LoadRecord(**view, scope, key);
  if (!stored) return std::nullopt;
  return ToClientRecord(target.keyspace, key, {std::move(stored->record), keyspace.settled});
}

}  // namespace metaring::eventual
