# When the alerts fire and when they do not: promtool test rules deploy/alerts/meridian.test.yml
rule_files: [meridian.rules.yml]
evaluation_interval: 5s

tests:
  # One node of three exits. The others keep serving, so only that node alerts.
  - interval: 5s
    input_series:
      - { series: 'up{job="meridian-a", instance="n1"}', values: "1x11 0x60" }
      - { series: 'up{job="meridian-a", instance="n2"}', values: "1x71" }
      - { series: 'meridian_raft_is_leader{job="meridian-a", instance="n1"}', values: "1x11 stale" }
      - { series: 'meridian_raft_is_leader{job="meridian-a", instance="n2"}', values: "0x13 1x58" }
      - { series: 'meridian_node_ready{job="meridian-a", instance="n2"}', values: "1x71" }
    alert_rule_test:
      - { alertname: MeridianNodeDown, eval_time: 80s, exp_alerts: [] }
      - alertname: MeridianNodeDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: page, job: meridian-a, instance: n1 }
            exp_annotations:
              summary: "n1 is not responding: the region tolerates one failure fewer"
              runbook_url: docs/runbooks/node-down.md
      # The election finishes within the 15 s that MeridianNoLeader waits.
      - { alertname: MeridianNoLeader, eval_time: 75s, exp_alerts: [] }
      - { alertname: MeridianNoLeader, eval_time: 2m, exp_alerts: [] }

  # One of two regions has no leader, and only that region alerts.
  - interval: 5s
    input_series:
      - { series: 'meridian_raft_is_leader{job="meridian-a", instance="n1"}', values: "0x40" }
      - { series: 'meridian_raft_is_leader{job="meridian-a", instance="n2"}', values: "0x40" }
      - { series: 'meridian_raft_is_leader{job="meridian-b", instance="n1"}', values: "0x40" }
      - { series: 'meridian_raft_is_leader{job="meridian-b", instance="n2"}', values: "1x40" }
    alert_rule_test:
      - { alertname: MeridianNoLeader, eval_time: 10s, exp_alerts: [] }
      - alertname: MeridianNoLeader
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian-a }
            exp_annotations:
              summary: "meridian-a has no leader: Encrypt, Decrypt and writes are unavailable"
              runbook_url: docs/runbooks/no-leader.md

  # A node without contact to a leader alerts. A starting node also rejects requests, but does not alert.
  - interval: 5s
    input_series:
      - { series: 'meridian_node_refuses{job="meridian-a", instance="n1", reason="no_lease"}', values: "0x5 1x20" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-a", instance="n1"}', values: "1.9x5 0x20" }
      - { series: 'meridian_node_refuses{job="meridian-a", instance="n2", reason="starting"}', values: "1x25" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-a", instance="n2"}', values: "0x25" }
    alert_rule_test:
      - { alertname: MeridianNoLease, eval_time: 30s, exp_alerts: [] }
      - alertname: MeridianNoLease
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: page, job: meridian-a, instance: n1, reason: no_lease }
            exp_annotations:
              summary: "n1 has no lease: it has no contact with a leader"
              runbook_url: docs/runbooks/no-lease.md

  # A node without its root key alerts. A starting node does not.
  - interval: 30s
    input_series:
      - { series: 'meridian_cluster_sealed{job="meridian-a", instance="n1"}', values: "1x10" }
      - { series: 'meridian_node_refuses{job="meridian-a", instance="n1", reason="sealed"}', values: "1x10" }
      - { series: 'meridian_cluster_sealed{job="meridian-a", instance="n2"}', values: "1x10" }
      - { series: 'meridian_node_refuses{job="meridian-a", instance="n2", reason="sealed"}', values: "0x10" }
    alert_rule_test:
      - { alertname: MeridianNodeSealed, eval_time: 30s, exp_alerts: [] }
      - alertname: MeridianNodeSealed
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: page, job: meridian-a, instance: n1 }
            exp_annotations:
              summary: "n1 is sealed: it cannot unwrap the keyring, so it rejects cryptographic operations"
              runbook_url: docs/runbooks/node-sealed.md

  # One restart is an upgrade; three are a crash loop.
  - interval: 1m
    input_series:
      - { series: 'process_start_time_seconds{job="meridian-a", instance="n1"}', values: "100x5 500x10" }
      - { series: 'process_start_time_seconds{job="meridian-a", instance="n2"}', values: "100x5 500x3 700x2 900x4" }
      - { series: 'process_start_time_seconds{job="other", instance="x"}', values: "1+1x15" }
    alert_rule_test:
      - alertname: MeridianNodeRestarts
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: page, job: meridian-a, instance: n2 }
            exp_annotations:
              summary: "n2 is restarting repeatedly"
              runbook_url: docs/runbooks/node-down.md

  # Lag is measured against the most advanced node of the same region.
  - interval: 30s
    input_series:
      - { series: 'meridian_cluster_applied_index{job="meridian-a", instance="n1"}', values: "50000x10" }
      - { series: 'meridian_cluster_applied_index{job="meridian-a", instance="n2"}', values: "30000x10" }
      - { series: 'meridian_cluster_applied_index{job="meridian-b", instance="n1"}', values: "100x10" }
    alert_rule_test:
      - alertname: MeridianNodeBehind
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian-a, instance: n2 }
            exp_annotations:
              summary: "n2 is lagging behind the region"
              runbook_url: docs/runbooks/node-behind.md

  # Rejected writes alert by reason; decided writes never alert.
  - interval: 1m
    input_series:
      - { series: 'meridian_cluster_writes_total{job="meridian-a", instance="n1", outcome="decided"}', values: "0+100x10" }
      - { series: 'meridian_cluster_writes_total{job="meridian-a", instance="n1", outcome="throttled"}', values: "0x5 10x5" }
      - { series: 'meridian_cluster_writes_total{job="meridian-a", instance="n1", outcome="unavailable"}', values: "3x10" }
    alert_rule_test:
      - { alertname: MeridianWritesRefused, eval_time: 4m, exp_alerts: [] }
      - alertname: MeridianWritesRefused
        eval_time: 8m
        exp_alerts:
          - exp_labels: { severity: page, job: meridian-a, outcome: throttled }
            exp_annotations:
              summary: "meridian-a rejected writes: throttled"
              runbook_url: docs/runbooks/writes-refused.md

  # A leader that the others could not reach.
  - interval: 1m
    input_series:
      - { series: 'meridian_cluster_unheard_total{job="meridian-a", instance="n1", address="n1:9411"}', values: "0x5 1x20" }
      - { series: 'meridian_cluster_unheard_total{job="meridian-a", instance="n2"}', values: "0x25" }
    alert_rule_test:
      - { alertname: MeridianNodeUnreachable, eval_time: 5m, exp_alerts: [] }
      - alertname: MeridianNodeUnreachable
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: page, job: meridian-a, instance: n1, address: "n1:9411" }
            exp_annotations:
              summary: "n1 stepped down as leader because the other nodes cannot connect to it at n1:9411"
              runbook_url: docs/runbooks/no-lease.md
      - { alertname: MeridianNodeUnreachable, eval_time: 20m, exp_alerts: [] }

  # A rolled-back disk is admitted after five minutes; later a duplicate node is rejected. A brief wait does not alert.
  - interval: 1m
    input_series:
      - { series: 'meridian_node_refuses{job="meridian-a", instance="n1", reason="old_disk"}', values: "1x4 0x70" }
      - { series: 'meridian_node_refuses{job="meridian-a", instance="n2", reason="waiting"}', values: "0 0 1 0x70" }
      - { series: 'meridian_cluster_rolled_back_timestamp_seconds{job="meridian-a", instance="n1"}', values: "0x4 300x70" }
      - { series: 'meridian_cluster_copies{job="meridian-a", instance="n1"}', values: "0x9 1x9 0x50" }
      - { series: 'meridian_cluster_copies{job="meridian-a", instance="n2"}', values: "0x9 1x9 0x50" }
    alert_rule_test:
      - alertname: MeridianNodeNotLetIn
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: page, job: meridian-a, instance: n1, reason: old_disk }
            exp_annotations:
              summary: "n1 cannot participate (old_disk): run meridian status for the next step"
              runbook_url: docs/runbooks/node-not-let-in.md
      - { alertname: MeridianNodeNotLetIn, eval_time: 6m, exp_alerts: [] }
      - { alertname: MeridianDiskRolledBack, eval_time: 2m, exp_alerts: [] }
      - alertname: MeridianDiskRolledBack
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian-a, instance: n1 }
            exp_annotations:
              summary: "n1 was started on a rolled-back disk"
              runbook_url: docs/runbooks/old-disk.md
      - { alertname: MeridianDiskRolledBack, eval_time: 66m, exp_alerts: [] }
      - alertname: MeridianNodeCopied
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian-a }
            exp_annotations:
              summary: "A duplicate of a node of meridian-a was started and rejected: meridian status identifies it"
              runbook_url: docs/runbooks/node-copied.md
      - { alertname: MeridianNodeCopied, eval_time: 21m, exp_alerts: [] }

  # Different states at the same index alert immediately.
  - interval: 1m
    input_series:
      - { series: 'meridian_state_differs{job="meridian-a", instance="n1"}', values: "0x3 1x3" }
      - { series: 'meridian_state_differs{job="meridian-a", instance="n2"}', values: "0x6" }
    alert_rule_test:
      - { alertname: MeridianStateDiffers, eval_time: 3m, exp_alerts: [] }
      - alertname: MeridianStateDiffers
        eval_time: 4m
        exp_alerts:
          - exp_labels: { severity: page, job: meridian-a, instance: n1 }
            exp_annotations:
              summary: "n1 and another node have different states at the same index"
              runbook_url: docs/runbooks/states-differ.md

  # The provider of n1 fails for good, and that of n2 for three minutes.
  - interval: 1m
    input_series:
      - { series: 'meridian_keyring_node_key_failing{job="meridian-a", instance="n1"}', values: "0x4 1x20" }
      - { series: 'meridian_keyring_node_key_failing{job="meridian-a", instance="n2"}', values: "0x7 1x2 0x14" }
    alert_rule_test:
      - { alertname: MeridianNodeKeyFailing, eval_time: 9m, exp_alerts: [] }
      - alertname: MeridianNodeKeyFailing
        eval_time: 14m
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian-a, instance: n1 }
            exp_annotations:
              summary: "n1 cannot read or replace its node key: it may stay sealed after a restart"
              runbook_url: docs/runbooks/node-key-failing.md

  # A rotation of the keyring runs from minute 1 to minute 70, while n2 is sealed. Another region does not rotate.
  - interval: 1m
    input_series:
      - series: 'meridian_keyring_rotation_started_timestamp_seconds{job="meridian-a", instance="n1"}'
        values: "0 60x69 0x10"
      - series: 'meridian_keyring_rotation_started_timestamp_seconds{job="meridian-a", instance="n2"}'
        values: "0x80"
      - series: 'meridian_keyring_rotation_started_timestamp_seconds{job="meridian-b", instance="n1"}'
        values: "0x80"
    alert_rule_test:
      - { alertname: MeridianKeyringRotationSlow, eval_time: 60m, exp_alerts: [] }
      - alertname: MeridianKeyringRotationSlow
        eval_time: 62m
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian-a }
            exp_annotations:
              summary: "The rotation of the keyring of meridian-a has been running for more than an hour"
              runbook_url: docs/runbooks/keyring-rotation-slow.md
      - { alertname: MeridianKeyringRotationSlow, eval_time: 72m, exp_alerts: [] }

  # A region at its key version limit, and a version that had to be replaced.
  - interval: 1m
    input_series:
      - { series: 'meridian_cluster_rotations_held{job="meridian-a", instance="n1"}', values: "0x5 1x20" }
      - { series: 'meridian_cluster_rotations_held{job="meridian-a", instance="n2"}', values: "0x25" }
      - { series: 'meridian_cluster_bad_versions_total{job="meridian-a", instance="n1"}', values: "0x10 1x15" }
    alert_rule_test:
      - { alertname: MeridianRotationsHeld, eval_time: 8m, exp_alerts: [] }
      - alertname: MeridianRotationsHeld
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian-a, instance: n1 }
            exp_annotations:
              summary: "meridian-a is running out of key versions: scheduled rotations are paused"
              runbook_url: docs/runbooks/rotations-held.md
      - { alertname: MeridianBadKeyVersion, eval_time: 10m, exp_alerts: [] }
      - alertname: MeridianBadKeyVersion
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian-a, instance: n1 }
            exp_annotations:
              summary: "n1 found a new key version that failed its self-check before it was used"
              runbook_url: docs/runbooks/bad-key-version.md

  # Healthy regions of three nodes, two nodes and one node.
  - interval: 5s
    input_series:
      - { series: 'up{job="meridian-a", instance="n1"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-a", instance="n1"}', values: "1x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-a", instance="n1"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-a", instance="n1"}', values: "0x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-a", instance="n1"}', values: "1x30" }
      - { series: 'up{job="meridian-a", instance="n2"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-a", instance="n2"}', values: "1x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-a", instance="n2"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-a", instance="n2"}', values: "0x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-a", instance="n2"}', values: "0x30" }
      - { series: 'up{job="meridian-a", instance="n3"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-a", instance="n3"}', values: "1x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-a", instance="n3"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-a", instance="n3"}', values: "0x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-a", instance="n3"}', values: "0x30" }
      - { series: 'up{job="meridian-b", instance="n1"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-b", instance="n1"}', values: "1x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-b", instance="n1"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-b", instance="n1"}', values: "0x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-b", instance="n1"}', values: "1x30" }
      - { series: 'up{job="meridian-b", instance="n2"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-b", instance="n2"}', values: "1x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-b", instance="n2"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-b", instance="n2"}', values: "0x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-b", instance="n2"}', values: "0x30" }
      - { series: 'up{job="meridian-c", instance="n1"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-c", instance="n1"}', values: "1x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-c", instance="n1"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-c", instance="n1"}', values: "0x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-c", instance="n1"}', values: "1x30" }
    alert_rule_test:
      - { alertname: MeridianReadsStopped, eval_time: 2m, exp_alerts: [] }
      - { alertname: MeridianNoRoomForWrites, eval_time: 2m, exp_alerts: [] }
      - { alertname: MeridianOneFaultAway, eval_time: 2m, exp_alerts: [] }

  # One dead node of three, or of five, pages once.
  - interval: 5s
    input_series:
      - { series: 'up{job="meridian-a", instance="n1"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-a", instance="n1"}', values: "1x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-a", instance="n1"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-a", instance="n1"}', values: "0x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-a", instance="n1"}', values: "1x30" }
      - { series: 'up{job="meridian-a", instance="n2"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-a", instance="n2"}', values: "1x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-a", instance="n2"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-a", instance="n2"}', values: "0x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-a", instance="n2"}', values: "0x30" }
      - { series: 'up{job="meridian-a", instance="n3"}', values: "0x30" }
      - { series: 'up{job="meridian-b", instance="n1"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-b", instance="n1"}', values: "1x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-b", instance="n1"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-b", instance="n1"}', values: "0x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-b", instance="n1"}', values: "1x30" }
      - { series: 'up{job="meridian-b", instance="n2"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-b", instance="n2"}', values: "1x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-b", instance="n2"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-b", instance="n2"}', values: "0x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-b", instance="n2"}', values: "0x30" }
      - { series: 'up{job="meridian-b", instance="n3"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-b", instance="n3"}', values: "1x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-b", instance="n3"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-b", instance="n3"}', values: "0x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-b", instance="n3"}', values: "0x30" }
      - { series: 'up{job="meridian-b", instance="n4"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-b", instance="n4"}', values: "1x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-b", instance="n4"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-b", instance="n4"}', values: "0x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-b", instance="n4"}', values: "0x30" }
      - { series: 'up{job="meridian-b", instance="n5"}', values: "0x30" }
    alert_rule_test:
      - { alertname: MeridianReadsStopped, eval_time: 2m, exp_alerts: [] }
      - { alertname: MeridianNoRoomForWrites, eval_time: 2m, exp_alerts: [] }
    promql_expr_test:
      - expr: count by (job, alertname) (ALERTS{severity="page"})
        eval_time: 2m
        exp_samples:
          - { labels: '{job="meridian-a", alertname="MeridianNodeDown"}', value: 1 }
          - { labels: '{job="meridian-b", alertname="MeridianNodeDown"}', value: 1 }

  - name: two dead nodes of five leave no margin
    interval: 1m
    input_series:
      - { series: 'up{job="meridian-a", instance="n1"}', values: "1x2" }
      - { series: 'up{job="meridian-a", instance="n2"}', values: "1x2" }
      - { series: 'up{job="meridian-a", instance="n3"}', values: "1x2" }
      - { series: 'up{job="meridian-a", instance="n4"}', values: "0x2" }
      - { series: 'up{job="meridian-a", instance="n5"}', values: "0x2" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-a", instance="n1"}', values: "1.9x2" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-a", instance="n2"}', values: "1.9x2" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-a", instance="n3"}', values: "1.9x2" }
      - { series: 'meridian_node_ready{job="meridian-a", instance="n1"}', values: "1x2" }
      - { series: 'meridian_node_ready{job="meridian-a", instance="n2"}', values: "1x2" }
    promql_expr_test:
      - expr: count(ALERTS{alertname="MeridianOneFaultAway", alertstate="firing"})
        eval_time: 2m
        exp_samples: [{ labels: "{}", value: 1 }]

  # One of three nodes has no contact with a leader, and pages by itself; two of three are sealed.
  - interval: 5s
    input_series:
      - { series: 'up{job="meridian-a", instance="n1"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-a", instance="n1"}', values: "1x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-a", instance="n1"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-a", instance="n1"}', values: "0x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-a", instance="n1"}', values: "1x30" }
      - { series: 'up{job="meridian-a", instance="n2"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-a", instance="n2"}', values: "1x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-a", instance="n2"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-a", instance="n2"}', values: "0x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-a", instance="n2"}', values: "0x30" }
      - { series: 'up{job="meridian-a", instance="n3"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-a", instance="n3"}', values: "0x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-a", instance="n3"}', values: "0x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-a", instance="n3"}', values: "0x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-a", instance="n3"}', values: "0x30" }
      - { series: 'up{job="meridian-b", instance="n1"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-b", instance="n1"}', values: "1x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-b", instance="n1"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-b", instance="n1"}', values: "0x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-b", instance="n1"}', values: "1x30" }
      - { series: 'up{job="meridian-b", instance="n2"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-b", instance="n2"}', values: "0x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-b", instance="n2"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-b", instance="n2"}', values: "0x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-b", instance="n2"}', values: "0x30" }
      - { series: 'up{job="meridian-b", instance="n3"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-b", instance="n3"}', values: "0x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-b", instance="n3"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-b", instance="n3"}', values: "0x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-b", instance="n3"}', values: "0x30" }
    alert_rule_test:
      - { alertname: MeridianReadsStopped, eval_time: 2m, exp_alerts: [] }
      - { alertname: MeridianNoRoomForWrites, eval_time: 2m, exp_alerts: [] }
      - alertname: MeridianOneFaultAway
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: page, job: meridian-b }
            exp_annotations:
              summary: "meridian-b is serving but cannot tolerate another failure: losing one more node stops writes or reads"
              runbook_url: docs/runbooks/one-fault-away.md

  # No node serves: all are down, all are sealed, or quorum is lost.
  - interval: 5s
    input_series:
      - { series: 'up{job="meridian-a", instance="n1"}', values: "0x30" }
      - { series: 'up{job="meridian-a", instance="n2"}', values: "0x30" }
      - { series: 'up{job="meridian-a", instance="n3"}', values: "0x30" }
      - { series: 'up{job="meridian-b", instance="n1"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-b", instance="n1"}', values: "0x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-b", instance="n1"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-b", instance="n1"}', values: "0x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-b", instance="n1"}', values: "1x30" }
      - { series: 'up{job="meridian-b", instance="n2"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-b", instance="n2"}', values: "0x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-b", instance="n2"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-b", instance="n2"}', values: "0x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-b", instance="n2"}', values: "0x30" }
      - { series: 'up{job="meridian-b", instance="n3"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-b", instance="n3"}', values: "0x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-b", instance="n3"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-b", instance="n3"}', values: "0x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-b", instance="n3"}', values: "0x30" }
      - { series: 'up{job="meridian-c", instance="n1"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-c", instance="n1"}', values: "0x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-c", instance="n1"}', values: "0x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-c", instance="n1"}', values: "0x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-c", instance="n1"}', values: "0x30" }
      - { series: 'up{job="meridian-c", instance="n2"}', values: "0x30" }
      - { series: 'up{job="meridian-c", instance="n3"}', values: "0x30" }
    alert_rule_test:
      - alertname: MeridianReadsStopped
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: page, job: meridian-a }
            exp_annotations:
              summary: "No node of meridian-a serves reads or cryptographic operations"
              runbook_url: docs/runbooks/region-refuses.md
          - exp_labels: { severity: page, job: meridian-b }
            exp_annotations:
              summary: "No node of meridian-b serves reads or cryptographic operations"
              runbook_url: docs/runbooks/region-refuses.md
          - exp_labels: { severity: page, job: meridian-c }
            exp_annotations:
              summary: "No node of meridian-c serves reads or cryptographic operations"
              runbook_url: docs/runbooks/region-refuses.md
      - { alertname: MeridianNoRoomForWrites, eval_time: 2m, exp_alerts: [] }
      - { alertname: MeridianOneFaultAway, eval_time: 2m, exp_alerts: [] }

  # Full disks: on one follower, which pages only as MeridianDiskLow; on a leader that stays; and on a majority.
  - interval: 5s
    input_series:
      - { series: 'up{job="meridian-a", instance="n1"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-a", instance="n1"}', values: "1x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-a", instance="n1"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-a", instance="n1"}', values: "0x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-a", instance="n1"}', values: "1x30" }
      - { series: 'up{job="meridian-a", instance="n2"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-a", instance="n2"}', values: "1x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-a", instance="n2"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-a", instance="n2"}', values: "0x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-a", instance="n2"}', values: "0x30" }
      - { series: 'up{job="meridian-a", instance="n3"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-a", instance="n3"}', values: "1x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-a", instance="n3"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-a", instance="n3"}', values: "1x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-a", instance="n3"}', values: "0x30" }
      - { series: 'up{job="meridian-b", instance="n1"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-b", instance="n1"}', values: "1x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-b", instance="n1"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-b", instance="n1"}', values: "1x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-b", instance="n1"}', values: "1x30" }
      - { series: 'up{job="meridian-b", instance="n2"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-b", instance="n2"}', values: "1x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-b", instance="n2"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-b", instance="n2"}', values: "0x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-b", instance="n2"}', values: "0x30" }
      - { series: 'up{job="meridian-b", instance="n3"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-b", instance="n3"}', values: "1x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-b", instance="n3"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-b", instance="n3"}', values: "0x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-b", instance="n3"}', values: "0x30" }
      - { series: 'up{job="meridian-c", instance="n1"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-c", instance="n1"}', values: "1x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-c", instance="n1"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-c", instance="n1"}', values: "0x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-c", instance="n1"}', values: "1x30" }
      - { series: 'up{job="meridian-c", instance="n2"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-c", instance="n2"}', values: "1x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-c", instance="n2"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-c", instance="n2"}', values: "1x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-c", instance="n2"}', values: "0x30" }
      - { series: 'up{job="meridian-c", instance="n3"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-c", instance="n3"}', values: "1x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-c", instance="n3"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-c", instance="n3"}', values: "1x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-c", instance="n3"}', values: "0x30" }
    alert_rule_test:
      - { alertname: MeridianReadsStopped, eval_time: 2m, exp_alerts: [] }
      - alertname: MeridianNoRoomForWrites
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: page, job: meridian-b }
            exp_annotations:
              summary: "meridian-b rejects writes: its leader, or a majority of its nodes, is out of disk space"
              runbook_url: docs/runbooks/disk-low.md
          - exp_labels: { severity: page, job: meridian-c }
            exp_annotations:
              summary: "meridian-c rejects writes: its leader, or a majority of its nodes, is out of disk space"
              runbook_url: docs/runbooks/disk-low.md
      - { alertname: MeridianOneFaultAway, eval_time: 2m, exp_alerts: [] }

  # A full disk while another node is down; a full disk on one node of five.
  - interval: 5s
    input_series:
      - { series: 'up{job="meridian-a", instance="n1"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-a", instance="n1"}', values: "1x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-a", instance="n1"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-a", instance="n1"}', values: "0x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-a", instance="n1"}', values: "1x30" }
      - { series: 'up{job="meridian-a", instance="n2"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-a", instance="n2"}', values: "1x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-a", instance="n2"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-a", instance="n2"}', values: "1x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-a", instance="n2"}', values: "0x30" }
      - { series: 'up{job="meridian-a", instance="n3"}', values: "0x30" }
      - { series: 'up{job="meridian-b", instance="n1"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-b", instance="n1"}', values: "1x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-b", instance="n1"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-b", instance="n1"}', values: "0x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-b", instance="n1"}', values: "1x30" }
      - { series: 'up{job="meridian-b", instance="n2"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-b", instance="n2"}', values: "1x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-b", instance="n2"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-b", instance="n2"}', values: "0x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-b", instance="n2"}', values: "0x30" }
      - { series: 'up{job="meridian-b", instance="n3"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-b", instance="n3"}', values: "1x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-b", instance="n3"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-b", instance="n3"}', values: "0x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-b", instance="n3"}', values: "0x30" }
      - { series: 'up{job="meridian-b", instance="n4"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-b", instance="n4"}', values: "1x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-b", instance="n4"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-b", instance="n4"}', values: "0x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-b", instance="n4"}', values: "0x30" }
      - { series: 'up{job="meridian-b", instance="n5"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-b", instance="n5"}', values: "1x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-b", instance="n5"}', values: "1.9x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian-b", instance="n5"}', values: "1x30" }
      - { series: 'meridian_raft_is_leader{job="meridian-b", instance="n5"}', values: "0x30" }
    alert_rule_test:
      - { alertname: MeridianReadsStopped, eval_time: 2m, exp_alerts: [] }
      - alertname: MeridianNoRoomForWrites
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: page, job: meridian-a }
            exp_annotations:
              summary: "meridian-a rejects writes: its leader, or a majority of its nodes, is out of disk space"
              runbook_url: docs/runbooks/disk-low.md
      - { alertname: MeridianOneFaultAway, eval_time: 2m, exp_alerts: [] }

  - name: a lost member is named with the line to type, whoever leads; one that reboots is not
    interval: 1m
    input_series:
      - { series: 'meridian_cluster_member_down{job="meridian", instance="n1", member="hz-3"}', values: "1x3 stale" }
      - { series: 'meridian_cluster_member_down{job="meridian", instance="n2", member="hz-3"}', values: "_x4 1x4" }
      - { series: 'meridian_cluster_member_down{job="meridian", instance="n2", member="hz-1"}', values: "_x4 1x2 stale" }
      - { series: 'meridian_cluster_foreign_nodes{job="meridian", instance="n2"}', values: "0x4 1x4" }
    alert_rule_test:
      - alertname: MeridianMemberDown
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian, member: hz-3 }
            exp_annotations:
              summary: "hz-3 of meridian is down but is still a member. If it is lost, run: meridian cluster token, then on a new host: meridian join TOKEN --replace hz-3"
              runbook_url: docs/runbooks/node-down.md
      - { alertname: MeridianForeignNode, eval_time: 3m, exp_alerts: [] }
      - alertname: MeridianForeignNode
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: page, job: meridian }
            exp_annotations:
              summary: "meridian has contacted a node of another region with the same name: meridian status identifies it"
              runbook_url: docs/runbooks/foreign-node.md

  # Backups: the newest one known to any node counts. A region with no schedule, or at its first backup, does not alert.
  - interval: 4m
    input_series:
      - { series: 'meridian_backup_interval_seconds{job="meridian-late", instance="n1"}', values: "3600x6" }
      - { series: 'meridian_backup_age_seconds{job="meridian-late", instance="n1"}', values: "7200+240x6" }
      - { series: 'meridian_backup_interval_seconds{job="meridian-well", instance="n1"}', values: "3600x6" }
      - { series: 'meridian_backup_age_seconds{job="meridian-well", instance="n1"}', values: "0+240x6" }
      - { series: 'meridian_backup_interval_seconds{job="meridian-well", instance="n2"}', values: "3600x6" }
      - { series: 'meridian_backup_age_seconds{job="meridian-well", instance="n2"}', values: "+Inf +Inf +Inf +Inf +Inf +Inf +Inf" }
      - { series: 'meridian_backup_interval_seconds{job="meridian-never", instance="n1"}', values: "3600x6" }
      - { series: 'meridian_backup_age_seconds{job="meridian-never", instance="n1"}', values: "+Inf +Inf +Inf +Inf +Inf +Inf +Inf" }
      - { series: 'meridian_backup_interval_seconds{job="meridian-first", instance="n1"}', values: "3600x6" }
      - { series: 'meridian_backup_age_seconds{job="meridian-first", instance="n1"}', values: "+Inf +Inf 0+240x4" }
      - { series: 'meridian_backup_interval_seconds{job="meridian-off", instance="n1"}', values: "0x6" }
      - { series: 'meridian_backup_age_seconds{job="meridian-off", instance="n1"}', values: "+Inf +Inf +Inf +Inf +Inf +Inf +Inf" }
    alert_rule_test:
      - { alertname: MeridianBackupTooOld, eval_time: 7m, exp_alerts: [] }
      - alertname: MeridianBackupTooOld
        eval_time: 21m
        exp_alerts:
          - exp_labels: { severity: page, job: meridian-never }
            exp_annotations:
              summary: "meridian-never has missed two scheduled backups, or has none"
              runbook_url: docs/runbooks/backups-fail.md
      - alertname: MeridianBackupTooOld
        eval_time: 23m
        exp_alerts:
          - exp_labels: { severity: page, job: meridian-never }
            exp_annotations:
              summary: "meridian-never has missed two scheduled backups, or has none"
              runbook_url: docs/runbooks/backups-fail.md
          - exp_labels: { severity: page, job: meridian-late }
            exp_annotations:
              summary: "meridian-late has missed two scheduled backups, or has none"
              runbook_url: docs/runbooks/backups-fail.md

  # A failure that the next attempt fixes does not alert.
  - interval: 1m
    input_series:
      - { series: 'meridian_backup_failing{job="meridian", instance="n1"}', values: "0 1x8" }
      - { series: 'meridian_backup_failing{job="meridian", instance="n2"}', values: "0 1 1 0x6" }
    alert_rule_test:
      - { alertname: MeridianBackupFailing, eval_time: 2m, exp_alerts: [] }
      - alertname: MeridianBackupFailing
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian }
            exp_annotations:
              summary: "1 of the nodes of meridian cannot write backups or the list of destroyed keys"
              runbook_url: docs/runbooks/backups-fail.md

  - name: a burst beyond a share is no alert, a flood is
    interval: 1m
    input_series:
      - series: meridian_api_requests_total{job="meridian", instance="a", action="Encrypt", code="Rejected.Throttling"}
        values: 0+60x20
      - series: meridian_api_requests_total{job="meridian", instance="b", action="Encrypt", code="Rejected.Throttling"}
        values: 0x12 900x7
    alert_rule_test:
      - eval_time: 15m
        alertname: MeridianCallersThrottled
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian, instance: a }
            exp_annotations:
              summary: a keeps throttling a caller that exceeds its share
              runbook_url: docs/runbooks/callers-throttled.md

  - name: an audit trail that fails for a minute, and one that gives way
    interval: 1m
    input_series:
      - { series: 'meridian_audit_failing{job="meridian", instance="n1", file="uses"}', values: "0 1x4" }
      - { series: 'meridian_audit_failing{job="meridian", instance="n1", file="changes"}', values: "0 1x4" }
      - { series: 'meridian_audit_failing{job="meridian", instance="n2", file="uses"}', values: "0 0 0 1 0" }
      - { series: 'meridian_audit_gave_way_total{job="meridian", instance="n1"}', values: "7x4" }
      - { series: 'meridian_audit_gave_way_total{job="meridian", instance="n2"}', values: "0 0 3 3 3" }
    alert_rule_test:
      - alertname: MeridianAuditFailing
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: page, job: meridian, instance: n1 }
            exp_annotations:
              summary: "n1 cannot write its audit log and is rejecting requests"
              runbook_url: docs/runbooks/audit-trail.md
      - alertname: MeridianAuditGivesWay
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian, instance: n2 }
            exp_annotations:
              summary: "n2 is evicting key usage records from its audit log because it is low on space"
              runbook_url: docs/runbooks/audit-trail.md

  # Young audit records are a problem only on a node that evicts; n2 is new, and n3 keeps two days.
  - interval: 1m
    input_series:
      - { series: 'meridian_audit_oldest_record_age_seconds{job="meridian-a", instance="n1", file="uses"}', values: "3600x5" }
      - { series: 'meridian_audit_evicted_files_total{job="meridian-a", instance="n1", file="uses"}', values: "0+1x5" }
      - { series: 'meridian_audit_oldest_record_age_seconds{job="meridian-a", instance="n2", file="uses"}', values: "3600x5" }
      - { series: 'meridian_audit_evicted_files_total{job="meridian-a", instance="n2", file="uses"}', values: "0x5" }
      - { series: 'meridian_audit_oldest_record_age_seconds{job="meridian-a", instance="n3", file="uses"}', values: "172800x5" }
      - { series: 'meridian_audit_evicted_files_total{job="meridian-a", instance="n3", file="uses"}', values: "0+1x5" }
      - { series: 'meridian_audit_lost_files_total{job="meridian-a", instance="n2", file="uses"}', values: "0x2 1x3" }
    alert_rule_test:
      - alertname: MeridianAuditHistoryShort
        eval_time: 4m
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian-a, instance: n1, file: uses }
            exp_annotations:
              summary: "n1 evicts audit records that are less than a day old"
              runbook_url: docs/runbooks/audit-trail.md
      - { alertname: MeridianAuditFileLost, eval_time: 2m, exp_alerts: [] }
      - alertname: MeridianAuditFileLost
        eval_time: 4m
        exp_alerts:
          - exp_labels: { severity: page, job: meridian-a, instance: n2 }
            exp_annotations:
              summary: "Another program removed or replaced an open audit file of n2"
              runbook_url: docs/runbooks/audit-trail.md

  # The key versions reach 80 % of their limit.
  - interval: 1m
    input_series:
      - { series: 'meridian_cluster_key_versions{job="meridian-a", instance="n1"}', values: "39999x2 40000x3" }
      - { series: 'meridian_cluster_key_versions_limit{job="meridian-a", instance="n1"}', values: "50000x5" }
    alert_rule_test:
      - { alertname: MeridianKeyVersionsHigh, eval_time: 2m, exp_alerts: [] }
      - alertname: MeridianKeyVersionsHigh
        eval_time: 4m
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian-a }
            exp_annotations:
              summary: "meridian-a uses 80 % or more of limits.key_versions: rotation stops before the limit"
              runbook_url: docs/runbooks/rotations-held.md

  # Region b is away. The leader changes before the alert fires and again afterwards, and neither change resets it.
  # Region c is away for only two minutes.
  - interval: 1m
    input_series:
      - { series: 'meridian_replica_problem_keys{job="meridian-a", instance="n1", peer="b", problem="unreachable"}', values: "5x4 stale" }
      - { series: 'meridian_replica_problem_keys{job="meridian-a", instance="n2", peer="b", problem="unreachable"}', values: "0x6 5x4 0x13" }
      - { series: 'meridian_replica_problem_keys{job="meridian-a", instance="n3", peer="b", problem="unreachable"}', values: "0x13 5x2 0x8" }
      - { series: 'meridian_replica_problem_keys{job="meridian-a", instance="n1", peer="c", problem="unreachable"}', values: "5x1 0x2 stale" }
    alert_rule_test:
      - { alertname: MeridianReplicaUnreachable, eval_time: 9m, exp_alerts: [] }
      - alertname: MeridianReplicaUnreachable
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian-a, peer: b }
            exp_annotations:
              summary: "meridian-a cannot reach b: rotations and changes of multi-region keys wait for it. See docs/operations/lost-region.md"
              runbook_url: docs/runbooks/replica-unreachable.md
      - alertname: MeridianReplicaUnreachable
        eval_time: 13m
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian-a, peer: b }
            exp_annotations:
              summary: "meridian-a cannot reach b: rotations and changes of multi-region keys wait for it. See docs/operations/lost-region.md"
              runbook_url: docs/runbooks/replica-unreachable.md
      - alertname: MeridianReplicaUnreachable
        eval_time: 16m
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian-a, peer: b }
            exp_annotations:
              summary: "meridian-a cannot reach b: rotations and changes of multi-region keys wait for it. See docs/operations/lost-region.md"
              runbook_url: docs/runbooks/replica-unreachable.md
      - { alertname: MeridianReplicaUnreachable, eval_time: 20m, exp_alerts: [] }

  # Each other kind of problem has its alert, except for an alias conflict, which an operator may have chosen to keep.
  - interval: 1m
    input_series:
      - { series: 'meridian_replica_problem_keys{job="meridian-a", instance="n1", peer="b", problem="lacks_key"}', values: "1x11" }
      - { series: 'meridian_replica_problem_keys{job="meridian-a", instance="n1", peer="c", problem="lacks_version"}', values: "1x11" }
      - { series: 'meridian_replica_problem_keys{job="meridian-a", instance="n1", peer="d", problem="refused"}', values: "1x11" }
      - { series: 'meridian_replica_problem_keys{job="meridian-a", instance="n1", peer="e", problem="other_primary"}', values: "1x11" }
      - { series: 'meridian_replica_problem_keys{job="meridian-a", instance="n1", peer="f", problem="extra_version"}', values: "1x11" }
      - { series: 'meridian_replica_problem_keys{job="meridian-a", instance="n1", peer="g", problem="alias_conflict"}', values: "1x11" }
      - { series: 'meridian_replica_problem_keys{job="meridian-a", instance="n1", peer="h", problem="unusable"}', values: "1x11" }
    alert_rule_test:
      - { alertname: MeridianReplicaIncomplete, eval_time: 9m, exp_alerts: [] }
      - alertname: MeridianReplicaIncomplete
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian-a, peer: b }
            exp_annotations:
              summary: "b lacks or refuses keys or key versions of meridian-a: a failover may not decrypt everything"
              runbook_url: docs/runbooks/replica-incomplete.md
          - exp_labels: { severity: ticket, job: meridian-a, peer: c }
            exp_annotations:
              summary: "c lacks or refuses keys or key versions of meridian-a: a failover may not decrypt everything"
              runbook_url: docs/runbooks/replica-incomplete.md
          - exp_labels: { severity: ticket, job: meridian-a, peer: d }
            exp_annotations:
              summary: "d lacks or refuses keys or key versions of meridian-a: a failover may not decrypt everything"
              runbook_url: docs/runbooks/replica-incomplete.md
          - exp_labels: { severity: ticket, job: meridian-a, peer: h }
            exp_annotations:
              summary: "h lacks or refuses keys or key versions of meridian-a: a failover may not decrypt everything"
              runbook_url: docs/runbooks/replica-incomplete.md
      - { alertname: MeridianPrimaryRegionDiffers, eval_time: 9m, exp_alerts: [] }
      - alertname: MeridianPrimaryRegionDiffers
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian-a, peer: e }
            exp_annotations:
              summary: "meridian-a and e disagree on the primary region of a key, or the key has none"
              runbook_url: docs/runbooks/primary-region-differs.md
      - { alertname: MeridianPrimaryLacksVersion, eval_time: 9m, exp_alerts: [] }
      - alertname: MeridianPrimaryLacksVersion
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian-a, peer: f }
            exp_annotations:
              summary: "f has key versions that their primary region meridian-a lacks"
              runbook_url: docs/runbooks/primary-lacks-version.md
      - { alertname: MeridianReplicaUnreachable, eval_time: 11m, exp_alerts: [] }

  # A version has been pending for almost an hour. The alert outlasts a change of leader, and ends after the switch.
  - interval: 1m
    input_series:
      - { series: 'meridian_replica_pending_age_seconds{job="meridian-a", instance="n1"}', values: "3480+60x3 stale" }
      - { series: 'meridian_replica_pending_age_seconds{job="meridian-a", instance="n2"}', values: "0x5 3840 0x5" }
    alert_rule_test:
      - { alertname: MeridianKeyVersionPending, eval_time: 2m, exp_alerts: [] }
      - alertname: MeridianKeyVersionPending
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian-a }
            exp_annotations:
              summary: "A new key version of meridian-a has waited for other regions for over an hour: the previous version stays in use"
              runbook_url: docs/runbooks/version-pending.md
      - alertname: MeridianKeyVersionPending
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian-a }
            exp_annotations:
              summary: "A new key version of meridian-a has waited for other regions for over an hour: the previous version stays in use"
              runbook_url: docs/runbooks/version-pending.md
      - { alertname: MeridianKeyVersionPending, eval_time: 10m, exp_alerts: [] }

  # The partner is lost. The alert fires at once and outlasts an election. A takeover replaces it with a ticket.
  - interval: 30s
    input_series:
      - { series: 'meridian_pair_partner_reachable{job="meridian-a", instance="n1"}', values: "1 1 0x3 stale" }
      - { series: 'meridian_pair_partner_reachable{job="meridian-a", instance="n2"}', values: "_x7 0x33" }
      - { series: 'meridian_pair_state{job="meridian-a", instance="n1", state="active"}', values: "1x5 stale" }
      - { series: 'meridian_pair_state{job="meridian-a", instance="n2", state="active"}', values: "_x7 1x12 0x20" }
      - { series: 'meridian_pair_state{job="meridian-a", instance="n2", state="survivor"}', values: "_x7 0x12 1x20" }
      - { series: 'meridian_pair_ready{job="meridian-a", instance="n2"}', values: "_x7 0x33" }
      - { series: 'meridian_pair_pending_age_seconds{job="meridian-a", instance="n2"}', values: "_x7 150+30x33" }
    alert_rule_test:
      - { alertname: MeridianPartnerUnreachable, eval_time: 55s, exp_alerts: [] }
      - alertname: MeridianPartnerUnreachable
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: page, job: meridian-a }
            exp_annotations:
              summary: "meridian-a cannot reach its paired region: changes and revocations do not arrive. See docs/operations/lost-region.md"
              runbook_url: docs/runbooks/partner-unreachable.md
      - alertname: MeridianPartnerUnreachable
        eval_time: 3m15s
        exp_alerts:
          - exp_labels: { severity: page, job: meridian-a }
            exp_annotations:
              summary: "meridian-a cannot reach its paired region: changes and revocations do not arrive. See docs/operations/lost-region.md"
              runbook_url: docs/runbooks/partner-unreachable.md
      - { alertname: MeridianPairChangesPending, eval_time: 9m, exp_alerts: [] }
      - { alertname: MeridianPairNotReady, eval_time: 9m30s, exp_alerts: [] }
      - { alertname: MeridianPartnerUnreachable, eval_time: 10m, exp_alerts: [] }
      - { alertname: MeridianPartnerNotRejoined, eval_time: 19m, exp_alerts: [] }
      - alertname: MeridianPartnerNotRejoined
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian-a }
            exp_annotations:
              summary: "meridian-a has taken over, and no other region has its changes since then. See docs/operations/lost-region.md"
              runbook_url: docs/runbooks/pair-split.md

  # A restored region rejects its users until it has rejoined.
  - interval: 30s
    input_series:
      - { series: 'meridian_pair_state{job="meridian-a", instance="n1", state="restored"}', values: "1x3 0x6" }
      - { series: 'meridian_pair_state{job="meridian-a", instance="n1", state="active"}', values: "0x3 1x6" }
      - { series: 'meridian_pair_partner_reachable{job="meridian-a", instance="n1"}', values: "0x1 1x8" }
    alert_rule_test:
      - alertname: MeridianPairedUsersRejected
        eval_time: 30s
        exp_alerts:
          - exp_labels: { severity: page, job: meridian-a, state: restored }
            exp_annotations:
              summary: "meridian-a is restored, and serves no paired user until it has rejoined. See docs/operations/lost-region.md"
              runbook_url: docs/runbooks/pair-split.md
      - { alertname: MeridianPartnerUnreachable, eval_time: 30s, exp_alerts: [] }
      - { alertname: MeridianPairedUsersRejected, eval_time: 3m, exp_alerts: [] }

  # A busy region has a recent change pending at every scrape, which is normal. Later, a change gets stuck.
  - interval: 30s
    input_series:
      - { series: 'meridian_pair_state{job="meridian-a", instance="n1", state="active"}', values: "1x30" }
      - { series: 'meridian_pair_partner_reachable{job="meridian-a", instance="n1"}', values: "1x30" }
      - { series: 'meridian_pair_ready{job="meridian-a", instance="n1"}', values: "0x30" }
      - { series: 'meridian_pair_missing{job="meridian-a", instance="n1", in="partner", reason="pending"}', values: "3x30" }
      - { series: 'meridian_pair_pending_age_seconds{job="meridian-a", instance="n1"}', values: "1x19 30 60 90" }
    alert_rule_test:
      - { alertname: MeridianPairNotReady, eval_time: 9m, exp_alerts: [] }
      - { alertname: MeridianPairHasProblems, eval_time: 9m, exp_alerts: [] }
      - { alertname: MeridianPairChangesPending, eval_time: 10m30s, exp_alerts: [] }
      - alertname: MeridianPairChangesPending
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian-a }
            exp_annotations:
              summary: "The loss of meridian-a or its paired region would lose changes from the last 1m 30s"
              runbook_url: docs/runbooks/pair-incomplete.md

  # A long handover makes progress, and then gets stuck. The alert outlasts an election, and ends with the handover.
  - interval: 30s
    input_series:
      - { series: 'meridian_pair_handover_idle_seconds{job="meridian-a", instance="n1"}', values: "0 2x8 30 60 90 stale" }
      - { series: 'meridian_pair_handover_idle_seconds{job="meridian-a", instance="n2"}', values: "_x14 150 0x5" }
    alert_rule_test:
      - { alertname: MeridianHandoverStuck, eval_time: 5m30s, exp_alerts: [] }
      - alertname: MeridianHandoverStuck
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: page, job: meridian-a }
            exp_annotations:
              summary: "A handover of meridian-a has made no progress for 1m 30s: changes may be paused"
              runbook_url: docs/runbooks/handover-stuck.md
      - alertname: MeridianHandoverStuck
        eval_time: 6m45s
        exp_alerts:
          - exp_labels: { severity: page, job: meridian-a }
            exp_annotations:
              summary: "A handover of meridian-a has made no progress for 1m 30s: changes may be paused"
              runbook_url: docs/runbooks/handover-stuck.md
      - { alertname: MeridianHandoverStuck, eval_time: 8m30s, exp_alerts: [] }

  # The partner rejects two objects. Later, the pair is not ready although nothing is missing.
  - interval: 30s
    input_series:
      - { series: 'meridian_pair_state{job="meridian-a", instance="n1", state="active"}', values: "1x30" }
      - { series: 'meridian_pair_partner_reachable{job="meridian-a", instance="n1"}', values: "1x30" }
      - { series: 'meridian_pair_ready{job="meridian-a", instance="n1"}', values: "0x30" }
      - { series: 'meridian_pair_missing{job="meridian-a", instance="n1", in="partner", reason="problem"}', values: "2x11 0x18" }
    alert_rule_test:
      - { alertname: MeridianPairHasProblems, eval_time: 4m30s, exp_alerts: [] }
      - alertname: MeridianPairHasProblems
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian-a, in: partner }
            exp_annotations:
              summary: "The pair of meridian-a does not protect 2 of its keys, users and policies (missing: partner)"
              runbook_url: docs/runbooks/pair-incomplete.md
      - { alertname: MeridianPairNotReady, eval_time: 11m, exp_alerts: [] }
      - alertname: MeridianPairNotReady
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian-a }
            exp_annotations:
              summary: "meridian-a and its paired region exchange no changes, although both respond"
              runbook_url: docs/runbooks/pair-split.md

  # The polls of an issuer fail, also after an election, and then succeed. In another region, they fail only briefly.
  - interval: 1m
    input_series:
      - { series: 'meridian_issuers_failing{job="meridian-a", instance="n1"}', values: "1x4 0x15" }
      - { series: 'meridian_issuers_failing{job="meridian-a", instance="n2"}', values: "0x5 1x6 0x7" }
      - { series: 'meridian_issuers_failing{job="meridian-b", instance="n1"}', values: "1x3 0x16" }
    alert_rule_test:
      - { alertname: MeridianIssuerKeysFailing, eval_time: 9m, exp_alerts: [] }
      - alertname: MeridianIssuerKeysFailing
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian-a }
            exp_annotations:
              summary: "meridian-a cannot update the keys of 1 of its issuers: tokens with a new key would be rejected"
              runbook_url: docs/runbooks/issuer-keys.md
      - { alertname: MeridianIssuerKeysFailing, eval_time: 16m, exp_alerts: [] }

  # Uploaded keys have gone stale. A polled issuer has rotated its key, which one poll settles.
  - interval: 1m
    input_series:
      - { series: 'meridian_issuer_unknown_keys_total{job="meridian-a", instance="n1", issuer="prod"}', values: "1+1x15" }
      - { series: 'meridian_issuer_unknown_keys_total{job="meridian-a", instance="n1", issuer="ci"}', values: "1 40x14" }
    alert_rule_test:
      - { alertname: MeridianIssuerKeyUnknown, eval_time: 9m, exp_alerts: [] }
      - alertname: MeridianIssuerKeyUnknown
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian-a, issuer: prod }
            exp_annotations:
              summary: "meridian-a keeps rejecting tokens of issuer prod, because it lacks the key that signed them"
              runbook_url: docs/runbooks/issuer-keys.md

  # One region of three vanishes from service discovery. Another is gone for only a minute.
  - interval: 30s
    input_series:
      - { series: 'up{job="meridian-a", instance="n1"}', values: "1x3 stale" }
      - { series: 'up{job="meridian-b", instance="n1"}', values: "1x3 stale _ 1x10" }
      - { series: 'up{job="meridian-c", instance="n1"}', values: "1x16" }
    alert_rule_test:
      - { alertname: MeridianRegionMissing, eval_time: 3m, exp_alerts: [] }
      - alertname: MeridianRegionMissing
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: page, job: meridian-a }
            exp_annotations:
              summary: "Prometheus has lost all nodes of meridian-a: the region may be down, and its other alerts cannot fire"
              runbook_url: docs/runbooks/nodes-missing.md
      - { alertname: MeridianNodesMissing, eval_time: 5m, exp_alerts: [] }

  # One node vanishes, and then another, but the region serves.
  # In the other region, a node is removed and another changes its address.
  - interval: 1m
    input_series:
      - { series: 'up{job="meridian-a", instance="n1"}', values: "1x10" }
      - { series: 'up{job="meridian-a", instance="n2"}', values: "1x5 stale" }
      - { series: 'up{job="meridian-a", instance="n3"}', values: "1x1 stale" }
      - { series: 'meridian_cluster_members{job="meridian-a", instance="n1"}', values: "3x10" }
      - { series: 'meridian_node_ready{job="meridian-a", instance="n1"}', values: "1x10" }
      - { series: 'up{job="meridian-b", instance="n1"}', values: "1x10" }
      - { series: 'up{job="meridian-b", instance="n2"}', values: "1x1 stale" }
      - { series: 'up{job="meridian-b", instance="n2-moved"}', values: "_ _ 1x8" }
      - { series: 'up{job="meridian-b", instance="n3"}', values: "1x1 stale" }
      - { series: 'meridian_cluster_members{job="meridian-b", instance="n1"}', values: "3x1 2x8" }
    alert_rule_test:
      - { alertname: MeridianNodesMissing, eval_time: 3m, exp_alerts: [] }
      - alertname: MeridianNodesMissing
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: page, job: meridian-a }
            exp_annotations:
              summary: "Prometheus has no target for 1 of the nodes of meridian-a: they may be down"
              runbook_url: docs/runbooks/nodes-missing.md
      - alertname: MeridianNodesMissing
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: page, job: meridian-a }
            exp_annotations:
              summary: "Prometheus has no target for 2 of the nodes of meridian-a: they may be down"
              runbook_url: docs/runbooks/nodes-missing.md

  # The plugin for Kubernetes is no region, whether it runs, is down or vanishes.
  - interval: 1m
    input_series:
      - { series: 'up{job="meridian-k8s-plugin", instance="host1"}', values: "1x1 0x1 stale" }
      - { series: 'up{job="meridian-k8s-plugin", instance="host2"}', values: "1x7 stale" }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 1m, exp_samples: [] }
      - { expr: ALERTS, eval_time: 3m, exp_samples: [] }
      - { expr: ALERTS, eval_time: 7m, exp_samples: [] }
    alert_rule_test:
      - { alertname: MeridianRegionMissing, eval_time: 11m, exp_alerts: [] }

  # Prometheus has never seen a region.
  - interval: 1m
    input_series:
      - { series: 'up{job="other", instance="x"}', values: "1x11" }
    alert_rule_test:
      - { alertname: MeridianNothingScraped, eval_time: 9m, exp_alerts: [] }
      - alertname: MeridianNothingScraped
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: ticket }
            exp_annotations:
              summary: "Prometheus scrapes no job whose name starts with meridian, so no region is monitored"
              runbook_url: docs/runbooks/nodes-missing.md

  # One node that takes backups is enough.
  - interval: 1m
    input_series:
      - { series: 'meridian_backup_interval_seconds{job="meridian-a", instance="n1"}', values: "0x11" }
      - { series: 'meridian_backup_interval_seconds{job="meridian-a", instance="n2"}', values: "0x11" }
      - { series: 'meridian_backup_interval_seconds{job="meridian-b", instance="n1"}', values: "0x11" }
      - { series: 'meridian_backup_interval_seconds{job="meridian-b", instance="n2"}', values: "3600x11" }
    alert_rule_test:
      - { alertname: MeridianBackupsNotScheduled, eval_time: 9m, exp_alerts: [] }
      - alertname: MeridianBackupsNotScheduled
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian-a }
            exp_annotations:
              summary: "meridian-a has no scheduled backups: losing its disks would lose its keys"
              runbook_url: docs/runbooks/backups-fail.md

  # Writes stall under one leader after another. In the other regions, one write is slow, or all are just in time.
  - interval: 15s
    input_series:
      - { series: 'meridian_cluster_commit_delay_seconds{job="meridian-a", instance="n1"}', values: "4 19 0x7" }
      - { series: 'meridian_cluster_commit_delay_seconds{job="meridian-a", instance="n2"}', values: "0x2 5 1 5 1 5 1" }
      - { series: 'meridian_cluster_commit_delay_seconds{job="meridian-b", instance="n1"}', values: "9 0x8" }
      - { series: 'meridian_cluster_commit_delay_seconds{job="meridian-c", instance="n1"}', values: "3x9" }
    alert_rule_test:
      - { alertname: MeridianWritesStalled, eval_time: 85s, exp_alerts: [] }
      - alertname: MeridianWritesStalled
        eval_time: 95s
        exp_alerts:
          - exp_labels: { severity: page, job: meridian-a }
            exp_annotations:
              summary: "meridian-a has a leader, but its writes take too long to commit or do not commit at all"
              runbook_url: docs/runbooks/writes-stalled.md

  # One disk stalls for a moment, and another for minutes.
  - interval: 15s
    input_series:
      - { series: 'meridian_cluster_disk_failing{job="meridian-a", instance="n1"}', values: "0 1x8" }
      - { series: 'meridian_cluster_disk_failing{job="meridian-a", instance="n2"}', values: "0x7 1 0" }
    alert_rule_test:
      - alertname: MeridianDiskFailing
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: page, job: meridian-a, instance: n1 }
            exp_annotations:
              summary: "The disk of n1 is stalled or failing, so the node can store neither writes nor votes"
              runbook_url: docs/runbooks/disk-failing.md

  # A leader steps down, and the region recovers before MeridianWritesStalled fires.
  - interval: 15s
    input_series:
      - { series: 'meridian_cluster_stalled_step_downs_total{job="meridian-a", instance="n1"}', values: "0x3 1x5" }
      - { series: 'meridian_cluster_stalled_step_downs_total{job="meridian-a", instance="n2"}', values: "0x9" }
    alert_rule_test:
      - { alertname: MeridianLeaderStalled, eval_time: 45s, exp_alerts: [] }
      - alertname: MeridianLeaderStalled
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian-a, instance: n1 }
            exp_annotations:
              summary: "n1 stepped down as leader because its disk or network kept writes from committing"
              runbook_url: docs/runbooks/writes-stalled.md

  # A node that has no lease because it is behind has not lost contact with the leader.
  - interval: 15s
    input_series:
      - { series: 'meridian_node_refuses{job="meridian-a", instance="n1", reason="no_lease"}', values: "1x5" }
      - { series: 'meridian_node_refuses{job="meridian-a", instance="n1", reason="behind"}', values: "1x5" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-a", instance="n1"}', values: "0x5" }
    alert_rule_test:
      - { alertname: MeridianNoLease, eval_time: 65s, exp_alerts: [] }
      - alertname: MeridianNodeBehind
        eval_time: 65s
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian-a, instance: n1, reason: behind }
            exp_annotations:
              summary: "n1 is lagging behind the region"
              runbook_url: docs/runbooks/node-behind.md

  - name: nonces alert at 80 %, and a step of their expiry does not resolve the alert
    interval: 1m
    input_series:
      - { series: 'meridian_api_nonces_used_ratio{job="meridian", instance="n1"}', values: "0.799 0.8 0.7x4" }
    alert_rule_test:
      - { alertname: MeridianNoncesHigh, eval_time: 30s, exp_alerts: [] }
      - alertname: MeridianNoncesHigh
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian, instance: n1 }
            exp_annotations:
              summary: "n1 uses 80 % or more of limits.nonces_per_key: at the limit, it throttles a user for minutes"
              runbook_url: docs/runbooks/callers-throttled.md
      - { alertname: MeridianNoncesHigh, eval_time: 5m, exp_alerts: [] }

  - name: corruption pages only if the node cannot repair it
    interval: 1m
    input_series:
      - { series: 'meridian_state_corrupt{job="meridian", instance="n1"}', values: "0 1x4" }
      - { series: 'meridian_state_corrupt{job="meridian", instance="n2"}', values: "0x2 1 1 0" }
    alert_rule_test:
      - alertname: MeridianStateCorrupt
        eval_time: 4m
        exp_alerts:
          - exp_labels: { severity: page, job: meridian, instance: n1 }
            exp_annotations:
              summary: "n1 cannot repair its corrupt state or snapshot"
              runbook_url: docs/runbooks/state-corrupt.md

  - name: a deleted key that is still called alerts once for the region, until no node reports it
    interval: 1m
    input_series:
      - { series: 'meridian_api_deleted_keys_called{job="called", instance="n1"}', values: "0 1x4 0x5" }
      - { series: 'meridian_api_deleted_keys_called{job="called", instance="n2"}', values: "0 2x4 0x5" }
      - { series: 'meridian_api_deleted_keys_called{job="unused", instance="n1"}', values: "0x11" }
    alert_rule_test:
      - alertname: MeridianDeletedKeyCalled
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: ticket, job: called }
            exp_annotations:
              summary: "called will destroy a key that is still called: undelete the key, or stop the caller"
              runbook_url: docs/runbooks/deleted-key-called.md
      - { alertname: MeridianDeletedKeyCalled, eval_time: 9m, exp_alerts: [] }

  - name: misdirected changes alert while they go on, but not after one command
    interval: 1m
    input_series:
      - { series: 'meridian_pair_misdirected_changes_total{job="steady", instance="n1"}', values: "0+1x20 20x15" }
      - { series: 'meridian_pair_misdirected_changes_total{job="once", instance="n1"}', values: "0 0 50x34" }
    alert_rule_test:
      - alertname: MeridianChangesMisdirected
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: ticket, job: steady }
            exp_annotations:
              summary: "steady keeps rejecting changes that belong to its partner: point the name back, or hand over"
              runbook_url: docs/runbooks/changes-misdirected.md
      - { alertname: MeridianChangesMisdirected, eval_time: 35m, exp_alerts: [] }

  - name: callers that reject the certificate alert, but health checks, a scan and a rare mistake do not
    interval: 1m
    input_series:
      - { series: 'meridian_api_handshakes_failed_total{job="meridian", instance="alerts", reason="certificate"}', values: "0+30x15 450x10" }
      - { series: 'meridian_api_handshakes_failed_total{job="meridian", instance="silent", reason="hung_up"}', values: "0+30x15 450x10" }
      - { series: 'meridian_api_handshakes_failed_total{job="meridian", instance="checked", reason="no_hello"}', values: "0+600x25" }
      - { series: 'meridian_api_handshakes_failed_total{job="meridian", instance="checked", reason="other"}', values: "0+600x25" }
      - { series: 'meridian_api_handshakes_failed_total{job="meridian", instance="scanned", reason="hung_up"}', values: "0x6 0+500x5 2500x13" }
      - { series: 'meridian_api_handshakes_failed_total{job="meridian", instance="rare", reason="certificate"}', values: "0+1x25" }
    alert_rule_test:
      - { alertname: MeridianCertificateRejected, eval_time: 9m, exp_alerts: [] }
      - alertname: MeridianCertificateRejected
        eval_time: 13m
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian, instance: alerts }
            exp_annotations:
              summary: "Callers keep rejecting the certificate of alerts"
              runbook_url: docs/runbooks/certificate-rejected.md
          - exp_labels: { severity: ticket, job: meridian, instance: silent }
            exp_annotations:
              summary: "Callers keep rejecting the certificate of silent"
              runbook_url: docs/runbooks/certificate-rejected.md
      - { alertname: MeridianCertificateRejected, eval_time: 18m, exp_alerts: [] }
