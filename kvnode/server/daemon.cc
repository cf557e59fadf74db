// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/daemon.h"

#include <fmt/format.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <systemd/sd-daemon.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstring>

#include "kvnode/base/logging.h"
#include "kvnode/server/open_files.h"

namespace metaring::server {
namespace {

constexpr char kComponent[] = "server";
constexpr std::chrono::milliseconds kTick{1000};
constexpr int kWatchdogTicks = 4;  // in the time that systemd gives
constexpr std::chrono::hours kExpiryCheckEvery{24};
constexpr int kExitOk = 0;
constexpr int kExitFailure = 1;
constexpr int kExitUsage = 2;  // starting it again does not help

sigset_t WaitedFor() {
  sigset_t signals;
  sigemptyset(&signals);
  for (const int number : {SIGTERM, SIGINT, SIGHUP}) sigaddset(&signals, number);
  return signals;
}

LogLevel LevelOf(const Config& config) {
  if (config.log_level == "debug") return LogLevel::kDebug;
  if (config.log_level == "warn") return LogLevel::kWarn;
  return config.log_level == "error" ? LogLevel::kError : LogLevel::kInfo;
}

void Notify(const std::string& state) {
  ::sd_notify(0, state.c_str());
}

void WarnOfOpenKey(const Config& config) {
  struct stat found {};
  if (config.insecure_plain_text || ::stat(config.key_file.c_str(), &found) != 0) return;
  if ((found.st_mode & (S_IRWXG | S_IRWXO)) == 0) return;
  LogWarn(kComponent, "the private key {} is accessible to other users; run `chmod 0400` on it",
          config.key_file);
}

const std::string& FileOf(ExpiryWarning::Of of, const Config& config) {
  switch (of) {
    case ExpiryWarning::Of::kCrl:
      return config.crl_file;
    case ExpiryWarning::Of::kCa:
      return config.ca_file;
    case ExpiryWarning::Of::kCertificate:
      break;
  }
  return config.certificate_file;
}

}  // namespace

Daemon::Daemon(std::string config_file, LoadedConfig loaded)
    : config_file_(std::move(config_file)), config_(std::move(loaded.config)) {}

void Daemon::BlockSignals() {
  const sigset_t signals = WaitedFor();
  ::pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  std::signal(SIGPIPE, SIG_IGN);
}

// What is seen first by who has installed a node and not set it up.
Status Daemon::CheckCertificateFiles() const {
  if (config_.insecure_plain_text) return {};
  for (const auto& [option, file] : {std::pair{"tls.ca", config_.ca_file},
                                     {"tls.certificate", config_.certificate_file},
                                     {"tls.key", config_.key_file}}) {
    if (::access(file.c_str(), R_OK) == 0) continue;
    if (errno == ENOENT) {
      return Fail(
          ErrorCode::kNotFound,
          fmt::format("{} does not exist ({}): this node is not set up. Create certificates with "
                      "`kvctl cert`; see /usr/share/doc/metaring/install.md",
                      file, option));
    }
    return Fail(ErrorCode::kPermissionDenied,
                fmt::format("cannot read {}: {}; it must belong to the user that runs the node",
                            file, std::strerror(errno)));
  }
  return {};
}

int Daemon::Run() {
  ::umask(0077);
  ::prctl(PR_SET_DUMPABLE, 0);  // a core file would hold the key
  if (const Status started = Start(); !started) {
    LogLine(LogLevel::kError, kComponent, "cannot start: " + started.error().message,
            {{"code", ErrorCodeName(started.error().code)}});
    return CheckCertificateFiles() ? kExitFailure : kExitUsage;
  }
  Announce();
  WarnOfExpiry();
  Serve();
  Drain();
  return kExitOk;
}

Status Daemon::Start() {
  const LogFormat format = config_.log_format == "json" ? LogFormat::kJson : LogFormat::kText;
  RETURN_IF_ERROR(InitLogging(config_.log_file, LevelOf(config_), format));
  if (config_.insecure_plain_text) {
    LogWarn(kComponent,
            "INSECURE: tls.insecure_plain_text is set; traffic is not encrypted, and every "
            "connection has admin rights");
  }
  RETURN_IF_ERROR(CheckCertificateFiles());
  WarnOfOpenKey(config_);
  RaiseOpenFileLimit();
  node_ = std::make_unique<Node>(config_, clock_);
  RETURN_IF_ERROR(node_->Start());
  uint64_t watchdog_usec = 0;
  if (::sd_watchdog_enabled(0, &watchdog_usec) > 0) {
    watchdog_ = std::chrono::microseconds(watchdog_usec);
    watch_.emplace(watchdog_);
  }
  next_reload_ = std::chrono::steady_clock::now() + std::chrono::seconds(config_.reload_seconds);
  return {};
}

void Daemon::Announce() const {
  const std::string clients =
      AddressText(ParseAddress(config_.listen_clients).host, node_->client_port());
  const std::string nodes =
      AddressText(ParseAddress(config_.listen_nodes).host, node_->node_port());
  const std::string http = AddressText(ParseAddress(config_.listen_http).host, node_->http_port());
  LogLine(LogLevel::kInfo, kComponent, "ready",
          {{"version", kSoftware},
           {"cluster", node_->cluster_id().value_or("none yet")},
           {"node", node_->id().value()},
           {"name", node_->name()},
           {"clients", clients},
           {"nodes", nodes},
           {"http", node_->http_port() == 0 ? "off" : http},
           {"directory", Escaped(config_.data_directory)}});
  Notify(fmt::format("READY=1\nSTATUS=Serving clients on {}, nodes on {}", clients, nodes));
}

void Daemon::Serve() {
  const sigset_t signals = WaitedFor();
  const auto tick = watchdog_.count() == 0
                        ? std::chrono::microseconds(kTick)
                        : std::min<std::chrono::microseconds>(kTick, watchdog_ / kWatchdogTicks);
  const timespec wait{tick.count() / 1'000'000, tick.count() % 1'000'000 * 1000};
  for (;;) {
    const int number = ::sigtimedwait(&signals, nullptr, &wait);
    if (number == SIGTERM || number == SIGINT) return;
    if (number == SIGHUP) Reload();
    Tick();
  }
}

void Daemon::Tick() {
  const TimePoint now = std::chrono::steady_clock::now();
  FeedWatchdog(now);
  if (config_.reload_seconds > 0 && now >= next_reload_) ReloadCertificates();
  if (now >= next_expiry_check_) WarnOfExpiry();
}

void Daemon::FeedWatchdog(TimePoint now) {
  if (!watch_) return;
  const bool moves = watch_->Moves(node_->progress(), now);
  if (moves) Notify("WATCHDOG=1");
  if (!moves && !stuck_)
    LogError(kComponent, "writes make no progress; no longer notifying the systemd watchdog");
  stuck_ = !moves;
}

void Daemon::Reload() {
  // systemd wants CLOCK_MONOTONIC, which is this one and not Clock's.
  const auto since_boot = std::chrono::steady_clock::now().time_since_epoch();
  Notify(fmt::format("RELOADING=1\nMONOTONIC_USEC={}",
                     std::chrono::duration_cast<std::chrono::microseconds>(since_boot).count()));
  if (const Status opened = ReopenLog(); !opened) {
    LogError(kComponent, "cannot reopen the log file, still writing to the old one: {}",
             opened.error().message);
  }
  if (const auto loaded = LoadConfig(config_file_); loaded) {
    TakeReloadable(loaded->config);
  } else {
    LogError(kComponent, "cannot reload the configuration, keeping the current one: {}",
             loaded.error().message);
  }
  ReloadCertificates();
  WarnOfExpiry();
  Notify("READY=1");
}

void Daemon::TakeReloadable(const Config& next) {
  for (const ConfigOption& option : ConfigOptions()) {
    const std::string before = ConfigValueText(option, config_);
    const std::string after = ConfigValueText(option, next);
    if (before == after) continue;
    if (!option.reloadable) {
      LogWarn(kComponent, "changing {} needs a restart; it is still {}", option.name, before);
      continue;
    }
    CopyConfigOption(option, next, config_);
    LogInfo(kComponent, "changed {} to {}", option.name, after);
  }
  SetLogLevel(LevelOf(config_));
  node_->Apply(config_);
}

void Daemon::ReloadCertificates() {
  next_reload_ = std::chrono::steady_clock::now() + std::chrono::seconds(config_.reload_seconds);
  if (config_.insecure_plain_text) return;
  WarnOfOpenKey(config_);
  if (const Status reloaded = node_->ReloadCertificates(); reloaded) {
    LogInfo(kComponent, "reloaded the certificates");
  } else {
    LogError(kComponent, "cannot reload the certificates, keeping the current ones: {}",
             reloaded.error().message);
  }
}

void Daemon::WarnOfExpiry() {
  next_expiry_check_ = std::chrono::steady_clock::now() + kExpiryCheckEvery;
  for (const ExpiryWarning& warning : node_->expiry_warnings()) {
    LogLine(warning.expired ? LogLevel::kError : LogLevel::kWarn, kComponent, warning.text,
            {{"file", FileOf(warning.of, config_)}});
  }
}

void Daemon::Drain() {
  LogInfo(kComponent, "stopping");
  Notify("STOPPING=1\nSTATUS=Draining");
  for (const int number : {SIGTERM, SIGINT}) std::signal(number, SIG_DFL);
  const sigset_t signals = WaitedFor();
  ::pthread_sigmask(SIG_UNBLOCK, &signals, nullptr);
  node_->Stop(std::chrono::milliseconds(config_.drain_ms));
  LogInfo(kComponent, "stopped");
}

}  // namespace metaring::server
