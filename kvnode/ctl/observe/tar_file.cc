// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/observe/tar_file.h"

#include <fmt/format.h>

#include <cstring>
#include <numeric>
#include <utility>

#include "kvnode/base/check.h"

namespace metaring::ctl {
namespace {

constexpr size_t kTarBlock = 512;
// Offsets of the fields in a header.
constexpr size_t kTarName = 0;
constexpr size_t kTarMode = 100;
constexpr size_t kTarOwner = 108;
constexpr size_t kTarGroup = 116;
constexpr size_t kTarSize = 124;
constexpr size_t kTarTime = 136;
constexpr size_t kTarChecksum = 148;
constexpr size_t kTarType = 156;
constexpr size_t kTarMagic = 257;

}  // namespace

void TarFile::Add(const std::string& name, ByteView content) {
  CHECK(name.size() < kTarMode);
  Bytes header(kTarBlock, '\0');
  const auto put = [&](size_t at, const std::string& text) {
    header.replace(at, text.size(), text);
  };
  put(kTarName, name);
  put(kTarMode, "0000600");
  put(kTarOwner, "0000000");
  put(kTarGroup, "0000000");
  put(kTarSize, fmt::format("{:011o}", content.size()));
  put(kTarTime, fmt::format("{:011o}", time_seconds_));
  put(kTarChecksum, "        ");  // counts as spaces
  put(kTarType, "0");
  put(kTarMagic, std::string("ustar\00000", 8));
  const unsigned sum = std::accumulate(header.begin(), header.end(), 0U, [](unsigned all, char c) {
    return all + static_cast<unsigned char>(c);
  });
  put(kTarChecksum, fmt::format("{:06o}", sum) + '\0');
  archive_ += header;
  archive_ += content;
  archive_.resize((archive_.size() + kTarBlock - 1) / kTarBlock * kTarBlock);
}

Bytes TarFile::Finish() && {
  archive_.append(2 * kTarBlock, '\0');
  return std::move(archive_);
}

}  // namespace metaring::ctl
