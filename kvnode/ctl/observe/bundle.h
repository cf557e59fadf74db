// SPDX-License-Identifier: Apache-2.0
//
// Bundle: what somebody who is not there needs to look at a problem, as files of an archive. What
// goes into it is named here and in bundle.cc, one by one: nothing is copied that could hold a key,
// a token, or what users have stored. Names that they have given are replaced (redactor.h).
#ifndef METARING_KVNODE_CTL_OBSERVE_BUNDLE_H_
#define METARING_KVNODE_CTL_OBSERVE_BUNDLE_H_

#include <string>
#include <vector>

#include "kvnode/base/bytes.h"
#include "kvnode/client/remote/remote_cluster.h"

namespace metaring::ctl {

// Of each log so many lines, its last.
inline constexpr size_t kLogLinesMax = 10'000;

// Files of this machine to look into; what may leave it is picked out of them.
struct BundleSources {
  std::vector<std::string> logs;
  std::vector<std::string> node_configs;  // empty: /etc/metaring's, if it is there
};

struct BundleFile {
  std::string name;  // "status.json"
  std::string what;  // a few words, for the manifest
  Bytes content;
};

struct Bundle {
  std::vector<BundleFile> files;
  // What is not in it although it might be, and why, a sentence each.
  std::vector<std::string> left_out;
  int64_t made_at = 0;  // in seconds since 1970
};

// With the journal of this machine. As Examine; a cluster that does not answer is a
// part of what is told.
Result<Bundle> Collect(const client::RemoteOptions& options, const BundleSources& sources);

// With the manifest as its first file; everything is in one folder.
Bytes ArchiveOf(const Bundle& bundle);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_OBSERVE_BUNDLE_H_
