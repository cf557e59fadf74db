// SPDX-License-Identifier: Apache-2.0
#include "kvnode/rpc/certificates.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <openssl/ec.h>
#include <openssl/rand.h>
#include <sys/file.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <ctime>
#include <filesystem>
#include <memory>
#include <utility>

#include "kvnode/base/check.h"
#include "kvnode/base/descriptor.h"
#include "kvnode/rpc/pem_files.h"
#include "kvnode/rpc/revocation.h"

namespace metaring::rpc {
namespace {

constexpr int kSerialBits = 127;  // positive, and at most 20 bytes (RFC 5280, 4.1.2.2)
constexpr int kDaysMax = 36'500;
constexpr size_t kDnsNameBytesMax = 253;

Status Writable(const CertificateFiles& out, bool overwrite) {
  if (out.certificate_file == out.key_file) {
    return Fail(ErrorCode::kInvalidArgument,
                "the certificate and the key must be different files: " + out.key_file);
  }
  for (const std::string& file : {out.certificate_file, out.key_file}) {
    if (!overwrite && ::access(file.c_str(), F_OK) == 0) {
      return Fail(ErrorCode::kExists, file + " exists; use --force to overwrite it");
    }
  }
  return {};
}

Status ValidDays(int days) {
  if (days >= 1 && days <= kDaysMax) return {};
  return Fail(ErrorCode::kInvalidArgument, "days_valid must be from 1 to 36500");
}

bool IsAddress(const std::string& name) {
  std::array<unsigned char, sizeof(in6_addr)> address{};
  return ::inet_pton(AF_INET, name.c_str(), address.data()) == 1 ||
         ::inet_pton(AF_INET6, name.c_str(), address.data()) == 1;
}

bool IsDnsName(const std::string& name) {
  return !name.empty() && name.size() <= kDnsNameBytesMax &&
         std::all_of(name.begin(), name.end(), [](char c) {
           return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
                  c == '.' || c == '-' || c == '_';
         });
}

Status Valid(const CertificateRequest& request) {
  RETURN_IF_ERROR(ValidDays(request.days_valid));
  if (!IsValidName(request.identity.name)) {
    return Fail(ErrorCode::kInvalidArgument,
                "the name must be 1 to 64 letters, digits, '.', '_' or '-', and begin with a "
                "letter or digit");
  }
  if (request.identity.role == Role::kNone) {
    return Fail(ErrorCode::kInvalidArgument, "the role must be node, client or admin");
  }
  if (request.identity.role == Role::kNode && request.names.empty()) {
    return Fail(ErrorCode::kInvalidArgument,
                "a node certificate needs at least one DNS name or IP address");
  }
  for (const std::string& name : request.names) {
    if (!IsAddress(name) && !IsDnsName(name)) {
      return Fail(ErrorCode::kInvalidArgument, "not a DNS name or IP address: " + Escaped(name));
    }
  }
  return {};
}

// Since OpenSSL 4 a certificate's subject cannot be changed in place.
void AddToSubject(X509* certificate, int nid, std::string_view value) {
  const std::unique_ptr<X509_NAME, OpensslFree<X509_NAME_free>> subject(
      X509_NAME_dup(X509_get_subject_name(certificate)));
  CHECK(subject != nullptr);
  CHECK(X509_NAME_add_entry_by_NID(subject.get(), nid, MBSTRING_UTF8,
                                   reinterpret_cast<const unsigned char*>(value.data()),
                                   static_cast<int>(value.size()), -1, 0) == 1);
  CHECK(X509_set_subject_name(certificate, subject.get()) == 1);
}

void AddExtension(X509* certificate, X509* issuer, int nid, const std::string& value) {
  X509V3_CTX context;
  X509V3_set_ctx_nodb(&context);
  X509V3_set_ctx(&context, issuer, certificate, nullptr, nullptr, 0);
  const X509ExtensionPtr extension(X509V3_EXT_conf_nid(nullptr, &context, nid, value.c_str()));
  CHECK(extension != nullptr && X509_add_ext(certificate, extension.get(), -1) == 1);
}

void SetRandomSerial(X509* certificate) {
  const BignumPtr serial(BN_new());
  CHECK(BN_rand(serial.get(), kSerialBits, BN_RAND_TOP_ANY, BN_RAND_BOTTOM_ANY) == 1);
  CHECK(BN_to_ASN1_INTEGER(serial.get(), X509_get_serialNumber(certificate)) != nullptr);
}

// What every certificate has: serial, times, key, the O and CN of its subject.
X509Ptr Begin(EVP_PKEY* key, int days_valid, int minutes_back) {
  X509Ptr certificate(X509_new());
  CHECK(certificate != nullptr && X509_set_version(certificate.get(), X509_VERSION_3) == 1);
  SetRandomSerial(certificate.get());
  const long begin = -60L * minutes_back;
  X509_gmtime_adj(X509_getm_notBefore(certificate.get()), begin);
  X509_time_adj_ex(X509_getm_notAfter(certificate.get()), days_valid, begin, nullptr);
  CHECK(X509_set_pubkey(certificate.get(), key) == 1);
  AddToSubject(certificate.get(), NID_organizationName, "Metaring");
  return certificate;
}

// Ed25519 and Ed448 hash the message themselves and accept no digest.
const EVP_MD* DigestFor(const EVP_PKEY* signer) {
  const bool eddsa = EVP_PKEY_is_a(signer, "ED25519") == 1 || EVP_PKEY_is_a(signer, "ED448") == 1;
  return eddsa ? nullptr : EVP_sha256();
}

tl::unexpected<Error> CannotSign() {
  return Fail(ErrorCode::kInvalidArgument, "cannot sign with the CA's key: " + OpensslReason());
}

using AuthorityKeyIdPtr = std::unique_ptr<AUTHORITY_KEYID, OpensslFree<AUTHORITY_KEYID_free>>;

// Tells verifiers which of several CAs with one name has signed. A CA without a key identifier
// gets the usual one, the SHA-1 of its public key (RFC 5280, 4.2.1.2).
AuthorityKeyIdPtr AuthorityKeyIdOf(X509* ca) {
  AuthorityKeyIdPtr id(AUTHORITY_KEYID_new());
  CHECK(id != nullptr);
  if (const ASN1_OCTET_STRING* own = X509_get0_subject_key_id(ca); own != nullptr) {
    id->keyid = ASN1_OCTET_STRING_dup(own);
    return id;
  }
  std::array<unsigned char, EVP_MAX_MD_SIZE> hash{};
  unsigned length = 0;
  CHECK(X509_pubkey_digest(ca, EVP_sha1(), hash.data(), &length) == 1);
  id->keyid = ASN1_OCTET_STRING_new();
  CHECK(ASN1_OCTET_STRING_set(id->keyid, hash.data(), static_cast<int>(length)) == 1);
  return id;
}

// Verifiers find certificates and revocation lists by their issuer's name. This keeps two CAs with
// the same CN apart while a cluster trusts both.
void AddRandomQualifier(X509* ca) {
  std::array<unsigned char, 8> random{};
  CHECK(RAND_bytes(random.data(), random.size()) == 1);
  AddToSubject(ca, NID_serialNumber, fmt::format("{:02x}", fmt::join(random, "")));
}

Status SignAndWrite(X509* certificate, EVP_PKEY* key, EVP_PKEY* signer,
                    const CertificateFiles& out) {
  if (X509_sign(certificate, signer, DigestFor(signer)) <= 0) return CannotSign();
  RETURN_IF_ERROR(WriteKey(key, out.key_file));
  return WriteCertificate(certificate, out.certificate_file);
}

struct Ca {
  X509Ptr certificate;
  KeyPtr key;
};

Result<Ca> LoadCa(const CertificateFiles& files) {
  Ca ca;
  ASSIGN_OR_RETURN(ca.certificate, ReadCertificate(files.certificate_file));
  ASSIGN_OR_RETURN(ca.key, ReadKey(files.key_file));
  if (X509_check_ca(ca.certificate.get()) < 1 ||
      X509_check_private_key(ca.certificate.get(), ca.key.get()) != 1) {
    ERR_clear_error();
    return Fail(ErrorCode::kInvalidArgument,
                "not a CA certificate, or the CA key does not match it: " + files.certificate_file);
  }
  return ca;
}

std::string AlternativeNames(const std::vector<std::string>& names) {
  std::string text;
  for (const std::string& name : names) {
    if (!text.empty()) text += ',';
    text += (IsAddress(name) ? "IP:" : "DNS:") + name;
  }
  return text;
}

// False: it was there.
Result<bool> AddRevoked(X509_CRL* crl, X509* ca, const std::string& file) {
  ASSIGN_OR_RETURN(const X509Ptr certificate, ReadCertificate(file));
  if (X509_check_issued(ca, certificate.get()) != X509_V_OK ||
      X509_verify(certificate.get(), X509_get0_pubkey(ca)) != 1) {
    ERR_clear_error();
    return Fail(ErrorCode::kInvalidArgument, file + " was not issued by this CA");
  }
  X509_REVOKED* known = nullptr;
  if (X509_CRL_get0_by_cert(crl, &known, certificate.get()) == 1) return false;
  X509RevokedPtr revoked(X509_REVOKED_new());
  CHECK(revoked != nullptr);
  CHECK(X509_REVOKED_set_serialNumber(revoked.get(), X509_get_serialNumber(certificate.get())));
  ASN1_TIME* now = X509_gmtime_adj(nullptr, 0);
  CHECK(X509_REVOKED_set_revocationDate(revoked.get(), now) == 1);
  ASN1_TIME_free(now);
  CHECK(X509_CRL_add0_revoked(crl, revoked.release()) == 1);
  return true;
}

// The lists in the file, beginning with this CA's, which is new if there was none. During a
// rotation the file also has another CA's list, which must stay as it is.
Result<std::vector<X509CrlPtr>> OwnListFirst(const std::string& file, const X509* ca) {
  std::vector<X509CrlPtr> lists;
  if (::access(file.c_str(), F_OK) == 0) {
    ASSIGN_OR_RETURN(PemObjects found, ReadCrls(file));
    lists = std::move(found.crls);
  }
  const auto others = std::stable_partition(
      lists.begin(), lists.end(), [&](const X509CrlPtr& each) { return IsListOf(each.get(), ca); });
  if (others - lists.begin() > 1) {
    return Fail(ErrorCode::kInvalidArgument,
                file + " has several revocation lists of this CA; keep only the newest");
  }
  if (others != lists.begin()) return lists;
  X509CrlPtr crl(X509_CRL_new());
  CHECK(crl != nullptr && X509_CRL_set_issuer_name(crl.get(), X509_get_subject_name(ca)) == 1);
  lists.insert(lists.begin(), std::move(crl));
  return lists;
}

// Until when it is good. It begins earlier than now, for clocks that are behind, as leaves do.
int64_t SetTimes(X509_CRL* crl, int days_valid) {
  const std::time_t now = std::time(nullptr);
  const std::time_t begin = now - std::time_t{60} * CertificateRequest().minutes_back;
  const std::time_t end = now + std::time_t{86'400} * days_valid;
  ASN1_TIME* time = ASN1_TIME_set(nullptr, begin);
  CHECK(time != nullptr && X509_CRL_set1_lastUpdate(crl, time) == 1);
  CHECK(ASN1_TIME_set(time, end) != nullptr && X509_CRL_set1_nextUpdate(crl, time) == 1);
  ASN1_TIME_free(time);
  return end;
}

}  // namespace

Status CreateCa(const std::string& name, int days_valid, const CertificateFiles& out,
                bool overwrite) {
  RETURN_IF_ERROR(ValidDays(days_valid));
  if (!IsValidName(name)) {
    return Fail(ErrorCode::kInvalidArgument,
                "the name must be 1 to 64 letters, digits, '.', '_' or '-', and begin with a "
                "letter or digit");
  }
  RETURN_IF_ERROR(Writable(out, overwrite));
  const KeyPtr key(EVP_EC_gen("P-256"));
  CHECK(key != nullptr);
  const X509Ptr ca = Begin(key.get(), days_valid, CertificateRequest().minutes_back);
  AddToSubject(ca.get(), NID_commonName, name);
  AddRandomQualifier(ca.get());
  CHECK(X509_set_issuer_name(ca.get(), X509_get_subject_name(ca.get())) == 1);
  AddExtension(ca.get(), ca.get(), NID_basic_constraints, "critical,CA:TRUE,pathlen:0");
  AddExtension(ca.get(), ca.get(), NID_key_usage, "critical,keyCertSign,cRLSign");
  AddExtension(ca.get(), ca.get(), NID_subject_key_identifier, "hash");
  return SignAndWrite(ca.get(), key.get(), key.get(), out);
}

Status CreateCertificate(const CertificateFiles& ca_files, const CertificateRequest& request,
                         const CertificateFiles& out, bool overwrite) {
  RETURN_IF_ERROR(Valid(request));
  RETURN_IF_ERROR(Writable(out, overwrite));
  ASSIGN_OR_RETURN(const Ca ca, LoadCa(ca_files));
  const KeyPtr key(EVP_EC_gen("P-256"));
  CHECK(key != nullptr);
  const X509Ptr leaf = Begin(key.get(), request.days_valid, request.minutes_back);
  X509* const issuer = ca.certificate.get();
  AddToSubject(leaf.get(), NID_organizationalUnitName, RoleName(request.identity.role));
  AddToSubject(leaf.get(), NID_commonName, request.identity.name);
  CHECK(X509_set_issuer_name(leaf.get(), X509_get_subject_name(issuer)) == 1);
  const bool node = request.identity.role == Role::kNode;
  AddExtension(leaf.get(), issuer, NID_basic_constraints, "critical,CA:FALSE");
  AddExtension(leaf.get(), issuer, NID_key_usage, "critical,digitalSignature");
  AddExtension(leaf.get(), issuer, NID_ext_key_usage,
               node ? "serverAuth,clientAuth" : "clientAuth");
  AddExtension(leaf.get(), issuer, NID_subject_key_identifier, "hash");
  CHECK(X509_add1_ext_i2d(leaf.get(), NID_authority_key_identifier, AuthorityKeyIdOf(issuer).get(),
                          0, X509V3_ADD_DEFAULT) == 1);
  if (!request.names.empty()) {
    AddExtension(leaf.get(), issuer, NID_subject_alt_name, AlternativeNames(request.names));
  }
  return SignAndWrite(leaf.get(), key.get(), ca.key.get(), out);
}

Result<Revocations> Revoke(const CertificateFiles& ca_files,
                           const std::vector<std::string>& certificate_files, int days_valid,
                           const std::string& file) {
  RETURN_IF_ERROR(ValidDays(days_valid));
  ASSIGN_OR_RETURN(const Ca ca, LoadCa(ca_files));
  // Concurrent calls would overwrite each other's revocations.
  const std::string directory = std::filesystem::path(file).replace_filename(".");
  const Descriptor lock(::open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!lock || ::flock(lock.get(), LOCK_EX) != 0)
    return Fail(ErrnoError(errno, "lock " + directory));
  ASSIGN_OR_RETURN(const std::vector<X509CrlPtr> lists, OwnListFirst(file, ca.certificate.get()));
  const X509CrlPtr& crl = lists.front();
  Revocations made{0, SetTimes(crl.get(), days_valid)};
  for (const std::string& certificate : certificate_files) {
    ASSIGN_OR_RETURN(const bool added, AddRevoked(crl.get(), ca.certificate.get(), certificate));
    if (added) ++made.added;
  }
  CHECK(X509_CRL_sort(crl.get()) == 1);
  CHECK(X509_CRL_set_version(crl.get(), X509_CRL_VERSION_2) == 1);
  CHECK(X509_CRL_add1_ext_i2d(crl.get(), NID_authority_key_identifier,
                              AuthorityKeyIdOf(ca.certificate.get()).get(), 0,
                              X509V3_ADD_REPLACE) == 1);
  if (X509_CRL_sign(crl.get(), ca.key.get(), DigestFor(ca.key.get())) <= 0) return CannotSign();
  RETURN_IF_ERROR(WriteCrls(lists, file));
  return made;
}

}  // namespace metaring::rpc
