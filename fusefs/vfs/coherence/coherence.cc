// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/coherence/coherence.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "fusefs/meta/keys.h"

namespace metaring::fusefs::vfs {
namespace {

// A recall or a rename waits for an entry's timeout if the directory's lock prevents its expiry.
constexpr double kEntrySecondsMax = 1;
// A kernel that cannot expire entries (before Linux 6.5) makes each recall wait for them.
constexpr double kUnexpirableEntrySecondsMax = 0.1;
constexpr double kGrantSecondsMax = 3600;

int64_t GrantNanos(double seconds) {
  return static_cast<int64_t>(std::min(seconds, kGrantSecondsMax) * 1e9);
}

double GrantSeconds(int64_t nanos) {
  return static_cast<double>(nanos) / 1e9;
}

}  // namespace

// --- attributes ----------------------------------------------------------------------------------

// tar --sparse takes a file without blocks for one hole, and does not read it. The mount cannot see
// the dirty pages of a mapping, and a catalogued file must fail when it is read. If a file has
// fewer blocks than its size but lseek finds no hole, tar looks for zeros and ignores read errors.
Inode Coherence::WithBlocksShown(Inode inode) const {
  if (inode.content_absent || parts_.attributes.MayHideHoles(inode)) {
    inode.bytes_allocated = inode.size;
  }
  if (inode.bytes_allocated == 0 && inode.size > 0 && parts_.pages.IsMappable(inode.ino)) {
    inode.bytes_allocated = 1;
  }
  return inode;
}

// Another name of a replaced inode can still lead to the old one, and the kernel would apply an
// unlink or rename of that name only there.
bool Coherence::MayCacheAttributes(const Inode& inode) const {
  if (inode.nlink > 1 && parts_.inodes.aliases().NodeIdOf(inode.ino) != inode.ino.value())
    return false;
  return parts_.gate.AreAttributesVerified(inode.ino);
}

double Coherence::GrantAttributes(const Request& request, const Inode& inode, const Place& record) {
  const double timeout_seconds =
      MayCacheAttributes(inode) ? parts_.options.attr_timeout_seconds : 0;
  if (!parts_.options.shared) return timeout_seconds;
  const bool differs = parts_.inodes.ExchangeDigest(inode.ino, DigestOf(inode));
  if (parts_.leases == nullptr || timeout_seconds == 0) return timeout_seconds;
  // The kernel discards a reply that an invalidation overtakes, and goes on with the size and mode
  // that it had. So a reply that changes them is not cached, and no recall has to invalidate it.
  const Ino home = HomeOfRecord(inode.ino, inode.IsDirectory(), record);
  if (differs && parts_.grants->WasRecalled(home)) return 0;
  return GrantSeconds(parts_.grants->GrantAttributes(
      home, inode.ino, {BeginningOf(request, parts_.clock), GrantNanos(timeout_seconds)}));
}

Result<AttributeReply> Coherence::GiveAttributes(const Request& request, Inode inode,
                                                 bool before_read) {
  using enum KernelPages::Use;
  ASSIGN_OR_RETURN(const bool may_cache,
                   parts_.pages.PrepareReply(request, inode, before_read ? kBeforeRead : kStat));
  const auto ref = parts_.leases != nullptr ? parts_.inodes.Find(inode.ino) : InodeRef{};
  const double timeout = may_cache && ref ? GrantAttributes(request, inode, ref->place) : 0;
  return AttributeReply{WithBlocksShown(std::move(inode)), timeout};
}

// The kernel applies this reply even if an invalidation has overtaken it, so it is never cached.
AttributeReply Coherence::GiveSetattrReply(const Request& request, Inode inode, bool sets_size) {
  if (parts_.options.shared) parts_.inodes.ExchangeDigest(inode.ino, DigestOf(inode));
  parts_.pages.PrepareSetattrReply(request, inode, sets_size);
  const bool may_cache = parts_.leases == nullptr && MayCacheAttributes(inode);
  const double timeout = may_cache ? parts_.options.attr_timeout_seconds : 0;
  return {WithBlocksShown(std::move(inode)), timeout};
}

// --- entries -------------------------------------------------------------------------------------

// Handles that have failed keep the kernel's old inode, so they share no pages and no size with new
// ones. No later notification reaches that inode, so its pages are dropped first.
Result<Coherence::KernelInode> Coherence::PrepareEntry(const Node& node, FlushMark mark) {
  const Ino ino = node.inode.ino;
  ASSIGN_OR_RETURN(Inode inode, parts_.attributes.Current(node.inode, mark));
  if (!inode.IsRegular()) return KernelInode{std::move(inode), ino.value()};
  if (const std::optional<uint64_t> node_id = parts_.inodes.UsableNodeId(ino)) {
    RETURN_IF_ERROR(parts_.gate.AdmitSize(inode));
    return KernelInode{std::move(inode), *node_id};
  }
  if (!parts_.pages.Drop(ino))
    return Fail(ErrorCode::kIo, "the kernel still has pages of a file that has lost changes");
  parts_.inodes.Replace(ino);
  ASSIGN_OR_RETURN(inode, parts_.attributes.Of(ino));
  return KernelInode{std::move(inode), parts_.inodes.aliases().NodeIdOf(ino)};
}

// OPEN and SETATTR carry an inode but no name. Without leases, only a lookup in the same system
// call shows that no other client has replaced the file. Users may opt to cache directories' names.
bool Coherence::MayCacheName(const Inode& inode) const {
  return inode.IsDirectory() || !MustPollNames(parts_.options, parts_.leases != nullptr);
}

Result<EntryReply> Coherence::GiveEntry(const Request& request, const Node& node, FlushMark mark,
                                        const Place& name) {
  parts_.inodes.Remember(node.ref());
  if (node.place.own() && !node.inode.IsDirectory()) parts_.inodes.NoteName(node.inode.ino, name);
  Result<KernelInode> given = PrepareEntry(node, mark);
  if (!given) {
    parts_.inodes.Forget(node.inode.ino, 1);
    return Fail(std::move(given).error());
  }
  Inode& inode = given->inode;
  if (parts_.options.shared && inode.IsSymlink()) parts_.inodes.KeepSymlink(inode);
  // Without a timeout, the next read of suspect pages sends GETATTR first.
  const bool may_cache =
      parts_.pages.PrepareReply(request, inode, KernelPages::Use::kStat).value_or(false);
  const double timeout = may_cache ? GrantAttributes(request, inode, node.place) : 0;
  const double entry_timeout =
      MayCacheName(inode) ? GrantEntry(request, name, parts_.options.entry_timeout_seconds) : 0;
  return EntryReply{{WithBlocksShown(std::move(inode)), timeout},
                    entry_timeout,
                    given->node_id,
                    node.inode.IsDirectory() ? parts_.inodes.RevivalsOf(node.inode.ino) : 0};
}

double Coherence::GrantEntry(const Request& request, const Place& name, double timeout_seconds) {
  // A retry after ESTALE must leave no cached entry (WouldEscapeLease, StaleRetries).
  if (parts_.retries.NeedsFreshNames(request.thread)) {
    if (parts_.leases != nullptr) parts_.grants->WithdrawEntry(name);
    return 0;
  }
  if (parts_.leases == nullptr) return timeout_seconds;
  if (name.name.empty()) return 0;
  timeout_seconds =
      std::min(timeout_seconds,
               parts_.kernel.expires_entries() ? kEntrySecondsMax : kUnexpirableEntrySecondsMax);
  return GrantSeconds(parts_.grants->GrantEntry(
      name, {BeginningOf(request, parts_.clock), GrantNanos(timeout_seconds)}));
}

double Coherence::MissingEntryTimeout(const Request& request, const Place& name) {
  const double timeout_seconds = parts_.options.negative_timeout_seconds;
  return timeout_seconds > 0 ? GrantEntry(request, name, timeout_seconds) : 0;
}

bool Coherence::WouldEscapeLease(const Place& from, const Place& to) const {
  return parts_.leases != nullptr && !parts_.leases->Of(keys::PlaceOf(to.parent)) &&
         parts_.grants->HasEntry(from);
}

}  // namespace metaring::fusefs::vfs
