// SPDX-License-Identifier: Apache-2.0
//
// Redactor: what may leave the cluster of a line of a log or of a message. The house's log lines
// have fields and words (kvnode/base/logging.h). Fields that are known to be harmless stay; of
// everything else that can carry a name, a key or a secret only its place is left:
//
//   2026-01-31T23:59:59+00:00 warn slow: slow request method=get ms=1200 about="users/42"
//   peer=alice 2026-01-31T23:59:59+00:00 warn slow: slow request method=get ms=1200 about=...
//   peer=...
//
// Left out are: what is in quotes, paths, words that are longer than anything that is said, and the
// names that the Redactor was told, for which it has others.
#ifndef METARING_KVNODE_CTL_OBSERVE_REDACTOR_H_
#define METARING_KVNODE_CTL_OBSERVE_REDACTOR_H_

#include <map>
#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <string>
#include <string_view>

namespace metaring::ctl {

// Immutable.
class Redactor {
 public:
  // `names`: of what users have named, to what stands for it.
  explicit Redactor(std::map<std::string, std::string, std::less<>> names)
      : names_(std::move(names)) {}

  // Of a message for people.
  std::string Text(std::string_view text) const;
  // Of a line of a log, as text, JSON or the journal has it. Nothing: it is no such line.
  std::optional<std::string> LogLine(std::string_view line) const;
  // Strings under keys that are known to be harmless stay, all others are as of Text.
  nlohmann::json Json(const nlohmann::json& value) const;

 private:
  std::string Line(std::string_view line) const;
  std::string Word(std::string_view word) const;

  const std::map<std::string, std::string, std::less<>> names_;
};

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_OBSERVE_REDACTOR_H_
