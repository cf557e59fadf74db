// SPDX-License-Identifier: Apache-2.0
//
// The volumes that are mounted on this machine, and whether somebody still serves them.
#ifndef METARING_KVNODE_CTL_OBSERVE_LOCAL_MOUNTS_H_
#define METARING_KVNODE_CTL_OBSERVE_LOCAL_MOUNTS_H_

#include <chrono>
#include <string>
#include <vector>

namespace metaring::ctl {

struct LocalMount {
  enum class State {
    kServed,
    kLeft,    // its process is gone: everything there is ENOTCONN
    kSilent,  // its process did not answer in time
  };
  std::string source;
  std::string mountpoint;
  State state = State::kServed;
};

// Each is asked by a process of its own: who waits for a mount that does not answer may not be
// killable. All of them together have `wait`.
std::vector<LocalMount> FindLocalMounts(std::chrono::milliseconds wait);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_OBSERVE_LOCAL_MOUNTS_H_
