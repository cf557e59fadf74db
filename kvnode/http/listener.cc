// SPDX-License-Identifier: Apache-2.0
//
// Accepts connections and serves them on one thread, with the same Asio as kvnode/rpc.
#include "kvnode/http/listener.h"

#include <fmt/format.h>
#include <pthread.h>

#include <algorithm>
#include <array>
#include <asio/io_context.hpp>
#include <asio/ip/tcp.hpp>
#include <asio/ssl/context.hpp>
#include <asio/ssl/impl/src.hpp>  // Asio's TLS code, which only this file uses
#include <asio/ssl/stream.hpp>
#include <asio/steady_timer.hpp>
#include <asio/write.hpp>
#include <atomic>
#include <map>
#include <thread>
#include <variant>

#include "kvnode/base/check.h"
#include "kvnode/base/clock.h"
#include "kvnode/base/logging.h"
#include "kvnode/base/mutex.h"
#include "kvnode/http/message.h"
#include "kvnode/rpc/log_limiter.h"

namespace metaring::http {

using Tcp = asio::ip::tcp;

// All is the thread's once it runs, but for what is atomic or locked.
struct ListenerShared {
  explicit ListenerShared(Options with) : options(std::move(with)) {}

  const Options options;
  std::map<std::string, Page, std::less<>> pages;  // constant while it runs
  bool encrypted = false;                          // too

  std::atomic<uint16_t> port{0};
  std::atomic<uint64_t> connections{0};
  std::atomic<uint64_t> connections_refused{0};
  std::atomic<uint64_t> handshakes_failed{0};
  std::atomic<uint64_t> requests{0};
  SystemClock clock;
  rpc::LogLimiter failures{clock, 1'000'000'000};

  Mutex tls_mutex;
  std::shared_ptr<asio::ssl::context> tls GUARDED_BY(tls_mutex);

  std::thread thread;
  // The last, for its end is that of all connections.
  asio::io_context context{1};
  Tcp::acceptor acceptor{context};
  asio::steady_timer accept_again{context};
};

namespace {

constexpr std::chrono::milliseconds kAcceptPause{100};
constexpr std::chrono::seconds kCloseWithin{2};

// HTTP/1.0 clients may omit Host; browsers always send it.
bool IsNumericOrLocal(std::string host) {
  if (host.empty()) return true;
  if (const size_t end = host.rfind(']'); end != std::string::npos) {
    host = host.substr(1, end - 1);
  } else {
    host = host.substr(0, host.find(':'));
  }
  asio::error_code error;
  asio::ip::make_address(host, error);
  return !error || host == "localhost";
}

// The error response for a request that must not reach a page.
std::optional<Response> RefusalOf(const ListenerShared& shared, const ParsedRequest& parsed,
                                  const rpc::Identity& peer) {
  if (shared.encrypted && !(shared.options.may_read && shared.options.may_read(peer))) {
    return Response{403, fmt::format("{} \"{}\" is not allowed to read these pages\n",
                                     rpc::RoleName(peer.role), peer.name)};
  }
  if (!shared.encrypted && !IsNumericOrLocal(parsed.host)) {
    return Response{421, "the Host header must be localhost or a numeric address\n"};
  }
  if (parsed.method == "GET" || parsed.method == "HEAD") return std::nullopt;
  return Response{
      405, "only GET and HEAD are allowed\n", Response().type, {{"Allow", "GET, HEAD"}}};
}

Response ResponseTo(const ListenerShared& shared, const ParsedRequest& parsed,
                    const rpc::Identity& peer) {
  if (auto refusal = RefusalOf(shared, parsed, peer)) return *std::move(refusal);
  const std::string& target = parsed.target;
  const size_t mark = std::min(target.find('?'), target.size());
  const Request request{target.substr(0, mark), target.substr(std::min(mark + 1, target.size())),
                        peer};
  const auto page = shared.pages.find(request.path);
  if (page != shared.pages.end()) return page->second(request);
  std::string there = "page not found; available pages:\n";
  for (const auto& [path, unused] : shared.pages) there += path + "\n";
  return {404, std::move(there)};
}

// One connection. The handler of its pending read or write keeps it alive.
class Connection : public std::enable_shared_from_this<Connection> {
 public:
  // `tls` is null for plain text.
  Connection(ListenerShared& shared, std::string remote, Tcp::socket socket,
             asio::ssl::context* tls)
      : shared_(shared),
        remote_(std::move(remote)),
        socket_(std::move(socket)),
        deadline_(shared.context),
        parser_(shared.options.request_bytes_max) {
    if (tls != nullptr) tls_.emplace(socket_, *tls);
    ++shared_.connections;
  }
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;
  ~Connection() { --shared_.connections; }

  void Begin() {
    if (!tls_) return AwaitRequest();
    Within(shared_.options.handshake_deadline);
    tls_->async_handshake(
        asio::ssl::stream_base::server,
        [self = shared_from_this()](const asio::error_code& error) { self->OnHandshake(error); });
  }

 private:
  // One handler type for all reads and writes, so that Asio's templates are compiled once.
  struct Handler {
    std::shared_ptr<Connection> self;
    void (Connection::*step)(const asio::error_code& error, size_t bytes);
    void operator()(const asio::error_code& error, size_t bytes) const {
      (*self.*step)(error, bytes);
    }
  };

  // Closes the socket after `time`, unless this is called again before.
  void Within(std::chrono::milliseconds time) {
    deadline_.expires_after(time);
    deadline_.async_wait([weak = weak_from_this()](const asio::error_code&) {
      const auto self = weak.lock();
      if (!self || self->deadline_.expiry() > std::chrono::steady_clock::now()) return;
      asio::error_code ignored;
      self->socket_.close(ignored);
    });
  }

  void OnHandshake(const asio::error_code& error) {
    const auto peer = error ? Result<rpc::Identity>(Fail(ErrorCode::kUnavailable, error.message()))
                            : rpc::PeerOf(tls_->native_handle());
    if (peer) {
      peer_ = *peer;
      return AwaitRequest();
    }
    ++shared_.handshakes_failed;
    if (const auto dropped = shared_.failures.Admit()) {
      LogWarn("http", "TLS handshake with {} failed: {} ({} similar messages suppressed)", remote_,
              socket_.is_open() ? Escaped(peer.error().message) : "timed out", *dropped);
    }
  }

  void AwaitRequest() {
    Within(shared_.options.turn_deadline);
    Parse();
  }

  void Parse() {
    const RequestParser::Outcome outcome = parser_.Next();
    if (const auto* refusal = std::get_if<Response>(&outcome)) return Write(*refusal, false, false);
    if (const auto* parsed = std::get_if<ParsedRequest>(&outcome)) {
      ++shared_.requests;
      return Write(ResponseTo(shared_, *parsed, peer_), parsed->method == "HEAD",
                   parsed->keep_alive);
    }
    const Handler handler{shared_from_this(), &Connection::OnRead};
    if (tls_) return tls_->async_read_some(asio::buffer(received_), handler);
    socket_.async_read_some(asio::buffer(received_), handler);
  }

  void OnRead(const asio::error_code& error, size_t bytes) {
    if (error) return Close();
    parser_.Append({received_.data(), bytes});
    Parse();
  }

  void Write(const Response& response, bool head_only, bool keep_alive) {
    sending_ = EncodeResponse(response, head_only, keep_alive);
    keep_alive_ = keep_alive;
    Within(shared_.options.turn_deadline);
    const Handler handler{shared_from_this(), &Connection::OnWritten};
    if (tls_) return asio::async_write(*tls_, asio::buffer(sending_), handler);
    asio::async_write(socket_, asio::buffer(sending_), handler);
  }

  void OnWritten(const asio::error_code& error, size_t /*bytes*/) {
    if (error || !keep_alive_) return Close();
    AwaitRequest();
  }

  // Reads on for a while: closing with unread input resets the connection, and the client could
  // lose the response.
  void Close() {
    Within(kCloseWithin);
    if (tls_) return tls_->async_shutdown([self = shared_from_this()](const asio::error_code&) {});
    asio::error_code error;
    socket_.shutdown(Tcp::socket::shutdown_send, error);
    Discard(error, 0);
  }

  void Discard(const asio::error_code& error, size_t /*bytes*/) {
    if (error) return;
    const Handler handler{shared_from_this(), &Connection::Discard};
    socket_.async_read_some(asio::buffer(received_), handler);
  }

  ListenerShared& shared_;
  const std::string remote_;
  Tcp::socket socket_;
  std::optional<asio::ssl::stream<Tcp::socket&>> tls_;
  asio::steady_timer deadline_;
  rpc::Identity peer_;
  RequestParser parser_;
  std::array<char, 4096> received_{};
  std::string sending_;
  bool keep_alive_ = false;
};

void Take(ListenerShared& shared, Tcp::socket socket) {
  asio::error_code error;
  const Tcp::endpoint remote = socket.remote_endpoint(error);
  if (error) return;
  if (shared.connections >= shared.options.connections_max) {
    ++shared.connections_refused;
    return;
  }
  std::shared_ptr<asio::ssl::context> tls;
  {
    const MutexLock lock(shared.tls_mutex);
    tls = shared.tls;
  }
  std::make_shared<Connection>(shared, remote.address().to_string(), std::move(socket), tls.get())
      ->Begin();
}

void AcceptNext(ListenerShared& shared) {
  shared.acceptor.async_accept([&shared](const auto& error, Tcp::socket socket) {
    if (!error) {
      Take(shared, std::move(socket));
      return AcceptNext(shared);
    }
    // Out of descriptors, most likely.
    shared.accept_again.expires_after(kAcceptPause);
    shared.accept_again.async_wait([&shared](const auto&) { AcceptNext(shared); });
  });
}

Status Bind(Tcp::acceptor& acceptor, const Tcp::endpoint& endpoint) {
  asio::error_code error;
  acceptor.open(endpoint.protocol(), error);
  if (!error) acceptor.set_option(Tcp::acceptor::reuse_address(true), error);
  if (!error) acceptor.bind(endpoint, error);
  if (!error) acceptor.listen(Tcp::acceptor::max_listen_connections, error);
  if (!error) return {};
  asio::error_code ignored;
  acceptor.close(ignored);
  return Fail(ErrorCode::kUnavailable,
              fmt::format("cannot listen on {} port {}: {}", endpoint.address().to_string(),
                          endpoint.port(), error.message()));
}

}  // namespace

Listener::Listener(Options options)
    : shared_(std::make_unique<ListenerShared>(std::move(options))) {}

Listener::~Listener() {
  CHECK(!shared_->thread.joinable());
}

void Listener::Add(const std::string& path, Page page) {
  CHECK(!shared_->thread.joinable());
  shared_->pages[path] = std::move(page);
}

Status Listener::Start() {
  asio::error_code error;
  const auto address = asio::ip::make_address(shared_->options.address, error);
  if (error) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("cannot serve HTTP on \"{}\": use a numeric IP address",
                            shared_->options.address));
  }
  shared_->encrypted = !address.is_loopback();
  RETURN_IF_ERROR(Reload());
  RETURN_IF_ERROR(Bind(shared_->acceptor, {address, shared_->options.port}));
  shared_->port = shared_->acceptor.local_endpoint(error).port();
  AcceptNext(*shared_);
  shared_->thread = std::thread([shared = shared_.get()] { shared->context.run(); });
  ::pthread_setname_np(shared_->thread.native_handle(), shared_->options.thread_name.c_str());
  return {};
}

void Listener::Stop() {
  if (!shared_->thread.joinable()) return;
  shared_->context.stop();
  shared_->thread.join();
}

Status Listener::Reload() {
  if (!shared_->encrypted) return {};
  if (!shared_->options.tls) {
    return Fail(
        ErrorCode::kInvalidArgument,
        fmt::format(
            "cannot serve HTTP on {} without TLS: configure certificates or use a loopback address",
            shared_->options.address));
  }
  ASSIGN_OR_RETURN(const auto loaded, rpc::TlsContext::ForServer(*shared_->options.tls));
  auto context = std::make_shared<asio::ssl::context>(loaded->Share());
  const MutexLock lock(shared_->tls_mutex);
  shared_->tls = std::move(context);
  return {};
}

uint16_t Listener::port() const {
  return shared_->port;
}

Stats Listener::stats() const {
  return {shared_->connections, shared_->connections_refused, shared_->handshakes_failed,
          shared_->requests};
}

}  // namespace metaring::http
