// SPDX-License-Identifier: Apache-2.0
#include "fusefs/check/lost_content.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>

#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"
#include "fusefs/ops/block_allocation.h"
#include "fusefs/ops/content.h"

namespace metaring::fusefs {
namespace {

struct StrayBlock {
  Bytes from;
  Bytes to;
  uint64_t version = 0;
};

Status MoveBlocks(client::Kv& kv, const std::vector<StrayBlock>& blocks) {
  for (const StrayBlock& block : blocks) {
    ASSIGN_OR_RETURN(auto record, kv.Get(block.from));
    if (!record) continue;
    Batch batch = Removal(block.from, block.version);
    batch.Put(block.to, std::move(record->value));
    batch.FreesSpace();
    RETURN_IF_ERROR(batch.Commit(kv));
  }
  return {};
}

class ContentJudge {
 public:
  ContentJudge(const Context& ctx, const Survey& survey, bool with_mends)
      : ctx_(ctx), survey_(survey), with_mends_(with_mends) {}

  std::vector<Problem> Run() {
    for (const auto& [content, facts] : survey_.contents) {
      if (survey_.reclaims.contains(content)) continue;  // waits to be erased
      JudgeBlocks(content, facts);
    }
    for (const SmallFacts& facts : survey_.small_contents) JudgeSmall(facts);
    return std::move(problems_);
  }

 private:
  using Mends = std::vector<Batch>;
  using Generation = std::pair<Ino, uint64_t>;

  // A problem whose mend cannot be prepared stays for the next round.
  template <typename Mend>
  void Add(Ino about, std::string what, const Mend& mend) {
    problems_.push_back({std::move(what), with_mends_ ? mend().value_or(Mends{}) : Mends{}, about});
  }

  void JudgeBlocks(const Generation& content, const ContentFacts& facts) {
    const Ino ino = content.first;
    if (!facts.has_inode) {
      Problem problem{fmt::format("{} blocks belong to no file: inode {}, generation {}",
                                  facts.blocks, ino.value(), content.second),
                      {},
                      ino};
      if (with_mends_) static_cast<void>(KeepBlocks(content, facts, problem));
      return problems_.push_back(std::move(problem));
    }
    const Result<int64_t> bytes = BytesOfBlocks(ino, content.second, facts);
    if (!bytes) return problems_.push_back({bytes.error().message, {}, ino});
    if (*bytes == facts.bytes_allocated) return;
    Add(ino,
        fmt::format("inode {} has {} bytes in blocks, but its record says {}", ino.value(), *bytes,
                    facts.bytes_allocated),
        [&]() -> Result<Mends> {
          ASSIGN_OR_RETURN(Stored file, LoadFile(ino));
          RETURN_IF_ERROR(FitToBlocks(file.inode, facts));
          return SetAside(file);
        });
  }

  void JudgeSmall(const SmallFacts& facts) {
    if (!facts.has_inode) {
      return Add(facts.home,
                 fmt::format("small content belongs to no file: inode {}, stored under inode {}",
                             facts.ino.value(), facts.home.value()),
                 [&] { return KeepSmall(facts); });
    }
    Add(facts.ino,
        fmt::format("inode {} has {} bytes of small content, but its record says {}",
                    facts.ino.value(), facts.bytes, facts.bytes_allocated),
        [&]() -> Result<Mends> {
          ASSIGN_OR_RETURN(Stored file, LoadFile(facts.ino));
          file.inode.size = file.inode.bytes_allocated = facts.bytes;
          return SetAside(file);
        });
  }

  // Fails for an orphan, which is erased anyway.
  Result<Stored> LoadFile(Ino ino) const {
    const std::vector<Place> names = NamesOf(survey_, ino);
    return LoadByRef(ctx_,
                     {.ino = ino, .place = names.empty() ? Place{} : names[0], .closed = true});
  }

  // Leaves no forward, so that open handles go stale. Hard links lead nowhere afterwards, and the
  // next round removes them.
  Result<Mends> SetAside(const Stored& file) const {
    Batch batch = Removal(RecordKey(ctx_, file), file.version);
    RETURN_IF_ERROR(MoveBeside(ctx_, batch, file, kRootIno));
    PutFound(batch, file.inode, ".damaged");
    return Mends{std::move(batch)};
  }

  // The directories that protected the file no longer do, so only its owner gets access.
  void PutFound(Batch& batch, Inode inode, const char* suffix) const {
    inode.mode = S_IFREG | S_IRUSR | S_IWUSR;
    inode.nlink = 1;
    inode.xattrs.erase("system.posix_acl_access");
    std::string name = FoundName(inode.ino) + suffix;
    while (Exists(EntryKey(ctx_, kRootIno, name))) name += '~';
    batch.RequireAbsent(EntryKey(ctx_, kRootIno, name));
    batch.Put(EntryKey(ctx_, kRootIno, name), EncodeEntry(inode));
  }

  // For content without a file. It gets a new number if another file has its own.
  Result<Inode> NewInode(Ino ino) {
    Inode inode;
    inode.ino = ino;
    if (ino <= kRootIno || survey_.directories.contains(ino) ||
        std::binary_search(survey_.inodes.begin(), survey_.inodes.end(), ino) ||
        !adopted_.insert(ino).second) {
      if (std::cmp_less_equal(survey_.next_ino, survey_.highest_ino.value())) {
        return Fail(ErrorCode::kCorrupt, "the inode number counter must be repaired first");
      }
      ASSIGN_OR_RETURN(inode.ino, ctx_.inos.Next());
    }
    inode.uid = ::geteuid();
    inode.gid = ::getegid();
    inode.atime = inode.mtime = inode.ctime = TimeFromNanos(ctx_.clock.WallNanos());
    return inode;
  }

  Result<Mends> KeepSmall(const SmallFacts& facts) {
    const Bytes from = keys::SmallContent(facts.home, facts.ino);
    ASSIGN_OR_RETURN(const auto record, ctx_.kv.Get(from));
    if (!record) return Mends{};
    if (record->value.empty()) return Mends{Removal(from, record->version)};
    ASSIGN_OR_RETURN(Inode inode, NewInode(facts.ino));
    inode.size = inode.bytes_allocated = std::ssize(record->value);
    const Bytes to = keys::SmallContent(kRootIno, inode.ino);
    Batch batch;
    batch.RequireVersion(from, record->version);
    if (to != from) batch.Delete(from);
    batch.Put(to, record->value);
    PutFound(batch, inode, ".fragment");
    return Mends{std::move(batch)};
  }

  Status KeepBlocks(const Generation& content, const ContentFacts& facts, Problem& problem) {
    ASSIGN_OR_RETURN(Inode inode, NewInode(content.first));
    if (inode.ino != content.first) return PlanMove(content, inode.ino, problem);
    inode.small_content = false;
    inode.generation = content.second;
    RETURN_IF_ERROR(FitToBlocks(inode, facts));
    Batch batch;
    batch.RequireExists(keys::Block(inode.ino, inode.generation, facts.blocks_end - 1));
    PutFound(batch, inode, ".fragment");
    problem.mend.push_back(std::move(batch));
    return {};
  }

  // The blocks that exist become the whole content; the others become holes.
  Status FitToBlocks(Inode& inode, ContentFacts facts) const {
    const uint32_t block_bytes = ctx_.volume.options.block_bytes;
    if (facts.blocks_end > BlocksEnd(inode, block_bytes)) {
      const uint64_t last = facts.blocks_end - 1;
      ASSIGN_OR_RETURN(const auto block,
                       ctx_.kv.Get(keys::Block(inode.ino, inode.generation, last)));
      const size_t tail = block && !block->value.empty() ? block->value.size() : block_bytes;
      inode.size = static_cast<int64_t>(last * block_bytes + tail);
      inode.preallocated_blocks_end = 0;
    }
    facts.size = inode.data_end = inode.size;
    ASSIGN_OR_RETURN(inode.bytes_allocated, BytesOfBlocks(inode.ino, inode.generation, facts));
    return {};
  }

  // The next round finds them without a file again, and names them.
  Status PlanMove(const Generation& content, Ino to, Problem& problem) const {
    std::vector<StrayBlock> blocks;
    client::ScanRequest scan;
    scan.one_place = true;
    scan.begin = keys::BlockPrefix(content.first, content.second);
    do {
      ASSIGN_OR_RETURN(client::ScanPage page, ctx_.kv.Scan(scan));
      for (const client::ScanItem& item : page.items) {
        if (const auto index = keys::ParseBlock(item.key))
          blocks.push_back({item.key, keys::Block(to, 0, *index), item.record.version});
      }
      scan.cursor = std::move(page.cursor);
    } while (!scan.cursor.empty());
    problem.what += fmt::format("; they go to /{}.fragment", FoundName(to));
    problem.repair = [blocks = std::move(blocks)](const Context& live) {
      return MoveBlocks(live.kv, blocks);
    };
    return {};
  }

  // What the blocks count for (ops/block_allocation.h): all whole, however few bytes they hold, but
  // for the one in which the file ends.
  Result<int64_t> BytesOfBlocks(Ino ino, uint64_t generation, const ContentFacts& facts) const {
    const uint32_t block_bytes = ctx_.volume.options.block_bytes;
    const int64_t whole = static_cast<int64_t>(facts.blocks) * block_bytes;
    const uint64_t last = static_cast<uint64_t>(facts.size) / block_bytes;
    bool has_last = facts.blocks_end == last + 1;
    // Behind the file's end lie only preallocated blocks: then the last one must be looked for.
    if (facts.blocks_end > last + 1) {
      ASSIGN_OR_RETURN(const auto block, ctx_.kv.Get(keys::Block(ino, generation, last)));
      has_last = block.has_value();
    }
    return has_last ? whole - block_bytes + BlockSpan(last, facts.size, block_bytes) : whole;
  }

  bool Exists(const Bytes& key) const {
    const auto record = ctx_.kv.Get(key);
    return record && record->has_value();
  }

  const Context& ctx_;
  const Survey& survey_;
  const bool with_mends_;
  std::vector<Problem> problems_;
  std::set<Ino> adopted_;  // numbers that NewInode has put to use again
};

}  // namespace

std::string FoundName(Ino ino) {
  return fmt::format("lost+found.{}", ino.value());
}

std::vector<Problem> FindLostContent(const Context& ctx, const Survey& survey, bool with_mends) {
  return ContentJudge(ctx, survey, with_mends).Run();
}

}  // namespace metaring::fusefs
