// SPDX-License-Identifier: Apache-2.0
//
// files: requests of files.thrift, as a client may send them, to the real methods over a volume in
// memory. None may crash, fail with an internal error or leave a record that cannot be read.
//
//   input   = request*           at most kRequestsMax, to a new volume
//   request = method(u8: its index in kMethods, modulo) size(u16 BE) struct
#include <algorithm>
#include <array>
#include <vector>

#include "fusefs/service/file_methods.h"
#include "fusefs/service/import_method.h"
#include "kvnode/base/check.h"
#include "kvnode/rpc/codec.h"
#include "tests/fuzz/fuzz_target.h"
#include "tests/unit/fusefs/ops/test_volume.h"

namespace metaring::fuzz {
namespace {

namespace service = fusefs::service;
using fusefs::Files;

constexpr int kRequestsMax = 8;

template <typename Reply, typename Request>
void Call(Result<Reply> (*method)(Files&, const Request&), Files& files, ByteView raw) {
  rpc::Decoded<Request> request(raw);
  if (!request.status()) return;
  const Result<Reply> reply = method(files, *request);
  CHECK(reply ||
        (reply.error().code != ErrorCode::kInternal && reply.error().code != ErrorCode::kCorrupt));
}

template <auto kMethod>
void Serve(Files& files, ByteView raw) {
  Call(kMethod, files, raw);
}

constexpr std::array kMethods{
    &Serve<service::Mkdir>,    &Serve<service::Create>,    &Serve<service::Write>,
    &Serve<service::Rename>,   &Serve<service::Symlink>,   &Serve<service::Link>,
    &Serve<service::Setattr>,  &Serve<service::SetXattr>,  &Serve<service::RemoveXattr>,
    &Serve<service::Remove>,   &Serve<service::Stat>,      &Serve<service::StatMany>,
    &Serve<service::List>,     &Serve<service::Read>,      &Serve<service::Readlink>,
    &Serve<service::GetXattr>, &Serve<service::ListXattr>, &Serve<service::Import>};

template <typename Request>
Bytes Encoded(size_t method, const Request& request) {
  Bytes body;
  rpc::AppendEncoded(body, request);
  Bytes out;
  AppendU8(out, static_cast<uint8_t>(method));
  AppendBigU16(out, static_cast<uint16_t>(body.size()));
  return out + body;
}

}  // namespace

void RunInput(ByteView input) {
  fusefs::TestVolume volume;
  const auto files = Files::Open(volume.kv(), volume.clock());
  CHECK(files);
  Reader reader(input);
  for (int i = 0; i < kRequestsMax; ++i) {
    const auto serve = kMethods.at(reader.U8() % kMethods.size());
    const size_t size = reader.BigU16();
    if (!reader.ok()) break;
    serve(**files, reader.Take(std::min(size, reader.rest().size())));
  }
  CHECK((*files)->List("/"));
}

std::vector<Bytes> Seeds() {
  wire::FileCreateRequest directory;
  directory.__set_path("d");
  wire::FileCreateRequest file;
  file.__set_path("d/f");
  wire::RequestId id;
  id.__set_client(1);
  id.__set_sequence(1);
  wire::FileWriteRequest write;
  write.__set_path("d/f");
  write.__set_request_id(id);
  write.__set_data("content");
  write.__set_offset(70'000);
  const Bytes tree = Encoded(0, directory) + Encoded(1, file) + Encoded(2, write);
  std::vector<Bytes> seeds;
  seeds.reserve(kMethods.size());
  for (size_t method = 0; method < kMethods.size(); ++method) {
    seeds.push_back(tree + Encoded(method, write));
  }
  wire::FileImportEntry entry;
  entry.__set_path("d/f");
  entry.stat.__set_mode(S_IFREG);
  entry.__isset.stat = true;
  wire::FileImportRequest import;
  import.__set_entries({entry, entry});
  seeds.back() = tree + Encoded(kMethods.size() - 1, import);
  return seeds;
}

}  // namespace metaring::fuzz
