// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/backup/backup_file.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <iterator>

namespace metaring::ctl {
namespace {

client::ScanItem ItemOf(const Bytes& key, const Bytes& value) {
  client::ScanItem item;
  item.key = key;
  item.record.value = value;
  return item;
}

class BackupFileTest : public testing::Test {
 protected:
  void SetUp() override {
    head_.keyspace.name = "ks";
    head_.keyspace.options.placement = client::Placement::kParent;
    head_.is_volume = true;
    head_.created_seconds = 1'800'000'000;
    head_.checkpoint = uint64_t{1} << 63;
    head_.parts = 3;
  }
  void TearDown() override { std::filesystem::remove(path_); }

  // Part 0 in two blocks, part 1 empty, part 2 begun.
  void WriteSome(bool ends) {
    auto writer = BackupWriter::Create(path_, head_);
    ASSERT_TRUE(writer) << writer.error().message;
    const auto append = [&](uint32_t part, bool ends_part,
                            const std::vector<client::ScanItem>& items) {
      ASSERT_TRUE(writer->Append(BackupKind::kRecords, EncodeRecords(part, ends_part, items)));
    };
    append(0, false, {ItemOf("", "empty key"), ItemOf("a", Bytes(10'000, 'x'))});
    append(1, true, {});
    append(0, true, {ItemOf("b", "")});
    append(2, ends, {ItemOf(Bytes("\0\xff", 2), "bytes")});
    if (!ends) return;
    ASSERT_TRUE(writer->End(4));
  }
  Bytes Content() const {
    std::ifstream file(path_, std::ios::binary);
    return {std::istreambuf_iterator<char>(file), {}};
  }
  void Overwrite(const Bytes& content) const {
    std::ofstream(path_, std::ios::binary | std::ios::trunc) << content;
  }
  // Up to its end; nothing: it is damaged, or has none.
  std::optional<uint64_t> CountWhole() const {
    auto reader = BackupReader::Open(path_);
    uint64_t count = 0;
    while (reader) {
      const auto block = reader->Next();
      if (!block || !*block) return std::nullopt;
      if ((*block)->kind == BackupKind::kEnd) return count;
      const auto records = DecodeRecords((*block)->payload);
      if (!records) return std::nullopt;
      const auto items = Unpack(*records);
      if (!items) return std::nullopt;
      count += items->size();
    }
    return std::nullopt;
  }

  const std::string path_ = testing::TempDir() + "backup_file_test." + std::to_string(::getpid());
  BackupHead head_;
};

TEST_F(BackupFileTest, WhatWasWrittenIsRead) {
  WriteSome(true);
  auto reader = BackupReader::Open(path_);
  ASSERT_TRUE(reader) << reader.error().message;
  EXPECT_EQ(reader->head().keyspace.name, "ks");
  EXPECT_EQ(reader->head().keyspace.options.placement, client::Placement::kParent);
  EXPECT_EQ(reader->head().checkpoint, head_.checkpoint);
  EXPECT_TRUE(reader->head().is_volume);
  const auto first = reader->Next();
  ASSERT_TRUE(first && *first);
  const auto records = DecodeRecords((*first)->payload);
  ASSERT_TRUE(records);
  const auto items = Unpack(*records);
  ASSERT_TRUE(items);
  EXPECT_EQ(items->at(0).key, "");
  EXPECT_EQ(items->at(1).record.value, Bytes(10'000, 'x'));
  EXPECT_EQ(CountWhole(), 4U);
  EXPECT_FALSE(BackupWriter::Create(path_, head_));  // nothing is overwritten
}

TEST_F(BackupFileTest, EachChangedByteIsFound) {
  WriteSome(true);
  const Bytes whole = Content();
  for (size_t at = 0; at < whole.size(); ++at) {
    Bytes damaged = whole;
    damaged[at] = static_cast<char>(damaged[at] ^ 1);
    Overwrite(damaged);
    EXPECT_EQ(CountWhole(), std::nullopt) << at;
  }
}

// Release 0.2.0 resumes after the `last_key` of any block, and knows only the flag that ends a
// part.
TEST(BackupRecords, ABlockWithSomeOfAKeysSiblingsNamesNoKeyAndHasNoFlag) {
  const Bytes payload = EncodeRecords(2, false, {ItemOf("key", "sibling")}, true);
  EXPECT_TRUE(payload.starts_with(ByteView("\2\0\1\0", 4)));
  const auto records = DecodeRecords(payload);
  ASSERT_TRUE(records);
  EXPECT_EQ(records->last_key, std::nullopt);
  EXPECT_EQ(Unpack(*records)->at(0).key, "key");
}

TEST_F(BackupFileTest, OneOfACrashGoesOnWhereItWas) {
  WriteSome(false);
  const Bytes whole = Content();
  for (size_t size = whole.size(); size > whole.size() - 3; --size) {
    Overwrite(whole.substr(0, size));
    const auto progress = ReadProgress(path_);
    ASSERT_TRUE(progress) << progress.error().message;
    const bool is_whole = size == whole.size();
    EXPECT_FALSE(progress->ended);
    EXPECT_EQ(progress->records, is_whole ? 4U : 3U);
    EXPECT_TRUE(progress->parts[0].ended && progress->parts[1].ended);
    EXPECT_FALSE(progress->parts[2].ended);
    EXPECT_EQ(progress->parts[2].last_key.has_value(), is_whole);
    auto writer = BackupWriter::Resume(path_, *progress);
    ASSERT_TRUE(writer);
    ASSERT_TRUE(writer->Append(BackupKind::kRecords, EncodeRecords(2, true, {ItemOf("z", "")})));
    ASSERT_TRUE(writer->End(progress->records + 1));
    EXPECT_EQ(CountWhole(), progress->records + 1);
  }
}

}  // namespace
}  // namespace metaring::ctl
