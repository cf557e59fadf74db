# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_findings
  SOURCES cluster_findings.cc damage_findings.cc eventual_findings.cc
          eventual_health_findings.cc
          finding.cc keyspace_findings.cc node_facts.cc setting_findings.cc leader_findings.cc
          clock_findings.cc snapshot_findings.cc
  DEPS metaring_client metaring_base nlohmann_json::nlohmann_json)
