# SPDX-License-Identifier: Apache-2.0
metaring_test(ctl_test
  SOURCES bytes_argument_test.cc histogram_test.cc lanes_test.cc
          backup/backup_file_test.cc
          bench/bench_fs_test.cc bench/bench_phases_test.cc bench/bench_report_test.cc
          cluster/cluster_setup_test.cc cluster/ring_picture_test.cc cluster/status_report_test.cc
          cluster/recovery_plan_test.cc
          data/txn_test.cc
          observe/checkup_test.cc observe/rates_test.cc observe/redactor_test.cc
          observe/tar_file_test.cc
  DEPS metaring_ctl metaring_ctl_store metaring_ctl_doctor metaring_placement)
