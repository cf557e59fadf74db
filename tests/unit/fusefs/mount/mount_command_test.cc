// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/setup/mount_command.h"

#include <getopt.h>
#include <gtest/gtest.h>

namespace metaring::fusefs::mount {
namespace {

Result<MountCommand> Parsed(std::vector<std::string> words) {
  words.insert(words.begin(), "/sbin/mount.metaring");
  std::vector<char*> argv;
  for (std::string& word : words) argv.push_back(word.data());
  ::optind = 0;  // getopt begins anew
  return ParseMountCommand(static_cast<int>(argv.size()), argv.data());
}

// What the options come to.
MountOptions OptionsOf(const MountCommand& command) {
  MountOptions options;
  for (const std::string& text : command.options) {
    const Status parsed = ParseMountOptions(text, options, command.unknown);
    EXPECT_TRUE(parsed) << parsed.error().message;
  }
  return options;
}

TEST(MountCommand, IsKnownByItsName) {
  EXPECT_TRUE(IsMountCommand("/sbin/mount.metaring"));
  EXPECT_TRUE(IsMountCommand("mount.metaring"));
  EXPECT_FALSE(IsMountCommand("fusefs"));
  EXPECT_FALSE(IsMountCommand("/opt/mount.metaring/fusefs"));
}

TEST(MountCommand, SourcesOfFstabGetTheirPorts) {
  EXPECT_EQ(SourceOfFstab("node-a:/home"), "node-a:7400/home");
  EXPECT_EQ(SourceOfFstab("a,b:7500,[::1],[::2]:7:/home"), "a:7400,b:7500,[::1]:7400,[::2]:7/home");
  for (const char* same : {"node-a:7400/home", "embedded:/srv/x", "file:/etc/nodes/home", "home"}) {
    EXPECT_EQ(SourceOfFstab(same), same);
  }
}

TEST(MountCommand, TakesWhatMountGivesInItsOrder) {
  const auto command = Parsed({"a,b:/home", "/mnt", "-v", "-o", "rw,_netdev,user=me,op_timeout=5"});
  ASSERT_TRUE(command) << command.error().message;
  EXPECT_EQ(command->source, "a:7400,b:7400/home");
  EXPECT_EQ(command->mountpoint, "/mnt");
  EXPECT_TRUE(command->verbose);
  EXPECT_FALSE(command->fake);
  const MountOptions options = OptionsOf(*command);
  EXPECT_EQ(options.fsname, "a,b:/home");  // as it was written
  EXPECT_EQ(options.subtype, "metaring");
  EXPECT_EQ(options.op_timeout_seconds, 5);
}

TEST(MountCommand, OptionsOfTheLineWin) {
  const auto command = Parsed({"a:/home", "/mnt", "-o", "fsname=x,subtype=y"});
  ASSERT_TRUE(command);
  EXPECT_EQ(OptionsOf(*command).fsname, "x");
  EXPECT_EQ(OptionsOf(*command).subtype, "y");
}

TEST(MountCommand, UnknownOptionsAreSkippedOnlyWhenThatIsAskedFor) {
  const auto strict = Parsed({"a:/home", "/mnt", "-o", "colour=red"});
  ASSERT_TRUE(strict);
  MountOptions options;
  EXPECT_FALSE(ParseMountOptions(strict->options.back(), options, strict->unknown));
  const auto sloppy = Parsed({"a:/home", "/mnt", "-s", "-o", "colour=red,ro"});
  ASSERT_TRUE(sloppy);
  EXPECT_TRUE(OptionsOf(*sloppy).read_only);
  // That would look as if it had been done.
  EXPECT_FALSE(ParseMountOptions("remount,ro", options, Unknown::kSkipped));
}

TEST(MountCommand, RefusesAWrongLine) {
  for (const std::vector<std::string>& words :
       std::vector<std::vector<std::string>>{{},
                                             {"a:/home"},
                                             {"a:/home", "/mnt", "third"},
                                             {"a:/home", "/mnt", "-N", "1"},
                                             {"a:/home", "/mnt", "-o"}}) {
    const auto command = Parsed(words);
    ASSERT_FALSE(command);
    EXPECT_NE(command.error().message.find("usage:"), std::string::npos);
  }
}

}  // namespace
}  // namespace metaring::fusefs::mount
