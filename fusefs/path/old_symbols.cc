// SPDX-License-Identifier: Apache-2.0
//
// The functions that programs compiled with the headers of 0.2.0 call, where a struct has grown
// since. The current functions carry an ABI tag, so these can take their former symbols. In the
// Itanium C++ ABI, a member function is called like a function that takes the object first.
#include "kvnode/client/metaring/volume.h"

namespace metaring::release_0_2 {

struct FindOptions {
  std::vector<std::string> names;
  std::vector<std::string> types;
  std::vector<std::string> sizes;
  std::vector<std::string> mtimes;
  std::optional<std::string> user;
  std::map<std::string, std::optional<std::string>> xattrs;
  bool attributes = false;
};

struct ImportSummary {
  uint64_t created = 0;
  uint64_t updated = 0;
  uint64_t unchanged = 0;
  uint64_t errors = 0;
  uint64_t bytes = 0;
};

struct ImportOptions {
  bool metadata_only = false;
  std::function<void(const std::string& local_path, const Error& error)> on_error;
  std::function<bool(const ImportSummary& so_far)> on_progress;
};

using TakePage = std::function<bool(const std::vector<FoundFile>& page)>;

// clang-format off
Status Find(Volume& volume, std::string_view path, const FindOptions& options, const TakePage& take)
    asm("_ZN8metaring6Volume4FindESt17basic_string_viewIcSt11char_traitsIcEERKNS_11FindOptionsE"
        "RKSt8functionIFbRKSt6vectorINS_9FoundFileESaISA_EEEE");
Result<ImportSummary> Import(Volume& volume, const std::string& local_directory,
                             const std::string& path, const ImportOptions& options)
    asm("_ZN8metaring6Volume6ImportERKNSt7__cxx1112basic_stringIcSt11char_traitsIcESaIcEEES8_"
        "RKNS_13ImportOptionsE");
// clang-format on

Status Find(Volume& volume, std::string_view path, const FindOptions& options,
            const TakePage& take) {
  const metaring::FindOptions current{options.names,     options.types, options.sizes,
                                      options.mtimes,    options.user,  options.xattrs,
                                      options.attributes};
  return volume.Find(path, current, take);
}

Result<ImportSummary> Import(Volume& volume, const std::string& local_directory,
                             const std::string& path, const ImportOptions& options) {
  const auto shorten = [](const metaring::ImportSummary& whole) {
    return ImportSummary{whole.created, whole.updated, whole.unchanged, whole.errors, whole.bytes};
  };
  const auto on_progress = [&](const metaring::ImportSummary& so_far) {
    return !options.on_progress || options.on_progress(shorten(so_far));
  };
  const auto summary =
      volume.Import(local_directory, path, {options.metadata_only, options.on_error, on_progress});
  if (!summary) return Fail(summary.error());
  return shorten(*summary);
}

}  // namespace metaring::release_0_2
