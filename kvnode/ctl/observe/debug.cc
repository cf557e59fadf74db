// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/observe/debug.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>
#include <zstd.h>

#include <cerrno>
#include <memory>
#include <nlohmann/json.hpp>
#include <utility>

#include "kvnode/base/logging.h"
#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/observe/bundle.h"
#include "kvnode/ctl/store_access.h"

namespace metaring::ctl {
namespace {

constexpr int kBundleZstdLevel = 9;

struct BundleArguments {
  StoreOptions store;
  std::string out;
  BundleSources sources;
};

Result<Bytes> Packed(const std::string& out, Bytes archive) {
  if (out.ends_with(".tar")) return archive;
  if (!out.ends_with(".tar.zst")) {
    return Fail(
        ErrorCode::kInvalidArgument,
        fmt::format("{}: the name of a bundle must end in .tar.zst or .tar", Escaped(out, 1024)));
  }
  Bytes packed(ZSTD_compressBound(archive.size()), '\0');
  const size_t size =
      ZSTD_compress(packed.data(), packed.size(), archive.data(), archive.size(), kBundleZstdLevel);
  if (ZSTD_isError(size) != 0) return Fail(ErrorCode::kInternal, ZSTD_getErrorName(size));
  packed.resize(size);
  return packed;
}

// A new file, readable for its owner alone; after an error there is none.
Status WriteNew(const std::string& file, ByteView content) {
  const std::string shown = Escaped(file, 1024);
  const int fd = ::open(file.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
  if (fd < 0) return Fail(ErrnoError(errno, "create " + shown));
  int error_number = 0;
  while (!content.empty() && error_number == 0) {
    const ssize_t written = ::write(fd, content.data(), content.size());
    if (written < 0 && errno != EINTR) error_number = errno;
    if (written > 0) content.remove_prefix(static_cast<size_t>(written));
  }
  if (::close(fd) != 0 && error_number == 0) error_number = errno;
  if (error_number == 0) return {};
  ::unlink(file.c_str());
  return Fail(ErrnoError(error_number, "write " + shown));
}

Result<int> MakeBundle(const BundleArguments& args) {
  RETURN_IF_ERROR(Packed(args.out, {}));  // a wrong name is told before it all
  RETURN_IF_ERROR(InitLogging("", LogLevel::kError));
  ASSIGN_OR_RETURN(const client::RemoteOptions options, ClusterOptionsOf(args.store));
  ASSIGN_OR_RETURN(const Bundle bundle, Collect(options, args.sources));
  ASSIGN_OR_RETURN(const Bytes packed, Packed(args.out, ArchiveOf(bundle)));
  RETURN_IF_ERROR(WriteNew(args.out, packed));
  if (args.store.json()) {
    nlohmann::json files = nlohmann::json::array();
    for (const BundleFile& file : bundle.files) files.push_back(file.name);
    RETURN_IF_ERROR(PrintJson({{"file", args.out},
                               {"bytes", packed.size()},
                               {"files", std::move(files)},
                               {"left_out", bundle.left_out}}));
  } else {
    Print(fmt::format("{}: {} files, {} bytes; MANIFEST.txt in the bundle describes them\n",
                      Shown(args.out), bundle.files.size(), packed.size()));
    for (const std::string& each : bundle.left_out) Print(fmt::format("left out   {}\n", each));
  }
  return kExitOk;
}

}  // namespace

std::vector<Command> AddDebugCommands(CLI::App& root) {
  CLI::App& group = *AddCommand(root, "debug", "Collect diagnostic information");
  group.require_subcommand(1);
  CLI::App* app =
      AddCommand(group, "bundle", "Collect logs and settings for a bug report, without secrets");
  auto args = std::make_shared<BundleArguments>();
  DeclareClusterOptions(*app, args->store);
  AddOption(*app, "OUT", args->out, "File to create: OUT.tar.zst or OUT.tar")->required();
  AddOption(*app, "--log", args->sources.logs, "Also include this log file; may be repeated")
      ->allow_extra_args(false);
  AddOption(*app, "--node-config", args->sources.node_configs,
            "Configuration of a node on this machine [/etc/metaring/kvnode.toml and its conf.d]")
      ->allow_extra_args(false);
  app->footer(
      "The bundle holds the output of `kvctl doctor`, each node's state and counters, the\n"
      "cluster map and recent log lines. It never holds private keys, tokens, records or file\n"
      "names. MANIFEST.txt lists its contents. The command changes nothing and also works when\n"
      "nodes are down.");
  return {{app, [args] { return ExitStatusOf(MakeBundle(*args)); }}};
}

}  // namespace metaring::ctl
