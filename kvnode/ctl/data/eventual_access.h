// SPDX-License-Identifier: Apache-2.0
//
// The options of get, put, delete and scan for eventual keyspaces, and the Kv that applies them.
#ifndef METARING_KVNODE_CTL_DATA_EVENTUAL_ACCESS_H_
#define METARING_KVNODE_CTL_DATA_EVENTUAL_ACCESS_H_

#include <functional>
#include <string>

#include "kvnode/client/kv.h"
#include "kvnode/ctl/store_access.h"

namespace metaring::ctl {

struct EventualArguments {
  std::string session_file;
  std::string context;  // hexadecimal
  const CLI::Option* context_option = nullptr;
  bool partial = false;  // a get may leave out siblings that do not fit into one reply
};

// Declares --consistency and --session.
void DeclareEventualOptions(CLI::App& command, StoreOptions& store, EventualArguments& arguments);
void DeclareContext(CLI::App& command, EventualArguments& arguments);

// As RunOnKeyspace, for a keyspace of either mode. The records that `body` reads from an eventual
// keyspace have their distinct siblings, decoded, in Record::versions.
int RunOnAnyKeyspace(const StoreOptions& store, const EventualArguments& arguments,
                     const std::string& keyspace,
                     const std::function<Result<int>(client::Kv& kv)>& body);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_DATA_EVENTUAL_ACCESS_H_
