// SPDX-License-Identifier: Apache-2.0
#include "fusefs/search/filter.h"

#include <fmt/format.h>
#include <fnmatch.h>
#include <grp.h>
#include <pwd.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <clocale>
#include <cmath>

#include "fusefs/meta/keys.h"
#include "fusefs/ops/xattr_set.h"

namespace metaring::fusefs::search {
namespace {

constexpr int64_t kDaySeconds = 86'400;
constexpr int64_t kMinuteSeconds = 60;
constexpr int32_t kSecondNanos = 1'000'000'000;
constexpr double kAgeSecondsMax = 4e18;  // older than anything, and far from overflow

tl::unexpected<Error> WrongTest(std::string_view kind, std::string_view text,
                                std::string_view why) {
  return Fail(ErrorCode::kInvalidArgument,
              fmt::format("invalid {} \"{}\": {}", kind, Escaped(text), why));
}

template <typename Number>
bool ParseWhole(std::string_view text, Number& number) {
  const char* const end = text.data() + text.size();
  const auto parsed = std::from_chars(text.data(), end, number);
  return parsed.ec == std::errc() && parsed.ptr == end;
}

bool IsAscii(std::string_view text) {
  return std::ranges::all_of(text, [](char c) { return static_cast<unsigned char>(c) < 0x80; });
}

// fnmatch(3) follows the thread's locale. The C locale is several times faster than UTF-8.
bool MatchesAll(const std::vector<std::string>& patterns, const std::string& name, int flags,
                bool ascii) {
  if (patterns.empty()) return true;
  static const auto kPlain = ::newlocale(LC_ALL_MASK, "C", nullptr);
  static const auto kUtf8 = ::newlocale(LC_CTYPE_MASK, "C.UTF-8", nullptr);
  locale_t before = ::uselocale(ascii || kUtf8 == nullptr ? kPlain : kUtf8);
  const bool matches = std::ranges::all_of(patterns, [&](const std::string& pattern) {
    return ::fnmatch(pattern.c_str(), name.c_str(), flags) == 0;
  });
  ::uselocale(before);
  return matches;
}

uint32_t TypeBit(uint32_t mode) {
  return uint32_t{1} << ((mode & S_IFMT) >> 12);
}

Result<uint32_t> ParseTypes(std::string_view text) {
  constexpr std::string_view kLetters = "fdlbcps";
  constexpr std::array<uint32_t, 7> kTypes{S_IFREG, S_IFDIR, S_IFLNK, S_IFBLK,
                                           S_IFCHR, S_IFIFO, S_IFSOCK};
  uint32_t types = 0;
  for (size_t at = 0; at < text.size(); at += 2) {
    const size_t letter = kLetters.find(text[at]);
    if (letter == std::string_view::npos) break;
    types |= TypeBit(kTypes[letter]);
    if (at + 1 == text.size()) return types;
    if (text[at + 1] != ',') break;
  }
  return WrongTest("type", text, "use f, d, l, b, c, p or s, or several with commas");
}

Status CheckPattern(std::string_view pattern) {
  if (pattern.size() <= kPatternBytesMax && pattern.find('\0') == std::string_view::npos) return {};
  return WrongTest("name pattern", pattern,
                   fmt::format("it may have at most {} bytes, and no NUL", kPatternBytesMax));
}

Status CheckXattrTest(const XattrTest& test) {
  if (const Status valid = CheckXattrName(test.name); !valid) {
    return WrongTest("xattr", test.name, valid.error().message);
  }
  if (!test.value || test.value->size() <= kXattrValueBytesMax) return {};
  return WrongTest("xattr", test.name, "a value has at most 64 KiB");
}

Result<bool> PassesXattr(client::Kv& kv, const XattrTest& test, const Inode& inode, Ino home) {
  if (const auto small = inode.xattrs.find(test.name); small != inode.xattrs.end()) {
    return !test.value || *test.value == small->second;
  }
  if (!inode.has_large_xattrs) return false;
  ASSIGN_OR_RETURN(const auto large, kv.Get(keys::LargeXattr(home, inode.ino, test.name)));
  return large && (!test.value || *test.value == large->value);
}

}  // namespace

Result<uint32_t> UidOfUser(const std::string& user) {
  std::vector<char> buffer(size_t{64} << 10);
  passwd entry{};
  passwd* found = nullptr;
  if (user.find('\0') == std::string::npos) {
    (void)::getpwnam_r(user.c_str(), &entry, buffer.data(), buffer.size(), &found);
  }
  if (found != nullptr) return found->pw_uid;
  uint32_t uid = 0;
  if (ParseWhole(user, uid)) return uid;
  return WrongTest("user", user, "this machine has no such user; give a known name or a uid");
}

Result<uint32_t> GidOfGroup(const std::string& group) {
  std::vector<char> buffer(size_t{4} << 20);  // has the names of all members
  struct group entry {};
  struct group* found = nullptr;
  if (group.find('\0') == std::string::npos) {
    (void)::getgrnam_r(group.c_str(), &entry, buffer.data(), buffer.size(), &found);
  }
  if (found != nullptr) return found->gr_gid;
  uint32_t gid = 0;
  if (ParseWhole(group, gid)) return gid;
  return WrongTest("group", group, "this machine has no such group; give a known name or a gid");
}

bool Criteria::NeedsVersion3() const {
  return !inames.empty() || !paths.empty() || !mmins.empty() || !perms.empty() || newer || gid ||
         is_empty || depth_min > 0 || depth_max;
}

// --- parsing -------------------------------------------------------------------------------------

Filter::Sign Filter::TakeSign(std::string_view& text) {
  if (!text.starts_with('+') && !text.starts_with('-')) return Sign::kExactly;
  const Sign sign = text.front() == '+' ? Sign::kMore : Sign::kLess;
  text.remove_prefix(1);
  return sign;
}

Result<Filter::SizeTest> Filter::ParseSize(std::string_view text) {
  constexpr std::string_view kSuffixes = "cwbkMG";
  constexpr std::array<uint64_t, 6> kUnits{1, 2, 512, 1 << 10, 1 << 20, 1 << 30};
  std::string_view digits = text;
  SizeTest test{.sign = TakeSign(digits), .unit_bytes = 512};
  const size_t suffix = digits.empty() ? std::string_view::npos : kSuffixes.find(digits.back());
  if (suffix != std::string_view::npos) {
    test.unit_bytes = kUnits[suffix];
    digits.remove_suffix(1);
  }
  if (ParseWhole(digits, test.units)) return test;
  return WrongTest("size", text, "use N, +N or -N, with the suffix c, w, b, k, M or G");
}

Result<Filter::AgeTest> Filter::ParseAge(std::string_view text, bool is_in_days, Time now) {
  std::string_view digits = text;
  const Sign sign = TakeSign(digits);
  double units = 0;
  if (!ParseWhole(digits, units) || !std::isfinite(units) || std::signbit(units)) {
    return WrongTest(
        is_in_days ? "mtime" : "mmin", text,
        fmt::format("use N, +N or -N, where N is a number of {}", is_in_days ? "days" : "minutes"));
  }
  const auto unit_seconds = static_cast<double>(is_in_days ? kDaySeconds : kMinuteSeconds);
  double seconds = 0;
  const double fraction = std::modf(std::min(units * unit_seconds, kAgeSecondsMax), &seconds);
  Time then{now.seconds - static_cast<int64_t>(seconds),
            now.nanos - static_cast<int32_t>(fraction * kSecondNanos)};
  if (then.nanos < 0) then = {then.seconds - 1, then.nanos + kSecondNanos};
  return AgeTest{sign, is_in_days, then};
}

Status Filter::ParsePatterns(const Criteria& criteria) {
  for (const auto* patterns : {&criteria.names, &criteria.inames, &criteria.paths}) {
    for (const std::string& pattern : *patterns) RETURN_IF_ERROR(CheckPattern(pattern));
    patterns_are_ascii_ = patterns_are_ascii_ && std::ranges::all_of(*patterns, IsAscii);
  }
  return {};
}

Result<Filter> Filter::Parse(const Criteria& criteria, int64_t now_nanos) {
  if (std::max({criteria.names.size(), criteria.types.size(), criteria.sizes.size(),
                criteria.mtimes.size(), criteria.xattrs.size(), criteria.inames.size(),
                criteria.paths.size(), criteria.mmins.size(), criteria.perms.size()}) > kTestsMax) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("a search may have at most {} tests of each kind", kTestsMax));
  }
  Filter filter;
  RETURN_IF_ERROR(filter.ParsePatterns(criteria));
  for (const std::string& text : criteria.types) {
    ASSIGN_OR_RETURN(const uint32_t types, ParseTypes(text));
    filter.types_ &= types;
  }
  for (const std::string& text : criteria.sizes) {
    ASSIGN_OR_RETURN(filter.sizes_.emplace_back(), ParseSize(text));
  }
  for (const std::string& text : criteria.mtimes) {
    ASSIGN_OR_RETURN(filter.ages_.emplace_back(), ParseAge(text, true, TimeFromNanos(now_nanos)));
  }
  for (const std::string& text : criteria.mmins) {
    ASSIGN_OR_RETURN(filter.ages_.emplace_back(), ParseAge(text, false, TimeFromNanos(now_nanos)));
  }
  for (const std::string& text : criteria.perms) {
    const std::optional<PermissionTest> test = PermissionTest::Parse(text);
    if (!test)
      return WrongTest("perm", text, "use a mode such as 644 or u+w, after - or / or alone");
    filter.permissions_.push_back(*test);
  }
  for (const XattrTest& test : criteria.xattrs) RETURN_IF_ERROR(CheckXattrTest(test));
  filter.given_ = criteria;
  return filter;
}

// --- testing -------------------------------------------------------------------------------------

// The size is rounded up to the unit first, so only an empty file is less than 1M.
bool Filter::SizeTest::Passes(int64_t size) const {
  const uint64_t rounded = (static_cast<uint64_t>(size) + unit_bytes - 1) / unit_bytes;
  if (sign == Sign::kExactly) return rounded == units;
  return sign == Sign::kMore ? rounded > units : rounded < units;
}

// Days are rounded down, and GNU find extends -N of them by one second. Minutes are rounded up.
bool Filter::AgeTest::Passes(Time mtime) const {
  if (!is_in_days) {
    const Time minute_after{then.seconds + kMinuteSeconds, then.nanos};
    if (sign == Sign::kExactly) return mtime > then && mtime <= minute_after;
    return sign == Sign::kMore ? mtime < then : mtime > then;
  }
  const Time day_before{then.seconds - kDaySeconds, then.nanos};
  if (sign == Sign::kExactly) return mtime > day_before && mtime <= then;
  return sign == Sign::kMore ? mtime < day_before : mtime > Time{then.seconds - 1, then.nanos};
}

bool Filter::PassesEntry(std::string_view name, uint32_t type) const {
  if ((types_ & TypeBit(type)) == 0) return false;
  if (given_.names.empty() && given_.inames.empty()) return true;
  const std::string terminated(name);
  const bool ascii = patterns_are_ascii_ && IsAscii(name);
  return MatchesAll(given_.names, terminated, 0, ascii) &&
         MatchesAll(given_.inames, terminated, FNM_CASEFOLD, ascii);
}

bool Filter::PassesPath(const std::string& path, uint32_t depth) const {
  if (depth < given_.depth_min) return false;
  return given_.paths.empty() ||
         MatchesAll(given_.paths, path, 0, patterns_are_ascii_ && IsAscii(path));
}

bool Filter::needs_attributes() const {
  return !sizes_.empty() || !ages_.empty() || !permissions_.empty() || given_.uid || given_.gid ||
         given_.newer || given_.is_empty || !given_.xattrs.empty();
}

Result<bool> Filter::PassesAttributes(client::Kv& kv, const Inode& inode, Ino home) const {
  if (given_.uid.value_or(inode.uid) != inode.uid) return false;
  if (given_.gid.value_or(inode.gid) != inode.gid) return false;
  if (given_.newer && inode.mtime <= *given_.newer) return false;
  const bool is_empty = inode.size == 0 && (inode.IsRegular() || inode.IsDirectory());
  if (given_.is_empty && !is_empty) return false;
  for (const PermissionTest& test : permissions_) {
    if (!test.Passes(inode.mode)) return false;
  }
  for (const SizeTest& test : sizes_) {
    if (!test.Passes(inode.size)) return false;
  }
  for (const AgeTest& test : ages_) {
    if (!test.Passes(inode.mtime)) return false;
  }
  for (const XattrTest& test : given_.xattrs) {
    ASSIGN_OR_RETURN(const bool passes, PassesXattr(kv, test, inode, home));
    if (!passes) return false;
  }
  return true;
}

}  // namespace metaring::fusefs::search
