// SPDX-License-Identifier: Apache-2.0
//
// Shows the progress of a backup or restore on one line, if standard error is a terminal.
#ifndef METARING_KVNODE_CTL_BACKUP_PROGRESS_LINE_H_
#define METARING_KVNODE_CTL_BACKUP_PROGRESS_LINE_H_

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <cstdio>

namespace metaring::ctl {

// One caller.
class ProgressLine {
 public:
  ProgressLine() = default;
  ~ProgressLine() {
    if (is_terminal_) (void)std::fputs("\r\033[K", stderr);
  }
  ProgressLine(const ProgressLine&) = delete;
  ProgressLine& operator=(const ProgressLine&) = delete;

  void Show(uint64_t records, uint64_t bytes) const {
    if (!is_terminal_) return;
    const auto took = std::chrono::steady_clock::now() - began_;
    const double seconds = std::chrono::duration<double>(took).count();
    (void)std::fputs(fmt::format("\r{} records, {:.1f} MB, {:.0f} records/s\033[K", records,
                                 static_cast<double>(bytes) / 1e6,
                                 static_cast<double>(records) / std::max(seconds, 0.1))
                         .c_str(),
                     stderr);
  }

 private:
  const bool is_terminal_ = ::isatty(STDERR_FILENO) == 1;
  const std::chrono::steady_clock::time_point began_ = std::chrono::steady_clock::now();
};

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_BACKUP_PROGRESS_LINE_H_
