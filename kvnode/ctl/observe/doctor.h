// SPDX-License-Identifier: Apache-2.0
//
// The command `kvctl doctor`: what is wrong or will be, and what to do.
#ifndef METARING_KVNODE_CTL_OBSERVE_DOCTOR_H_
#define METARING_KVNODE_CTL_OBSERVE_DOCTOR_H_

#include <nlohmann/json_fwd.hpp>
#include <string>
#include <vector>

#include "kvnode/ctl/command.h"
#include "kvnode/ctl/observe/checkup.h"

namespace metaring::ctl {

std::vector<Command> AddDoctorCommand(CLI::App& root);

// What it prints. One line when nothing was found.
std::string DoctorText(const Checkup& checkup, const std::vector<Finding>& findings,
                       bool shows_all = true);
nlohmann::json DoctorJson(const Checkup& checkup, const std::vector<Finding>& findings);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_OBSERVE_DOCTOR_H_
