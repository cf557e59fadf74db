// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/observe/terminal.h"

#include <poll.h>
#include <pthread.h>
#include <sys/ioctl.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <utility>

#include "kvnode/base/check.h"

namespace metaring::ctl {
namespace {

// ECMA-48 and xterm's private modes.
constexpr char kOtherScreen[] = "\x1b[?1049h\x1b[?25l";  // with the cursor hidden
constexpr char kFormerScreen[] = "\x1b[?25h\x1b[?1049l";
constexpr char kTopLeft[] = "\x1b[H";
constexpr char kRestOfLine[] = "\x1b[K";
constexpr char kRestOfScreen[] = "\x1b[J";
constexpr char kInverted[] = "\x1b[7m";
constexpr char kPlain[] = "\x1b[m";

sigset_t Awaited() {
  sigset_t signals;
  sigemptyset(&signals);
  for (const int number : {SIGINT, SIGTERM, SIGHUP, SIGWINCH}) sigaddset(&signals, number);
  return signals;
}

void Put(const std::string& text) {
  (void)std::fwrite(text.data(), 1, text.size(), stdout);
  (void)std::fflush(stdout);
}

}  // namespace

Signals::Signals() {
  const sigset_t signals = Awaited();
  ::pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  fd_ = ::signalfd(-1, &signals, SFD_CLOEXEC | SFD_NONBLOCK);
  CHECK(fd_ >= 0);
}

Signals::~Signals() {
  ::close(fd_);
  const sigset_t signals = Awaited();
  ::pthread_sigmask(SIG_UNBLOCK, &signals, nullptr);
}

Event Signals::Await(std::chrono::steady_clock::time_point end, bool with_keys) const {
  const auto left =
      std::chrono::ceil<std::chrono::milliseconds>(end - std::chrono::steady_clock::now());
  std::array<pollfd, 2> sources = {pollfd{fd_, POLLIN, 0},
                                   pollfd{with_keys ? STDIN_FILENO : -1, POLLIN, 0}};
  const auto wait = std::clamp<int64_t>(left.count(), 0, 60'000);
  if (::poll(sources.data(), sources.size(), static_cast<int>(wait)) <= 0) return {};
  signalfd_siginfo told{};
  if (::read(fd_, &told, sizeof(told)) == static_cast<ssize_t>(sizeof(told))) {
    const int number = static_cast<int>(told.ssi_signo);
    return number == SIGWINCH ? Event{0, 0, true} : Event{0, number, false};
  }
  if (sources[1].revents == 0) return {};
  char key = 0;
  return {::read(STDIN_FILENO, &key, 1) == 1 ? key : 'q', 0, false};
}

Result<Terminal> Terminal::Open() {
  termios before{};
  if (::isatty(STDOUT_FILENO) == 0 || ::tcgetattr(STDIN_FILENO, &before) != 0) {
    return Fail(ErrorCode::kInvalidArgument, "the output is not a terminal; use --batch");
  }
  termios keys = before;
  keys.c_lflag &= ~static_cast<tcflag_t>(ICANON | ECHO);
  keys.c_cc[VMIN] = 1;
  keys.c_cc[VTIME] = 0;
  if (::tcsetattr(STDIN_FILENO, TCSANOW, &keys) != 0) {
    return Fail(ErrnoError(errno, "configure the terminal"));
  }
  Put(kOtherScreen);
  return Terminal(before);
}

Terminal::Terminal(Terminal&& other) noexcept : before_(std::exchange(other.before_, {})) {}

Terminal::~Terminal() {
  if (!before_) return;
  Put(kFormerScreen);
  ::tcsetattr(STDIN_FILENO, TCSANOW, &*before_);
}

Terminal::Size Terminal::GetSize() {
  winsize size{};
  if (::ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) != 0 || size.ws_col == 0 || size.ws_row == 0) {
    return {80, 24};
  }
  return {size.ws_col, size.ws_row};
}

void Terminal::Draw(const std::vector<std::string>& lines, size_t marked) {
  std::string text = kTopLeft;
  for (size_t i = 0; i < lines.size(); ++i) {
    if (i > 0) text += '\n';  // which the terminal takes for a new line from its beginning
    text += i == marked ? kInverted + lines[i] + kPlain : lines[i];
    text += kRestOfLine;
  }
  Put(text + kRestOfScreen);
}

}  // namespace metaring::ctl
