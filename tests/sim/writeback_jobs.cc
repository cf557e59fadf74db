// SPDX-License-Identifier: Apache-2.0
//
// The steps of jobs, and how they are run. writeback_judge.cc has the rules.
#include "tests/sim/writeback_jobs.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "tests/unit/fusefs/ops/walk_to_parent.h"

namespace metaring::sim {
namespace {

using StepKind = JobStep::Kind;

class JobDrawer {
 public:
  JobDrawer(Job& job, Random& random) : job_(job), random_(random) {}

  void Tar() {
    std::vector<std::string> directories{job_.root};
    for (uint64_t i = 8 + random_.Below(16); i > 0; --i) {
      const std::string path =
          fmt::format("{}/{}", directories[random_.Below(directories.size())], i);
      if (random_.OneIn(3)) {
        Mkdir(directories.emplace_back(path));
        continue;
      }
      File(path);
      Add({.kind = StepKind::kChmod, .path = path, .mode = S_IFREG | 0644});
    }
    if (random_.OneIn(2)) RemoveAll();
  }

  // Objects get their names by link, and the index and the branch are replaced by rename.
  void Git() {
    const std::string objects = job_.root + "/objects";
    Mkdir(objects);
    for (uint64_t commit = 2 + random_.Below(4); commit > 0; --commit) {
      const std::string fan = fmt::format("{}/{}", objects, commit);
      Mkdir(fan);
      File(objects + "/tmp");
      const bool links = random_.OneIn(2);
      Add({links ? StepKind::kLink : StepKind::kRename, objects + "/tmp", fan + "/object"});
      if (links) Add({StepKind::kUnlink, objects + "/tmp"});
      for (const char* const name : {"/index", "/HEAD"}) {
        File(job_.root + name + ".lock");
        Add({StepKind::kRename, job_.root + name + ".lock", job_.root + name});
      }
      if (random_.OneIn(3)) Add({StepKind::kBarrier});
    }
  }

  // With a rollback journal, and with or without PRAGMA synchronous.
  void Sqlite() {
    constexpr size_t kPageBytes = 1024;
    const std::string database = job_.root + "/db";
    const bool is_synchronous = random_.OneIn(2);
    File(database);
    for (uint64_t commit = 2 + random_.Below(4); commit > 0; --commit) {
      File(database + "-journal");
      if (is_synchronous) Add({StepKind::kBarrier});
      for (uint64_t pages = 1 + random_.Below(3); pages > 0; --pages) {
        Write(database, kPageBytes * random_.Below(6), kPageBytes);
      }
      if (is_synchronous) Add({StepKind::kBarrier});
      Add({StepKind::kUnlink, database + "-journal"});
    }
  }

  void Mkdir(const std::string& path) {
    Add({.kind = StepKind::kMkdir, .path = path, .mode = S_IFDIR | 0700});
  }
  void Add(JobStep step) { job_.steps.push_back(std::move(step)); }

 private:
  void Write(const std::string& path, size_t offset, size_t size) {
    Bytes data = fmt::format("step {};", job_.steps.size());
    data.resize(size, static_cast<char>('a' + random_.Below(26)));
    Add({.kind = StepKind::kWrite, .path = path, .offset = offset, .data = std::move(data)});
  }
  void File(const std::string& path) {
    Add({.kind = StepKind::kCreate, .path = path, .mode = S_IFREG | 0600});
    Write(path, 0, 16 + random_.Below(2 * kJobSmallBytesMax));
  }
  void RemoveAll() {
    if (random_.OneIn(2)) Add({StepKind::kBarrier});
    for (size_t i = job_.steps.size() - 1; i > 0; --i) {
      const JobStep made = job_.steps[i];
      if (made.kind == StepKind::kMkdir) Add({StepKind::kRmdir, made.path});
      if (made.kind == StepKind::kCreate) Add({StepKind::kUnlink, made.path});
    }
  }

  Job& job_;
  Random& random_;
};

template <typename T>
Status OnlyStatus(const Result<T>& result) {
  if (!result) return Fail(result.error());
  return {};
}

Status ChangeFile(const fusefs::Context& ctx, const JobStep& step) {
  ASSIGN_OR_RETURN(const fusefs::Node file, fusefs::Walk(ctx, step.path, fusefs::Follow::kAll));
  if (step.kind == StepKind::kLink) {
    ASSIGN_OR_RETURN(const fusefs::ParentAndName to, fusefs::WalkToParent(ctx, step.to));
    return OnlyStatus(fusefs::Link(ctx, {file.ref(), to.parent, to.name}));
  }
  if (step.kind == StepKind::kChmod) {
    fusefs::SetAttrRequest request;
    request.ref = file.ref();
    request.mode = step.mode & ALLPERMS;
    return OnlyStatus(fusefs::SetAttr(ctx, request));
  }
  const auto offset = static_cast<int64_t>(step.offset);
  fusefs::WriteBackRequest request;
  request.ref = file.ref();
  request.size = offset + static_cast<int64_t>(step.data.size());
  request.ranges = fusefs::RangesOf(offset, step.data, ctx.volume.options.block_bytes);
  return OnlyStatus(fusefs::WriteBack(ctx, request));
}

Status AddToJobTree(const fusefs::Context& ctx, const std::string& path, const fusefs::Node& node,
                    JobTree& tree) {
  JobFile& file = tree[path];
  file.mode = node.inode.mode;
  if (!node.inode.IsDirectory()) {
    file.content.resize(static_cast<size_t>(node.inode.size));
    ASSIGN_OR_RETURN(const auto blocks, fusefs::ReadBlocks(ctx, node, 0, UINT64_MAX));
    for (const fusefs::Block& block : blocks) {
      const size_t offset = block.index * ctx.volume.options.block_bytes;
      file.content.replace(std::min(offset, file.content.size()), block.data.size(), block.data);
    }
    return {};
  }
  fusefs::ReadDirRequest request;
  request.directory = node.inode.ino;
  request.attributes = true;
  for (bool end = false; !end;) {
    ASSIGN_OR_RETURN(const fusefs::ReadDirReply page, fusefs::ReadDir(ctx, request));
    for (const fusefs::DirectoryEntry& entry : page.entries) {
      RETURN_IF_ERROR(AddToJobTree(ctx, path + "/" + entry.name, entry.node.value(), tree));
      request.after = entry.cookie;
    }
    end = page.end;
  }
  return {};
}

}  // namespace

Job DrawJob(std::string root, Random& random) {
  Job job{.root = std::move(root)};
  JobDrawer drawer(job, random);
  drawer.Mkdir(job.root);
  const uint64_t program = random.Below(3);
  job.program = program == 0 ? "tar" : program == 1 ? "git" : "sqlite";
  if (program == 0) drawer.Tar();
  if (program == 1) drawer.Git();
  if (program == 2) drawer.Sqlite();
  drawer.Add({StepKind::kBarrier});
  return job;
}

Status DoStep(const fusefs::Context& ctx, const JobStep& step) {
  const bool changes_file = step.kind == StepKind::kWrite || step.kind == StepKind::kChmod ||
                            step.kind == StepKind::kLink;
  if (changes_file) return ChangeFile(ctx, step);
  ASSIGN_OR_RETURN(const fusefs::ParentAndName at, fusefs::WalkToParent(ctx, step.path));
  if (step.kind == StepKind::kRmdir) return OnlyStatus(fusefs::Rmdir(ctx, at.parent, at.name));
  if (step.kind == StepKind::kUnlink) {
    return OnlyStatus(fusefs::Unlink(ctx, {at.parent, at.name, {}, {}}));
  }
  if (step.kind == StepKind::kRename) {
    ASSIGN_OR_RETURN(const fusefs::ParentAndName to, fusefs::WalkToParent(ctx, step.to));
    fusefs::RenameRequest request;
    request.old_parent = at.parent;
    request.old_name = at.name;
    request.new_parent = to.parent;
    request.new_name = to.name;
    return OnlyStatus(fusefs::Rename(ctx, request));
  }
  fusefs::MakeRequest request;
  request.parent = at.parent;
  request.name = at.name;
  request.mode = step.mode;
  return OnlyStatus(fusefs::Make(ctx, request));
}

Result<JobTree> ReadJobTree(const fusefs::Context& ctx, const std::string& root) {
  JobTree tree;
  const Result<fusefs::Node> top = fusefs::Walk(ctx, root, fusefs::Follow::kAll);
  if (!top && top.error().code == ErrorCode::kNotFound) return tree;
  if (!top) return Fail(top.error());
  RETURN_IF_ERROR(AddToJobTree(ctx, root, *top, tree));
  return tree;
}

}  // namespace metaring::sim
