// SPDX-License-Identifier: Apache-2.0
#include "kvnode/rpc/name_lookup.h"

#include <fmt/format.h>
#include <netdb.h>
#include <pthread.h>

#include <algorithm>
#include <atomic>
#include <cstring>
#include <optional>
#include <system_error>
#include <thread>
#include <utility>

#include "kvnode/rpc/addresses.h"

namespace metaring::rpc {
namespace {

Result<NameLookup::Endpoints> Ask(const std::string& host, uint16_t port) {
  addrinfo hints{};
  hints.ai_family = AF_UNSPEC;
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* list = nullptr;
  if (const int error = ::getaddrinfo(host.c_str(), nullptr, &hints, &list); error != 0) {
    return Fail(ErrorCode::kUnavailable, ::gai_strerror(error));
  }
  NameLookup::Endpoints found;
  for (const addrinfo* each = list; each != nullptr; each = each->ai_next) {
    asio::ip::tcp::endpoint endpoint;
    if (each->ai_addrlen > endpoint.capacity()) continue;
    endpoint.resize(each->ai_addrlen);
    std::memcpy(endpoint.data(), each->ai_addr, each->ai_addrlen);
    endpoint.port(port);
    found.push_back(endpoint);
  }
  ::freeaddrinfo(list);
  if (found.empty()) return Fail(ErrorCode::kUnavailable, "the name has no address");
  return found;
}

// A place among kLookupsMax.
class Place {
 public:
  static std::shared_ptr<const Place> Take() {
    std::shared_ptr<const Place> place(new Place);
    return place->number_ <= kLookupsMax ? place : nullptr;
  }
  ~Place() { --Taken(); }
  Place(const Place&) = delete;
  Place& operator=(const Place&) = delete;

 private:
  Place() = default;
  static std::atomic<int>& Taken() {
    static std::atomic<int> taken{0};
    return taken;
  }

  const int number_ = ++Taken();
};

// `done` with what `host` has, on a thread that nobody joins; or now, when there can be none.
template <typename Done>
void AskElsewhere(std::string host, uint16_t port, const Done& done) {
  std::shared_ptr<const Place> place = Place::Take();
  if (place == nullptr) {
    return done(Fail(ErrorCode::kUnavailable,
                     fmt::format("{} DNS lookups are already in progress", kLookupsMax)));
  }
  try {
    std::thread([done, place = std::move(place), host = std::move(host), port] {
      ::pthread_setname_np(::pthread_self(), "name-lookup");
      done(Ask(host, port));
    }).detach();
  } catch (const std::system_error& error) {
    done(Fail(ErrorCode::kUnavailable, error.what()));
  }
}

// What a thread waits for that may go away before.
struct Answer {
  Mutex mutex;
  CondVar there;
  std::optional<Result<NameLookup::Endpoints>> found GUARDED_BY(mutex);
};

}  // namespace

std::shared_ptr<NameLookup> NameLookup::Start(IoLoop& loop, std::string host, uint16_t port,
                                              Done done) {
  std::shared_ptr<NameLookup> lookup(new NameLookup(loop, std::move(done)));
  AskElsewhere(std::move(host), port,
               [lookup](Result<Endpoints> found) { Deliver(lookup, std::move(found)); });
  return lookup;
}

void NameLookup::Deliver(const std::shared_ptr<NameLookup>& lookup, Result<Endpoints> found) {
  const MutexLock lock(lookup->mutex_);
  if (lookup->loop_ == nullptr) return;
  // Under the mutex: once it is abandoned, the loop may be gone.
  asio::post(lookup->loop_->context, [lookup, found = std::move(found)]() mutable {
    if (Done done = std::exchange(lookup->done_, nullptr)) done(std::move(found));
  });
}

void NameLookup::Abandon() {
  done_ = nullptr;
  const MutexLock lock(mutex_);
  loop_ = nullptr;
}

bool IsNumericAddress(const std::string& host) {
  asio::error_code error;
  asio::ip::make_address(host, error);
  return !error;
}

Result<std::vector<std::string>> AddressesOf(const std::string& host,
                                             std::chrono::milliseconds within) {
  const auto answer = std::make_shared<Answer>();
  AskElsewhere(host, 0, [answer](Result<NameLookup::Endpoints> found) {
    const MutexLock lock(answer->mutex);
    answer->found = std::move(found);
    answer->there.NotifyAll();
  });
  const auto latest = std::chrono::steady_clock::now() + within;
  const MutexLock lock(answer->mutex);
  while (!answer->found) {
    const auto left = latest - std::chrono::steady_clock::now();
    if (left.count() <= 0) return Fail(ErrorCode::kUnavailable, "the DNS lookup timed out");
    answer->there.WaitFor(answer->mutex, left);
  }
  if (!*answer->found) return Fail(answer->found->error());
  std::vector<std::string> addresses;
  for (const auto& endpoint : **answer->found) {
    std::string address = endpoint.address().to_string();
    if (std::find(addresses.begin(), addresses.end(), address) == addresses.end()) {
      addresses.push_back(std::move(address));
    }
  }
  return addresses;
}

}  // namespace metaring::rpc
