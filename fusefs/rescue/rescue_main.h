// SPDX-License-Identifier: Apache-2.0
//
// `fusefs rescue`: lists, recovers and deletes the entries of a rescue directory.
#ifndef METARING_FUSEFS_RESCUE_RESCUE_MAIN_H_
#define METARING_FUSEFS_RESCUE_RESCUE_MAIN_H_

namespace metaring::fusefs::rescue {

// `argv` starts at "rescue". Returns the exit status.
int RunRescue(int argc, char** argv);

}  // namespace metaring::fusefs::rescue

#endif  // METARING_FUSEFS_RESCUE_RESCUE_MAIN_H_
