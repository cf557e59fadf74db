// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/setup/mount_command.h"

#include <fmt/format.h>
#include <getopt.h>
#include <unistd.h>

#include <algorithm>

#include "kvnode/base/bytes.h"

namespace metaring::fusefs::mount {
namespace {

constexpr std::string_view kProgram = "mount.metaring";
constexpr std::string_view kPort = ":7400";  // where nodes have clients, unless told otherwise

tl::unexpected<Error> WrongLine(std::string_view what) {
  return Fail(
      ErrorCode::kInvalidArgument,
      fmt::format(
          "{}; usage: {} SOURCE MOUNTPOINT [-sfnv] [-o OPTIONS]; `fusefs --help` lists the options",
          what, kProgram));
}

bool HasPort(std::string_view host) {
  const size_t colon = host.rfind(':');
  const size_t bracket = host.rfind(']');  // of an IPv6 address
  return colon != std::string_view::npos && (bracket == std::string_view::npos || colon > bracket);
}

// Takes one flag; false when it is none of ours.
bool TakeFlag(int flag, MountCommand& command) {
  switch (flag) {
    case 's':
      command.unknown = Unknown::kSkipped;
      return true;
    case 'f':
      command.fake = true;
      return true;
    case 'v':
      command.verbose = true;
      return true;
    case 'o':
      command.options.emplace_back(::optarg);
      return true;
    case 'n':  // there is no /etc/mtab to write
    case 't':  // metaring, or nobody had called us
      return true;
    default:
      return false;
  }
}

}  // namespace

bool IsMountCommand(std::string_view program) {
  return program.substr(program.rfind('/') + 1) == kProgram;
}

std::string SourceOfFstab(const std::string& text) {
  const size_t root = text.find(":/");
  const bool of_fusefs = text.starts_with("embedded:") || text.find("file:") < text.find('/');
  if (of_fusefs || root == std::string::npos || root == 0) return text;
  std::string source;
  for (size_t begin = 0; begin < root;) {
    const size_t end = std::min(text.find(',', begin), root);
    const std::string host = text.substr(begin, end - begin);
    if (begin > 0) source += ',';
    source += host;
    if (!HasPort(host)) source += kPort;
    begin = end + 1;
  }
  return source + text.substr(root + 1);
}

Result<MountCommand> ParseMountCommand(int argc, char** argv) {
  MountCommand command;
  command.options.emplace_back("subtype=metaring,restart");
  // What root mounts for a machine is for all its users; the kernel checks their permissions.
  if (::geteuid() == 0) command.options.emplace_back("allow_other");
  const size_t own = command.options.size();
  ::opterr = 0;
  for (int flag = 0; (flag = ::getopt(argc, argv, "sfnvo:t:")) != -1;) {
    if (!TakeFlag(flag, command)) {
      return WrongLine(fmt::format("unknown option -{}", static_cast<char>(::optopt)));
    }
  }
  if (argc - ::optind != 2) return WrongLine("expected one SOURCE and one MOUNTPOINT");
  const std::string source = argv[::optind];
  command.source = SourceOfFstab(source);
  command.mountpoint = argv[::optind + 1];
  command.options.insert(command.options.begin() + static_cast<ptrdiff_t>(own),
                         "fsname=" + EscapedOption(source));
  return command;
}

}  // namespace metaring::fusefs::mount
