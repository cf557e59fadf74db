// SPDX-License-Identifier: Apache-2.0
//
// file_import of thrift/files.thrift. The caller has checked the write grant.
#ifndef METARING_FUSEFS_SERVICE_IMPORT_METHOD_H_
#define METARING_FUSEFS_SERVICE_IMPORT_METHOD_H_

#include <files_types.h>

#include "fusefs/path/files.h"

namespace metaring::fusefs::service {

Result<wire::FileImportReply> Import(Files& files, const wire::FileImportRequest& request);

}  // namespace metaring::fusefs::service

#endif  // METARING_FUSEFS_SERVICE_IMPORT_METHOD_H_
