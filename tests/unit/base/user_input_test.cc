// SPDX-License-Identifier: Apache-2.0
#include "kvnode/base/user_input.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <string>
#include <thread>
#include <vector>

#include "kvnode/base/bytes.h"
#include "kvnode/base/input_file.h"
#include "kvnode/base/utf8.h"

namespace metaring {
namespace {

TEST(ParseSize, EveryUnitIsAPowerOf1024) {
  for (const char* text : {"10G", "10g", "10GB", "10GiB", "10gib", "10Gi", "10 GB", " 10G ", "+10G",
                           "10240M", "10737418240", "10737418240B", "0x280000000", "10.0G"}) {
    EXPECT_EQ(ParseSize(text), uint64_t{10} << 30) << text;
  }
  EXPECT_EQ(ParseSize("0"), 0U);
  EXPECT_EQ(ParseSize("2P"), uint64_t{2} << 50);
  EXPECT_EQ(ParseSize("18446744073709551615"), UINT64_MAX);
}

TEST(ParseSize, FractionsAreExactAndRoundedDown) {
  EXPECT_EQ(ParseSize("1.5T"), uint64_t{3} << 39);
  EXPECT_EQ(ParseSize("0.1K"), 102U);
  EXPECT_EQ(ParseSize("15.99999999999999999999999999E"), UINT64_MAX);
}

TEST(ParseSize, RefusesWhatIsAmbiguousOrTooLarge) {
  for (const char* text : {"", "G", "-1", "1.5", "1.000", "1,5G", "1.G", "1.2.3G", "1e3", "1X",
                           "1GG", "1iB", "1 0", "16E", "18446744073709551616", "0x"}) {
    EXPECT_EQ(ParseSize(text), std::nullopt) << text;
  }
}

TEST(SplitAtCommas, TrimsItemsAndKeepsEmptyOnes) {
  EXPECT_EQ(SplitAtCommas(" a,\tb c ,,\xC2\xA0"
                          "d\r\n"),
            (std::vector<std::string_view>{"a", "b c", "", "d"}));
}

TEST(EscapedText, KeepsPrintableUtf8AndNothingElse) {
  EXPECT_EQ(Escaped("Zürich 東京 🙂"), "Zürich 東京 🙂");
  EXPECT_EQ(Escaped("\xC2\x9B"), "\\xc2\\x9b");           // a terminal's control sequence
  EXPECT_EQ(Escaped("\xE2\x80\x8F"), "\\xe2\\x80\\x8f");  // right-to-left mark
  EXPECT_EQ(Escaped("\xC0\xAF"), "\\xc0\\xaf");           // an overlong slash
  EXPECT_EQ(Escaped("aü", 2), "a\\xc3...");
  EXPECT_EQ(EscapedAscii("aü\\"), "a\\xc3\\xbc\\x5c");
}

class UserFiles : public testing::Test {
 protected:
  void SetUp() override {
    directory_ = std::filesystem::temp_directory_path() / "user_input_test.XXXXXX";
    ASSERT_NE(::mkdtemp(directory_.data()), nullptr);
    file_ = directory_ + "/file";
  }
  void TearDown() override { std::filesystem::remove_all(directory_); }

  std::string directory_;
  std::string file_;
};

TEST_F(UserFiles, ATildeIsTheHomeDirectoryUnlessThatPathExists) {
  ::setenv("HOME", "/home/alice", 1);
  EXPECT_EQ(ResolvePath("~/data", directory_), "/home/alice/data");
  EXPECT_EQ(ResolvePath("~"), "/home/alice");
  EXPECT_EQ(ResolvePath("~bob/x", "/etc"), "/etc/~bob/x");
  EXPECT_EQ(ResolvePath("/x", "/etc"), "/x");
  EXPECT_EQ(ResolvePath("x"), "x");
  EXPECT_EQ(ResolvePath("", "/etc"), "");
  std::filesystem::create_directories(directory_ + "/~/data");
  EXPECT_EQ(ResolvePath("~/data", directory_), directory_ + "/~/data");
}

TEST_F(UserFiles, AreReadUpToTheLimit) {
  std::ofstream(file_) << kByteOrderMark << "0123456";
  EXPECT_EQ(ReadTextFile(file_, 10).value_or("refused"), "0123456");
  EXPECT_EQ(ReadTextFile(file_, 9).error().message,
            file_ + ": the file is larger than the limit of 9 bytes");
  EXPECT_EQ(ReadFileTail(file_, 3).value_or("refused"), "456");
  EXPECT_EQ(ReadTextFile("/dev/zero", 1 << 20).error().code, ErrorCode::kInvalidArgument);
  EXPECT_EQ(ReadFileTail("/dev/zero", 1 << 20).error().code, ErrorCode::kInvalidArgument);
  EXPECT_EQ(ReadTextFile(directory_, 10).error().message,
            directory_ + ": cannot read the file: Is a directory");
}

TEST_F(UserFiles, AFifoWorksIfItHasAWriter) {
  ASSERT_EQ(::mkfifo(file_.c_str(), 0600), 0);
  std::thread writer([this] { std::ofstream(file_) << "text"; });
  EXPECT_EQ(ReadTextFile(file_, 10).value_or("refused"), "text");
  writer.join();
  const int idle_writer = ::open(file_.c_str(), O_RDWR | O_CLOEXEC);
  EXPECT_TRUE(OpenInputFile(file_));
  ::close(idle_writer);
  EXPECT_EQ(ReadTextFile(file_, 10).error().message,
            file_ + ": no process writes to this FIFO; start the writer first");
}

}  // namespace
}  // namespace metaring
