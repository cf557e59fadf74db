// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/admin/admin_command.h"

#include <fmt/format.h>
#include <pwd.h>
#include <sys/socket.h>

#include <CLI/CLI.hpp>
#include <map>
#include <nlohmann/json.hpp>
#include <sstream>

#include "fusefs/mount/admin/admin_socket.h"
#include "fusefs/mount/setup/local_socket.h"
#include "fusefs/mount/setup/mountpoint.h"

namespace metaring::fusefs::mount {
namespace {

using Json = nlohmann::ordered_json;

constexpr std::chrono::seconds kAnswerWithin{10};

struct AdminWish {
  std::string mountpoint;
  std::string output = "table";
  int timeout_seconds = 30;
};

// No daemon listens for a moment during an upgrade or a restart. Nothing here touches the mount,
// which may hang.
Result<Descriptor> AskDaemon(const std::string& mountpoint, const std::string& request) {
  constexpr int kAttempts = 400;
  for (int attempt = 0; attempt < kAttempts; ++attempt) {
    const auto device = DeviceAt(mountpoint);
    const auto owner = device ? OwnerOfDevice(*device) : std::nullopt;
    if (!device || !owner) return Fail(ErrorCode::kNotFound, "no volume is mounted there");
    if (::geteuid() != 0 && ::geteuid() != *owner)
      return Fail(ErrorCode::kPermissionDenied,
                  "permission denied: only root and the mount's owner may do that");
    if (auto daemon = ConnectForMount(kAdminSocket, *device, *owner)) {
      ::send(daemon->get(), request.data(), request.size(), MSG_NOSIGNAL);
      return *std::move(daemon);
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
  }
  return Fail(ErrorCode::kUnavailable,
              "no daemon listens. A mount of release 0.2.0 or older needs one last remount. "
              "Otherwise the daemon has died, or is in another network namespace");
}

// kCancelled: the daemon has closed the socket.
Result<std::string> AwaitAnswer(const Descriptor& daemon, std::chrono::seconds timeout) {
  if (!AwaitReadable(daemon, timeout))
    return Fail(ErrorCode::kDeadlineExceeded, "the daemon does not answer");
  std::string text(kAdminAnswerBytesMax, '\0');
  const ssize_t length = ::recv(daemon.get(), text.data(), text.size(), 0);
  if (length <= 0)
    return Fail(ErrorCode::kCancelled, "the daemon ended without an answer; see its log");
  text.resize(static_cast<size_t>(length));
  if (text.front() == '0') return text.substr(1);
  return Fail(ErrorCode::kIo, text.substr(1));
}

// A daemon that is ending can still accept a connection. Its successor then gets the question.
Result<Json> FetchStatus(const std::string& mountpoint, std::chrono::seconds timeout) {
  constexpr int kDaemonsMax = 3;
  for (int asked = 1;; ++asked) {
    ASSIGN_OR_RETURN(const Descriptor daemon, AskDaemon(mountpoint, "S"));
    const Result<std::string> text = AwaitAnswer(daemon, timeout);
    if (text) return Json::parse(*text);
    if (text.error().code != ErrorCode::kCancelled || asked == kDaemonsMax)
      return Fail(text.error());
  }
}

// The outcome of an upgrade whose old daemon, with the status `before`, has not answered.
Result<std::string> FindUpgradeOutcome(const std::string& mountpoint, const Json& before) {
  const std::string ended = "the old daemon ended during the upgrade";
  const Result<Json> now = FetchStatus(mountpoint, kAnswerWithin);
  if (!now) return Fail(ErrorCode::kIo, ended + "; " + now.error().message);
  if (now->at("crashes") != before.at("crashes"))
    return Fail(ErrorCode::kIo, ended + ", and the mount has restarted as after a crash");
  if (now->at("pid") == before.at("pid"))
    return Fail(ErrorCode::kIo, "the daemon dropped the request; try again");
  return fmt::format("upgraded to {}; {}, after it had handed over",
                     now->at("version").get<std::string>(), ended);
}

Status UpgradeMount(const AdminWish& wish) {
  // A takeover that began in time, and the return to the old daemon, can outlast the timeout.
  constexpr std::chrono::seconds kTakeoverMax{60};
  const std::chrono::seconds timeout(wish.timeout_seconds);
  ASSIGN_OR_RETURN(const Json before, FetchStatus(wish.mountpoint, timeout));
  ASSIGN_OR_RETURN(const Descriptor daemon,
                   AskDaemon(wish.mountpoint, fmt::format("U{}", wish.timeout_seconds)));
  Result<std::string> text = AwaitAnswer(daemon, timeout + kTakeoverMax);
  if (!text && text.error().code == ErrorCode::kCancelled)
    text = FindUpgradeOutcome(wish.mountpoint, before);
  RETURN_IF_ERROR(text);
  fmt::print("{}\n", Escaped(*text));
  return {};
}

// Without control characters.
std::string ShownValue(const Json& value) {
  if (value.is_boolean()) return value.get<bool>() ? "yes" : "no";
  if (!value.is_string()) return value.dump();
  std::string text;
  for (const char c : value.get<std::string>()) {
    text += std::iscntrl(static_cast<unsigned char>(c)) != 0 ? Escaped({&c, 1}) : std::string(1, c);
  }
  return text;
}

Status PrintMountStatus(const AdminWish& wish) {
  ASSIGN_OR_RETURN(const Json status, FetchStatus(wish.mountpoint, kAnswerWithin));
  if (wish.output == "json") {
    fmt::print("{}\n", status.dump());
    return {};
  }
  for (const auto& item : status.items()) {
    std::string label = Escaped(item.key());
    std::ranges::replace(label, '_', ' ');
    fmt::print("{:<18}{}\n", label, ShownValue(item.value()));
  }
  return {};
}

std::string TraceLineOf(const Json& line, std::map<uid_t, std::string>& users) {
  if (line.contains("dropped"))
    return fmt::format("({} requests dropped: the output is too slow)", line.at("dropped").dump());
  const auto [user, is_new] = users.try_emplace(line.at("uid").get<uid_t>(), line.at("uid").dump());
  if (const passwd* const entry = is_new ? ::getpwuid(user->first) : nullptr)
    user->second = Escaped(entry->pw_name);
  const auto shown = [&line](const char* key) { return ShownValue(line.at(key)); };
  const auto time_us = line.at("time_us").get<int64_t>();
  const time_t seconds = time_us / 1'000'000;
  tm time{};
  ::localtime_r(&seconds, &time);
  std::string what = shown("path");
  if (line.contains("target")) what += " -> " + shown("target");
  if (line.contains("offset"))
    what += fmt::format(" ({} bytes at {})", shown("bytes"), shown("offset"));
  return fmt::format("{:02}:{:02}:{:02}.{:06} {:>7} {:<15} {:<8} {:<11} {:<9} {:>9.3f} ms  {}",
                     time.tm_hour, time.tm_min, time.tm_sec, time_us % 1'000'000, shown("pid"),
                     line.value("process", "").empty() ? "-" : shown("process"), user->second,
                     shown("operation"), shown("result"),
                     line.at("latency_us").get<double>() / 1000, what);
}

Status PrintTrace(const AdminWish& wish, const Descriptor& daemon) {
  std::map<uid_t, std::string> users;
  for (;;) {
    const Result<std::string> answer = AwaitAnswer(daemon, std::chrono::hours(1));
    if (!answer && answer.error().code == ErrorCode::kDeadlineExceeded) continue;
    if (!answer) return {};
    std::istringstream lines(*answer);
    for (std::string text; std::getline(lines, text);) {
      const Json line = Json::parse(text);
      // The output may go to this very mount.
      if (line.value("pid", 0) != ::getpid())
        std::puts((wish.output == "json" ? line.dump() : TraceLineOf(line, users)).c_str());
    }
    if (std::fflush(stdout) != 0) return Fail(ErrnoError(errno, "write the trace"));
  }
}

Status TraceMount(const AdminWish& wish) {
  for (bool is_first = true;; is_first = false) {
    const Result<Descriptor> daemon = AskDaemon(wish.mountpoint, "T");
    if (!is_first && !daemon && daemon.error().code == ErrorCode::kNotFound) return {};
    if (!daemon) return Fail(daemon.error());
    RETURN_IF_ERROR(AwaitAnswer(*daemon, kAnswerWithin));
    fmt::print(stderr, "fusefs: {}\n",
               is_first ? "tracing; end with Ctrl-C"
                        : "tracing the new daemon; its first requests may be missing");
    RETURN_IF_ERROR(PrintTrace(wish, *daemon));
  }
}

struct AdminCommand {
  std::string_view name;
  const char* help;
  Status (*run)(const AdminWish&);
};
constexpr std::array kAdminCommands{
    AdminCommand{"status", "Show the version and state of a running mount.", PrintMountStatus},
    AdminCommand{"trace", "Print the requests of a running mount.", TraceMount},
    AdminCommand{"upgrade",
                 "Replace a mount's daemon by the installed program, without unmounting.",
                 UpgradeMount}};

}  // namespace

bool IsAdminCommand(std::string_view command) {
  return std::ranges::count(kAdminCommands, command, &AdminCommand::name) > 0;
}

int RunAdminCommand(int argc, char** argv) {
  const AdminCommand& command =
      *std::ranges::find(kAdminCommands, std::string_view(argv[0]), &AdminCommand::name);
  CLI::App app{command.help, fmt::format("fusefs {}", command.name)};
  AdminWish wish;
  app.add_option("MOUNTPOINT", wish.mountpoint, "The directory that it is mounted on")->required();
  if (command.run == UpgradeMount) {
    app.add_option("--timeout", wish.timeout_seconds,
                   "Seconds to wait for the new program and the flush")
        ->check(CLI::Range(1, 3600))
        ->capture_default_str();
  } else {
    app.add_option("-o,--output", wish.output, "Output format")
        ->check(CLI::IsMember({"table", "json"}));
  }
  Status done;
  try {
    app.parse(argc, argv);
    done = command.run(wish);
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? 0 : 1;
  } catch (const Json::exception&) {
    done = Fail(ErrorCode::kCorrupt, "the daemon's answer is invalid");
  }
  if (done) return 0;
  fmt::print(stderr, "fusefs: {}: {}\n", Escaped(wish.mountpoint, 4096),
             ShownValue(done.error().message));
  return 1;
}

}  // namespace metaring::fusefs::mount
