// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/copy/copied_usage.h"

#include <fmt/format.h>

#include "fusefs/meta/keys.h"
#include "fusefs/meta/volume.h"
#include "kvnode/ctl/note.h"

namespace metaring::ctl {

void CopiedUsage::Note(ByteView key) {
  const auto under = fusefs::keys::ParseUnder(key);
  if (under && fusefs::keys::ParseUsedInDirectory(under->rest)) ledger_.Note(under->ino, {});
}

void CopiedUsage::Settle(Store& store, const std::string& keyspace) {
  if (ledger_.empty()) return;
  const Status settled = SettleIfVolume(store, keyspace);
  if (settled) return;
  PrintNote(fmt::format(
      "\"{}\" is complete, but its usage may be wrong until you run `fusefs check --repair`: {}",
      keyspace, settled.error().message));
}

Status CopiedUsage::SettleIfVolume(Store& store, const std::string& keyspace) {
  ASSIGN_OR_RETURN(const client::KeyspaceInfo info, store.Find(keyspace));
  if (info.options.IsEventual()) return {};
  ASSIGN_OR_RETURN(const auto kv, store.Open(keyspace));
  ASSIGN_OR_RETURN(const auto record, kv->Get(fusefs::keys::Volume()));
  if (!record) return {};
  ASSIGN_OR_RETURN(const fusefs::Volume volume, fusefs::LoadVolume(*kv));
  if (volume.read_only)
    return Fail(ErrorCode::kFormatMismatch, "it has features of a newer version");
  return ledger_.Settle(*kv);
}

}  // namespace metaring::ctl
