// SPDX-License-Identifier: Apache-2.0
//
// The structs of history.thrift to and from the values of state/key_history.h. What comes in is
// checked for its form only: kInvalidArgument, naming the field. Requests get no Target here.
#ifndef METARING_KVNODE_CLIENT_WIRE_WIRE_HISTORY_H_
#define METARING_KVNODE_CLIENT_WIRE_WIRE_HISTORY_H_

#include <Versions.h>

#include <vector>

#include "kvnode/base/result.h"
#include "kvnode/client/wire/methods.h"
#include "kvnode/placement/keyspace_history.h"
#include "kvnode/state/key_history.h"

namespace metaring::client {

inline constexpr Method<wire::Versions_put_expiring_args, wire::Versions_put_expiring_result>
    kPutExpiring{"put_expiring"};
inline constexpr Method<wire::Versions_history_args, wire::Versions_history_result> kHistory{
    "history"};
inline constexpr Method<wire::Versions_history_export_args, wire::Versions_history_export_result>
    kHistoryExport{"history_export"};
inline constexpr Method<wire::Versions_history_import_args, wire::Versions_history_import_result>
    kHistoryImport{"history_import"};

wire::HistoryRequest ToWire(state::HistoryRequest request);
Result<state::HistoryRequest> FromWire(wire::HistoryRequest&& from);
wire::HistoryReply ToWire(state::HistoryPage page);
Result<state::HistoryPage> FromWire(wire::HistoryReply&& from);

wire::HistoryExportRequest ToWire(state::ExportRequest request);
Result<state::ExportRequest> FromWire(wire::HistoryExportRequest&& from);
wire::HistoryExportReply ToWire(state::ExportPage page);
Result<state::ExportPage> FromWire(wire::HistoryExportReply&& from);

std::vector<wire::KeyVersion> ToWire(std::vector<state::KeyVersion> versions);
Result<std::vector<state::KeyVersion>> FromWire(std::vector<wire::KeyVersion>&& from);

Result<placement::HistoryChange> HistoryChangeOf(const wire::KeyspaceAlterRequest& request);

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_WIRE_WIRE_HISTORY_H_
