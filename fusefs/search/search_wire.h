// SPDX-License-Identifier: Apache-2.0
//
// The values of a search to and from the structs of thrift/files.thrift. Everything that is
// received is checked: kInvalidArgument. Requests are built without their target.
#ifndef METARING_FUSEFS_SEARCH_SEARCH_WIRE_H_
#define METARING_FUSEFS_SEARCH_SEARCH_WIRE_H_

#include <files_types.h>

#include "fusefs/search/search.h"

namespace metaring::fusefs::search {

wire::FileStat StatToWire(const Inode& inode, uint64_t version);

wire::FileFindRequest FindRequestOf(const Request& request);
wire::FileDuRequest DuRequestOf(const Request& request);
Result<Request> FromWire(const wire::FileFindRequest& request);
Result<Request> FromWire(const wire::FileDuRequest& request);

wire::FileFindReply FindReplyOf(Page page);
wire::FileDuReply DuReplyOf(Page page);
Result<Page> FromWire(wire::FileFindReply reply, const Request& request);
Result<Page> FromWire(wire::FileDuReply reply);

wire::FileScanRequest ToWire(const Step& step);
Result<Step> FromWire(const wire::FileScanRequest& request);
wire::FileScanReply ToWire(StepResult result);
Result<StepResult> FromWire(wire::FileScanReply reply, const Step& step);

}  // namespace metaring::fusefs::search

#endif  // METARING_FUSEFS_SEARCH_SEARCH_WIRE_H_
