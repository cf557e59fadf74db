// SPDX-License-Identifier: Apache-2.0
//
// Uses libmetaring's Volume for test_fs_watch.py: it watches the root, imports a directory as
// /copy, and prints the path of each created object. It resumes with a new watcher after each poll.
//
//   volume_driver CONFIG_FILE VOLUME LOCAL_DIR
#include <metaring/metaring.h>

#include <chrono>
#include <cstdint>
#include <cstdio>
#include <string>
#include <utility>
#include <vector>

#include "kvnode/base/result.h"

namespace {

metaring::Status ImportAndWatch(const std::string& config_file, const std::string& name,
                                const std::string& local_directory) {
  ASSIGN_OR_RETURN(metaring::Client client, metaring::Client::Open({.config_file = config_file}));
  ASSIGN_OR_RETURN(metaring::Volume volume, metaring::Volume::Open(client, name));
  ASSIGN_OR_RETURN(metaring::Volume::Watcher watcher, volume.Watch("/"));
  RETURN_IF_ERROR(volume.Mkdir("/copy"));
  ASSIGN_OR_RETURN(const metaring::ImportSummary summary, volume.Import(local_directory, "/copy"));
  for (uint64_t seen = 0; seen <= summary.created;) {
    ASSIGN_OR_RETURN(const auto events, watcher.Poll(std::chrono::seconds(1)));
    for (const metaring::FileEvent& event : events) {
      if (event.type != metaring::FileEventType::kCreate) continue;
      std::puts(event.path.c_str());
      ++seen;
    }
    ASSIGN_OR_RETURN(watcher, volume.Watch("/", watcher.cursor()));
  }
  return {};
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 4) return 2;
  const metaring::Status done = ImportAndWatch(argv[1], argv[2], argv[3]);
  if (!done) std::puts(done.error().message.c_str());
  return done ? 0 : 1;
}
