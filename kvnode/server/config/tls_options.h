// SPDX-License-Identifier: Apache-2.0
//
// The node's certificates, as its configuration names them.
#ifndef METARING_KVNODE_SERVER_CONFIG_TLS_OPTIONS_H_
#define METARING_KVNODE_SERVER_CONFIG_TLS_OPTIONS_H_

#include "kvnode/rpc/tls.h"
#include "kvnode/server/config/config.h"

namespace metaring::server {

inline rpc::TlsOptions TlsOptionsOf(const Config& config) {
  return {config.ca_file, config.certificate_file, config.key_file, config.crl_file,
          config.allow_tls12};
}

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_CONFIG_TLS_OPTIONS_H_
