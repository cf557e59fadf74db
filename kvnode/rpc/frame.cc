// SPDX-License-Identifier: Apache-2.0
#include "kvnode/rpc/frame.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cstring>
#include <string>
#include <utility>

#include "kvnode/base/check.h"

namespace metaring::rpc {
namespace {

constexpr uint32_t kVersion = 0x80010000;
constexpr uint32_t kVersionMask = 0xffff0000;
// A head without a name, and the end of an empty struct.
constexpr size_t kMessageBytesMin = 4 + 4 + 1 + 4 + 1;

uint32_t LoadBigU32(const char* p) {
  const auto* bytes = reinterpret_cast<const unsigned char*>(p);
  return uint32_t{bytes[0]} << 24 | uint32_t{bytes[1]} << 16 | uint32_t{bytes[2]} << 8 | bytes[3];
}

void StoreBigU32(char* p, uint32_t v) {
  v = std::byteswap(v);
  std::memcpy(p, &v, sizeof v);
}

}  // namespace

Result<Message> ParseMessage(ByteView frame) {
  const uint32_t head = frame.size() < 8 ? 0 : LoadBigU32(frame.data());
  const uint32_t type = head & ~kVersionMask;
  if ((head & kVersionMask) != kVersion || type < 1 || type > 4) {
    return Fail(ErrorCode::kInvalidArgument, "not a Thrift strict binary protocol message");
  }
  const size_t name_bytes = LoadBigU32(frame.data() + 4);
  if (name_bytes == 0 || name_bytes > kMethodBytesMax) {
    return Fail(ErrorCode::kInvalidArgument, "the method name must be 1 to 64 bytes long");
  }
  const ByteView rest = frame.substr(8);
  if (rest.size() < name_bytes + 4) {
    return Fail(ErrorCode::kInvalidArgument, "the message header is truncated");
  }
  Message message;
  message.type = static_cast<MessageType>(type);
  message.method = rest.substr(0, name_bytes);
  message.seqid = static_cast<int32_t>(LoadBigU32(rest.data() + name_bytes));
  message.body = rest.substr(name_bytes + 4);
  return message;
}

Bytes BeginFrame(MessageType type, ByteView method, int32_t seqid, size_t size_hint) {
  CHECK(method.size() <= kMethodBytesMax);
  std::array<char, kFrameHeadBytes + kMessageHeadBytesMax> head;
  char* end = head.data();
  const auto add = [&end](uint32_t number) {
    StoreBigU32(end, number);
    end += sizeof number;
  };
  add(0);
  add(kVersion | static_cast<uint32_t>(type));
  add(static_cast<uint32_t>(method.size()));
  end = std::copy(method.begin(), method.end(), end);
  add(static_cast<uint32_t>(seqid));
  const auto head_bytes = static_cast<size_t>(end - head.data());
  Bytes frame;
  frame.reserve(head_bytes + size_hint);
  frame.append(head.data(), head_bytes);
  return frame;
}

void EndFrame(Bytes& frame) {
  StoreBigU32(frame.data(), static_cast<uint32_t>(frame.size() - kFrameHeadBytes));
}

std::span<char> FrameReader::Space(std::span<char> scratch) {
  scratch_ = scratch;
  if (large_ != nullptr && large_->given) large_.reset();
  if (large_ != nullptr) {
    return {large_->bytes.get() + large_->filled, large_->size - large_->filled};
  }
  std::memcpy(scratch.data(), kept_.data(), kept_.size());
  view_ = {scratch.data(), kept_.size()};
  Bytes().swap(kept_);
  return scratch.subspan(view_.size());
}

void FrameReader::Filled(size_t bytes) {
  if (large_ != nullptr) {
    large_->filled += bytes;
  } else {
    view_ = {view_.data(), view_.size() + bytes};
  }
}

Result<std::optional<Frame>> FrameReader::Next() {
  if (large_ != nullptr) {
    if (large_->filled < large_->size || large_->given) return std::nullopt;
    large_->given = true;
    return Frame{{large_->bytes.get(), large_->size}};
  }
  if (skip_bytes_ > 0) {
    if (skipped_head_due_) return NextSkipped();
    const size_t count = std::min(skip_bytes_, view_.size());
    view_.remove_prefix(count);
    skip_bytes_ -= count;
  }
  if (view_.size() < kFrameHeadBytes) return std::nullopt;
  const size_t length = LoadBigU32(view_.data());
  if (length > std::max(limits_.frame_bytes_max, limits_.skip_bytes_max)) {
    return Fail(ErrorCode::kTooBig, "the frame exceeds the size limit");
  }
  if (length < kMessageBytesMin) return Fail(ErrorCode::kInvalidArgument, "the frame is too short");
  const bool large = length + kFrameHeadBytes > scratch_.size();
  if (length > limits_.frame_bytes_max || (large && may_take_ && !may_take_(length))) {
    view_.remove_prefix(kFrameHeadBytes);
    skip_bytes_ = length;
    skipped_head_due_ = true;
    return NextSkipped();
  }
  if (large) {
    BeginLarge(length);
    return std::nullopt;
  }
  if (view_.size() - kFrameHeadBytes < length) return std::nullopt;
  const ByteView content = view_.substr(kFrameHeadBytes, length);
  view_.remove_prefix(kFrameHeadBytes + length);
  return Frame{content};
}

std::optional<Frame> FrameReader::NextSkipped() {
  const size_t count = std::min(skip_bytes_, kMessageHeadBytesMax);
  if (view_.size() < count) return std::nullopt;
  skipped_head_due_ = false;
  skip_bytes_ -= count;
  const ByteView head = view_.substr(0, count);
  view_.remove_prefix(count);
  return Frame{head, true};
}

void FrameReader::BeginLarge(size_t length) {
  view_.remove_prefix(kFrameHeadBytes);
  large_ = std::make_unique<Large>();
  large_->bytes = std::make_unique_for_overwrite<char[]>(length);
  large_->size = length;
  large_->filled = view_.size();
  std::memcpy(large_->bytes.get(), view_.data(), view_.size());
  view_ = {};
}

void FrameReader::Keep() {
  if (large_ != nullptr && large_->given) large_.reset();
  kept_.assign(view_);
  view_ = {};
}

}  // namespace metaring::rpc
