// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/metaring/eventual.h"

#include <fmt/format.h>

#include <utility>

#include "kvnode/client/compression.h"
#include "kvnode/client/metaring/cores.h"
#include "kvnode/client/remote/await.h"
#include "kvnode/client/wire/withheld.h"

namespace metaring {

Session::Session() : core_(std::make_shared<Core>()) {}

std::string Session::Token() const {
  return core_->Token();
}

Status Session::Merge(std::string_view token) {
  return core_->Merge(token);
}

// --- handles with options ------------------------------------------------------------------------

Status KeyspaceCore::CheckEventual(std::string_view what) const {
  RETURN_IF_ERROR(CheckProcess());
  if (eventual() == nullptr) return Fail(client::NeedsEventual(info_.name, what));
  return {};
}

std::shared_ptr<KeyspaceCore> KeyspaceCore::CopyFor(std::string_view what) const {
  auto copy = std::make_shared<KeyspaceCore>(*this);
  copy->usable = CheckEventual(what);
  return copy;
}

Keyspace Keyspace::At(ConsistencyLevel level) const {
  auto core = core_->CopyFor("a consistency level");
  core->eventual_options.level = static_cast<client::Consistency>(level);
  return Keyspace(std::move(core));
}

Keyspace Keyspace::In(const Session& session) const {
  auto core = core_->CopyFor("a session");
  core->eventual_options.session = session.core();
  return Keyspace(std::move(core));
}

Keyspace Keyspace::MergingWith(MergeFunction merge) const {
  auto core = core_->CopyFor("a merge function");
  core->merge = merge ? std::make_shared<const MergeFunction>(std::move(merge)) : nullptr;
  return Keyspace(std::move(core));
}

// --- siblings ------------------------------------------------------------------------------------

Result<Record> MergedRecord(const client::Record& record, const MergeFunction* merge) {
  ASSIGN_OR_RETURN(std::vector<std::string> values, client::DistinctValues(record));
  if (values.size() == 1) return Record{std::move(values.front()), record.version};
  if (merge != nullptr) return Record{(*merge)(values), record.version};
  return Fail(ErrorCode::kConflict,
              fmt::format("the key has {} concurrent values; read them with GetSiblings, or set a "
                          "merge function with MergingWith",
                          values.size()));
}

namespace {

Result<Siblings> ReadSiblings(KeyspaceCore& core, std::string_view key, const CallOptions& options,
                              bool may_be_partial) {
  using Found = std::optional<client::Record>;
  const auto begin = [&](auto done) {
    core.eventual()->Get(std::string(key), core.eventual_options, core.DeadlineOf(options),
                         std::move(done));
  };
  ASSIGN_OR_RETURN(Found record, client::Await<Found>(core.kv().cluster().nodes(), begin));
  Siblings siblings;
  if (!record) return siblings;
  if (may_be_partial) client::DropWithheld(*record);
  ASSIGN_OR_RETURN(siblings.values, client::DistinctValues(*record));
  if (record->versions) siblings.context = record->versions->context;
  return siblings;
}

}  // namespace

Result<Siblings> Keyspace::GetSiblings(std::string_view key, const CallOptions& options) {
  RETURN_IF_ERROR(core_->CheckEventual("GetSiblings"));
  return ReadSiblings(*core_, key, options, false);
}

Result<Siblings> Keyspace::GetPartialSiblings(std::string_view key, const CallOptions& options) {
  RETURN_IF_ERROR(core_->CheckEventual("GetPartialSiblings"));
  return ReadSiblings(*core_, key, options, true);
}

Result<uint64_t> Keyspace::PutWithContext(std::string_view key, std::string_view value,
                                          std::string_view context, const CallOptions& options) {
  RETURN_IF_ERROR(core_->CheckEventual("a context"));
  return client::Await<uint64_t>(core_->kv().cluster().nodes(), [&](auto done) {
    core_->eventual()->Put(std::string(key),
                           client::EncodedFor(core_->options(), std::string(value)),
                           std::string(context), core_->eventual_options,
                           core_->DeadlineOf(options), client::StampTo(std::move(done)));
  });
}

Result<bool> Keyspace::DeleteWithContext(std::string_view key, std::string_view context,
                                         const CallOptions& options) {
  RETURN_IF_ERROR(core_->CheckEventual("a context"));
  // That read found no value, and a delete without a context would remove what came later.
  if (context.empty() && core_->eventual()->has_siblings()) return false;
  return client::Await<bool>(core_->kv().cluster().nodes(), [&](auto done) {
    core_->eventual()->Delete(std::string(key), std::string(context), core_->eventual_options,
                              core_->DeadlineOf(options), client::ExistedTo(std::move(done)));
  });
}

}  // namespace metaring
