// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/security/cert.h"

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <sys/stat.h>

#include <cerrno>
#include <memory>
#include <string>

#include "kvnode/base/user_input.h"
#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/store_access.h"
#include "kvnode/rpc/certificates.h"

namespace metaring::ctl {
namespace {

constexpr uint32_t kCaDays = 3650;
constexpr uint32_t kLeafDays = 365;
constexpr int kListDays = 30;

struct CertArguments {
  std::string directory = ".";
  std::string name;
  std::vector<std::string> names;  // DNS names and addresses of a node
  std::vector<std::string> revoked;
  uint32_t days = kLeafDays;  // to 100 years
  bool force = false;
  bool renew = false;

  std::string Path(const std::string& file) const { return directory + "/" + file; }
  rpc::CertificateFiles Files(const std::string& base) const {
    return {Path(base + ".crt"), Path(base + ".key")};
  }
};

// Made for its owner alone, if it is missing.
Status MakeDirectory(const std::string& directory) {
  if (::mkdir(directory.c_str(), 0700) == 0 || errno == EEXIST) return {};
  return Fail(ErrnoError(errno, "cannot create directory " + Escaped(directory, 4096)));
}

void Say(const rpc::CertificateFiles& files) {
  Print(fmt::format("{}\n{}\n", files.certificate_file, files.key_file));
}

Result<int> CreateCa(const CertArguments& args) {
  RETURN_IF_ERROR(MakeDirectory(args.directory));
  const rpc::CertificateFiles files = args.Files("ca");
  RETURN_IF_ERROR(rpc::CreateCa(args.name, static_cast<int>(args.days), files, args.force));
  Say(files);
  return kExitOk;
}

Result<int> CreateLeaf(const CertArguments& args, rpc::Role role) {
  if (args.name == "ca") {
    return Fail(ErrorCode::kInvalidArgument,
                "NAME: 'ca' is reserved for the CA's own files; choose another name");
  }
  rpc::CertificateRequest request;
  request.identity = {role, args.name};
  for (const std::string& list : args.names) {
    for (const std::string_view name : SplitAtCommas(list)) request.names.emplace_back(name);
  }
  request.days_valid = static_cast<int>(args.days);
  const rpc::CertificateFiles files = args.Files(args.name);
  RETURN_IF_ERROR(rpc::CreateCertificate(args.Files("ca"), request, files, args.force));
  Say(files);
  return kExitOk;
}

Result<int> CreateNode(const CertArguments& args) {
  return CreateLeaf(args, rpc::Role::kNode);
}
Result<int> CreateClient(const CertArguments& args) {
  return CreateLeaf(args, rpc::Role::kClient);
}
Result<int> CreateAdmin(const CertArguments& args) {
  return CreateLeaf(args, rpc::Role::kAdmin);
}

Result<int> Revoke(const CertArguments& args) {
  const std::string list = args.Path("ca.crl");
  ASSIGN_OR_RETURN(const rpc::Revocations made,
                   rpc::Revoke(args.Files("ca"), args.revoked, static_cast<int>(args.days), list));
  Print(fmt::format("{}: {} newly revoked, valid until {:%Y-%m-%d %H:%M} UTC\n", list, made.added,
                    fmt::gmtime(static_cast<std::time_t>(made.good_until))));
  return kExitOk;
}

using Body = Result<int> (*)(const CertArguments& args);

struct Declared {
  CLI::App* app;
  std::shared_ptr<CertArguments> args;
  Command Runs(Body body) const {
    return {app, [args = args, body] { return ExitStatusOf(body(*args)); }};
  }
};

Declared Declare(CLI::App& group, const char* name, const char* what, uint32_t days) {
  Declared declared{AddCommand(group, name, what), std::make_shared<CertArguments>()};
  CertArguments& args = *declared.args;
  args.days = days;
  AddOption(*declared.app, "--dir", args.directory, "Directory of the CA and certificate files")
      ->capture_default_str();
  AddOption(*declared.app, "--days", args.days, "Validity period in days")
      ->check(InRange(1, 36'500))
      ->capture_default_str();
  return declared;
}

Declared DeclareCreate(CLI::App& group, const char* name, const char* what, uint32_t days) {
  Declared declared = Declare(group, name, what, days);
  AddFlag(*declared.app, "--force", declared.args->force, "Overwrite existing files");
  return declared;
}

Declared DeclareLeaf(CLI::App& group, const char* name, const char* what) {
  Declared declared = DeclareCreate(group, name, what, kLeafDays);
  AddOption(*declared.app, "NAME", declared.args->name,
            "Identity, 1 to 64 characters from A-Z a-z 0-9 . _ -; writes NAME.crt and NAME.key")
      ->required();
  return declared;
}

}  // namespace

std::vector<Command> AddCertCommands(CLI::App& root) {
  CLI::App& group = *AddCommand(root, "cert", "Create a CA, and issue or revoke certificates");
  group.require_subcommand(1);
  group.footer(
      "Keys are ECDSA P-256, and key files have mode 0400. Keep ca.key off the nodes:\n"
      "it can issue a certificate for any identity. Each command prints the files it wrote.");
  const Declared ca = DeclareCreate(group, "create-ca", "Create a CA (ca.crt and ca.key)", kCaDays);
  ca.args->name = "Metaring-CA";
  AddOption(*ca.app, "--name", ca.args->name, "Common name of the CA")->capture_default_str();
  const Declared node = DeclareLeaf(group, "create-node", "Issue a node certificate");
  AddOption(*node.app, "--host", node.args->names,
            "DNS names or IP addresses of the node; repeatable")
      ->required();
  const Declared client =
      DeclareLeaf(group, "create-client", "Issue a certificate for a client or a mount");
  const Declared admin = DeclareLeaf(group, "create-admin", "Issue an administrator certificate");
  const Declared revoke = Declare(
      group, "revoke", "Revoke certificates and renew the revocation list ca.crl", kListDays);
  AddOption(*revoke.app, "CERTIFICATE", revoke.args->revoked, "Certificate files to revoke");
  AddFlag(*revoke.app, "--renew", revoke.args->renew,
          "Renew the list without revoking a certificate");
  // CERTIFICATE is not simply required: it may be missing with --renew.
  revoke.app->parse_complete_callback([args = revoke.args] {
    if (args->revoked.empty() && !args->renew) throw CLI::RequiredError("CERTIFICATE or --renew");
  });
  return {ca.Runs(CreateCa), node.Runs(CreateNode), client.Runs(CreateClient),
          admin.Runs(CreateAdmin), revoke.Runs(Revoke)};
}

}  // namespace metaring::ctl
