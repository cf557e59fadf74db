// SPDX-License-Identifier: Apache-2.0
//
// lease_driver CONFIG KEYSPACE TERM_MS: one lease session that test_leases.py controls. It reads
// one command per line and prints one line for each. An error is printed as "error CODE".
//
//   read KEY PREFIX    get with a read lease; prints the lease's id, or 0
//   write KEY          get with a write lease on the key; prints the same
//   create KEY VALUE   put that brings a write lease; prints the same
//   list PREFIX        scan with a read lease; prints the same
//   put KEY...         one transaction that writes all of the keys
//   buffer ID VALUE    keeps a value, which a recall flushes
//   flush ID           writes it now, fenced by the lease
//   state ID           valid, lapsed, recalled, released or lost
//   ignore             recalls are no longer answered
//   session            prints the session's id
//   evict SESSION      prints the number of slots
#include <fmt/format.h>

#include <chrono>
#include <cstdio>
#include <iostream>
#include <iterator>
#include <map>
#include <memory>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

#include "kvnode/base/clock.h"
#include "kvnode/client/config/client_config.h"
#include "kvnode/client/remote/lease_session.h"
#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/fiber/fiber.h"

namespace metaring::client {
namespace {

using lease::LeasePtr;
using lease::Mode;
using Words = std::vector<std::string>;

Transaction PutsOf(const Words& keys, const Bytes& value) {
  Transaction transaction;
  for (const std::string& key : keys) {
    Op& op = transaction.then_ops.emplace_back();
    op.key = key;
    op.value = value;
  }
  return transaction;
}

class Driver {
 public:
  Status Open(const Words& arguments) {
    ASSIGN_OR_RETURN(const ClientConfig config, LoadClientConfig(arguments.at(1)));
    ASSIGN_OR_RETURN(const RemoteOptions remote, RemoteOptionsOf(config));
    ASSIGN_OR_RETURN(cluster_, RemoteCluster::Open(remote));
    cluster_->SetDeadline(std::chrono::seconds(60));
    ASSIGN_OR_RETURN(keyspace_, RemoteAdmin(*cluster_).FindKeyspace(arguments.at(2),
                                                                    cluster_->DefaultDeadline()));
    LeaseOptions options;
    options.term = std::chrono::milliseconds(std::stoll(arguments.at(3)));
    options.on_recall = [this](const LeasePtr& lease) {
      fibers_.Spawn([this, lease] { Recalled(lease); });
    };
    ASSIGN_OR_RETURN(kv_, OpenLeaseSession(*cluster_, keyspace_, std::move(options)));
    fibers_.Start("recalls");
    return {};
  }
  void Close() {
    kv_->Close();
    fibers_.Stop();
  }

  Result<std::string> Run(const Words& words) {
    const std::string& command = words.at(0);
    if (command == "read" || command == "write" || command == "create" || command == "list") {
      return Acquire(words);
    }
    if (command == "session") return std::to_string(kv_->session_id());
    if (command == "state") return StateOf(*leases_.at(words.at(1)));
    if (command == "evict") {
      ASSIGN_OR_RETURN(const size_t slots,
                       EvictLeaseSession(*cluster_, keyspace_, std::stoull(words.at(1))));
      return std::to_string(slots);
    }
    if (command == "put") {
      RETURN_IF_ERROR(kv_->Transact(PutsOf({words.begin() + 1, words.end()}, "own")));
    } else if (command == "flush") {
      RETURN_IF_ERROR(Flush(leases_.at(words.at(1))));
    } else {
      const MutexLock lock(mutex_);
      if (command == "buffer") buffers_[leases_.at(words.at(1))] = words.at(2);
      if (command == "ignore") ignores_ = true;
    }
    return "ok";
  }

 private:
  Result<std::string> Acquire(const Words& words) {
    const std::string& command = words.at(0);
    const std::string& key = words.at(1);
    const bool writes = command == "write" || command == "create";
    LeaseUse use{.wants = {{writes ? key : words.back(), writes ? Mode::kWrite : Mode::kRead}}};
    if (command == "create") {
      RETURN_IF_ERROR(kv_->Transact(PutsOf({key}, words.at(2)), use));
    } else if (command == "list") {
      ScanRequest request;
      request.begin = key;
      request.one_place = true;
      RETURN_IF_ERROR(kv_->Scan(request, use));
    } else {
      RETURN_IF_ERROR(kv_->Get(key, use));
    }
    if (use.lease == nullptr) return "0";
    // A provisional lease may lapse, and does not survive a leader change.
    while (use.lease->is_provisional() && use.lease->state() == lease::Lease::State::kHeld) {
      fiber::SleepFor(std::chrono::milliseconds(10));
    }
    if (use.lease->is_provisional()) return "0";
    return leases_.try_emplace(std::to_string(use.lease->id()), use.lease).first->first;
  }

  static std::string StateOf(const lease::Lease& held) {
    using enum lease::Lease::State;
    if (held.ValidAt(SystemClock().MonotonicNanos())) return "valid";
    const lease::Lease::State state = held.state();
    if (state == kHeld) return "lapsed";
    if (state == kRecalled) return "recalled";
    return state == kLost ? "lost" : "released";
  }

  Status Flush(const LeasePtr& held) {
    Transaction transaction;
    {
      const MutexLock lock(mutex_);
      const auto buffer = buffers_.find(held);
      if (buffer == buffers_.end()) return {};
      transaction = PutsOf({held->prefix()}, buffer->second);
    }
    LeaseUse use{.fences = {held}};
    RETURN_IF_ERROR(kv_->Transact(transaction, use));
    return {};
  }

  void Recalled(const LeasePtr& held) {
    {
      const MutexLock lock(mutex_);
      if (ignores_) return;
    }
    if (const Status flushed = Flush(held); !flushed) {
      fmt::print(stderr, "flush of {}: {}\n", held->prefix(), flushed.error().message);
    }
    kv_->Release(held);
  }

  std::unique_ptr<RemoteCluster> cluster_;
  KeyspaceInfo keyspace_;
  fiber::Pool fibers_;
  std::unique_ptr<LeaseKv> kv_;
  std::map<std::string, LeasePtr> leases_;
  Mutex mutex_;
  std::map<LeasePtr, Bytes> buffers_ GUARDED_BY(mutex_);
  bool ignores_ GUARDED_BY(mutex_) = false;
};

void PrintResult(const Result<std::string>& result) {
  if (!result) fmt::print(stderr, "{}\n", result.error().message);
  fmt::print("{}\n",
             result ? *result : fmt::format("error {}", ErrorCodeName(result.error().code)));
  std::fflush(stdout);
}

int Drive(const Words& arguments) {
  Driver driver;
  if (const Status opened = driver.Open(arguments); !opened) {
    PrintResult(Fail(opened.error()));
    return 1;
  }
  PrintResult("ready");
  for (std::string line; std::getline(std::cin, line);) {
    std::istringstream words(line);
    PrintResult(driver.Run(Words(std::istream_iterator<std::string>(words), {})));
  }
  driver.Close();
  return 0;
}

}  // namespace
}  // namespace metaring::client

int main(int argc, char** argv) {
  return metaring::client::Drive({argv, argv + argc});
}
