// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/old_copies.h"

#include <algorithm>

namespace metaring::sim {

void OldCopies::Take(SimNode& node, log::Lsn durable) {
  copy_ = Copy{&node, ImageOf(node), durable.value()};
  for (const auto& [id, each] : cluster_.nodes) {
    each->on_receive = [this, to = id](NodeId from, const strong::PeerMessage& message) {
      if (message.mark) Hear(to, from, *message.mark);
      return true;
    };
  }
}

void OldCopies::Hear(NodeId to, NodeId from, const strong::LogMark& mark) {
  if (!copy_ || from != copy_->node->id()) return;
  if (copy_->is_restored) {
    if (mark.era > copy_->era) copy_.reset();
    return;
  }
  // Only a process that started after the copy was made shows a log that the copy lacks.
  if (mark.opened < copy_->durable || mark.durable == mark.opened) return;
  copy_->era = std::max(copy_->era, mark.era);
  copy_->witnesses.insert(to);
}

void OldCopies::Crashed(NodeId node) {
  if (copy_) copy_->witnesses.erase(node);
}

bool OldCopies::MayRestore() const {
  if (!copy_ || copy_->is_restored) return false;
  return std::ranges::all_of(cluster_.nodes, [this](const auto& each) {
    if (each.second.get() == copy_->node) return true;
    return copy_->witnesses.contains(each.first) && !each.second->disk().power_is_cut();
  });
}

void OldCopies::Restore() {
  Copy& copy = copy_.value();
  RestoreImage(*copy.node, copy.image);
  copy.is_restored = true;
  ++restored_;
}

bool OldCopies::IsWitness(const SimNode& node) const {
  return copy_ && copy_->is_restored && &node != copy_->node;
}

}  // namespace metaring::sim
