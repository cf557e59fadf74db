// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/admin/tracer.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <linux/fuse.h>

#include <cstring>
#include <nlohmann/json.hpp>

#include "fusefs/mount/kernel/open_descriptors.h"
#include "kvnode/base/descriptor.h"
#include "kvnode/base/utf8.h"

namespace metaring::fusefs::mount {
namespace {

// The names that follow a request's arguments. Each ends in a zero.
ByteView NamesIn(uint32_t opcode, ByteView arguments) {
  constexpr std::pair<uint32_t, size_t> kOffsets[] = {{FUSE_LOOKUP, 0},
                                                      {FUSE_UNLINK, 0},
                                                      {FUSE_RMDIR, 0},
                                                      {FUSE_SYMLINK, 0},
                                                      {FUSE_MKNOD, sizeof(fuse_mknod_in)},
                                                      {FUSE_MKDIR, sizeof(fuse_mkdir_in)},
                                                      {FUSE_CREATE, sizeof(fuse_create_in)},
                                                      {FUSE_LINK, sizeof(fuse_link_in)},
                                                      {FUSE_RENAME, sizeof(fuse_rename_in)},
                                                      {FUSE_RENAME2, sizeof(fuse_rename2_in)}};
  for (const auto& [known, offset] : kOffsets) {
    if (known == opcode && offset < arguments.size()) return arguments.substr(offset);
  }
  return {};
}

ByteView TakeName(ByteView& names) {
  const ByteView name = names.substr(0, names.find('\0'));
  names.remove_prefix(std::min(names.size(), name.size() + 1));
  return name;
}

// Before the reply, after which the caller may exit. Unlike cmdline, this file takes no lock that
// the caller can hold.
void DescribeCaller(uint32_t thread, nlohmann::json& line) {
  static const bool has_proc = ProcUsesOwnPids();
  std::array<char, 256> buffer{};
  if (thread != 0 && has_proc) {
    const Descriptor file(
        ::open(fmt::format("/proc/{}/status", thread).c_str(), O_RDONLY | O_CLOEXEC));
    static_cast<void>(!::read(file.get(), buffer.data(), buffer.size() - 1));
  }
  const std::string_view status(buffer.data());
  const size_t group = status.find("\nTgid:");
  const bool is_known = group != std::string_view::npos;
  const size_t name = status.find('\t') + 1;
  line["pid"] = is_known ? std::strtoul(&status[status.find(':', group)] + 1, nullptr, 10) : thread;
  line["process"] = is_known ? EscapedUtf8(status.substr(name, status.find('\n') - name)) : "";
}

}  // namespace

std::string Tracer::PathOf(uint64_t node_id, std::string_view name) const {
  std::string path = name.empty() ? "" : fmt::format("/{}", name);
  for (Ino ino = filesystem_.aliases().InoOf(node_id); ino != filesystem_.root();) {
    const Place place = filesystem_.inodes().NameOf(ino);
    if (place.name.empty() || path.size() > kPathBytesMax) {
      path.insert(0, fmt::format("<inode {}>", ino.value()));
      break;
    }
    path.insert(0, '/' + place.name);
    ino = place.parent;
  }
  return path.empty() ? "/" : EscapedUtf8(path);
}

void Tracer::Record(const RequestExtras& extras, ByteView request, int error) {
  constexpr size_t kLinesMax = 4096;
  using std::chrono::microseconds;
  fuse_in_header header{};
  if (request.size() < sizeof(header) || extras.inode == 0) return;
  std::memcpy(&header, request.data(), sizeof(header));
  const ByteView arguments = request.substr(sizeof(header));
  ByteView names = extras.tmpfile ? ByteView() : NamesIn(extras.opcode, arguments);
  const char* const result = error == 0 ? "OK" : ::strerrorname_np(error);
  nlohmann::json line;
  line["latency_us"] = (std::chrono::steady_clock::now() - extras.began) / microseconds(1);
  line["time_us"] = std::chrono::system_clock::now().time_since_epoch() / microseconds(1);
  line["uid"] = header.uid;
  line["operation"] = extras.tmpfile ? "TMPFILE" : NameOfOpcode(extras.opcode);
  line["result"] = result != nullptr ? result : "error";
  line["path"] = PathOf(extras.inode, TakeName(names));
  if (extras.other_inode != 0) line["target"] = PathOf(extras.other_inode, TakeName(names));
  // A WRITE begins with the same fields.
  if (fuse_read_in in{}; extras.opcode == FUSE_READ || extras.opcode == FUSE_WRITE) {
    std::memcpy(&in, arguments.data(), std::min(sizeof(in), arguments.size()));
    line["offset"] = in.offset;
    line["bytes"] = in.size;
  }
  DescribeCaller(extras.thread, line);
  std::string text = line.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
  const MutexLock lock(mutex_);
  if (batch_.lines.size() < kLinesMax) {
    batch_.lines.push_back(std::move(text));
  } else {
    ++batch_.dropped;
  }
}

Tracer::Batch Tracer::Take() {
  const MutexLock lock(mutex_);
  return std::exchange(batch_, {});
}

}  // namespace metaring::fusefs::mount
