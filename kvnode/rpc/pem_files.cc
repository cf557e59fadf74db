// SPDX-License-Identifier: Apache-2.0
#include "kvnode/rpc/pem_files.h"

#include <fcntl.h>
#include <openssl/pem.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <string_view>
#include <utility>

#include "kvnode/base/bytes.h"
#include "kvnode/base/check.h"
#include "kvnode/base/input_file.h"
#include "kvnode/base/utf8.h"

namespace metaring::rpc {
namespace {

constexpr size_t kPemBytesMax = 16 << 20;

// OpenSSL silently skips a block whose first line is indented or begins with a byte order mark,
// which is what pasting and concatenating produce. python/metaring/pem.py does the same.
Result<BioPtr> Open(const std::string& file) {
  ASSIGN_OR_RETURN(std::string text, ReadTextFile(file, kPemBytesMax));
  BioPtr bio(BIO_new(BIO_s_secmem()));
  CHECK(bio != nullptr);
  for (std::string_view rest = text; !rest.empty();) {
    const size_t end = std::min(rest.find_first_of("\r\n"), rest.size());
    std::string_view line = rest.substr(0, end);
    rest.remove_prefix(end);
    rest.remove_prefix(rest.starts_with("\r\n") ? 2 : std::min<size_t>(rest.size(), 1));
    if (line.starts_with(kByteOrderMark)) line.remove_prefix(kByteOrderMark.size());
    line = TrimBlanks(line);
    BIO_write(bio.get(), line.data(), static_cast<int>(line.size()));
    BIO_write(bio.get(), "\n", 1);
  }
  OPENSSL_cleanse(text.data(), text.size());
  BIO_set_mem_eof_return(bio.get(), 0);
  ERR_clear_error();
  return bio;
}

tl::unexpected<Error> NotOne(const std::string& file, const char* what) {
  const std::string reason = ERR_peek_error() == 0 ? "" : ": " + OpensslReason();
  return Fail(ErrorCode::kInvalidArgument, file + ": no valid PEM " + what + " found" + reason);
}

Result<PemObjects> ReadObjects(const std::string& file, const char* what) {
  ASSIGN_OR_RETURN(const BioPtr bio, Open(file));
  // Keys in the same file are skipped, so no passphrase is asked for.
  std::string no_passphrase;
  STACK_OF(X509_INFO)* const all =
      PEM_X509_INFO_read_bio(bio.get(), nullptr, nullptr, no_passphrase.data());
  if (all == nullptr) return NotOne(file, what);
  PemObjects objects;
  for (int i = 0; i < sk_X509_INFO_num(all); ++i) {
    X509_INFO* const each = sk_X509_INFO_value(all, i);
    if (each->x509 != nullptr)
      objects.certificates.emplace_back(std::exchange(each->x509, nullptr));
    if (each->crl != nullptr) objects.crls.emplace_back(std::exchange(each->crl, nullptr));
  }
  sk_X509_INFO_pop_free(all, X509_INFO_free);
  return objects;
}

Status WriteAll(int fd, ByteView content) {
  while (!content.empty()) {
    const ssize_t written = ::write(fd, content.data(), content.size());
    if (written < 0 && errno == EINTR) continue;
    if (written < 0) return Fail(ErrnoError(errno, "write"));
    content.remove_prefix(static_cast<size_t>(written));
  }
  if (::fsync(fd) != 0) return Fail(ErrnoError(errno, "fsync"));
  return {};
}

Status WriteFile(BIO* memory, const std::string& file, mode_t mode) {
  char* data = nullptr;
  const long size = BIO_get_mem_data(memory, &data);
  const std::string fresh = file + ".new";
  ::unlink(fresh.c_str());
  const int fd = ::open(fresh.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
  if (fd < 0) return Fail(ErrnoError(errno, fresh));
  Status status = WriteAll(fd, {data, static_cast<size_t>(size)});
  ::close(fd);
  if (status && ::rename(fresh.c_str(), file.c_str()) != 0) status = Fail(ErrnoError(errno, file));
  if (!status) ::unlink(fresh.c_str());
  return status;
}

BioPtr Memory() {
  BioPtr bio(BIO_new(BIO_s_secmem()));
  CHECK(bio != nullptr);
  return bio;
}

}  // namespace

Result<PemObjects> ReadCertificates(const std::string& file) {
  ASSIGN_OR_RETURN(PemObjects objects, ReadObjects(file, "certificate"));
  if (objects.certificates.empty()) return NotOne(file, "certificate");
  return objects;
}

Result<PemObjects> ReadCrls(const std::string& file) {
  ASSIGN_OR_RETURN(PemObjects objects, ReadObjects(file, "revocation list"));
  if (objects.crls.empty()) return NotOne(file, "revocation list");
  return objects;
}

Result<X509Ptr> ReadCertificate(const std::string& file) {
  ASSIGN_OR_RETURN(PemObjects objects, ReadCertificates(file));
  return std::move(objects.certificates.front());
}

Result<KeyPtr> ReadKey(const std::string& file) {
  ASSIGN_OR_RETURN(const BioPtr bio, Open(file));
  KeyPtr key(PEM_read_bio_PrivateKey(bio.get(), nullptr, nullptr, nullptr));
  if (key == nullptr) return NotOne(file, "private key");
  return key;
}

Status WriteCertificate(const X509* certificate, const std::string& file) {
  const BioPtr memory = Memory();
  CHECK(PEM_write_bio_X509(memory.get(), certificate) == 1);
  return WriteFile(memory.get(), file, 0644);
}

Status WriteKey(const EVP_PKEY* key, const std::string& file) {
  const BioPtr memory = Memory();
  CHECK(PEM_write_bio_PrivateKey(memory.get(), key, nullptr, nullptr, 0, nullptr, nullptr) == 1);
  return WriteFile(memory.get(), file, 0400);
}

Status WriteCrls(const std::vector<X509CrlPtr>& crls, const std::string& file) {
  const BioPtr memory = Memory();
  for (const X509CrlPtr& crl : crls) CHECK(PEM_write_bio_X509_CRL(memory.get(), crl.get()) == 1);
  return WriteFile(memory.get(), file, 0644);
}

}  // namespace metaring::rpc
