// SPDX-License-Identifier: Apache-2.0
//
// The bug that IsPlanted reports in plants_test.
#ifndef METARING_TESTS_SIM_PLANTED_H_
#define METARING_TESTS_SIM_PLANTED_H_

#include <atomic>

#include "kvnode/base/plant.h"

namespace metaring {

inline std::atomic<Plant> planted = Plant::kNone;

}  // namespace metaring

#endif  // METARING_TESTS_SIM_PLANTED_H_
