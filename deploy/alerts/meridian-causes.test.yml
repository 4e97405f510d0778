# Which alerts one cause raises: promtool test rules deploy/alerts/meridian-causes.test.yml
# The query "fired" lists every alert that has fired at any time, with the number of its instances.
rule_files: [meridian.rules.yml]
evaluation_interval: 10s

tests:
  - name: the quorum is lost, the nodes are scraped at different times, and the region recovers
    interval: 10s
    input_series:
      - { series: 'up{job="meridian", instance="n1"}', values: "1x36" }
      - { series: 'meridian_node_ready{job="meridian", instance="n1"}', values: "1x3 0x14 1x17" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n1"}', values: "2x3 0x14 2x17" }
      - { series: 'meridian_node_refuses{job="meridian", instance="n1", reason="no_lease"}', values: "0x3 1x14 0x17" }
      - { series: 'meridian_raft_is_leader{job="meridian", instance="n1"}', values: "1x3 0x14 1x17" }
      - { series: 'meridian_cluster_writes_total{job="meridian", instance="n1", outcome="unavailable"}', values: "0x3 1+1x14 15x17" }
      - { series: 'up{job="meridian", instance="n2"}', values: "1x3 0x13 1x18" }
      - { series: 'meridian_node_ready{job="meridian", instance="n2"}', values: "1x3 stale _x14 1x17" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n2"}', values: "2x3 stale _x14 2x17" }
      - { series: 'up{job="meridian", instance="n3"}', values: "1x5 0x12 1x17" }
      - { series: 'meridian_node_ready{job="meridian", instance="n3"}', values: "1x5 stale _x12 1x17" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n3"}', values: "2x5 stale _x12 2x17" }
    promql_expr_test:
      - expr: &fired count by (alertname, severity) (last_over_time(ALERTS{alertstate="firing"}[2h]))
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="MeridianReadsStopped", severity="page"}', value: 1 }
          - { labels: '{alertname="MeridianNoLeader", severity="ticket"}', value: 1 }

  - name: a node is down
    interval: 10s
    input_series:
      - { series: 'up{job="meridian", instance="n1"}', values: "1x36" }
      - { series: 'meridian_node_ready{job="meridian", instance="n1"}', values: "1x36" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n1"}', values: "2x36" }
      - { series: 'up{job="meridian", instance="n2"}', values: "1x36" }
      - { series: 'meridian_node_ready{job="meridian", instance="n2"}', values: "1x36" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n2"}', values: "2x36" }
      - { series: 'up{job="meridian", instance="n3"}', values: "1x3 0x32" }
      - { series: 'meridian_node_ready{job="meridian", instance="n3"}', values: "1x3 stale" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n3"}', values: "2x3 stale" }
    promql_expr_test:
      - expr: *fired
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="MeridianNodeDown", severity="page"}', value: 1 }

  - name: a second node is down, and the first keeps its page
    interval: 10s
    input_series:
      - { series: 'up{job="meridian", instance="n1"}', values: "1x36" }
      - { series: 'meridian_node_ready{job="meridian", instance="n1"}', values: "1x15 0x20" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n1"}', values: "2x36" }
      - { series: 'up{job="meridian", instance="n2"}', values: "1x15 0x20" }
      - { series: 'meridian_node_ready{job="meridian", instance="n2"}', values: "1x15 stale" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n2"}', values: "2x15 stale" }
      - { series: 'up{job="meridian", instance="n3"}', values: "1x3 0x32" }
      - { series: 'meridian_node_ready{job="meridian", instance="n3"}', values: "1x3 stale" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n3"}', values: "2x3 stale" }
    promql_expr_test:
      - expr: *fired
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="MeridianNodeDown", severity="page"}', value: 1 }
          - { labels: '{alertname="MeridianReadsStopped", severity="page"}', value: 1 }
      - expr: ALERTS{alertname="MeridianNodeDown", instance="n3", alertstate="firing"} > bool 0
        eval_time: 6m
        exp_samples:
          - labels: '{alertname="MeridianNodeDown", alertstate="firing", severity="page", job="meridian", instance="n3"}'
            value: 1

  - name: a node is cut off
    interval: 10s
    input_series:
      - { series: 'up{job="meridian", instance="n1"}', values: "1x36" }
      - { series: 'meridian_node_ready{job="meridian", instance="n1"}', values: "1x36" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n1"}', values: "2x36" }
      - { series: 'up{job="meridian", instance="n2"}', values: "1x36" }
      - { series: 'meridian_node_ready{job="meridian", instance="n2"}', values: "1x36" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n2"}', values: "2x36" }
      - { series: 'up{job="meridian", instance="n3"}', values: "1x36" }
      - { series: 'meridian_node_ready{job="meridian", instance="n3"}', values: "1x3 0x32" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n3"}', values: "2x3 0x32" }
      - { series: 'meridian_node_refuses{job="meridian", instance="n3", reason="no_lease"}', values: "0x3 1x32" }
      - { series: 'meridian_cluster_writes_total{job="meridian", instance="n3", outcome="unavailable"}', values: "0x3 1+1x32" }
    promql_expr_test:
      - expr: *fired
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="MeridianNoLease", severity="page"}', value: 1 }

  - name: a node loses its lease too briefly for that page, but is never ready
    interval: 10s
    input_series:
      - { series: 'up{job="meridian", instance="n1"}', values: "1x36" }
      - { series: 'meridian_node_ready{job="meridian", instance="n1"}', values: "1x36" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n1"}', values: "2x36" }
      - { series: 'up{job="meridian", instance="n2"}', values: "1x36" }
      - { series: 'meridian_node_ready{job="meridian", instance="n2"}', values: "1x36" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n2"}', values: "2x36" }
      - { series: 'up{job="meridian", instance="n3"}', values: "1x36" }
      - { series: 'meridian_node_ready{job="meridian", instance="n3"}', values: "0x36" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n3"}', values: "0x36" }
      - { series: 'meridian_node_refuses{job="meridian", instance="n3", reason="no_lease"}', values: "1 1 0 1 1 0 1 1 0 1 1 0 1 1 0 1 1 0 1 1 0 1 1 0 1 1 0 1 1 0 1 1 0 1 1 0" }
    promql_expr_test:
      - expr: *fired
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="MeridianNodeNotReady", severity="page"}', value: 1 }

  - name: the leader's disk fills, and it steps down
    interval: 10s
    input_series:
      - { series: 'up{job="meridian", instance="n1"}', values: "1x36" }
      - { series: 'meridian_node_ready{job="meridian", instance="n1"}', values: "1x36" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n1"}', values: "2x36" }
      - { series: 'up{job="meridian", instance="n2"}', values: "1x36" }
      - { series: 'meridian_node_ready{job="meridian", instance="n2"}', values: "1x36" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n2"}', values: "2x36" }
      - { series: 'up{job="meridian", instance="n3"}', values: "1x36" }
      - { series: 'meridian_node_ready{job="meridian", instance="n3"}', values: "1x36" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n3"}', values: "2x36" }
      - { series: 'meridian_raft_is_leader{job="meridian", instance="n1"}', values: "1x5 0x30" }
      - { series: 'meridian_raft_is_leader{job="meridian", instance="n2"}', values: "0x5 1x30" }
      - { series: 'meridian_cluster_disk_low{job="meridian", instance="n1"}', values: "0x3 1x32" }
      - { series: 'meridian_cluster_disk_low{job="meridian", instance="n2"}', values: "0x36" }
      - { series: 'meridian_cluster_disk_low{job="meridian", instance="n3"}', values: "0x36" }
      - { series: 'meridian_cluster_writes_total{job="meridian", instance="n1", outcome="disk_full"}', values: "0x3 5x32" }
      - { series: 'meridian_cluster_writes_total{job="meridian", instance="n2", outcome="disk_full"}', values: "0x3 5x32" }
    promql_expr_test:
      - expr: *fired
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="MeridianDiskLow", severity="page"}', value: 1 }

  - name: the only node's disk fills
    interval: 10s
    input_series:
      - { series: 'up{job="meridian", instance="n1"}', values: "1x36" }
      - { series: 'meridian_node_ready{job="meridian", instance="n1"}', values: "1x36" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n1"}', values: "2x36" }
      - { series: 'meridian_raft_is_leader{job="meridian", instance="n1"}', values: "1x36" }
      - { series: 'meridian_cluster_disk_low{job="meridian", instance="n1"}', values: "0x3 1x32" }
      - { series: 'meridian_cluster_writes_total{job="meridian", instance="n1", outcome="disk_full"}', values: "0x3 1+1x32" }
    promql_expr_test:
      - expr: *fired
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="MeridianNoRoomForWrites", severity="page"}', value: 1 }

  - name: a disk is full only for a moment, but writes are rejected
    interval: 10s
    input_series:
      - { series: 'up{job="meridian", instance="n1"}', values: "1x36" }
      - { series: 'meridian_node_ready{job="meridian", instance="n1"}', values: "1x36" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n1"}', values: "2x36" }
      - { series: 'meridian_raft_is_leader{job="meridian", instance="n1"}', values: "1x36" }
      - { series: 'meridian_cluster_disk_low{job="meridian", instance="n1"}', values: "0x3 1 0x31" }
      - { series: 'meridian_cluster_writes_total{job="meridian", instance="n1", outcome="disk_full"}', values: "0x3 5x32" }
    promql_expr_test:
      - expr: *fired
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="MeridianWritesRefused", severity="page"}', value: 1 }

  - name: a node is sealed
    interval: 10s
    input_series:
      - { series: 'up{job="meridian", instance="n1"}', values: "1x36" }
      - { series: 'meridian_node_ready{job="meridian", instance="n1"}', values: "1x36" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n1"}', values: "2x36" }
      - { series: 'up{job="meridian", instance="n2"}', values: "1x36" }
      - { series: 'meridian_node_ready{job="meridian", instance="n2"}', values: "1x36" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n2"}', values: "2x36" }
      - { series: 'up{job="meridian", instance="n3"}', values: "1x36" }
      - { series: 'meridian_node_ready{job="meridian", instance="n3"}', values: "0x36" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n3"}', values: "2x36" }
      - { series: 'meridian_cluster_sealed{job="meridian", instance="n3"}', values: "1x36" }
      - { series: 'meridian_node_refuses{job="meridian", instance="n3", reason="sealed"}', values: "1x36" }
    promql_expr_test:
      - expr: *fired
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="MeridianNodeSealed", severity="page"}', value: 1 }

  - name: all nodes are sealed
    interval: 10s
    input_series:
      - { series: 'up{job="meridian", instance="n1"}', values: "1x36" }
      - { series: 'meridian_node_ready{job="meridian", instance="n1"}', values: "0x36" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n1"}', values: "2x36" }
      - { series: 'meridian_cluster_sealed{job="meridian", instance="n1"}', values: "1x36" }
      - { series: 'meridian_node_refuses{job="meridian", instance="n1", reason="sealed"}', values: "1x36" }
      - { series: 'up{job="meridian", instance="n2"}', values: "1x36" }
      - { series: 'meridian_node_ready{job="meridian", instance="n2"}', values: "0x36" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n2"}', values: "2x36" }
      - { series: 'meridian_cluster_sealed{job="meridian", instance="n2"}', values: "1x36" }
      - { series: 'meridian_node_refuses{job="meridian", instance="n2", reason="sealed"}', values: "1x36" }
      - { series: 'up{job="meridian", instance="n3"}', values: "1x36" }
      - { series: 'meridian_node_ready{job="meridian", instance="n3"}', values: "0x36" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n3"}', values: "2x36" }
      - { series: 'meridian_cluster_sealed{job="meridian", instance="n3"}', values: "1x36" }
      - { series: 'meridian_node_refuses{job="meridian", instance="n3", reason="sealed"}', values: "1x36" }
    promql_expr_test:
      - expr: *fired
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="MeridianReadsStopped", severity="page"}', value: 1 }

  - name: a node has a wrong clock
    interval: 10s
    input_series:
      - { series: 'up{job="meridian", instance="n1"}', values: "1x36" }
      - { series: 'meridian_node_ready{job="meridian", instance="n1"}', values: "1x36" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n1"}', values: "2x36" }
      - { series: 'up{job="meridian", instance="n2"}', values: "1x36" }
      - { series: 'meridian_node_ready{job="meridian", instance="n2"}', values: "1x36" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n2"}', values: "2x36" }
      - { series: 'up{job="meridian", instance="n3"}', values: "1x36" }
      - { series: 'meridian_node_ready{job="meridian", instance="n3"}', values: "1x3 0x32" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n3"}', values: "2x36" }
      - { series: 'meridian_node_refuses{job="meridian", instance="n3", reason="api"}', values: "0x3 1x32" }
    promql_expr_test:
      - expr: *fired
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="MeridianNodeNotReady", severity="page"}', value: 1 }

  - name: a sealed node does not hide the wrong clock of another
    interval: 10s
    input_series:
      - { series: 'up{job="meridian", instance="n1"}', values: "1x36" }
      - { series: 'meridian_node_ready{job="meridian", instance="n1"}', values: "1x36" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n1"}', values: "2x36" }
      - { series: 'up{job="meridian", instance="n2"}', values: "1x36" }
      - { series: 'meridian_node_ready{job="meridian", instance="n2"}', values: "0x36" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n2"}', values: "2x36" }
      - { series: 'meridian_cluster_sealed{job="meridian", instance="n2"}', values: "1x36" }
      - { series: 'meridian_node_refuses{job="meridian", instance="n2", reason="sealed"}', values: "1x36" }
      - { series: 'up{job="meridian", instance="n3"}', values: "1x36" }
      - { series: 'meridian_node_ready{job="meridian", instance="n3"}', values: "1x9 0x26" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n3"}', values: "2x36" }
      - { series: 'meridian_node_refuses{job="meridian", instance="n3", reason="api"}', values: "0x9 1x26" }
    promql_expr_test:
      - expr: *fired
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="MeridianNodeSealed", severity="page"}', value: 1 }
          - { labels: '{alertname="MeridianNodeNotReady", severity="page"}', value: 1 }
          - { labels: '{alertname="MeridianOneFaultAway", severity="page"}', value: 1 }

  - name: a disk stalls
    interval: 10s
    input_series:
      - { series: 'up{job="meridian", instance="n1"}', values: "1x36" }
      - { series: 'meridian_node_ready{job="meridian", instance="n1"}', values: "1x36" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n1"}', values: "2x36" }
      - { series: 'up{job="meridian", instance="n2"}', values: "1x36" }
      - { series: 'meridian_node_ready{job="meridian", instance="n2"}', values: "1x36" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n2"}', values: "2x36" }
      - { series: 'up{job="meridian", instance="n3"}', values: "1x36" }
      - { series: 'meridian_node_ready{job="meridian", instance="n3"}', values: "1x3 0x32" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n3"}', values: "2x3 0x32" }
      - { series: 'meridian_cluster_disk_failing{job="meridian", instance="n3"}', values: "0x3 1x32" }
      - { series: 'meridian_audit_failing{job="meridian", instance="n3"}', values: "0x3 1x32" }
    promql_expr_test:
      - expr: *fired
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="MeridianDiskFailing", severity="page"}', value: 1 }

  - name: a node waits for its state
    interval: 10s
    input_series:
      - { series: 'up{job="meridian", instance="n1"}', values: "1x36" }
      - { series: 'meridian_node_ready{job="meridian", instance="n1"}', values: "1x36" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n1"}', values: "2x36" }
      - { series: 'up{job="meridian", instance="n2"}', values: "1x36" }
      - { series: 'meridian_node_ready{job="meridian", instance="n2"}', values: "1x36" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n2"}', values: "2x36" }
      - { series: 'up{job="meridian", instance="n3"}', values: "1x36" }
      - { series: 'meridian_node_ready{job="meridian", instance="n3"}', values: "0x36" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n3"}', values: "0x36" }
      - { series: 'meridian_state_seeding{job="meridian", instance="n3"}', values: "1x36" }
    promql_expr_test:
      - expr: *fired
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="MeridianStateSeeding", severity="page"}', value: 1 }

  - name: backups are denied on every node
    interval: 10s
    input_series:
      - { series: 'up{job="meridian", instance="n1"}', values: "1x36" }
      - { series: 'meridian_node_ready{job="meridian", instance="n1"}', values: "1x36" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n1"}', values: "2x36" }
      - { series: 'meridian_backup_failing{job="meridian", instance="n1"}', values: "1x36" }
      - { series: 'meridian_backup_failing{job="meridian", instance="n2"}', values: "1x36" }
      - { series: 'meridian_backup_failing{job="meridian", instance="n3"}', values: "1x36" }
    promql_expr_test:
      - expr: *fired
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="MeridianBackupFailing", severity="ticket"}', value: 1 }

  - name: a rolling restart, in which each node is down for two scrapes and starting for two
    interval: 10s
    input_series:
      - { series: 'up{job="meridian", instance="n1"}', values: "1x1 0 0 1x32" }
      - { series: 'meridian_node_ready{job="meridian", instance="n1"}', values: "1x1 stale _ 0 0 1x30" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n1"}', values: "2x1 stale _ 0 0 2x30" }
      - { series: 'up{job="meridian", instance="n2"}', values: "1x5 0 0 1x28" }
      - { series: 'meridian_node_ready{job="meridian", instance="n2"}', values: "1x5 stale _ 0 0 1x26" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n2"}', values: "2x5 stale _ 0 0 2x26" }
      - { series: 'up{job="meridian", instance="n3"}', values: "1x9 0 0 1x24" }
      - { series: 'meridian_node_ready{job="meridian", instance="n3"}', values: "1x9 stale _ 0 0 1x22" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian", instance="n3"}', values: "2x9 stale _ 0 0 2x22" }
    promql_expr_test:
      - expr: *fired
        eval_time: 6m
        exp_samples: []

  # Region a stays at two voters through a restart, and its removed node still counts three. Region b has two voters for
  # 50 minutes while it grows.
  - name: two voters open a ticket after an hour
    interval: 1m
    input_series:
      - { series: 'meridian_cluster_voters{job="meridian-a", instance="n1"}', values: "2x29 0 2x31" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-a", instance="n1"}', values: "2x29 0 2x31" }
      - { series: 'meridian_cluster_voters{job="meridian-a", instance="n3"}', values: "3x62" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-a", instance="n3"}', values: "0x62" }
      - { series: 'meridian_cluster_voters{job="meridian-b", instance="n1"}', values: "2x49 3x12" }
      - { series: 'meridian_lease_remaining_seconds{job="meridian-b", instance="n1"}', values: "2x62" }
    alert_rule_test:
      - { alertname: MeridianTwoVoters, eval_time: 59m, exp_alerts: [] }
      - alertname: MeridianTwoVoters
        eval_time: 61m
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian-a }
            exp_annotations:
              summary: "meridian-a has only two voters, so the failure of either stops it: add a third"
              runbook_url: docs/runbooks/one-fault-away.md
