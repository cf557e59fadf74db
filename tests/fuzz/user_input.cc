// SPDX-License-Identifier: Apache-2.0
//
// user_input: sizes, endpoint lists, session tokens, transactions, times and exclude
// patterns as users type them. What
// parses also parses to the same value when it is printed, and every error is one printable line.
#include "kvnode/base/user_input.h"

#include <string>
#include <vector>

#include "fusefs/path/exclude_rules.h"
#include "kvnode/base/check.h"
#include "kvnode/base/utf8.h"
#include "kvnode/client/discovery/endpoint.h"
#include "kvnode/client/eventual/read_session.h"
#include "kvnode/ctl/data/txn.h"
#include "kvnode/ctl/files/fs_show.h"
#include "kvnode/ctl/files/fs_values.h"
#include "tests/fuzz/fuzz_target.h"

namespace metaring::fuzz {
namespace {

void CheckPrintable(ByteView text) {
  while (!text.empty()) {
    const size_t length = PrintableLength(text);
    CHECK(length > 0);
    text.remove_prefix(length);
  }
}

}  // namespace

void RunInput(ByteView input) {
  CheckPrintable(Escaped(input));
  if (const auto size = ParseSize(input)) CHECK(ParseSize(std::to_string(*size)) == size);
  if (const auto endpoints = client::ParseEndpoints(input); !endpoints) {
    CheckPrintable(endpoints.error().message);
  } else {
    for (const client::Endpoint& each : *endpoints) {
      CHECK(client::ParseEndpoint(each.ToString()) == each);
    }
  }
  if (client::ReadSession session; session.Merge(input)) {
    client::ReadSession copy;
    CHECK(copy.Merge(session.Token()));
    CHECK(copy.Token() == session.Token());
  }
  if (const auto time = ctl::ParseTime("--mtime", input); time && *time && (*time)->seconds >= 0) {
    const auto again = ctl::ParseTime("--mtime", ctl::TimeText(**time));
    CHECK(again && *again == *time);
  }
  const std::vector<std::string> patterns{std::string(input.substr(0, input.find('\n')))};
  if (const auto rules = fusefs::ExcludeRules::Parse(patterns); !rules) {
    CheckPrintable(rules.error().message);
  } else {
    (void)rules->Excludes(input.substr(patterns.front().size()), input.size() % 2 == 0);
  }
  if (const auto transaction = ctl::ParseTransaction(input, /*hex=*/false); !transaction) {
    CheckPrintable(transaction.error().message);
  }
}

std::vector<Bytes> Seeds() {
  return {"2026-03-01 14:30:05.25 +01:00",
          "- /a/**/[![:digit:]x]?\\*/***\na/b/c",
          "1.5 TiB",
          "1.5.1.ab-10-7-10.cd-6",
          "a, [::1]:2,10.0.0.1:7400",
          R"({"compares": [{"version": ["k", 7]}], "then": [{"put": ["ü", "v"]}], "else": ["k"]})"};
}

}  // namespace metaring::fuzz
