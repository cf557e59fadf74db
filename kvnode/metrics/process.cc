// SPDX-License-Identifier: Apache-2.0
#include "kvnode/metrics/process.h"

#include <dirent.h>
#include <sys/resource.h>
#include <unistd.h>

#include <ctime>
#include <fstream>
#include <iterator>
#include <sstream>
#include <string>

namespace metaring::metrics {
namespace {

// Field 3, the state, is the first behind the name, which may have anything in it.
constexpr int kThreadsField = 20;
constexpr int kStartField = 22;
constexpr int kResidentField = 24;

// The numbers of /proc/self/stat (proc(5)): [0] is field 3.
struct ProcessStat {
  ProcessStat() {
    std::ifstream file("/proc/self/stat");
    const std::string text{std::istreambuf_iterator<char>(file), {}};
    std::istringstream fields(text.substr(std::min(text.rfind(')') + 1, text.size())));
    std::string skipped;
    for (int field = 3; field <= kResidentField && fields; ++field) {
      if (field == kThreadsField) {
        fields >> threads;
      } else if (field == kStartField) {
        fields >> start_ticks;
      } else if (field == kResidentField) {
        fields >> resident_pages;
      } else {
        fields >> skipped;
      }
    }
  }
  double threads = 0;
  double start_ticks = 0;  // after the machine's start
  double resident_pages = 0;
};

double SecondsNow(clockid_t clock) {
  timespec now{};
  ::clock_gettime(clock, &now);
  return static_cast<double>(now.tv_sec) + static_cast<double>(now.tv_nsec) / 1e9;
}

uint64_t MicrosOf(const timeval& time) {
  return static_cast<uint64_t>(time.tv_sec) * 1'000'000 + static_cast<uint64_t>(time.tv_usec);
}

double OpenFiles() {
  DIR* const directory = ::opendir("/proc/self/fd");
  if (directory == nullptr) return 0;
  int count = -3;  // ".", ".." and the directory itself
  while (::readdir(directory) != nullptr) ++count;
  ::closedir(directory);
  return count;
}

}  // namespace

void AddProcess(Families& families) {
  const ProcessStat stat;
  rusage used{};
  ::getrusage(RUSAGE_SELF, &used);
  rlimit files{};
  ::getrlimit(RLIMIT_NOFILE, &files);
  // Computed once: two clocks cannot be read at the same instant, and a start time that changes
  // looks like a restart.
  static const double kStarted = SecondsNow(CLOCK_REALTIME) - SecondsNow(CLOCK_BOOTTIME) +
                                 stat.start_ticks / static_cast<double>(::sysconf(_SC_CLK_TCK));
  families
      .Counter("process_cpu_seconds_total", "Processor time that the process has used, in seconds.")
      .AddMicros(MicrosOf(used.ru_utime) + MicrosOf(used.ru_stime));
  families.Gauge("process_resident_memory_bytes", "Memory that the process has, in bytes.")
      .Add(stat.resident_pages * static_cast<double>(::sysconf(_SC_PAGESIZE)));
  families.Gauge("process_threads", "Threads of the process.").Add(stat.threads);
  families.Gauge("process_open_fds", "Files and connections that the process has open.")
      .Add(OpenFiles());
  families.Gauge("process_max_fds", "How many files and connections the process may have open.")
      .Add(static_cast<double>(files.rlim_cur));
  families
      .Gauge("process_start_time_seconds", "When the process was started, in seconds since 1970.")
      .Add(kStarted);
}

}  // namespace metaring::metrics
