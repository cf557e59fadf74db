// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/metaring/volume.h"

#include <gtest/gtest.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <thread>

#include "fusefs/meta/volume.h"
#include "kvnode/client/metaring/client.h"
#include "tests/unit/client/test_node.h"

namespace metaring {
namespace {

class VolumeTest : public ::testing::Test {
 protected:
  VolumeTest() {
    EXPECT_TRUE(node_.store().Create("vol", client::VolumeKeyspaceOptions()));
    const auto kv = node_.Open("vol");
    EXPECT_TRUE(fusefs::FormatVolume(*kv, {}, clock_));
    ClientOptions options;
    options.endpoints = {node_.endpoint().ToString()};
    options.insecure_plain_text = true;
    client_ = Client::Open(options);
    volume_ = Volume::Open(*client_, "vol");
    EXPECT_TRUE(volume_);
  }
  template <typename T>
  static ErrorCode CodeOf(const Result<T>& outcome) {
    EXPECT_FALSE(outcome);
    return outcome ? ErrorCode::kInternal : outcome.error().code;
  }

  const SystemClock clock_;
  client::TestNode node_;
  Result<Client> client_ = Fail(ErrorCode::kInternal, "");
  Result<Volume> volume_ = Fail(ErrorCode::kInternal, "");
};

TEST_F(VolumeTest, AForkedChildIsRefusedAndLeavesTheParentAlone) {
  ASSERT_TRUE(volume_->Mkdir("/before", 0755));
  Result<Keyspace> keyspace = client_->OpenKeyspace("vol");
  ASSERT_TRUE(keyspace);
  const pid_t child = ::fork();
  if (child == 0) {
    ::alarm(60);
    const auto refused = [](const auto& outcome) {
      return !outcome && outcome.error().code == ErrorCode::kUnsupported &&
             outcome.error().message.find("fork()") != std::string::npos;
    };
    const bool all = refused(keyspace->Put("k", "v")) && refused(keyspace->Get("k")) &&
                     refused(client_->HealthCheck()) && refused(Volume::Open(*client_, "vol")) &&
                     refused(volume_->Mkdir("/child", 0755));
    // The last handles go without waiting for threads that the child does not have.
    keyspace = Fail(ErrorCode::kInternal, "");
    volume_ = Fail(ErrorCode::kInternal, "");
    client_ = Fail(ErrorCode::kInternal, "");
    ::_exit(all ? 0 : 1);
  }
  int status = -1;
  ASSERT_EQ(::waitpid(child, &status, 0), child);
  EXPECT_EQ(status, 0);
  EXPECT_TRUE(volume_->Mkdir("/child", 0755));
}

TEST_F(VolumeTest, ARenameWritesNoCachedContentBack) {
  ClientOptions options;
  options.endpoints = {node_.endpoint().ToString()};
  options.insecure_plain_text = true;
  options.read_cache_bytes = 1 << 20;
  options.read_cache_ttl = std::chrono::seconds(60);
  for (const ReadMode mode : {ReadMode::kLease, ReadMode::kStale}) {
    options.read_mode = mode;
    Result<Client> client = Client::Open(options);
    Result<Volume> caching = Volume::Open(*client, "vol");
    ASSERT_TRUE(caching->Mkdir("/d", 0755));
    ASSERT_TRUE(volume_->Create("/f", 0644));
    ASSERT_TRUE(volume_->ReplaceContent("/f", "old"));
    ASSERT_TRUE(caching->Read("/f", 0, 3));
    ASSERT_TRUE(volume_->ReplaceContent("/f", "new"));
    ASSERT_TRUE(caching->Rename("/f", "/d/f"));
    EXPECT_EQ(volume_->Read("/d/f", 0, 3)->data, "new");
    ASSERT_TRUE(caching->Remove("/d/f"));
    ASSERT_TRUE(caching->Remove("/d"));
  }
}

TEST_F(VolumeTest, MakesListsAndRemoves) {
  EXPECT_TRUE(S_ISDIR(volume_->Stat("/")->mode));
  ASSERT_TRUE(volume_->Mkdir("/d", 0700));
  const auto made = volume_->Create("d/f", 0640);
  ASSERT_TRUE(made);
  EXPECT_EQ(made->mode, S_IFREG | 0640U);
  EXPECT_EQ(volume_->Stat("/d/f")->ino, made->ino);
  EXPECT_EQ(CodeOf(volume_->Create("/d/f")), ErrorCode::kExists);
  EXPECT_EQ(CodeOf(volume_->Create("/none/f")), ErrorCode::kNotFound);
  EXPECT_EQ(CodeOf(volume_->Create("/x", 0100000)), ErrorCode::kInvalidArgument);
  EXPECT_EQ(CodeOf(volume_->Remove("/d")), ErrorCode::kNotEmpty);
  ASSERT_TRUE(volume_->Remove("/d/f"));
  ASSERT_TRUE(volume_->Remove("/d"));
  EXPECT_EQ(CodeOf(volume_->Stat("/d")), ErrorCode::kNotFound);
  EXPECT_TRUE(volume_->List("/")->empty());
}

TEST_F(VolumeTest, ListsManyEntriesWithAttributes) {
  for (int i = 0; i < 300; ++i) ASSERT_TRUE(volume_->Create("f" + std::to_string(i)));
  const auto all = volume_->List("/");
  ASSERT_TRUE(all);
  EXPECT_EQ(all->size(), 300U);
  EXPECT_TRUE(std::all_of(all->begin(), all->end(),
                          [](const ListEntry& entry) { return S_ISREG(entry.stat.mode); }));
  EXPECT_EQ(CodeOf(volume_->List("/f1")), ErrorCode::kNotDirectory);
}

TEST_F(VolumeTest, HasExtendedAttributes) {
  ASSERT_TRUE(volume_->Create("f"));
  EXPECT_EQ(CodeOf(volume_->GetXattr("f", "user.a")), ErrorCode::kNoData);
  EXPECT_EQ(CodeOf(volume_->SetXattr("f", "user.a", "1", SetXattrMode::kReplace)),
            ErrorCode::kNoData);
  ASSERT_TRUE(volume_->SetXattr("f", "user.a", "1"));
  EXPECT_EQ(CodeOf(volume_->SetXattr("f", "user.a", "2", SetXattrMode::kCreate)),
            ErrorCode::kExists);
  EXPECT_EQ(*volume_->GetXattr("f", "user.a"), "1");
  EXPECT_EQ(*volume_->ListXattr("f"), std::vector<std::string>{"user.a"});
  ASSERT_TRUE(volume_->RemoveXattr("f", "user.a"));
  EXPECT_TRUE(volume_->ListXattr("f")->empty());
}

TEST_F(VolumeTest, Renames) {
  ASSERT_TRUE(volume_->Create("a"));
  ASSERT_TRUE(volume_->Create("b"));
  EXPECT_EQ(CodeOf(volume_->Rename("a", "b", Replace::kRefuse)), ErrorCode::kExists);
  ASSERT_TRUE(volume_->Rename("a", "b"));
  EXPECT_EQ(volume_->List("/")->size(), 1U);
  ASSERT_TRUE(volume_->Mkdir("d"));
  ASSERT_TRUE(volume_->Rename("b", "d/c"));
  EXPECT_TRUE(volume_->Stat("d/c"));
  EXPECT_EQ(CodeOf(volume_->Rename("d", "d/e")), ErrorCode::kInvalidArgument);
}

TEST_F(VolumeTest, ContentLinksAndConditions) {
  ASSERT_TRUE(volume_->Create("f"));
  const IfVersion created{volume_->StatVersion("f")->version};
  const auto replaced = volume_->ReplaceContent("f", "hello", created);
  ASSERT_TRUE(replaced);
  EXPECT_EQ(CodeOf(volume_->Write("f", 0, "lost", created)), ErrorCode::kStale);
  EXPECT_EQ(CodeOf(volume_->Remove("f", created)), ErrorCode::kStale);
  ASSERT_TRUE(volume_->Write("f", 1, "a", {replaced->version}));
  ASSERT_TRUE(volume_->Append("f", "!?"));
  const auto cut = volume_->SetAttr("f", {.mode = 0600, .size = 6, .mtime = FileTime{3, 4}});
  ASSERT_TRUE(cut);
  ASSERT_TRUE(volume_->Symlink("s", "f"));
  EXPECT_EQ(*volume_->ReadLink("s"), "f");
  const auto read = volume_->Read("s", 0, 100);
  ASSERT_TRUE(read);
  EXPECT_EQ(read->data, "hallo!");
  EXPECT_EQ(read->attributes.version, cut->version);
  EXPECT_EQ(read->attributes.stat.mtime.nanos, 4);
  ASSERT_TRUE(volume_->Link("f", "g"));
  const auto many = volume_->StatMany({"g", "missing"});
  ASSERT_TRUE(many);
  EXPECT_EQ(many->front()->stat.nlink, 2U);
  EXPECT_EQ(CodeOf(many->back()), ErrorCode::kNotFound);
  const auto first = volume_->List("/", "", 2);
  ASSERT_TRUE(first);
  EXPECT_EQ(first->entries.size(), 2U);
  EXPECT_EQ(volume_->List("/", first->cursor)->entries.size(), 1U);
}

TEST_F(VolumeTest, OpensVolumesOnly) {
  ASSERT_TRUE(node_.store().Create("ks", {}));
  EXPECT_EQ(CodeOf(Volume::Open(*client_, "ks")), ErrorCode::kNotFound);
  EXPECT_EQ(CodeOf(Volume::Open(*client_, "none")), ErrorCode::kNotFound);
}

TEST_F(VolumeTest, FindAndDiskUsageWalkATree) {
  ASSERT_TRUE(volume_->Mkdir("/d") && volume_->Create("/d/a.txt") && volume_->Create("/d/b.txt"));
  ASSERT_TRUE(volume_->Append("/d/a.txt", "12345") && volume_->Link("/d/a.txt", "/d/c"));
  ASSERT_TRUE(volume_->SetXattr("/d/a.txt", "user.tag", "red"));
  std::vector<std::string> lines;
  const FindOptions options{.names = {"*.txt"},
                            .user = std::to_string(::getuid()),
                            .xattrs = {{"user.tag", "red"}},
                            .attributes = true};
  EXPECT_TRUE(volume_->Find("/", options, [&](const std::vector<FoundFile>& page) {
    for (const FoundFile& file : page) {
      lines.push_back(file.path + " " + std::to_string(file.attributes->stat.size));
    }
    return true;
  }));
  EXPECT_TRUE(volume_->DiskUsage("/", std::nullopt, [&](const std::vector<TreeSize>& page) {
    for (const TreeSize& tree : page) lines.push_back(tree.path + " " + std::to_string(tree.bytes));
    return true;
  }));
  EXPECT_EQ(lines, (std::vector<std::string>{"/d/a.txt 5", "/d 8", "/ 9"}));
  EXPECT_EQ(CodeOf(volume_->Find("/", {.sizes = {"x"}}, [](const auto&) { return true; })),
            ErrorCode::kInvalidArgument);
}

TEST_F(VolumeTest, AnOperationWhoseReplyIsLostIsDoneOnce) {
  node_.SpoilNext("transact", 1, {client::Spoil::How::kForget});
  std::thread restart([this] {
    node_.AwaitKept(1);
    node_.Kill();
    node_.Start();
  });
  const auto made = volume_->Create("f");
  restart.join();
  EXPECT_TRUE(made) << made.error().message;
  EXPECT_EQ(volume_->List("/")->size(), 1U);
}

}  // namespace
}  // namespace metaring
