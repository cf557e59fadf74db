# SPDX-License-Identifier: Apache-2.0
#
# What somebody should hear of. Each alert has a section in docs/monitoring.md: what it means and
# what to do. "page": now, at night too; "ticket": in the next days.
groups:
  - name: metaring
    rules:
      - alert: MetaringNodeDown
        expr: up{job="metaring"} == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} is unreachable"

      - alert: MetaringNodeNotReady
        expr: metaring_ready == 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} is running but not ready"

      - alert: MetaringSlotsWithoutLeader
        expr: metaring_raft_leaderless > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} slots on {{ $labels.instance }} have no leader and cannot be written"

      - alert: MetaringUnderReplicated
        expr: sum by (job) (metaring_raft_under_replicated) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} slots are under-replicated"

      - alert: MetaringNodeOut
        expr: max by (job) (metaring_cluster_nodes{state="out"}) > 0
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} nodes are out: start them or remove them"

      - alert: MetaringHealingBlocked
        expr: max by (job) (metaring_cluster_healing_blocked) == 1
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "nodes are down and their replicas cannot be rebuilt automatically"

      - alert: MetaringEventualReplicasDiffer
        expr: time() - metaring_eventual_agreed_timestamp_seconds > 600
        for: 50m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has not agreed with all of its eventual replicas for about an hour"

      - alert: MetaringEventualStoreFailed
        expr: metaring_eventual_failed == 1
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} cannot open the files of its eventual keyspaces"

      - alert: MetaringMaintenanceLeftOn
        expr: max by (job) (metaring_cluster_maintenance) == 1
        for: 12h
        labels: {severity: ticket}
        annotations:
          summary: "healing has been suspended for maintenance for 12 hours"

      - alert: MetaringMovementStalled
        expr: >-
          sum by (job) (metaring_cluster_moving) > 0
          and sum by (job) (rate(metaring_cluster_moved_bytes_total[10m])) == 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} slots should move, but no data is being sent"

      - alert: MetaringReplicaBehind
        expr: metaring_raft_lag_entries > 10000
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "a replica is {{ $value }} entries behind {{ $labels.instance }}"

      - alert: MetaringLeadersChange
        expr: >-
          sum by (job) (increase(metaring_raft_leaderships_total[30m]))
          > 5 * sum by (job) (metaring_raft_leaders)
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} leader elections in the last 30 minutes"

      - alert: MetaringLogDamaged
        expr: metaring_raft_damaged > 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} slots on {{ $labels.instance }} are damaged and not yet repaired"

      - alert: MetaringDataSetAside
        expr: metaring_store_set_aside_bytes > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} keeps damaged or replaced data"

      - alert: MetaringNodeRolledBack
        expr: >-
          (metaring_raft_rollbacks_total > 0 or metaring_eventual_rollbacks_total > 0)
          and on (job, instance) (time() - process_start_time_seconds < 3600)
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} was started from an old copy of its data directory"

      - alert: MetaringReplicasDiverged
        expr: metaring_raft_diverged > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} has diverged replicas; their slots are unavailable"

      - alert: MetaringDiskHung
        expr: metaring_disk_stall_seconds >= 30
        labels: {severity: page}
        annotations:
          summary: "the disk of {{ $labels.instance }} completes no writes"

      - alert: MetaringStoreFull
        expr: metaring_store_full == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} is full: only reads and deletes are accepted"

      - alert: MetaringStoreFillsUp
        expr: >-
          metaring_store_used_bytes > 0.85 * (metaring_store_quota_bytes > 0)
          or metaring_disk_free_bytes < 0.1 * metaring_disk_size_bytes
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} is nearly full"

      - alert: MetaringCertificateExpires
        expr: metaring_certificate_expiry_timestamp_seconds - time() < 14 * 24 * 3600
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "the {{ $labels.certificate }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"

      - alert: MetaringDiskSlow
        expr: >-
          histogram_quantile(0.9, rate(metaring_log_sync_duration_seconds_bucket[5m])) > 0.1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "the disk of {{ $labels.instance }} needs {{ $value | humanizeDuration }} to sync a write"

      - alert: MetaringBusy
        expr: >-
          sum by (job, instance) (rate(metaring_requests_total{outcome="busy"}[5m]))
          + sum by (job, instance) (rate(metaring_requests_refused_total[5m])) > 1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} rejects {{ $value | humanize }} requests per second as busy"

      - alert: MetaringErrors
        expr: >-
          sum by (job, instance)
          (rate(metaring_requests_total{outcome=~"io|corrupt|internal"}[5m])) > 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} is failing requests with internal errors"

      - alert: MetaringNodesDisagree
        expr: metaring_cluster_disagreements > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} disagreements with other nodes; run kvctl health"

      - alert: MetaringMountWithoutNodes
        expr: metaring_mount_nodes{state="up"} == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "the mount at {{ $labels.instance }} cannot reach any node"

      - alert: MetaringMountChangesNotStored
        expr: increase(metaring_mount_rescued_files_total[1h]) > 0
        for: 0m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} could not store changes; they are {{ $labels.outcome }}"
