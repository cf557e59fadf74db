// SPDX-License-Identifier: Apache-2.0
#include "fusefs/rescue/manifest.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <nlohmann/json.hpp>
#include <optional>

namespace metaring::fusefs::rescue {
namespace {

using Json = nlohmann::json;

constexpr int kFormat = 1;

std::string PercentEncoded(std::string_view raw) {
  std::string text;
  for (const char each : raw) {
    const auto byte = static_cast<unsigned char>(each);
    if (byte >= ' ' && byte <= '~' && byte != '%') {
      text += each;
    } else {
      text += fmt::format("%{:02X}", byte);
    }
  }
  return text;
}

// A '%' without two hexadecimal digits stays as it is.
std::string PercentDecoded(std::string_view text) {
  std::string raw;
  for (; !text.empty(); text.remove_prefix(1)) {
    unsigned char byte = 0;
    const bool is_escape =
        text.front() == '%' && text.size() >= 3 &&
        std::from_chars(&text[1], text.data() + 3, byte, 16).ptr == text.data() + 3;
    raw += is_escape ? static_cast<char>(byte) : text.front();
    if (is_escape) text.remove_prefix(2);
  }
  return raw;
}

// Reads the fields of one line. After a wrong one, it returns zeros and is no longer valid.
class Fields {
 public:
  bool is_valid() const { return is_valid_; }

  const Json& At(const Json& object, const char* key) {
    const auto found = object.find(key);
    return Require(found != object.end()) ? *found : null_;
  }
  const Json& Array(const Json& value, std::optional<size_t> size = std::nullopt) {
    return Require(value.is_array() && value.size() == size.value_or(value.size())) ? value
                                                                                    : zeros_;
  }
  int64_t Number(const Json& value, int64_t min, int64_t max) {
    const int64_t number = value.is_number_integer() ? value.get<int64_t>() : 0;
    return Require(value.is_number_integer() && number >= min && number <= max) ? number : 0;
  }
  int64_t Offset(const Json& value) { return Number(value, 0, kFileBytesMax); }
  uint32_t Id(const Json& value) { return static_cast<uint32_t>(Number(value, 0, UINT32_MAX)); }
  std::string Text(const Json& value) {
    return Require(value.is_string()) ? PercentDecoded(value.get_ref<const std::string&>()) : "";
  }
  bool Require(bool holds) {
    is_valid_ = is_valid_ && holds;
    return holds;
  }

 private:
  const Json null_;
  const Json zeros_ = Json::array({0, 0, 0});
  bool is_valid_ = true;
};

bool StaysInside(const std::string& path) {
  if (path.empty() || path.front() == '/' || path.find('\0') != std::string::npos) return false;
  return ("/" + path + "/").find("/../") == std::string::npos;
}

Item ItemOf(const Json& line, Fields& fields) {
  Item item{fields.Text(fields.At(line, "path"))};
  fields.Require(StaysInside(item.path));
  Inode& inode = item.inode;
  inode.ino = Ino{static_cast<uint64_t>(fields.Number(fields.At(line, "inode"), 0, INT64_MAX))};
  inode.mode = fields.Id(fields.At(line, "mode"));
  inode.uid = fields.Id(fields.At(line, "uid"));
  inode.gid = fields.Id(fields.At(line, "gid"));
  inode.size = fields.Offset(fields.At(line, "size"));
  const Json& mtime = fields.Array(fields.At(line, "mtime"), 2);
  inode.mtime = {fields.Number(mtime[0], INT64_MIN, INT64_MAX),
                 static_cast<int32_t>(fields.Number(mtime[1], 0, 999'999'999))};
  inode.symlink_target = fields.Text(fields.At(line, "target"));
  if (const Json& xattrs = fields.At(line, "xattrs"); fields.Require(xattrs.is_object())) {
    for (const auto& each : xattrs.items())
      inode.xattrs[PercentDecoded(each.key())] = fields.Text(each.value());
  }
  for (const Json& each : fields.Array(fields.At(line, "ranges"))) {
    const Json& range = fields.Array(each, 3);
    item.ranges.push_back(
        {fields.Offset(range[0]), {fields.Offset(range[1]), fields.Offset(range[2])}});
  }
  const Json& appended = fields.Array(fields.At(line, "appended"), 2);
  item.appended = {fields.Offset(appended[0]), fields.Offset(appended[1])};
  const Json& removed = fields.At(line, "removed");
  item.is_removal = fields.Require(removed.is_boolean()) && removed.get<bool>();
  if (line.contains("changed"))
    inode.ctime = TimeFromNanos(fields.Number(line["changed"], 0, INT64_MAX));
  if (line.contains("old_path")) {
    item.notes.old_path = fields.Text(line["old_path"]);
    fields.Require(StaysInside(item.notes.old_path));
  }
  if (line.contains("base_bytes")) item.notes.base_bytes = fields.Offset(line["base_bytes"]);
  const auto is_set = [&line](const char* key) { return line.contains(key) && line[key] != false; };
  item.notes.was_under_locks = is_set("under_locks");
  item.notes.is_pages_only = is_set("pages_only");
  inode.has_large_xattrs = is_set("large_xattrs");
  if (line.contains("links")) {
    for (const Json& link : fields.Array(line["links"])) {
      item.notes.links.push_back(fields.Text(link));
      fields.Require(StaysInside(item.notes.links.back()));
    }
  }
  if (line.contains("zeroed")) {
    for (const Json& each : fields.Array(line["zeroed"])) {
      const Json& span = fields.Array(each, 2);
      item.notes.zeroed.push_back({fields.Offset(span[0]), fields.Offset(span[1])});
      fields.Require(item.notes.zeroed.back().begin < item.notes.zeroed.back().end);
    }
  }
  return item;
}

}  // namespace

int64_t Item::bytes() const {
  int64_t total = appended.length;
  for (const Range& range : ranges) total = std::min(total + range.piece.length, kFileBytesMax);
  return total;
}

std::string FormatHeader(const Header& header) {
  const Json line{{"format", kFormat},
                  {"source", PercentEncoded(header.source)},
                  {"mountpoint", PercentEncoded(header.mountpoint)},
                  {"reason", PercentEncoded(header.reason)},
                  {"time", header.time_seconds}};
  return line.dump() + '\n';
}

std::string FormatItem(const Item& item) {
  const Inode& inode = item.inode;
  Json line{{"path", PercentEncoded(item.path)},
            {"inode", inode.ino.value()},
            {"mode", inode.mode},
            {"uid", inode.uid},
            {"gid", inode.gid},
            {"size", inode.size},
            {"mtime", {inode.mtime.seconds, inode.mtime.nanos}},
            {"target", PercentEncoded(inode.symlink_target)},
            {"xattrs", Json::object()},
            {"ranges", Json::array()},
            {"appended", {item.appended.data_offset, item.appended.length}},
            {"removed", item.is_removal}};
  if (inode.ctime.seconds > 0) line["changed"] = NanosFromTime(inode.ctime);
  if (!item.notes.old_path.empty()) line["old_path"] = PercentEncoded(item.notes.old_path);
  if (item.notes.base_bytes < kFileBytesMax) line["base_bytes"] = item.notes.base_bytes;
  if (item.notes.was_under_locks) line["under_locks"] = true;
  if (item.notes.is_pages_only) line["pages_only"] = true;
  if (inode.has_large_xattrs) line["large_xattrs"] = true;
  for (const std::string& link : item.notes.links) line["links"].push_back(PercentEncoded(link));
  for (const auto& [begin, end] : item.notes.zeroed) line["zeroed"].push_back({begin, end});
  for (const auto& [name, value] : inode.xattrs)
    line["xattrs"][PercentEncoded(name)] = PercentEncoded(value);
  for (const Item::Range& range : item.ranges) {
    line["ranges"].push_back({range.offset, range.piece.data_offset, range.piece.length});
  }
  return line.dump() + '\n';
}

Result<Manifest> ParseManifest(std::string_view text) {
  Manifest manifest;
  size_t number = 0;
  for (size_t end = text.find('\n'); end != std::string_view::npos; end = text.find('\n')) {
    const Json line = Json::parse(text.substr(0, end), nullptr, /*allow_exceptions=*/false);
    text.remove_prefix(end + 1);
    Fields fields;
    if (++number > 1) {
      manifest.items.push_back(ItemOf(line, fields));
    } else if (fields.Number(fields.At(line, "format"), 1, INT64_MAX) > kFormat) {
      return Fail(ErrorCode::kFormatMismatch, "a newer version has written it; upgrade fusefs");
    } else {
      manifest.header = {fields.Text(fields.At(line, "source")),
                         fields.Text(fields.At(line, "mountpoint")),
                         fields.Text(fields.At(line, "reason")),
                         fields.Number(fields.At(line, "time"), 0, INT64_MAX)};
    }
    if (!fields.is_valid())
      return Fail(ErrorCode::kCorrupt, fmt::format("line {} of its manifest is damaged", number));
  }
  if (number == 0) return Fail(ErrorCode::kCorrupt, "its manifest is empty");
  return manifest;
}

}  // namespace metaring::fusefs::rescue
