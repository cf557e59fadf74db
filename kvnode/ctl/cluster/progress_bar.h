// SPDX-License-Identifier: Apache-2.0
//
// ProgressBar shows on standard error how much of a long operation is left.
#ifndef METARING_KVNODE_CTL_CLUSTER_PROGRESS_BAR_H_
#define METARING_KVNODE_CTL_CLUSTER_PROGRESS_BAR_H_

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <string>
#include <utility>

namespace metaring::ctl {

// Redraws one line on a terminal. Elsewhere it prints a line every few seconds.
class ProgressBar {
 public:
  explicit ProgressBar(const char* unit) : unit_(unit) {}

  void Show(uint64_t left) {
    constexpr uint64_t kWidth = 30;
    constexpr std::chrono::seconds kLineEvery{5};
    total_ = std::max(total_, left);
    if (total_ == 0 || left == shown_) return;
    if (!is_terminal_ && left != 0 && std::chrono::steady_clock::now() < line_at_) return;
    shown_ = left;
    line_at_ = std::chrono::steady_clock::now() + kLineEvery;
    const std::string done((total_ - left) * kWidth / total_, '#');
    const std::string line = fmt::format("[{:-<{}}] {:>3}%  {} {} left", done, kWidth,
                                         (total_ - left) * 100 / total_, left, unit_);
    (void)std::fputs((is_terminal_ ? "\r" + line + "\x1b[K" : line + "\n").c_str(), stderr);
    is_open_ = is_terminal_;
  }

  void EndLine() {
    if (std::exchange(is_open_, false)) (void)std::fputs("\n", stderr);
  }

 private:
  const char* unit_;
  const bool is_terminal_ = ::isatty(STDERR_FILENO) == 1;
  bool is_open_ = false;
  uint64_t total_ = 0;
  uint64_t shown_ = UINT64_MAX;
  std::chrono::steady_clock::time_point line_at_;
};

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_CLUSTER_PROGRESS_BAR_H_
