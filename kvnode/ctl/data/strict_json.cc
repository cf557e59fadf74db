// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/data/strict_json.h"

#include <fmt/format.h>

#include <nlohmann/json.hpp>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "kvnode/base/bytes.h"

namespace metaring::ctl {
namespace {

// Looks at the text without building values, and stops at the first problem.
class JsonChecker final : public nlohmann::json::json_sax_t {
 public:
  const std::string& problem() const { return problem_; }

  bool null() override { return true; }
  bool boolean(bool /*value*/) override { return true; }
  bool number_integer(number_integer_t /*value*/) override { return true; }
  bool number_unsigned(number_unsigned_t /*value*/) override { return true; }
  bool number_float(number_float_t /*value*/, const string_t& /*text*/) override { return true; }
  bool string(string_t& /*value*/) override { return true; }
  bool binary(binary_t& /*value*/) override { return true; }
  bool start_object(size_t /*count*/) override { return Enter(); }
  bool start_array(size_t /*count*/) override { return Enter(); }
  bool end_object() override { return Leave(); }
  bool end_array() override { return Leave(); }

  bool key(string_t& name) override {
    if (members_.back().insert(name).second) return true;
    return Refuse(fmt::format("member \"{}\" appears twice in one object", Escaped(name, 32)));
  }

  bool parse_error(size_t /*offset*/, const std::string& /*token*/,
                   const nlohmann::json::exception& error) override {
    // "[json.exception.parse_error.101] parse error at line 1, column 2: ...; last read: '...'"
    std::string_view what = error.what();
    what = what.substr(0, what.find("; last read:"));
    if (const size_t id = what.find("] "); id != std::string_view::npos) what.remove_prefix(id + 2);
    return Refuse(Escaped(what, 256));
  }

 private:
  bool Enter() {
    members_.emplace_back();
    if (members_.size() <= kJsonDepthMax) return true;
    return Refuse(fmt::format("nested deeper than the limit of {} levels", kJsonDepthMax));
  }
  bool Leave() {
    members_.pop_back();
    return true;
  }
  bool Refuse(std::string why) {
    problem_ = std::move(why);
    return false;
  }

  std::vector<std::set<std::string>> members_;  // of each open object or array
  std::string problem_;
};

}  // namespace

Result<nlohmann::json> ParseStrictJson(std::string_view text) {
  if (const size_t nul = text.find('\0'); nul != std::string_view::npos) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("invalid JSON: NUL byte at offset {}; the input must be UTF-8 text, "
                            "not UTF-16",
                            nul));
  }
  JsonChecker checker;
  if (!nlohmann::json::sax_parse(text, &checker)) {
    return Fail(ErrorCode::kInvalidArgument, "invalid JSON: " + checker.problem());
  }
  return Result<nlohmann::json>(tl::in_place,
                                nlohmann::json::parse(text, nullptr, /*allow_exceptions=*/false));
}

}  // namespace metaring::ctl
