// SPDX-License-Identifier: Apache-2.0
//
// Terminal: a screen that is drawn anew, single keys, and signals as events, by termios(3) and the
// control sequences that every terminal has had since the VT100.
#ifndef METARING_KVNODE_CTL_OBSERVE_TERMINAL_H_
#define METARING_KVNODE_CTL_OBSERVE_TERMINAL_H_

#include <termios.h>

#include <chrono>
#include <optional>
#include <string>
#include <vector>

#include "kvnode/base/result.h"

namespace metaring::ctl {

// What has happened; nothing of it: the time is over.
struct Event {
  char key = 0;
  int signal = 0;  // SIGINT, SIGTERM or SIGHUP
  bool resized = false;
};

// Signals as events. To be made before threads are, which would take them.
class Signals {
 public:
  Signals();
  ~Signals();
  Signals(const Signals&) = delete;
  Signals& operator=(const Signals&) = delete;

  // The first event until `end`. `with_keys`: also those of stdin; its end is the key 'q'.
  Event Await(std::chrono::steady_clock::time_point end, bool with_keys) const;

 private:
  int fd_;
};

// One caller. As it was before when it ends.
class Terminal {
 public:
  // kInvalidArgument: stdin and stdout are none.
  static Result<Terminal> Open();
  Terminal(Terminal&& other) noexcept;
  Terminal& operator=(Terminal&&) = delete;
  Terminal(const Terminal&) = delete;
  Terminal& operator=(const Terminal&) = delete;
  ~Terminal();

  struct Size {
    size_t columns;
    size_t rows;
  };
  static Size GetSize();  // 80 x 24 when it does not say
  // The whole screen; lines are no longer than it is wide. Line `marked` is shown inverted.
  void Draw(const std::vector<std::string>& lines, size_t marked);

 private:
  explicit Terminal(const termios& before) : before_(before) {}

  std::optional<termios> before_;  // nothing: another object has it
};

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_OBSERVE_TERMINAL_H_
