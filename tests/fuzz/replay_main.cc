// SPDX-License-Identifier: Apache-2.0
//
// The main function of a fuzz target without libFuzzer: `fuzz_NAME DIRECTORY` runs the target's own
// seeds, and then every file in the directory. An input that breaks a promise ends the process.
#include <fmt/format.h>

#include <cstdio>
#include <filesystem>
#include <fstream>
#include <set>
#include <sstream>
#include <system_error>

#include "kvnode/base/check.h"
#include "kvnode/base/logging.h"
#include "tests/fuzz/fuzz_target.h"

int main(int argc, char** argv) {
  namespace fs = std::filesystem;
  std::error_code error;
  std::set<fs::path> files;
  if (argc == 2) files.insert(fs::directory_iterator(argv[1], error), fs::directory_iterator());
  if (files.empty()) {
    fmt::print(stderr, "usage: {} DIRECTORY\nThe directory must have at least one input.\n",
               argv[0]);
    return 2;
  }
  CHECK(metaring::InitLogging("/dev/null", metaring::LogLevel::kError));
  for (const metaring::Bytes& seed : metaring::fuzz::Seeds()) metaring::fuzz::RunInput(seed);
  for (const fs::path& path : files) {
    fmt::print(stderr, "{}\n", path.string());
    std::ifstream file(path, std::ios::binary);
    CHECK(file.is_open());
    std::ostringstream input;
    input << file.rdbuf();
    metaring::fuzz::RunInput(input.view());
  }
  fmt::print("{} inputs passed\n", files.size());
  return 0;
}
