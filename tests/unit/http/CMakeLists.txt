# SPDX-License-Identifier: Apache-2.0
metaring_test(http_test
  SOURCES listener_test.cc message_test.cc ../rpc/pki.cc ../rpc/raw_client.cc
  DEPS metaring_http metaring_echo)
