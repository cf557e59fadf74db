// SPDX-License-Identifier: Apache-2.0
#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"
#include "fusefs/ops/ops.h"

namespace metaring::fusefs {

Result<Sessions> ListSessions(client::Kv& kv) {
  Sessions sessions;
  client::ScanRequest scan;
  scan.one_place = true;
  scan.begin = keys::SessionPrefix();
  do {
    ASSIGN_OR_RETURN(const client::ScanPage page, kv.Scan(scan));
    for (const client::ScanItem& item : page.items) {
      ASSIGN_OR_RETURN(SessionRecord session, DecodeSession(item.record.value));
      if (const auto id = keys::ParseSession(item.key)) sessions.emplace(*id, std::move(session));
    }
    scan.cursor = page.cursor;
  } while (!scan.cursor.empty());
  return sessions;
}

}  // namespace metaring::fusefs
