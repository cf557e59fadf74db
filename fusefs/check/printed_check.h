// SPDX-License-Identifier: Apache-2.0
//
// A check with its printed report, for `fusefs check` and `kvctl salvage`.
#ifndef METARING_FUSEFS_CHECK_PRINTED_CHECK_H_
#define METARING_FUSEFS_CHECK_PRINTED_CHECK_H_

#include <functional>
#include <memory>
#include <string>

#include "fusefs/meta/volume.h"
#include "kvnode/base/clock.h"
#include "kvnode/client/kv.h"

namespace metaring::fusefs {

// The keyspace of a volume, opened.
struct VolumeToCheck {
  std::shared_ptr<void> store;  // what `kv` is of
  client::Kv* kv = nullptr;
  std::string name;
  // Of a cluster, where others may be changing it: CheckOptions::freeze.
  std::function<Result<std::shared_ptr<client::Kv>>()> freeze;
};

struct RepairOptions {
  bool repair = false;
  bool rebuild = false;      // a lost volume record; with `repair`
  uint32_t block_bytes = 0;  // for RebuildVolume
};
enum class CheckOutcome { kClean = 0, kRepaired = 1, kProblemsLeft = 4 };  // the exit status

// Prints the report on stdout. Errors: those of LoadVolume, RebuildVolume and CheckVolume.
Result<CheckOutcome> CheckAndPrint(const VolumeToCheck& checked, const RepairOptions& repairs,
                                   const Clock& clock);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_CHECK_PRINTED_CHECK_H_
