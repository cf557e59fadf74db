// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/data/session_file.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <cerrno>

#include "kvnode/base/bytes.h"

namespace metaring::ctl {
namespace {

Status SyncOpenSessionFile(int fd, const std::string& name, client::ReadSession& session) {
  if (::flock(fd, LOCK_EX) != 0) return Fail(ErrnoError(errno, name));
  std::string text(client::kSessionTokenBytesMax + 3, '\0');
  const ssize_t got = ::pread(fd, text.data(), text.size(), 0);
  if (got < 0) return Fail(ErrnoError(errno, name));
  text.resize(static_cast<size_t>(got));
  if (text.ends_with('\n')) text.pop_back();
  if (!text.empty() && !session.Merge(text)) {
    return Fail(ErrorCode::kInvalidArgument,
                name + " does not hold a session token; name a new or empty file");
  }
  text = session.Token() + "\n";
  const ssize_t written = ::pwrite(fd, text.data(), text.size(), 0);
  if (written < 0) return Fail(ErrnoError(errno, name));
  if (static_cast<size_t>(written) != text.size()) return Fail(ErrnoError(ENOSPC, name));
  if (::ftruncate(fd, written) != 0) return Fail(ErrnoError(errno, name));
  return {};
}

}  // namespace

Status SyncSessionFile(const std::string& path, client::ReadSession& session) {
  const std::string name = "session file " + Escaped(path, 4096);
  const int fd = ::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC | O_NONBLOCK, 0600);
  if (fd < 0) return Fail(ErrnoError(errno, name));
  Status synced = SyncOpenSessionFile(fd, name, session);
  ::close(fd);
  return synced;
}

}  // namespace metaring::ctl
