// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/handover/connection.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>
#include <spawn.h>
#include <sys/wait.h>

#include <array>
#include <thread>

namespace metaring::fusefs::mount {
namespace {

struct HeirArguments {
  HeirArguments(const MountRecord& record, int channel)
      : words{record.program, fmt::format("{}{}", kInheritOption, channel), record.source,
              record.mountpoint} {}

  std::array<std::string, 4> words;
  std::array<char*, 5> pointers{words[0].data(), words[1].data(), words[2].data(), words[3].data(),
                                nullptr};
};

}  // namespace

bool Connection::HasEnded() const {
  pollfd device{fuse.get(), 0, 0};
  return ::poll(&device, 1, 0) > 0;
}

Status Connection::SendTo(const Channel& channel, MessageKind kind, const Channel& their_lifeline,
                          uint64_t number) const {
  std::vector<int> descriptors{fuse.get(), their_lifeline.get()};
  if (journal) descriptors.push_back(journal.get());
  return channel.Send(kind, EncodeMountRecord(record), std::move(descriptors), number);
}

Result<Connection> Connection::From(Message& message) {
  ASSIGN_OR_RETURN(MountRecord record, DecodeMountRecord(message.payload));
  std::vector<Descriptor>& given = message.descriptors;
  while (given.size() < 3) given.emplace_back();
  return Connection{std::move(record), std::move(given[0]), Channel(std::move(given[1])),
                    std::move(given[2])};
}

Result<pid_t> SpawnHeir(const std::string& program, const MountRecord& record,
                        const Channel& channel) {
  constexpr int kChannel = STDERR_FILENO + 1;
  const HeirArguments arguments(record, kChannel);
  posix_spawn_file_actions_t actions;
  ::posix_spawn_file_actions_init(&actions);
  ::posix_spawn_file_actions_adddup2(&actions, channel.get(), kChannel);
  ::posix_spawn_file_actions_addclosefrom_np(&actions, kChannel + 1);
  pid_t child = 0;
  const int error =
      ::posix_spawn(&child, program.c_str(), &actions, nullptr, arguments.pointers.data(), environ);
  ::posix_spawn_file_actions_destroy(&actions);
  if (error != 0) return Fail(ErrnoError(error, "run " + program));
  return child;
}

Error BecomeHeir(const MountRecord& record, const Channel& channel, const Descriptor& program) {
  const HeirArguments arguments(record, channel.get());
  ::fcntl(channel.get(), F_SETFD, 0);
  ::fexecve(program.get(), arguments.pointers.data(), environ);
  return ErrnoError(errno, "run " + record.program);
}

std::optional<int> AwaitExit(pid_t child, std::chrono::milliseconds timeout) {
  const auto deadline = std::chrono::steady_clock::now() + timeout;
  for (int status = 0;; std::this_thread::sleep_for(std::chrono::milliseconds(1))) {
    if (::waitpid(child, &status, WNOHANG) == child) return status;
    if (std::chrono::steady_clock::now() >= deadline) return std::nullopt;
  }
}

std::string DescribeExit(std::optional<int> status) {
  if (!status) return "has died";
  if (WIFEXITED(*status)) return fmt::format("exited with status {}", WEXITSTATUS(*status));
  return fmt::format("was killed by signal {}", WTERMSIG(*status));
}

}  // namespace metaring::fusefs::mount
