// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/data/eventual_access.h"

#include <memory>
#include <utility>
#include <vector>

#include "kvnode/client/compression.h"
#include "kvnode/client/decoding_kv.h"
#include "kvnode/client/remote/await.h"
#include "kvnode/client/remote/eventual_kv.h"
#include "kvnode/client/remote/remote_kv.h"
#include "kvnode/client/wire/wire_eventual.h"
#include "kvnode/client/wire/withheld.h"
#include "kvnode/ctl/bytes_argument.h"
#include "kvnode/ctl/data/session_file.h"
#include "kvnode/ctl/declare.h"

namespace metaring::ctl {
namespace {

Status DecodeSiblings(client::Record& record) {
  ASSIGN_OR_RETURN(std::vector<Bytes> values, client::DistinctValues(record));
  record.value = std::move(values.front());
  record.codec = state::Codec::kNone;
  if (!record.versions) return {};
  state::Versions versions;
  versions.context = record.versions->context;
  for (size_t i = 1; i < values.size(); ++i) {
    versions.others.emplace_back().value = std::move(values[i]);
  }
  record.versions = std::make_shared<const state::Versions>(std::move(versions));
  return {};
}

// One caller. Its writes all have the same context.
class CommandKv final : public client::Kv {
 public:
  using Found = std::optional<client::Record>;

  CommandKv(client::RemoteCluster& cluster, const client::KeyspaceInfo& keyspace,
            client::EventualOptions options, Bytes context, const EventualArguments& arguments)
      : cluster_(cluster),
        kv_(std::make_shared<client::EventualKv>(cluster, keyspace)),
        options_(std::move(options)),
        context_(std::move(context)),
        has_context_(arguments.context_option != nullptr && arguments.context_option->count() > 0),
        partial_(arguments.partial) {}

  Result<Found> Get(ByteView key) override {
    Result<Found> record = client::Await<Found>(cluster_.nodes(), [&](auto done) {
      return kv_->Get(Bytes(key), options_, cluster_.DefaultDeadline(), std::move(done));
    });
    if (!record || !*record) return record;
    if (partial_) client::DropWithheld(**record);
    RETURN_IF_ERROR(DecodeSiblings(**record));
    return record;
  }
  Result<std::vector<Found>> MultiGet(std::span<const Bytes> keys) override {
    std::vector<Found> records;
    for (const Bytes& key : keys) {
      ASSIGN_OR_RETURN(records.emplace_back(), Get(key));
    }
    return records;
  }
  Result<client::ScanPage> Scan(const client::ScanRequest& request) override {
    auto page = client::Await<client::ScanPage>(cluster_.nodes(), [&](auto done) {
      return kv_->Scan(request, options_, cluster_.DefaultDeadline(), std::move(done));
    });
    if (!page || request.keys_only) return page;
    for (client::ScanItem& item : page->items) {
      RETURN_IF_ERROR(client::CheckNoneWithheld(item));
      if (!DecodeSiblings(item.record)) item.damaged = true;
    }
    return page;
  }
  Result<uint64_t> Put(ByteView key, ByteView value) override {
    return client::Await<uint64_t>(cluster_.nodes(), [&](auto done) {
      return kv_->Put(Bytes(key), client::EncodedFor(kv_->keyspace().options, Bytes(value)),
                      context_, options_, cluster_.DefaultDeadline(),
                      client::StampTo(std::move(done)));
    });
  }
  Result<bool> Delete(ByteView key) override {
    // That read found no value, and a delete without a context would remove what came later.
    if (has_context_ && context_.empty() && kv_->has_siblings()) return false;
    return client::Await<bool>(cluster_.nodes(), [&](auto done) {
      return kv_->Delete(Bytes(key), context_, options_, cluster_.DefaultDeadline(),
                         client::ExistedTo(std::move(done)));
    });
  }
  Result<uint64_t> PutExpiring(ByteView /*key*/, ByteView /*value*/, int64_t /*ttl_ms*/) override {
    return Fail(client::NeedsStrong(kv_->keyspace().name, "TTLs"));
  }
  Result<client::HistoryPage> History(const client::HistoryRequest& request) override {
    if (options_.session) {
      return Fail(ErrorCode::kInvalidArgument,
                  "--session does not apply to history; choose a level with --consistency");
    }
    return client::DecodeHistory(client::RemoteKv(cluster_, kv_->keyspace()).History(request));
  }
  Result<client::TransactReply> Transact(const client::Transaction& /*transaction*/) override {
    return Fail(client::NeedsStrong(kv_->keyspace().name, "transactions"));
  }

 private:
  client::RemoteCluster& cluster_;
  const std::shared_ptr<client::EventualKv> kv_;
  const client::EventualOptions options_;
  const Bytes context_;
  const bool has_context_;
  const bool partial_;
};

Result<int> RunOnEventual(client::RemoteCluster& cluster, const client::KeyspaceInfo& keyspace,
                          const EventualArguments& arguments,
                          const std::function<Result<int>(client::Kv& kv)>& body) {
  Result<Bytes> context = ParseHex(arguments.context);
  if (!context) {
    return Fail(ErrorCode::kInvalidArgument,
                "--context is invalid; pass the context that `kvctl get -o json` prints");
  }
  client::EventualOptions options;
  if (!arguments.session_file.empty()) {
    options.session = std::make_shared<client::ReadSession>();
    // This also finds out, before anything is written, whether the file can be updated.
    RETURN_IF_ERROR(SyncSessionFile(arguments.session_file, *options.session));
  }
  CommandKv kv(cluster, keyspace, options, *std::move(context), arguments);
  Result<int> outcome = body(kv);
  if (options.session) RETURN_IF_ERROR(SyncSessionFile(arguments.session_file, *options.session));
  return outcome;
}

}  // namespace

void DeclareEventualOptions(CLI::App& command, StoreOptions& store, EventualArguments& arguments) {
  DeclareConsistency(command, store);
  AddOption(command, "--session", arguments.session_file,
            "Eventual keyspaces: keep a session token in this file, for read-your-writes and "
            "monotonic reads across commands")
      ->type_name("FILE");
}

void DeclareContext(CLI::App& command, EventualArguments& arguments) {
  arguments.context_option = AddOption(
      command, "--context", arguments.context,
      "Keyspaces with siblings: replace the values that `get` returned with this context");
}

int RunOnAnyKeyspace(const StoreOptions& store, const EventualArguments& arguments,
                     const std::string& keyspace,
                     const std::function<Result<int>(client::Kv& kv)>& body) {
  return RunOnStore(store, store::IfMissing::kFail, [&](Store& opened) -> Result<int> {
    ASSIGN_OR_RETURN(client::OpenedKeyspace found, opened.OpenEncoded(keyspace));
    if (found.info.options.IsEventual()) {
      return RunOnEventual(*opened.cluster(), found.info, arguments, body);
    }
    RETURN_IF_ERROR(CheckConsistency(store, found.info));
    if (!arguments.session_file.empty()) return Fail(client::NeedsEventual(keyspace, "--session"));
    if (!arguments.context.empty()) return Fail(client::NeedsEventual(keyspace, "--context"));
    if (arguments.partial) return Fail(client::NeedsEventual(keyspace, "--partial"));
    client::DecodingKv kv(std::move(found.kv), found.info.options);
    return body(kv);
  });
}

}  // namespace metaring::ctl
