// SPDX-License-Identifier: Apache-2.0
//
// Uses libmetaring's Volume for test_fs_mirror.py. It mirrors a directory as /copy without "*.o",
// first as a dry run, and prints the changes. Then it prints what a search with every newer test
// finds.
//
//   mirror_driver CONFIG_FILE VOLUME LOCAL_DIR
#include <metaring/metaring.h>
#include <unistd.h>

#include <cstdio>
#include <string>
#include <vector>

#include "kvnode/base/result.h"

namespace {

metaring::Status MirrorAndFind(const std::string& config_file, const std::string& name,
                               const std::string& local_directory) {
  ASSIGN_OR_RETURN(metaring::Client client, metaring::Client::Open({.config_file = config_file}));
  ASSIGN_OR_RETURN(metaring::Volume volume, metaring::Volume::Open(client, name));
  for (const bool dry_run : {true, false}) {
    const auto print = [](metaring::ImportChange change, const std::string& path) {
      if (change == metaring::ImportChange::kDelete) std::printf("delete %s\n", path.c_str());
    };
    RETURN_IF_ERROR(volume.Import(
        local_directory, "/copy",
        {.deletes = true, .excludes = {"*.o"}, .dry_run = dry_run, .on_change = print}));
  }
  const metaring::FindOptions tests{.inames = {"FILE*"},
                                    .paths = {"*/in/*"},
                                    .mmins = {"-60"},
                                    .perms = {"-u+x"},
                                    .newer = "/copy/reference",
                                    .group = std::to_string(::getgid()),
                                    .empty = true,
                                    .depth_min = 2,
                                    .depth_max = 2};
  return volume.Find("/copy", tests, [](const std::vector<metaring::FoundFile>& page) {
    for (const metaring::FoundFile& file : page) std::puts(file.path.c_str());
    return true;
  });
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 4) return 2;
  const metaring::Status done = MirrorAndFind(argv[1], argv[2], argv[3]);
  if (!done) std::puts(done.error().message.c_str());
  return done ? 0 : 1;
}
