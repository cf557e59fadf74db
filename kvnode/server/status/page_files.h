// SPDX-License-Identifier: Apache-2.0
//
// The files of page/, which the build puts into the binary (embed.cmake).
#ifndef METARING_KVNODE_SERVER_STATUS_PAGE_FILES_H_
#define METARING_KVNODE_SERVER_STATUS_PAGE_FILES_H_

#include <span>

namespace metaring::server {

struct PageFile {
  const char* path;  // "/status.css"
  const char* type;
  const char* content;
};
std::span<const PageFile> PageFiles();

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_STATUS_PAGE_FILES_H_
