// SPDX-License-Identifier: Apache-2.0
//
// BufferFixture: a TestBuffer over a volume that must be consistent when the test ends.
#ifndef METARING_TESTS_UNIT_FUSEFS_WRITEBACK_BUFFER_FIXTURE_H_
#define METARING_TESTS_UNIT_FUSEFS_WRITEBACK_BUFFER_FIXTURE_H_

#include <gtest/gtest.h>

#include <optional>
#include <string>

#include "fusefs/check/check.h"
#include "tests/unit/fusefs/ops/expect.h"
#include "tests/unit/fusefs/writeback/test_buffer.h"

namespace metaring::fusefs::writeback {

class BufferFixture : public testing::Test {
 protected:
  using Reply = Result<client::TransactReply>;
  using Send = TestBuffer::Send;

  // The volume has the stored directories "a" and "b".
  void Start(const TestBufferOptions& options = {}, const VolumeOptions& volume = {}) {
    fs_.emplace(volume);
    a_ = fs_->MakeDirectory("a").inode.ino;
    b_ = fs_->MakeDirectory("b").inode.ino;
    test_.emplace(*fs_, options);
  }
  // Stores what is buffered, and goes on with a buffer that has no leases and caches nothing.
  void Restart(TestBufferOptions options = {}) {
    options.buffer.client_id = ++last_client_id_;
    test_.reset();
    test_.emplace(*fs_, options);
  }
  void TearDown() override {
    test_.reset();
    ExpectConsistent();
  }
  void ExpectConsistent() {
    const auto report = CheckVolume(fs_->ctx().Over(fs_->kv()), {});
    ASSERT_OK(report);
    for (const Finding& finding : report->findings) ADD_FAILURE() << finding.what;
  }

  TestVolume& fs() { return *fs_; }
  TestBuffer& test() { return *test_; }
  Buffer& buffer() { return test_->buffer(); }
  Ino a() const { return a_; }
  Ino b() const { return b_; }
  bool Has(Ino parent, const std::string& name) {
    return Lookup(fs().ctx(), parent, name).has_value();
  }
  bool IsStored(Ino parent, const std::string& name) {
    return Lookup(test().stored(), parent, name).has_value();
  }
  Result<Node> TryMake(Ino parent, const std::string& name) {
    MakeRequest request;
    request.parent = parent;
    request.name = name;
    request.mode = S_IFREG | 0644;
    return Make(fs().ctx(), request);
  }

 private:
  std::optional<TestVolume> fs_;
  std::optional<TestBuffer> test_;
  Ino a_;
  Ino b_;
  uint64_t last_client_id_ = BufferOptions().client_id;
};

}  // namespace metaring::fusefs::writeback

#endif  // METARING_TESTS_UNIT_FUSEFS_WRITEBACK_BUFFER_FIXTURE_H_
