// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/kernel/ending_signals.h"

#include <pthread.h>

#include "fusefs/mount/kernel/request_loop.h"

namespace metaring::fusefs::mount {

sigset_t EndingSignals() {
  sigset_t signals;
  sigemptyset(&signals);
  for (const int number : {SIGTERM, SIGINT, SIGHUP}) sigaddset(&signals, number);
  return signals;
}

void BlockEndingSignals() {
  const sigset_t signals = EndingSignals();
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  struct sigaction ignore {};
  ignore.sa_handler = SIG_IGN;
  sigaction(SIGPIPE, &ignore, nullptr);
  std::signal(SIGCHLD, SIG_DFL);
  struct sigaction wake {};
  wake.sa_handler = [](int) {};
  sigaction(kWakeSignal, &wake, nullptr);
}

bool IsEndingSignalPending() {
  sigset_t pending;
  sigpending(&pending);
  return sigismember(&pending, SIGTERM) + sigismember(&pending, SIGINT) +
             sigismember(&pending, SIGHUP) >
         0;
}

}  // namespace metaring::fusefs::mount
