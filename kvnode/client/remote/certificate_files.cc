// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/remote/certificate_files.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <array>
#include <filesystem>
#include <system_error>

namespace metaring::client {
namespace {

constexpr std::array kCertificateFiles{&rpc::TlsOptions::ca_file,
                                       &rpc::TlsOptions::certificate_file,
                                       &rpc::TlsOptions::key_file, &rpc::TlsOptions::crl_file};
constexpr int kSymlinkDepthMax = 8;

// Follows the path as the kernel does, through every directory and symlink on the way.
bool LeadsThrough(const std::filesystem::path& path, const std::string& directory, int depth) {
  if (depth > kSymlinkDepthMax) return true;
  std::filesystem::path walked;
  for (const std::filesystem::path& name : path) {
    walked /= name;
    std::error_code error;
    const std::filesystem::path target = std::filesystem::read_symlink(walked, error);
    if (!error && LeadsThrough(walked.parent_path() / target, directory, depth + 1)) return true;
    walked = std::filesystem::canonical(walked, error);
    if (error || walked == directory) return true;
  }
  return false;
}

}  // namespace

std::optional<rpc::TlsOptions> RenewableFiles(std::optional<rpc::TlsOptions> tls) {
  if (!tls) return std::nullopt;
  for (const auto file : kCertificateFiles) {
    std::string& path = (*tls).*file;
    if (path.empty()) continue;
    std::error_code error;
    path = std::filesystem::absolute(path, error).string();
    if (error || !std::filesystem::is_regular_file(path, error)) return std::nullopt;
  }
  return tls;
}

std::string StampOfFiles(const rpc::TlsOptions& tls) {
  std::string stamp;
  for (const auto file : kCertificateFiles) {
    struct stat found {};
    if (::stat((tls.*file).c_str(), &found) != 0) continue;
    stamp += fmt::format("{} {} {}.{};", found.st_ino, found.st_size, found.st_ctim.tv_sec,
                         found.st_ctim.tv_nsec);
  }
  return stamp;
}

bool AnyFileIsBelow(const rpc::TlsOptions& tls, const std::string& directory) {
  for (const auto file : kCertificateFiles) {
    if (LeadsThrough(tls.*file, directory, 0)) return true;
  }
  return false;
}

}  // namespace metaring::client
