// SPDX-License-Identifier: Apache-2.0
//
// Finding: one thing that is wrong with a cluster or will be, what shows it, and what to do.
#ifndef METARING_KVNODE_FINDINGS_FINDING_H_
#define METARING_KVNODE_FINDINGS_FINDING_H_

#include <cstdint>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <vector>

namespace metaring::findings {

enum class Severity : uint8_t {
  kWarning,  // all goes on; it will not for ever, or less is safe than should be
  kProblem,  // something does not work now, or one more failure stops it
};

struct Finding {
  Severity severity = Severity::kWarning;
  std::string check;    // "clock": the kind, for scripts; kvctl-doctor(1) lists them
  std::string text;     // the evidence, a sentence
  std::string advice;   // what to do, and on which machine if not this one
  std::string command;  // to type for that
};

const char* SeverityName(Severity severity);  // "problem"
// For people: of many findings with the same severity and check it keeps the first few, and adds
// one that counts the rest.
std::vector<Finding> Condensed(const std::vector<Finding>& findings);
// A list of objects that have the members of Finding, by their names.
nlohmann::json FindingsJson(const std::vector<Finding>& findings);

}  // namespace metaring::findings

#endif  // METARING_KVNODE_FINDINGS_FINDING_H_
