// SPDX-License-Identifier: Apache-2.0
//
// rescue: the manifest of an entry of a rescue directory.
//
//   input = a manifest (fusefs/rescue/manifest.h); it is also used as the strings of one
#include <filesystem>
#include <string>
#include <vector>

#include "fusefs/rescue/manifest.h"
#include "kvnode/base/check.h"
#include "tests/fuzz/fuzz_target.h"

namespace metaring::fuzz {
namespace {

using fusefs::rescue::FormatItem;
using fusefs::rescue::Item;
using fusefs::rescue::Manifest;
using fusefs::rescue::ParseManifest;

std::string TextOf(const Manifest& manifest) {
  std::string text = FormatHeader(manifest.header);
  for (const Item& item : manifest.items) text += FormatItem(item);
  return text;
}

Manifest ManifestWith(const std::string& bytes) {
  Item item{"a/log", {}, {{4096, {0, 5}}}, {5, 3}};
  item.inode.symlink_target = bytes;
  item.inode.xattrs[bytes] = bytes;
  item.notes.zeroed = {{1, 3}};
  return {{"node1:7400/home", "/mnt", bytes, 1}, {item}};
}

void CheckItem(const Item& item) {
  const std::filesystem::path path(item.path);
  CHECK(path.is_relative() && !path.empty() && item.path.find('\0') == std::string::npos);
  for (const auto& part : path) CHECK(part != "..");
  CHECK(item.bytes() >= 0 && item.bytes() <= fusefs::kFileBytesMax);
}

}  // namespace

void RunInput(ByteView input) {
  const Manifest written = ManifestWith(std::string(input));
  const Result<Manifest> read = ParseManifest(TextOf(written));
  CHECK(read && read->header.reason == input &&
        read->items.at(0).inode.xattrs == written.items[0].inode.xattrs);

  const Result<Manifest> manifest = ParseManifest(input);
  if (!manifest) return;
  for (const Item& item : manifest->items) CheckItem(item);
  const std::string text = TextOf(*manifest);
  const Result<Manifest> again = ParseManifest(text);
  CHECK(again && TextOf(*again) == text);
}

std::vector<Bytes> Seeds() {
  const std::string text = TextOf(ManifestWith("100% \xff\n"));
  return {text, text + FormatItem({.path = "gone", .is_removal = true}) + "{\"cut",
          text + FormatItem({"a/../../b"}), "{\"format\":2}\n"};
}

}  // namespace metaring::fuzz
