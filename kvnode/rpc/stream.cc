// SPDX-License-Identifier: Apache-2.0
#include "kvnode/rpc/stream.h"

#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <utility>

#include "kvnode/base/check.h"

namespace metaring::rpc {
namespace {

ssize_t Receive(Stream::End& end, char* out, size_t size) {
  if (end.drained) {
    errno = EAGAIN;
    return -1;
  }
  ssize_t got = 0;
  do {
    got = ::recv(end.fd, out, size, 0);
  } while (got < 0 && errno == EINTR);
  end.drained = got > 0 && static_cast<size_t>(got) < size;
  return got;
}

ssize_t Transmit(const Stream::End& end, const char* data, size_t size) {
  ssize_t sent = 0;
  do {
    sent = ::send(end.fd, data, size, MSG_NOSIGNAL | (end.more_follows ? MSG_MORE : 0));
  } while (sent < 0 && errno == EINTR);
  return sent;
}

// What others left in this thread's queue would be taken for errors of the next call. To clear a
// queue that is empty costs more than a small record.
void ForgetErrors() {
  if (ERR_peek_error() != 0) ERR_clear_error();
}

bool WouldBlock() {
  return errno == EAGAIN || errno == EWOULDBLOCK;
}

int BioRead(BIO* bio, char* out, int size) {
  BIO_clear_retry_flags(bio);
  const ssize_t got =
      Receive(*static_cast<Stream::End*>(BIO_get_data(bio)), out, static_cast<size_t>(size));
  if (got < 0 && WouldBlock()) BIO_set_retry_read(bio);
  if (got == 0) BIO_set_flags(bio, BIO_FLAGS_IN_EOF);
  return static_cast<int>(got);
}

int BioWrite(BIO* bio, const char* data, int size) {
  BIO_clear_retry_flags(bio);
  const ssize_t sent =
      Transmit(*static_cast<Stream::End*>(BIO_get_data(bio)), data, static_cast<size_t>(size));
  if (sent < 0 && WouldBlock()) BIO_set_retry_write(bio);
  return static_cast<int>(sent);
}

long BioControl(BIO* bio, int command, long, void*) {
  if (command == BIO_CTRL_FLUSH) return 1;
  if (command == BIO_CTRL_EOF) return BIO_test_flags(bio, BIO_FLAGS_IN_EOF) != 0 ? 1 : 0;
  return 0;
}

const BIO_METHOD* Method() {
  static const BIO_METHOD* const kMethod = [] {
    BIO_METHOD* method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "metaring");
    CHECK(method != nullptr);
    BIO_meth_set_read(method, BioRead);
    BIO_meth_set_write(method, BioWrite);
    BIO_meth_set_ctrl(method, BioControl);
    return method;
  }();
  return kMethod;
}

template <typename List>
bool Has(const List& list, int value) {
  return std::find(list.begin(), list.end(), value) != list.end();
}

// What an error of the library, mostly an alert of the peer (RFC 8446, 6.2), says of the handshake.
Rejection RejectionOfReason(int reason) {
  constexpr std::array kByPeer = {
      SSL_R_SSLV3_ALERT_BAD_CERTIFICATE,     SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED,
      SSL_R_SSLV3_ALERT_CERTIFICATE_REVOKED, SSL_R_SSLV3_ALERT_CERTIFICATE_UNKNOWN,
      SSL_R_TLSV1_ALERT_UNKNOWN_CA,          SSL_R_SSLV3_ALERT_UNSUPPORTED_CERTIFICATE,
      SSL_R_TLSV1_ALERT_ACCESS_DENIED,       SSL_R_TLSV13_ALERT_CERTIFICATE_REQUIRED,
      SSL_R_TLSV1_ALERT_DECRYPT_ERROR};
  constexpr std::array kOfHandshake = {
      SSL_R_SSLV3_ALERT_HANDSHAKE_FAILURE, SSL_R_TLSV1_ALERT_PROTOCOL_VERSION,
      SSL_R_TLSV1_ALERT_INSUFFICIENT_SECURITY, SSL_R_UNSUPPORTED_PROTOCOL};
  if (Has(kByPeer, reason)) return Rejection::kByPeer;
  return Has(kOfHandshake, reason) ? Rejection::kOfHandshake : Rejection::kNone;
}

// Verdicts that come good by themselves: a clock is behind, or memory was short.
bool PassesWithTime(int verdict) {
  return verdict == X509_V_ERR_CERT_NOT_YET_VALID || verdict == X509_V_ERR_CRL_NOT_YET_VALID ||
         verdict == X509_V_ERR_OUT_OF_MEM;
}

// What a check of the peer's certificate that failed says of it.
Rejection RejectionOfVerdict(int verdict) {
  constexpr std::array kByList = {X509_V_ERR_CERT_REVOKED,
                                  X509_V_ERR_UNABLE_TO_GET_CRL,
                                  X509_V_ERR_UNABLE_TO_DECRYPT_CRL_SIGNATURE,
                                  X509_V_ERR_CRL_SIGNATURE_FAILURE,
                                  X509_V_ERR_CRL_HAS_EXPIRED,
                                  X509_V_ERR_ERROR_IN_CRL_LAST_UPDATE_FIELD,
                                  X509_V_ERR_ERROR_IN_CRL_NEXT_UPDATE_FIELD,
                                  X509_V_ERR_UNABLE_TO_GET_CRL_ISSUER,
                                  X509_V_ERR_KEYUSAGE_NO_CRL_SIGN,
                                  X509_V_ERR_UNHANDLED_CRITICAL_CRL_EXTENSION,
                                  X509_V_ERR_DIFFERENT_CRL_SCOPE,
                                  X509_V_ERR_CRL_PATH_VALIDATION_ERROR};
  constexpr std::array kOfName = {X509_V_ERR_HOSTNAME_MISMATCH, X509_V_ERR_IP_ADDRESS_MISMATCH};
  if (PassesWithTime(verdict)) return Rejection::kNone;
  if (Has(kByList, verdict)) return Rejection::kOfPeersByList;
  return Has(kOfName, verdict) ? Rejection::kOfPeersName : Rejection::kOfPeer;
}

}  // namespace

Stream::Stream(int fd, SslPtr ssl) : end_{fd}, ssl_(std::move(ssl)) {
  if (ssl_ == nullptr) return;
  BIO* bio = BIO_new(Method());
  CHECK(bio != nullptr);
  BIO_set_data(bio, &end_);
  BIO_set_init(bio, 1);
  SSL_set_bio(ssl_.get(), bio, bio);
}

Stream::~Stream() = default;

void Stream::NoteSslError(int kind) {
  if (!error_.empty()) return;  // the first says why
  // Newer versions of OpenSSL queue the errors of system calls too.
  const auto has_reason = [] {
    return ERR_peek_error() != 0 && !ERR_SYSTEM_ERROR(ERR_peek_error());
  };
  if (kind == SSL_ERROR_SYSCALL && !has_reason()) {
    const int number = errno;
    ERR_clear_error();
    // A write can meet the reset that follows the peer's alert. The alert says more.
    if (number == EPIPE || number == ECONNRESET) {
      char byte = 0;
      end_.drained = false;
      SSL_peek(ssl_.get(), &byte, 1);
    }
    if (RejectionOfReason(ERR_GET_REASON(ERR_peek_error())) == Rejection::kNone) {
      ERR_clear_error();
      error_ = number == 0 ? "closed by the peer" : std::strerror(number);
      return;
    }
  }
  rejection_ = RejectionOfReason(ERR_GET_REASON(ERR_peek_error()));
  error_ = OpensslReason();
  const long verdict = SSL_get_verify_result(ssl_.get());
  if (verdict == X509_V_OK) return;
  rejection_ = RejectionOfVerdict(static_cast<int>(verdict));
  error_ += std::string(": ") + X509_verify_cert_error_string(verdict);
}

Progress Stream::AfterSsl(int result, size_t bytes) {
  if (result > 0) return {Outcome::kDone, bytes};
  switch (const int kind = SSL_get_error(ssl_.get(), result); kind) {
    case SSL_ERROR_WANT_READ:
      return {Outcome::kWantRead};
    case SSL_ERROR_WANT_WRITE:
      return {Outcome::kWantWrite};
    case SSL_ERROR_ZERO_RETURN:
      return {Outcome::kEnd};
    default:
      NoteSslError(kind);
      return {Outcome::kFailed};
  }
}

Progress Stream::Handshake() {
  ERR_clear_error();
  errno = 0;
  return AfterSsl(SSL_do_handshake(ssl_.get()), 0);
}

Progress Stream::Read(std::span<char> space) {
  errno = 0;
  if (ssl_ != nullptr) {
    // Each turn ends so, and the library goes a long way to find it out.
    const bool idle = SSL_has_pending(ssl_.get()) == 0 && SSL_is_init_finished(ssl_.get()) == 1;
    if (end_.drained && idle) return {Outcome::kWantRead};
    ForgetErrors();
    size_t got = 0;
    const int result = SSL_read_ex(ssl_.get(), space.data(), space.size(), &got);
    return AfterSsl(result, got);
  }
  const ssize_t got = Receive(end_, space.data(), space.size());
  if (got > 0) return {Outcome::kDone, static_cast<size_t>(got)};
  if (got == 0) return {Outcome::kEnd};
  if (WouldBlock()) return {Outcome::kWantRead};
  error_ = std::strerror(errno);
  return {Outcome::kFailed};
}

Progress Stream::Write(ByteView data) {
  errno = 0;
  if (ssl_ != nullptr) {
    ForgetErrors();
    size_t sent = 0;
    end_.more_follows = data.size() > SSL3_RT_MAX_PLAIN_LENGTH;
    const int result = SSL_write_ex(ssl_.get(), data.data(), data.size(), &sent);
    end_.more_follows = false;
    return AfterSsl(result, sent);
  }
  const ssize_t sent = Transmit(end_, data.data(), data.size());
  if (sent >= 0) return {Outcome::kDone, static_cast<size_t>(sent)};
  if (WouldBlock()) return {Outcome::kWantWrite};
  error_ = std::strerror(errno);
  return {Outcome::kFailed};
}

void Stream::SayGoodbye() {
  if (ssl_ == nullptr) return;  // only TlsContext may initialize OpenSSL
  if (error_.empty() && SSL_is_init_finished(ssl_.get()) == 1) {
    ERR_clear_error();
    SSL_shutdown(ssl_.get());
  }
  ERR_clear_error();
}

}  // namespace metaring::rpc
