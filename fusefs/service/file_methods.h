// SPDX-License-Identifier: Apache-2.0
//
// The methods of thrift/files.thrift. Each checks its request, calls Files and builds the reply.
// The caller has checked the grant and opened the volume that the request's target names.
#ifndef METARING_FUSEFS_SERVICE_FILE_METHODS_H_
#define METARING_FUSEFS_SERVICE_FILE_METHODS_H_

#include <files_types.h>

#include "fusefs/path/files.h"

namespace metaring::fusefs::service {

// An absent path is the root. An empty one is an error.
template <typename Request>
std::string_view PathOf(const Request& request) {
  return request.__isset.path ? std::string_view(request.path) : "/";
}

using Updated = Result<wire::FileUpdateReply>;

Result<wire::FileStatReply> Stat(Files& files, const wire::FileStatRequest& request);
Result<wire::FileStatManyReply> StatMany(Files& files, const wire::FileStatManyRequest& request);
Result<wire::FileListReply> List(Files& files, const wire::FileListRequest& request);
Result<wire::FileReadReply> Read(Files& files, const wire::FileReadRequest& request);
Result<wire::FileReadlinkReply> Readlink(Files& files, const wire::FileReadlinkRequest& request);
Result<wire::FileGetXattrReply> GetXattr(Files& files, const wire::FileGetXattrRequest& request);
Result<wire::FileListXattrReply> ListXattr(Files& files, const wire::FileListXattrRequest& request);

Updated Mkdir(Files& files, const wire::FileCreateRequest& request);
Updated Create(Files& files, const wire::FileCreateRequest& request);
Updated Symlink(Files& files, const wire::FileSymlinkRequest& request);
Updated Write(Files& files, const wire::FileWriteRequest& request);
Updated Setattr(Files& files, const wire::FileSetattrRequest& request);
Updated SetXattr(Files& files, const wire::FileSetXattrRequest& request);
Updated RemoveXattr(Files& files, const wire::FileRemoveXattrRequest& request);
Updated Link(Files& files, const wire::FileLinkRequest& request);
Updated Rename(Files& files, const wire::FileRenameRequest& request);
Updated Remove(Files& files, const wire::FileRemoveRequest& request);

}  // namespace metaring::fusefs::service

#endif  // METARING_FUSEFS_SERVICE_FILE_METHODS_H_
