# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_ctl
  SOURCES declare.cc histogram.cc lanes.cc note.cc usage_error.cc
          bench/bench.cc bench/bench_fs.cc bench/bench_fs_worker.cc bench/bench_phases.cc
          bench/bench_report.cc bench/bench_tree.cc option_order.cc
  DEPS metaring_base CLI11::CLI11 nlohmann_json::nlohmann_json)
# Each command group speaks of its own Arguments and Declared.
set_source_files_properties(backup/backup.cc cluster/cluster.cc cluster/ring.cc data/keyspace.cc
  data/kv.cc data/txn.cc files/fs.cc files/volume.cc observe/status.cc security/grant.cc
  PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
metaring_library(metaring_ctl_store
  SOURCES bytes_argument.cc completion.cc instant.cc store.cc store_access.cc
          backup/backup.cc backup/backup_file.cc backup/backup_source.cc backup/checkpoint.cc
          cluster/ask_nodes.cc cluster/cluster.cc cluster/cluster_setup.cc cluster/key_slot.cc
          cluster/ring.cc cluster/ring_picture.cc cluster/status_report.cc
          cluster/upgrade.cc cluster/versions.cc
          cluster/movement_plan.cc cluster/movement_wait.cc cluster/node_commands.cc
          cluster/policy.cc cluster/policy_text.cc cluster/rebuild_check.cc cluster/removal_check.cc
          cluster/recover.cc cluster/recovery_plan.cc cluster/recovery_run.cc
          copy/eventual_sink.cc copy/part_reader.cc copy/record_sink.cc copy/unfinished_keyspace.cc
          data/eventual_access.cc data/session_file.cc
          data/keyspace.cc data/kv.cc data/strict_json.cc data/txn.cc
          data/keyspace_alter.cc data/history.cc copy/version_sink.cc
          data/watch.cc
          files/fs.cc files/fs_show.cc files/volume.cc files/volume_locks.cc
          observe/status.cc files/fs_search.cc
          files/fs_import.cc files/fs_watch.cc
          cluster/cluster_nodes.cc cluster/compact.cc
          cluster/eventual_key.cc cluster/eventual_repair.cc cluster/eventual_status.cc
          cluster/resolve.cc cluster/verify.cc
          security/grant.cc files/fs_values.cc data/salvage.cc
          backup/increment.cc backup/snapshot.cc backup/snapshot_files.cc files/quota.cc
          copy/copied_usage.cc
  DEPS metaring_fs_check metaring_fs_locks metaring_client_config
       metaring_ctl metaring_findings metaring_fs_path metaring_client metaring_placement
       metaring_base CLI11::CLI11 nlohmann_json::nlohmann_json PkgConfig::ZSTD)
target_compile_definitions(metaring_ctl_store PRIVATE METARING_VERSION="${PROJECT_VERSION}")
# Backups and copies run these for every record.
metaring_hot_sources(backup/backup_file.cc backup/backup_source.cc copy/part_reader.cc
                     copy/record_sink.cc files/fs_search.cc)
metaring_library(metaring_ctl_doctor
  SOURCES observe/bundle.cc observe/checkup.cc observe/counter_name.cc observe/debug.cc
          observe/doctor.cc observe/local_mounts.cc observe/rates.cc observe/redactor.cc
          observe/ring_finding.cc
          observe/tar_file.cc observe/terminal.cc observe/top.cc observe/top_screen.cc
          observe/ask_snapshots.cc
  DEPS metaring_ctl_store metaring_rpc CLI11::CLI11 nlohmann_json::nlohmann_json PkgConfig::ZSTD)
metaring_library(metaring_ctl_cert
  SOURCES security/cert.cc
  DEPS metaring_ctl_store metaring_rpc CLI11::CLI11)
metaring_library(metaring_ctl_dev
  SOURCES dev/dev.cc dev/dev_cluster.cc dev/dev_files.cc dev/process.cc
  DEPS metaring_ctl_store metaring_rpc CLI11::CLI11)
metaring_library(metaring_ctl_bench_kv
  SOURCES bench/bench_kv.cc bench/kv_load.cc
  DEPS metaring_ctl metaring_ctl_store CLI11::CLI11 nlohmann_json::nlohmann_json)
metaring_binary(kvctl INSTALL
  SOURCES main.cc
  DEPS metaring_ctl metaring_ctl_store metaring_ctl_bench_kv metaring_ctl_cert
       metaring_ctl_dev metaring_ctl_doctor)
target_compile_definitions(kvctl PRIVATE METARING_VERSION="${PROJECT_VERSION}")
