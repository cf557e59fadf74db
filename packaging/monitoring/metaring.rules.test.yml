# SPDX-License-Identifier: Apache-2.0
#
# `promtool test rules metaring.rules.test.yml`: each alert fires when it should, and rests when all
# is well.
rule_files:
  - metaring.rules.yml

evaluation_interval: 1m

tests:
  - name: all is well
    interval: 1m
    input_series:
      - {series: 'up{job="metaring", instance="a"}', values: "1x60"}
      - {series: 'metaring_ready{job="metaring", instance="a"}', values: "1x60"}
      - {series: 'metaring_raft_leaderless{job="metaring", instance="a"}', values: "0x60"}
      - {series: 'metaring_raft_under_replicated{job="metaring", instance="a"}', values: "0x60"}
      - {series: 'metaring_raft_leaders{job="metaring", instance="a"}', values: "64x60"}
      # As after a restart of the cluster.
      - {series: 'metaring_raft_leaderships_total{job="metaring", instance="a"}', values: "0 64x59"}
      - {series: 'metaring_store_full{job="metaring", instance="a"}', values: "0x60"}
      - {series: 'metaring_store_used_bytes{job="metaring", instance="a"}', values: "1e9x60"}
      - {series: 'metaring_store_quota_bytes{job="metaring", instance="a"}', values: "0x60"}
      - {series: 'metaring_disk_free_bytes{job="metaring", instance="a"}', values: "5e9x60"}
      - {series: 'metaring_disk_size_bytes{job="metaring", instance="a"}', values: "1e10x60"}
    promql_expr_test:
      - expr: count(ALERTS) or vector(0)
        eval_time: 59m
        exp_samples: [{labels: "{}", value: 0}]

  - interval: 1m
    input_series:
      - series: 'up{job="metaring", instance="a"}'
        values: "1 0x9"
    alert_rule_test:
      - alertname: MetaringNodeDown
        eval_time: 5m
        exp_alerts:
          - exp_labels: {job: metaring, instance: a, severity: page}
            exp_annotations: {summary: "a is unreachable"}

  - interval: 1m
    input_series:
      - series: 'metaring_ready{job="metaring", instance="a"}'
        values: "0x9"
    alert_rule_test:
      - alertname: MetaringNodeNotReady
        eval_time: 8m
        exp_alerts:
          - exp_labels: {job: metaring, instance: a, severity: page}
            exp_annotations: {summary: "a is running but not ready"}

  - interval: 1m
    input_series:
      - series: 'metaring_raft_leaderless{job="metaring", instance="a"}'
        values: "7x9"
    alert_rule_test:
      - alertname: MetaringSlotsWithoutLeader
        eval_time: 5m
        exp_alerts:
          - exp_labels: {job: metaring, instance: a, severity: page}
            exp_annotations: {summary: "7 slots on a have no leader and cannot be written"}

  - interval: 1m
    input_series:
      - series: 'metaring_raft_under_replicated{job="metaring", instance="a"}'
        values: "1x30"
      - series: 'metaring_raft_under_replicated{job="metaring", instance="b"}'
        values: "2x30"
    alert_rule_test:
      - alertname: MetaringUnderReplicated
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: metaring, severity: ticket}
            exp_annotations: {summary: "3 slots are under-replicated"}

  - interval: 1m
    input_series:
      - series: 'metaring_raft_lag_entries{job="metaring", instance="a"}'
        values: "20000x30"
    alert_rule_test:
      - alertname: MetaringReplicaBehind
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: metaring, instance: a, severity: ticket}
            exp_annotations: {summary: "a replica is 20000 entries behind a"}

  - interval: 1m
    input_series:
      - series: 'metaring_raft_leaders{job="metaring", instance="a"}'
        values: "10x60"
      - series: 'metaring_raft_leaderships_total{job="metaring", instance="a"}'
        values: "0+10x60"
    alert_rule_test:
      - alertname: MetaringLeadersChange
        eval_time: 50m
        exp_alerts:
          - exp_labels: {job: metaring, severity: ticket}
            exp_annotations: {summary: "300 leader elections in the last 30 minutes"}

  - interval: 1m
    input_series:
      - series: 'metaring_raft_damaged{job="metaring", instance="a"}'
        values: "1x20"
    alert_rule_test:
      - alertname: MetaringLogDamaged
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: metaring, instance: a, severity: ticket}
            exp_annotations: {summary: "1 slots on a are damaged and not yet repaired"}

  - interval: 1m
    input_series:
      - series: 'metaring_store_set_aside_bytes{job="metaring", instance="a"}'
        values: "4096x20"
      - series: 'metaring_store_set_aside_bytes{job="metaring", instance="b"}'
        values: "0x20"
    alert_rule_test:
      - alertname: MetaringDataSetAside
        eval_time: 10m
        exp_alerts:
          - exp_labels: {job: metaring, instance: a, severity: ticket}
            exp_annotations: {summary: "a keeps damaged or replaced data"}

  - interval: 1m
    input_series:
      - series: 'metaring_raft_rollbacks_total{job="metaring", instance="a"}'
        values: "1x20"
      - series: 'metaring_raft_rollbacks_total{job="metaring", instance="b"}'
        values: "0x20"
      - series: 'metaring_eventual_rollbacks_total{job="metaring", instance="c"}'
        values: "1x20"
      - series: 'process_start_time_seconds{job="metaring", instance="a"}'
        values: "0x20"
      - series: 'process_start_time_seconds{job="metaring", instance="c"}'
        values: "0x20"
    alert_rule_test:
      - alertname: MetaringNodeRolledBack
        eval_time: 10m
        exp_alerts:
          - exp_labels: {job: metaring, instance: c, severity: ticket}
            exp_annotations: {summary: "c was started from an old copy of its data directory"}
          - exp_labels: {job: metaring, instance: a, severity: ticket}
            exp_annotations: {summary: "a was started from an old copy of its data directory"}

  - interval: 1m
    input_series:
      - series: 'metaring_raft_diverged{job="metaring", instance="a"}'
        values: "2x20"
      - series: 'metaring_raft_diverged{job="metaring", instance="b"}'
        values: "0x20"
    alert_rule_test:
      - alertname: MetaringReplicasDiverged
        eval_time: 10m
        exp_alerts:
          - exp_labels: {job: metaring, instance: a, severity: page}
            exp_annotations: {summary: "a has diverged replicas; their slots are unavailable"}

  - interval: 1m
    input_series:
      - series: 'metaring_disk_stall_seconds{job="metaring", instance="a"}'
        values: "0+60x20"
      - series: 'metaring_disk_stall_seconds{job="metaring", instance="b"}'
        values: "0x20"
    alert_rule_test:
      - alertname: MetaringDiskHung
        eval_time: 10m
        exp_alerts:
          - exp_labels: {job: metaring, instance: a, severity: page}
            exp_annotations: {summary: "the disk of a completes no writes"}

  - interval: 1m
    input_series:
      - series: 'metaring_store_full{job="metaring", instance="a"}'
        values: "1x9"
    alert_rule_test:
      - alertname: MetaringStoreFull
        eval_time: 5m
        exp_alerts:
          - exp_labels: {job: metaring, instance: a, severity: page}
            exp_annotations: {summary: "a is full: only reads and deletes are accepted"}

  - interval: 1m
    input_series:
      - series: 'metaring_store_used_bytes{job="metaring", instance="a"}'
        values: "9e9x20"
      - series: 'metaring_store_quota_bytes{job="metaring", instance="a"}'
        values: "1e10x20"
    alert_rule_test:
      - alertname: MetaringStoreFillsUp
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: metaring, instance: a, severity: ticket}
            exp_annotations: {summary: "a is nearly full"}

  - interval: 1m
    input_series:
      - series: 'metaring_disk_free_bytes{job="metaring", instance="a"}'
        values: "9e8x20"
      - series: 'metaring_disk_size_bytes{job="metaring", instance="a"}'
        values: "1e10x20"
    alert_rule_test:
      - alertname: MetaringStoreFillsUp
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: metaring, instance: a, severity: ticket}
            exp_annotations: {summary: "a is nearly full"}

  - interval: 1m
    input_series:
      - series: 'metaring_certificate_expiry_timestamp_seconds{job="metaring", instance="a", certificate="ca"}'
        values: "87300x20"
    alert_rule_test:
      - alertname: MetaringCertificateExpires
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: metaring, instance: a, certificate: ca, severity: ticket}
            exp_annotations: {summary: "the ca certificate of a expires in 1d 0h 0m 0s"}

  - interval: 1m
    input_series:
      - series: 'metaring_log_sync_duration_seconds_bucket{job="metaring", instance="a", le="0.1"}'
        values: "0x30"
      - series: 'metaring_log_sync_duration_seconds_bucket{job="metaring", instance="a", le="0.3"}'
        values: "0+100x30"
      - series: 'metaring_log_sync_duration_seconds_bucket{job="metaring", instance="a", le="+Inf"}'
        values: "0+100x30"
    alert_rule_test:
      - alertname: MetaringDiskSlow
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: metaring, instance: a, severity: ticket}
            exp_annotations: {summary: "the disk of a needs 280ms to sync a write"}

  - interval: 1m
    input_series:
      - series: 'metaring_requests_total{job="metaring", instance="a", method="put", outcome="busy"}'
        values: "0+120x30"
      - series: 'metaring_requests_refused_total{job="metaring", instance="a", listener="clients"}'
        values: "0+60x30"
    alert_rule_test:
      - alertname: MetaringBusy
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: metaring, instance: a, severity: ticket}
            exp_annotations: {summary: "a rejects 3 requests per second as busy"}

  - interval: 1m
    input_series:
      - series: 'metaring_requests_total{job="metaring", instance="a", method="get", outcome="io"}'
        values: "0+1x20"
    alert_rule_test:
      - alertname: MetaringErrors
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: metaring, instance: a, severity: page}
            exp_annotations: {summary: "a is failing requests with internal errors"}

  - interval: 1m
    input_series:
      - series: 'metaring_cluster_disagreements{job="metaring", instance="a"}'
        values: "2x20"
    alert_rule_test:
      - alertname: MetaringNodesDisagree
        eval_time: 18m
        exp_alerts:
          - exp_labels: {job: metaring, instance: a, severity: ticket}
            exp_annotations: {summary: "a has 2 disagreements with other nodes; run kvctl health"}

  - interval: 1m
    input_series:
      - series: 'metaring_mount_nodes{job="metaring", instance="a", state="up"}'
        values: "0x9"
    alert_rule_test:
      - alertname: MetaringMountWithoutNodes
        eval_time: 5m
        exp_alerts:
          - exp_labels: {job: metaring, instance: a, state: up, severity: page}
            exp_annotations: {summary: "the mount at a cannot reach any node"}

  - interval: 1m
    input_series:
      - series: 'metaring_mount_rescued_files_total{job="metaring", instance="a", outcome="saved"}'
        values: "0 0 3x70"
      - series: 'metaring_mount_rescued_files_total{job="metaring", instance="a", outcome="lost"}'
        values: "0x72"
    alert_rule_test:
      - alertname: MetaringMountChangesNotStored
        eval_time: 5m
        exp_alerts:
          - exp_labels: {job: metaring, instance: a, outcome: saved, severity: page}
            exp_annotations: {summary: "a could not store changes; they are saved"}
      - alertname: MetaringMountChangesNotStored
        eval_time: 70m
        exp_alerts: []

  - interval: 1m
    input_series:
      - series: 'metaring_cluster_nodes{job="metaring", instance="a", state="out"}'
        values: "1x70"
    alert_rule_test:
      - alertname: MetaringNodeOut
        eval_time: 65m
        exp_alerts:
          - exp_labels: {job: metaring, severity: ticket}
            exp_annotations: {summary: "1 nodes are out: start them or remove them"}

  - interval: 1m
    input_series:
      - series: 'metaring_cluster_healing_blocked{job="metaring", instance="a"}'
        values: "1x10"
    alert_rule_test:
      - alertname: MetaringHealingBlocked
        eval_time: 8m
        exp_alerts:
          - exp_labels: {job: metaring, severity: page}
            exp_annotations: {summary: "nodes are down and their replicas cannot be rebuilt automatically"}

  - interval: 1m
    input_series:
      - series: 'metaring_eventual_agreed_timestamp_seconds{job="metaring", instance="a"}'
        values: "60x90"
      - series: 'metaring_eventual_agreed_timestamp_seconds{job="metaring", instance="b"}'
        values: "0+60x90"
      - series: 'metaring_eventual_failed{job="metaring", instance="a"}'
        values: "1x10"
    alert_rule_test:
      - alertname: MetaringEventualReplicasDiffer
        eval_time: 70m
        exp_alerts:
          - exp_labels: {job: metaring, instance: a, severity: ticket}
            exp_annotations: {summary: "a has not agreed with all of its eventual replicas for about an hour"}
      - alertname: MetaringEventualStoreFailed
        eval_time: 8m
        exp_alerts:
          - exp_labels: {job: metaring, instance: a, severity: page}
            exp_annotations: {summary: "a cannot open the files of its eventual keyspaces"}

  - interval: 1m
    input_series:
      - series: 'metaring_cluster_maintenance{job="metaring", instance="a"}'
        values: "1x800"
    alert_rule_test:
      - alertname: MetaringMaintenanceLeftOn
        eval_time: 13h
        exp_alerts:
          - exp_labels: {job: metaring, severity: ticket}
            exp_annotations: {summary: "healing has been suspended for maintenance for 12 hours"}

  - interval: 1m
    input_series:
      - series: 'metaring_cluster_moving{job="metaring", instance="a"}'
        values: "7x30"
      - series: 'metaring_cluster_moved_bytes_total{job="metaring", instance="a"}'
        values: "100x30"
    alert_rule_test:
      - alertname: MetaringMovementStalled
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: metaring, severity: ticket}
            exp_annotations: {summary: "7 slots should move, but no data is being sent"}
