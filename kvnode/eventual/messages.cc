// SPDX-License-Identifier: Apache-2.0
#include "kvnode/eventual/messages.h"

#include <limits>
#include <type_traits>
#include <utility>

#include "kvnode/state/command.h"

namespace metaring::eventual {
namespace {

// Above the records of a scan, the keys of a multi_get and the slots of a ring.
constexpr uint64_t kListSizeMax = 1 << 15;

class FieldWriter {
 public:
  explicit FieldWriter(Bytes& out) : out_(out) {}

  void Put(Bytes& bytes) { AppendLengthPrefixed(out_, bytes); }
  void Put(quorum::Record& record) { quorum::AppendRecord(out_, record); }
  template <typename Tag, typename Int>
  void Put(StrongId<Tag, Int>& id) {
    AppendVarint(out_, id.value());
  }
  template <typename T>
  void Put(std::vector<T>& list) {
    AppendVarint(out_, list.size());
    for (T& each : list) Put(each);
  }
  template <typename T>
  void Put(T& value) {
    if constexpr (std::is_class_v<T>) {
      std::apply([&](auto&... fields) { (Put(fields), ...); }, value.Fields());
    } else {
      AppendVarint(out_, static_cast<uint64_t>(value));
    }
  }

 private:
  Bytes& out_;
};

class FieldReader {
 public:
  explicit FieldReader(Reader& reader) : reader_(reader) {}

  bool ok() const { return ok_ && reader_.ok(); }

  void Take(Bytes& bytes) { bytes = reader_.LengthPrefixed(); }
  void Take(Verdict& verdict) {
    verdict = static_cast<Verdict>(UpTo(static_cast<uint64_t>(Verdict::kUnordered)));
  }
  void Take(quorum::Record& record) {
    std::optional<quorum::Record> parsed = quorum::ParseRecord(reader_);
    ok_ = ok_ && parsed.has_value();
    if (parsed) record = std::move(*parsed);
  }
  void Take(KeyedRecord& keyed) {
    Take(keyed.key);
    Take(keyed.record);
    ok_ = ok_ && keyed.key.size() <= state::kKeyBytesMax;
  }
  template <typename Tag, typename Int>
  void Take(StrongId<Tag, Int>& id) {
    id = StrongId<Tag, Int>(static_cast<Int>(UpTo(std::numeric_limits<Int>::max())));
  }
  template <typename T>
  void Take(std::vector<T>& list) {
    for (uint64_t left = UpTo(kListSizeMax); left > 0 && ok(); --left) Take(list.emplace_back());
  }
  template <typename T>
  void Take(T& value) {
    if constexpr (std::is_class_v<T>) {
      std::apply([&](auto&... fields) { (Take(fields), ...); }, value.Fields());
    } else {
      value = static_cast<T>(UpTo(std::numeric_limits<T>::max()));
    }
  }

  template <size_t kType = 0>
  void TakeMessage(size_t type, Message& message) {
    if constexpr (kType == std::variant_size_v<Message>) {
      ok_ = false;
    } else if (type == kType) {
      Take(message.emplace<kType>());
    } else {
      TakeMessage<kType + 1>(type, message);
    }
  }

 private:
  uint64_t UpTo(uint64_t max) {
    const uint64_t value = reader_.Varint();
    ok_ = ok_ && value <= max;
    return ok_ ? value : 0;
  }

  Reader& reader_;
  bool ok_ = true;
};

}  // namespace

void AppendEnvelope(Bytes& out, Envelope& envelope) {
  AppendVarint(out, envelope.call);
  AppendU8(out, static_cast<uint8_t>(envelope.message.index()));
  std::visit([&out](auto& message) { FieldWriter(out).Put(message); }, envelope.message);
}

std::optional<std::vector<Envelope>> ParseEnvelopes(ByteView bytes) {
  Reader reader(bytes);
  FieldReader fields(reader);
  std::vector<Envelope> envelopes;
  while (!reader.Done()) {
    Envelope& envelope = envelopes.emplace_back();
    envelope.call = reader.Varint();
    fields.TakeMessage(reader.U8(), envelope.message);
    if (!fields.ok()) return std::nullopt;
  }
  return envelopes;
}

}  // namespace metaring::eventual
