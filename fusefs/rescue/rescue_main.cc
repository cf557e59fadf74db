// SPDX-License-Identifier: Apache-2.0
#include "fusefs/rescue/rescue_main.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <filesystem>
#include <string>
#include <vector>

#include "fusefs/rescue/daemon_lock.h"
#include "fusefs/rescue/recovery.h"
#include "fusefs/rescue/rescue_directory.h"

namespace metaring::fusefs::rescue {
namespace {

struct RescueArguments {
  std::string directory = DefaultDirectory();
  std::string entry;
  std::string tree;

  // An entry is a name in the directory, or a path as the mount's log has it.
  std::string entry_path() const {
    return entry.find('/') == std::string::npos
               ? (std::filesystem::path(directory) / entry).string()
               : entry;
  }
};

std::string ShownText(const std::string& text) {
  return Escaped(text, 8192);
}

int ComplainOfEntry(const std::string& entry, const Error& error) {
  fmt::print(stderr, "fusefs: rescue entry {}: {}\n", ShownText(entry), error.message);
  return 1;
}

void PrintEntry(const std::string& name, const Manifest& manifest) {
  int64_t bytes = 0;
  for (const Item& item : manifest.items) bytes = std::min(bytes + item.bytes(), kFileBytesMax);
  fmt::print("{}: {} changes, {} bytes, of {} on {}\n  {}\n", ShownText(name),
             manifest.items.size(), bytes, ShownText(manifest.header.source),
             ShownText(manifest.header.mountpoint), ShownText(manifest.header.reason));
}

int ListEntries(const std::string& directory) {
  std::vector<std::filesystem::path> entries;
  std::error_code error;
  for (std::filesystem::directory_iterator at(directory, error), end; !error && at != end;
       at.increment(error)) {
    if (!at->path().filename().string().starts_with(kDaemonLockPrefix))
      entries.push_back(at->path());
  }
  if (error && error != std::errc::no_such_file_or_directory) {
    fmt::print(stderr, "fusefs: cannot list {}: {}\n", ShownText(directory), error.message());
    return 1;
  }
  if (entries.empty()) fmt::print("{} has no rescued changes\n", ShownText(directory));
  std::ranges::sort(entries);
  int status = 0;
  for (const auto& entry : entries) {
    if (const auto manifest = ReadManifest(entry)) {
      PrintEntry(entry.filename(), *manifest);
    } else {
      status = ComplainOfEntry(entry, manifest.error());
    }
  }
  return status;
}

std::string DescribeItem(const Item& item) {
  if (item.is_removal) return "removed or renamed";
  if (item.inode.IsDirectory()) return "directory";
  if (item.inode.IsSymlink()) return "symbolic link to " + ShownText(item.inode.symlink_target);
  if (!item.inode.IsRegular()) return "special file";
  std::vector<std::pair<int64_t, int64_t>> spans;
  for (const Item::Range& range : item.ranges) {
    if (spans.empty() || spans.back().second != range.offset)
      spans.emplace_back(range.offset, range.offset);
    spans.back().second += range.piece.length;
  }
  std::vector<std::string> parts;
  parts.reserve(spans.size() + item.notes.zeroed.size() + 1);
  for (const auto& [begin, end] : spans)
    parts.push_back(fmt::format("bytes {}-{}", begin, end - 1));
  for (const auto& [begin, end] : item.notes.zeroed)
    parts.push_back(fmt::format("bytes {}-{} zeroed", begin, end - 1));
  if (item.appended.length > 0)
    parts.push_back(fmt::format("{} bytes appended", item.appended.length));
  return parts.empty() ? "name or attributes" : fmt::format("{}", fmt::join(parts, ", "));
}

void PrintLinks(const std::vector<std::string>& links, const std::string& file) {
  for (const std::string& link : links)
    fmt::print("{}: hard link to {}\n", ShownText(link), ShownText(file));
}

int ListEntry(const std::string& entry) {
  const auto manifest = ReadManifest(entry);
  if (!manifest) return ComplainOfEntry(entry, manifest.error());
  PrintEntry(entry, *manifest);
  for (const Item& item : manifest->items) {
    fmt::print("{}: {}\n", ShownText(item.path), DescribeItem(item));
    PrintLinks(item.notes.links, item.path);
  }
  return 0;
}

std::string DescribeRecovered(const Item& item, const Recovered& recovered) {
  switch (recovered.outcome) {
    case Recovered::Outcome::kWhole:
      return "recovered";
    case Recovered::Outcome::kCopy:
      return recovered.has_gap ? "recovered over a copy of the existing file, which is shorter; "
                                 "the gaps read as zeros"
                               : "recovered over a copy of the existing file";
    case Recovered::Outcome::kPartial:
      return "recovered only " + DescribeItem(item) + "; the file that they belong to is not there";
    case Recovered::Outcome::kSkipped:
      break;
  }
  return "left as it is (" + DescribeItem(item) + ")";
}

int RecoverEntry(const RescueArguments& arguments) {
  int status = 0;
  const auto report = [&](const Item& item, const Result<Recovered>& recovered) {
    if (recovered) {
      fmt::print("{}: {}{}{}\n", ShownText(recovered->path), DescribeRecovered(item, *recovered),
                 recovered->may_lack_stored_bytes
                     ? "; merged with an earlier loss, without any bytes stored in the meantime"
                     : "",
                 recovered->lacks_attributes ? "; some of its attributes could not be set" : "");
      PrintLinks(recovered->links, recovered->path);
    } else {
      fmt::print(stderr, "fusefs: cannot recover {}: {}\n", ShownText(item.path),
                 recovered.error().message);
      status = 1;
    }
  };
  const Status done = Recover(arguments.entry_path(), arguments.tree, report);
  return done ? status : ComplainOfEntry(arguments.entry_path(), done.error());
}

// Removes only what an entry consists of, so a wrong path loses nothing else.
int DeleteEntry(const std::filesystem::path& entry) {
  std::error_code error;
  if (!std::filesystem::exists(entry / kManifestName, error)) {
    return ComplainOfEntry(
        entry, {ErrorCode::kNotFound, "it does not exist; `fusefs rescue list` shows the entries"});
  }
  for (const auto& each : {entry / kDataName, entry / kManifestName, entry}) {
    std::filesystem::remove(each, error);
    if (error)
      return ComplainOfEntry(entry, {ErrorCode::kIo, "cannot delete it: " + error.message()});
  }
  return 0;
}

}  // namespace

int RunRescue(int argc, char** argv) {
  CLI::App app{"List and recover changes that a mount acknowledged and could not store.",
               "fusefs rescue"};
  RescueArguments arguments;
  app.add_option("--dir", arguments.directory, "The rescue directory")
      ->type_name("DIR")
      ->capture_default_str();
  app.fallthrough()->require_subcommand(0, 1);
  constexpr const char* kEntryHelp = "A name from the list, or the path in the mount's log";
  app.add_subcommand("list", "List the entries (the default), or the files of one")
      ->add_option("ENTRY", arguments.entry, kEntryHelp);
  CLI::App& recover = *app.add_subcommand(
      "recover", "Write an entry's files; a file that exists gets a copy named FILE.rescued");
  recover.add_option("ENTRY", arguments.entry, kEntryHelp)->required();
  recover.add_option("DIRECTORY", arguments.tree, "The mountpoint, or any other directory")
      ->required();
  CLI::App& remove = *app.add_subcommand("delete", "Delete an entry");
  remove.add_option("ENTRY", arguments.entry, kEntryHelp)->required();
  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? 0 : 1;
  }
  if (recover.parsed()) return RecoverEntry(arguments);
  if (remove.parsed()) return DeleteEntry(arguments.entry_path());
  return arguments.entry.empty() ? ListEntries(arguments.directory)
                                 : ListEntry(arguments.entry_path());
}

}  // namespace metaring::fusefs::rescue
