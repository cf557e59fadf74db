// SPDX-License-Identifier: Apache-2.0
#include "kvnode/rpc/tls.h"

#include <arpa/inet.h>

#include <algorithm>
#include <array>
#include <ctime>
#include <limits>
#include <utility>

#include "kvnode/base/check.h"
#include "kvnode/rpc/openssl_ptr.h"
#include "kvnode/rpc/pem_files.h"
#include "kvnode/rpc/revocation.h"

namespace metaring::rpc {
namespace {

constexpr const char* kTls13Ciphers =
    "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256";
constexpr const char* kTls12Ciphers = "ECDHE+AESGCM:ECDHE+CHACHA20";
constexpr const char* kGroups = "X25519:P-256";

tl::unexpected<Error> BadFile(const char* what, const std::string& file) {
  return Fail(ErrorCode::kInvalidArgument, what + (" " + file) + ": " + OpensslReason());
}

// A TLS file that does not load is a mistake in the configuration, also when it is missing.
template <typename T>
Result<T> AsOption(const char* what, Result<T> loaded) {
  if (loaded) return loaded;
  return Fail(ErrorCode::kInvalidArgument, what + (" " + loaded.error().message));
}

// What the chain's checks cannot say: the leaf must be one of ours, and of the role asked for.
int Accept(int chain_ok, X509_STORE_CTX* store, bool node_only) {
  if (chain_ok == 0 || X509_STORE_CTX_get_error_depth(store) != 0) return chain_ok;
  if (HasRevokedCa(store)) {
    X509_STORE_CTX_set_error(store, X509_V_ERR_CERT_REVOKED);
    return 0;
  }
  const Result<Identity> peer = IdentityOf(X509_STORE_CTX_get_current_cert(store));
  if (peer && (!node_only || peer->role == Role::kNode)) return 1;
  X509_STORE_CTX_set_error(store, X509_V_ERR_APPLICATION_VERIFICATION);
  return 0;
}
int AcceptClient(int chain_ok, X509_STORE_CTX* store) {
  return Accept(chain_ok, store, false);
}
int AcceptServer(int chain_ok, X509_STORE_CTX* store) {
  return Accept(chain_ok, store, true);
}

Status LoadRevocations(SSL_CTX* context, const std::string& file) {
  X509_STORE* store = SSL_CTX_get_cert_store(context);
  ASSIGN_OR_RETURN(const PemObjects lists, AsOption("revocation list", ReadCrls(file)));
  for (const X509CrlPtr& crl : lists.crls) {
    if (X509_STORE_add_crl(store, crl.get()) != 1) return BadFile("revocation list", file);
  }
  X509_STORE_set_flags(store, X509_V_FLAG_CRL_CHECK);
  return {};
}

Status LoadCaBundle(SSL_CTX* context, const std::string& file) {
  X509_STORE* store = SSL_CTX_get_cert_store(context);
  ASSIGN_OR_RETURN(const PemObjects bundle, AsOption("CA bundle", ReadCertificates(file)));
  for (const X509Ptr& ca : bundle.certificates) {
    // Decodes its extensions now. Otherwise concurrent handshakes do that, under synchronization
    // that ThreadSanitizer cannot see.
    static_cast<void>(X509_get_extension_flags(ca.get()));
    if (X509_STORE_add_cert(store, ca.get()) != 1) return BadFile("CA bundle", file);
  }
  for (const X509CrlPtr& crl : bundle.crls) {
    if (X509_STORE_add_crl(store, crl.get()) != 1) return BadFile("CA bundle", file);
  }
  return {};
}

Status LoadOwnChain(SSL_CTX* context, const std::string& file) {
  ASSIGN_OR_RETURN(const PemObjects own, AsOption("certificate", ReadCertificates(file)));
  bool taken = SSL_CTX_use_certificate(context, own.certificates.front().get()) == 1;
  for (size_t i = 1; taken && i < own.certificates.size(); ++i) {
    taken = SSL_CTX_add1_chain_cert(context, own.certificates[i].get()) == 1;
  }
  if (!taken) return BadFile("certificate", file);
  if (own.certificates.size() > 1) return {};
  // Otherwise OpenSSL verifies this chain again in each handshake, and sends the root, which the
  // peer has already and is slow to decode.
  constexpr long kFlags = SSL_BUILD_CHAIN_FLAG_NO_ROOT | SSL_BUILD_CHAIN_FLAG_IGNORE_ERROR;
  if (SSL_CTX_build_cert_chain(context, kFlags) > 0)
    SSL_CTX_set_mode(context, SSL_MODE_NO_AUTO_CHAIN);
  ERR_clear_error();
  return {};
}

Status LoadFiles(SSL_CTX* context, const TlsOptions& options) {
  RETURN_IF_ERROR(LoadCaBundle(context, options.ca_file));
  RETURN_IF_ERROR(LoadOwnChain(context, options.certificate_file));
  ASSIGN_OR_RETURN(const KeyPtr key, AsOption("key", ReadKey(options.key_file)));
  const bool taken = SSL_CTX_use_PrivateKey(context, key.get()) == 1;
  if (!taken && ERR_GET_REASON(ERR_peek_error()) != X509_R_KEY_VALUES_MISMATCH) {
    return BadFile("key", options.key_file);
  }
  // One of another kind is taken.
  if (!taken || SSL_CTX_check_private_key(context) != 1) {
    ERR_clear_error();
    return Fail(
        ErrorCode::kInvalidArgument,
        "key " + options.key_file + " does not match certificate " + options.certificate_file);
  }
  if (!options.crl_file.empty()) return LoadRevocations(context, options.crl_file);
  return {};
}

void Restrict(SSL_CTX* context, const TlsOptions& options) {
  CHECK(SSL_CTX_set_min_proto_version(context,
                                      options.allow_tls12 ? TLS1_2_VERSION : TLS1_3_VERSION) == 1);
  CHECK(SSL_CTX_set_ciphersuites(context, kTls13Ciphers) == 1);
  CHECK(SSL_CTX_set_cipher_list(context, kTls12Ciphers) == 1);
  CHECK(SSL_CTX_set1_groups_list(context, kGroups) == 1);
  SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION | SSL_OP_NO_TICKET);
  SSL_CTX_set_num_tickets(context, 0);
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  // A write may be taken in part, from a buffer that has moved since; one recv may bring many
  // records. Record buffers stay with their connection: giving them back after each batch
  // (SSL_MODE_RELEASE_BUFFERS) would save 34 KiB of an idle one, and cost a third of the time of a
  // thread that has small batches.
  SSL_CTX_set_mode(context, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
  SSL_CTX_set_read_ahead(context, 1);
  // OpenSSL copies each record behind a header. With records of whole pages, every copy of a large
  // frame would take the slow path that base/copy_bytes.h describes.
  constexpr long kRecordBytesMax = SSL3_RT_MAX_PLAIN_LENGTH - 64;
  CHECK(SSL_CTX_set_max_send_fragment(context, kRecordBytesMax) == 1);
}

Result<std::shared_ptr<const TlsContext>> Load(const TlsOptions& options, const SSL_METHOD* method,
                                               SSL_verify_cb accept) {
  ERR_clear_error();
  SslCtxPtr context(SSL_CTX_new(method));
  CHECK(context != nullptr);
  Restrict(context.get(), options);
  RETURN_IF_ERROR(LoadFiles(context.get(), options));
  SSL_CTX_set_verify(context.get(), SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, accept);
  if (auto own = IdentityOf(SSL_CTX_get0_certificate(context.get())); !own) {
    return Fail(ErrorCode::kInvalidArgument, options.certificate_file + ": " + own.error().message);
  }
  return std::make_shared<const TlsContext>(context.release(), options);
}

bool IsIpAddress(const std::string& name) {
  std::array<unsigned char, sizeof(in6_addr)> address{};
  return inet_pton(AF_INET, name.c_str(), address.data()) == 1 ||
         inet_pton(AF_INET6, name.c_str(), address.data()) == 1;
}

// A time that is none is past.
int64_t SecondsOf(const ASN1_TIME* time) {
  std::tm end{};
  return ASN1_TIME_to_tm(time, &end) == 1 ? timegm(&end) : 0;
}

// The earliest next update; a list without one does not expire.
void NoteCrlExpiry(X509_STORE* store, TlsExpiry& expiry) {
  STACK_OF(X509_OBJECT)* const objects = X509_STORE_get0_objects(store);
  for (int i = 0; i < sk_X509_OBJECT_num(objects); ++i) {
    X509_CRL* const crl = X509_OBJECT_get0_X509_CRL(sk_X509_OBJECT_value(objects, i));
    const ASN1_TIME* const next = crl == nullptr ? nullptr : X509_CRL_get0_nextUpdate(crl);
    if (next == nullptr) continue;
    const int64_t seconds = SecondsOf(next);
    if (expiry.crl_at && *expiry.crl_at <= seconds) continue;
    expiry.crl_at = seconds;
    expiry.crl_lifetime_seconds = seconds - SecondsOf(X509_CRL_get0_lastUpdate(crl));
  }
}

// The earliest end; a bundle that was loaded has one.
int64_t CaExpiryOf(X509_STORE* store) {
  int64_t first = std::numeric_limits<int64_t>::max();
  STACK_OF(X509_OBJECT)* const objects = X509_STORE_get0_objects(store);
  for (int i = 0; i < sk_X509_OBJECT_num(objects); ++i) {
    const X509* const ca = X509_OBJECT_get0_X509(sk_X509_OBJECT_value(objects, i));
    if (ca != nullptr) first = std::min(first, SecondsOf(X509_get0_notAfter(ca)));
  }
  return first;
}

}  // namespace

int64_t TlsExpiry::CrlWarningSeconds(int64_t wanted_seconds) const {
  if (crl_lifetime_seconds <= 0) return wanted_seconds;
  return std::min(wanted_seconds, crl_lifetime_seconds / 3);
}

Result<std::shared_ptr<const TlsContext>> TlsContext::ForServer(const TlsOptions& options) {
  return Load(options, TLS_server_method(), AcceptClient);
}

Result<std::shared_ptr<const TlsContext>> TlsContext::ForClient(const TlsOptions& options) {
  // OpenSSL would free its state at exit, while the program may still use a client. This has no
  // effect if the program has initialized OpenSSL already. Doing it at load time instead would make
  // the program's CRYPTO_set_mem_functions fail.
  OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, nullptr);
  return Load(options, TLS_client_method(), AcceptServer);
}

TlsContext::TlsContext(ssl_ctx_st* context, TlsOptions options)
    : context_(context), options_(std::move(options)) {
  const X509* own = SSL_CTX_get0_certificate(context);
  X509_STORE* const store = SSL_CTX_get_cert_store(context);
  expiry_ = {SecondsOf(X509_get0_notAfter(own)), std::nullopt, CaExpiryOf(store)};
  NoteCrlExpiry(store, expiry_);
  if (auto identity = IdentityOf(own)) identity_ = *std::move(identity);
}

TlsContext::~TlsContext() {
  SSL_CTX_free(context_);
}

ssl_st* TlsContext::NewServerSession() const {
  SSL* session = SSL_new(context_);
  CHECK(session != nullptr);
  SSL_set_accept_state(session);
  return session;
}

ssl_st* TlsContext::NewClientSession(const std::string& server_name) const {
  SSL* session = SSL_new(context_);
  CHECK(session != nullptr);
  SSL_set_connect_state(session);
  if (server_name == "*") return session;
  X509_VERIFY_PARAM* expected = SSL_get0_param(session);
  X509_VERIFY_PARAM_set_hostflags(
      expected, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS | X509_CHECK_FLAG_NEVER_CHECK_SUBJECT);
  const bool is_address = IsIpAddress(server_name);
  const bool expects =
      is_address
          ? X509_VERIFY_PARAM_set1_ip_asc(expected, server_name.c_str()) == 1
          : X509_VERIFY_PARAM_set1_host(expected, server_name.data(), server_name.size()) == 1 &&
                SSL_set_tlsext_host_name(session, server_name.c_str()) == 1;
  if (!expects) {
    // The name is too long or has a NUL in it. No certificate matches, and the handshake says so.
    ERR_clear_error();
    CHECK(X509_VERIFY_PARAM_set1_host(expected, "not a host name", 0) == 1);
  }
  return session;
}

ssl_ctx_st* TlsContext::Share() const {
  SSL_CTX_up_ref(context_);
  return context_;
}

Result<Identity> PeerOf(const ssl_st* session) {
  const X509Ptr certificate(SSL_get1_peer_certificate(session));
  if (certificate == nullptr) {
    return Fail(ErrorCode::kPermissionDenied, "the peer has no certificate");
  }
  return IdentityOf(certificate.get());
}

}  // namespace metaring::rpc
