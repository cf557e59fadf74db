# SPDX-License-Identifier: Apache-2.0
metaring_test(findings_test
  SOURCES cluster_findings_test.cc keyspace_findings_test.cc setting_findings_test.cc
          damage_findings_test.cc leader_findings_test.cc snapshot_findings_test.cc
  DEPS metaring_findings)
