// SPDX-License-Identifier: Apache-2.0
//
// What a client needs to notice that its certificate files were replaced.
#ifndef METARING_KVNODE_CLIENT_REMOTE_CERTIFICATE_FILES_H_
#define METARING_KVNODE_CLIENT_REMOTE_CERTIFICATE_FILES_H_

#include <optional>
#include <string>

#include "kvnode/rpc/tls.h"

namespace metaring::client {

// `tls` with absolute paths. Nothing unless all are regular files: a pipe can be read only once.
std::optional<rpc::TlsOptions> RenewableFiles(std::optional<rpc::TlsOptions> tls);

// Changes when one of the files is replaced, rewritten or removed.
std::string StampOfFiles(const rpc::TlsOptions& tls);

// Whether the absolute path of one of the files leads through `directory`, a canonical path.
bool AnyFileIsBelow(const rpc::TlsOptions& tls, const std::string& directory);

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_REMOTE_CERTIFICATE_FILES_H_
