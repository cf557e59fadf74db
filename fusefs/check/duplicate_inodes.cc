// SPDX-License-Identifier: Apache-2.0
#include "fusefs/check/duplicate_inodes.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <tuple>

#include "fusefs/meta/codec.h"

namespace metaring::fusefs {
namespace {

std::vector<Batch> KeepNewest(Ino ino, const std::vector<InodeRecord>& records) {
  // A record never returns from a key of its own to an entry.
  const InodeRecord& kept = *std::ranges::max_element(records, {}, [](const InodeRecord& each) {
    return std::tuple(each.has_links, each.is_own, each.ctime);
  });
  std::vector<Batch> mend;
  for (const InodeRecord& each : records) {
    if (&each == &kept) continue;
    Batch& batch = mend.emplace_back();
    batch.RequireVersion(each.key, each.version);
    batch.RequireExists(kept.key);
    if (kept.is_own && each.has_links) {
      batch.Put(each.key, EncodeReference(ino, S_IFREG));
    } else {
      batch.Delete(each.key);
    }
  }
  return mend;
}

}  // namespace

std::vector<Problem> FindDuplicateInodes(const Survey& survey, bool with_mends) {
  std::vector<Problem> problems;
  for (const auto& [ino, records] : survey.suspects) {
    if (records.size() < 2) continue;
    std::map<uint64_t, std::vector<InodeRecord>> by_generation;
    for (const InodeRecord& each : records) {
      if (each.generation) by_generation[*each.generation].push_back(each);
    }
    Problem problem{{}, {}, ino, PathsOf(survey, ino)};
    for (const auto& [generation, sharing] : by_generation) {
      if (sharing.size() < 2) continue;
      problem.forbids_sweep = true;
      if (with_mends) std::ranges::move(KeepNewest(ino, sharing), std::back_inserter(problem.mend));
    }
    problem.what = fmt::format("inode {} has {} records{}", ino.value(), records.size(),
                               problem.forbids_sweep
                                   ? " that share its blocks"
                                   : "; copy each with `kvctl fs cat`, and then remove them");
    problems.push_back(std::move(problem));
  }
  return problems;
}

}  // namespace metaring::fusefs
