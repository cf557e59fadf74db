// SPDX-License-Identifier: Apache-2.0
//
// Uses the snapshots of libmetaring for test_snapshots.py, and prints what it sees.
//
//   snapshot_driver ENDPOINT CA CERT KEY VOLUME
#include <metaring/metaring.h>

#include <iostream>

#include "kvnode/base/result.h"

namespace {

template <typename T>
void PrintOutcome(const metaring::Result<T>& outcome) {
  std::cout << (outcome ? "ok" : metaring::ErrorCodeName(outcome.error().code)) << '\n';
}

metaring::Status UseSnapshots(const metaring::ClientOptions& options, const std::string& name) {
  ASSIGN_OR_RETURN(metaring::Client client, metaring::Client::Open(options));
  ASSIGN_OR_RETURN(metaring::Volume volume, metaring::Volume::Open(client, name));
  RETURN_IF_ERROR(volume.Mkdir("/before"));
  RETURN_IF_ERROR(client.CreateSnapshot(name, "one"));
  RETURN_IF_ERROR(volume.Mkdir("/after"));
  ASSIGN_OR_RETURN(const auto all, client.ListSnapshots(name));
  for (const metaring::Snapshot& each : all) std::cout << each.name << '\n';
  ASSIGN_OR_RETURN(metaring::Volume files, metaring::Volume::OpenSnapshot(client, name, "one"));
  ASSIGN_OR_RETURN(const auto entries, files.List("/"));
  for (const metaring::ListEntry& entry : entries) std::cout << entry.name << '\n';
  PrintOutcome(files.Mkdir("/other"));
  PrintOutcome(files.Watch("/"));
  ASSIGN_OR_RETURN(metaring::Keyspace keys, client.OpenSnapshot(name, "one"));
  PrintOutcome(keys.Put("key", "value"));
  RETURN_IF_ERROR(client.DeleteSnapshot(name, "one"));
  PrintOutcome(client.OpenSnapshot(name, "one"));
  return client.ScheduleSnapshots(name, std::chrono::hours(1), 24);
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 6) return 2;
  const metaring::Status done = UseSnapshots({.endpoints = {argv[1]},
                                              .ca_file = argv[2],
                                              .certificate_file = argv[3],
                                              .key_file = argv[4]},
                                             argv[5]);
  if (!done) std::cout << done.error().message << '\n';
  return done ? 0 : 1;
}
