// SPDX-License-Identifier: Apache-2.0
//
// Revocation of intermediate CAs. OpenSSL checks either the leaf alone, or the whole chain, and
// then demands a current list from every CA in it, also from an offline root that has never issued
// one. Here a CA above the leaf's issuer needs no list, but a list that it has signed counts.
#ifndef METARING_KVNODE_RPC_REVOCATION_H_
#define METARING_KVNODE_RPC_REVOCATION_H_

#include "kvnode/rpc/openssl_ptr.h"

namespace metaring::rpc {

// Whether `ca` has signed the list. Two CAs can have the same name, so the signature decides.
bool IsListOf(X509_CRL* crl, const X509* ca);

// Whether a list in the store revokes a CA of the verified chain.
bool HasRevokedCa(X509_STORE_CTX* store);

}  // namespace metaring::rpc

#endif  // METARING_KVNODE_RPC_REVOCATION_H_
