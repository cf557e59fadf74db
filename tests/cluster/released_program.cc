// SPDX-License-Identifier: Apache-2.0
//
// released_program CONFIG VOLUME DIRECTORY: imports a directory and searches it.
// test_library_abi.py compiles it with the headers of release 0.2.0.
#include <metaring/metaring.h>

#include <array>
#include <iostream>

namespace {

// A library that reads past the options finds true flags and invalid pointers.
template <typename Options>
struct Guarded {
  Guarded() { guard.fill(1); }
  Options options;
  std::array<char, 512> guard{};
};

}  // namespace

int main(int argc, char** argv) {
  if (argc != 4) return 2;
  auto client = metaring::Client::Open({.config_file = argv[1]});
  if (!client) return 1;
  auto volume = metaring::Volume::Open(*client, argv[2]);
  if (!volume) return 1;

  Guarded<metaring::ImportOptions> copy;
  const auto summary = volume->Import(argv[3], "/", copy.options);
  if (!summary) return 1;
  std::cout << summary->created << " created, " << summary->bytes << " bytes\n";
  copy.options.on_progress = [](const metaring::ImportSummary&) { return false; };
  const auto stopped = volume->Import(argv[3], "/", copy.options);
  if (!stopped) std::cout << metaring::ErrorCodeName(stopped.error().code) << '\n';

  Guarded<metaring::FindOptions> search;
  search.options.names = {"*.txt"};
  const auto print = [](const std::vector<metaring::FoundFile>& page) {
    for (const metaring::FoundFile& file : page) std::cout << file.path << '\n';
    return true;
  };
  return volume->Find("/", search.options, print) ? 0 : 1;
}
