// SPDX-License-Identifier: Apache-2.0
#include "kvnode/rpc/revocation.h"

namespace metaring::rpc {

bool IsListOf(X509_CRL* crl, const X509* ca) {
  if (X509_NAME_cmp(X509_CRL_get_issuer(crl), X509_get_subject_name(ca)) != 0) return false;
  // A wrong signature is an answer here, not an error of the handshake in progress.
  ERR_set_mark();
  const bool verified = X509_CRL_verify(crl, X509_get0_pubkey(ca)) == 1;
  ERR_pop_to_mark();
  return verified;
}

bool HasRevokedCa(X509_STORE_CTX* store) {
  STACK_OF(X509)* const chain = X509_STORE_CTX_get0_chain(store);
  bool revoked = false;
  for (int depth = 1; depth + 1 < sk_X509_num(chain) && !revoked; ++depth) {
    X509* const ca = sk_X509_value(chain, depth);
    STACK_OF(X509_CRL)* const lists = X509_STORE_CTX_get1_crls(store, X509_get_issuer_name(ca));
    for (int i = 0; i < sk_X509_CRL_num(lists) && !revoked; ++i) {
      X509_CRL* const crl = sk_X509_CRL_value(lists, i);
      X509_REVOKED* entry = nullptr;
      revoked = X509_CRL_get0_by_cert(crl, &entry, ca) == 1 &&
                IsListOf(crl, sk_X509_value(chain, depth + 1));
    }
    sk_X509_CRL_pop_free(lists, X509_CRL_free);
  }
  return revoked;
}

}  // namespace metaring::rpc
