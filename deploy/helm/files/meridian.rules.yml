# Copied from deploy/alerts by go test ./cmd/meridian/tests/repo -update. Do not edit.
# Prometheus alerts for a region. Scrape /metrics on listen.ops of every node. Use one job per region, named meridian or
# meridian-REGION, because region-wide expressions group by job. A job whose name starts with meridian-k8s-plugin is not
# a region.
#
# severity page: requests are failing, or will after one more failure. severity ticket: handle within the working day.
#
# One cause pages once: a rule for a consequence excludes the ALERTS that fire for its causes. So it must come after
# their rules in this group, and wait at least as long. A cause that is only pending hides nothing.
groups:
  - name: meridian
    rules:
      # Availability as callers see it, evaluated like `meridian status --check`.
      - alert: MeridianReadsStopped
        expr: count by (job) (up{job=~"meridian.*", job!~"meridian-k8s-plugin.*"}) unless on (job) meridian_node_ready == 1
        for: 10s
        labels: { severity: page }
        annotations:
          summary: "No node of {{ $labels.job }} serves reads or cryptographic operations"
          runbook_url: docs/runbooks/region-refuses.md
      # A leader with a full disk steps down within this time, if that helps.
      - alert: MeridianNoRoomForWrites
        expr: >-
          (
            count by (job) (meridian_cluster_disk_low == 1 and on (job, instance) meridian_raft_is_leader == 1)
            or count by (job) (meridian_cluster_disk_low == 1)
            unless on (job) count by (job) (meridian_cluster_disk_low == 0 and on (job, instance) meridian_lease_remaining_seconds > 0)
            > count by (job) (up{job=~"meridian.*", job!~"meridian-k8s-plugin.*"}) / 2
          ) unless on (job) ALERTS{alertstate="firing", alertname="MeridianReadsStopped"}
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.job }} rejects writes: its leader, or a majority of its nodes, is out of disk space"
          runbook_url: docs/runbooks/disk-low.md
      # The delay starts again with each proposal and each leader, so the rule drops the instance and looks back.
      - alert: MeridianWritesStalled
        expr: max by (job) (max_over_time(meridian_cluster_commit_delay_seconds[1m])) > 3
        for: 90s
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.job }} has a leader, but its writes take too long to commit or do not commit at all"
          runbook_url: docs/runbooks/writes-stalled.md
      # A node that has paged before an outage keeps its alert, which would otherwise resolve and page again.
      - alert: MeridianNodeDown
        expr: >-
          up{job=~"meridian.*", job!~"meridian-k8s-plugin.*"} == 0
          unless on (job, instance) (
            up and on (job) ALERTS{alertstate="firing", alertname="MeridianReadsStopped"}
            unless on (job, instance) ALERTS{alertstate="firing", alertname="MeridianNodeDown"}
          )
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} is not responding: the region tolerates one failure fewer"
          runbook_url: docs/runbooks/node-down.md
      # A target that leaves service discovery, such as a pod without an address, has no series at all, not even up == 0.
      - alert: MeridianRegionMissing
        expr: >-
          group by (job) (last_over_time(up{job=~"meridian.*", job!~"meridian-k8s-plugin.*"}[7d]))
          unless on (job) up
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "Prometheus has lost all nodes of {{ $labels.job }}: the region may be down, and its other alerts cannot fire"
          runbook_url: docs/runbooks/nodes-missing.md
      # If no node reports the number of members, the most targets of the last day stand in for it.
      - alert: MeridianNodesMissing
        expr: >-
          (
            max by (job) (meridian_cluster_members > 0)
            or max_over_time(count by (job) (up{job=~"meridian.*", job!~"meridian-k8s-plugin.*"})[1d:5m])
          ) - count by (job) (up) > 0
          unless on (job) ALERTS{alertstate="firing", alertname="MeridianReadsStopped"}
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "Prometheus has no target for {{ $value }} of the nodes of {{ $labels.job }}: they may be down"
          runbook_url: docs/runbooks/nodes-missing.md
      - alert: MeridianNothingScraped
        expr: absent(up{job=~"meridian.*"})
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "Prometheus scrapes no job whose name starts with meridian, so no region is monitored"
          runbook_url: docs/runbooks/nodes-missing.md
      # The member has already paged as down, missing or without a lease.
      - alert: MeridianMemberDown
        expr: max by (job, member) (meridian_cluster_member_down) == 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.member }} of {{ $labels.job }} is down but is still a member. If it is lost, run: meridian cluster token, then on a new host: meridian join TOKEN --replace {{ $labels.member }}"
          runbook_url: docs/runbooks/node-down.md
      - alert: MeridianNodeRestarts
        expr: changes(process_start_time_seconds{job=~"meridian.*", job!~"meridian-k8s-plugin.*"}[15m]) > 2
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} is restarting repeatedly"
          runbook_url: docs/runbooks/node-down.md
      - alert: MeridianReadsRefused
        expr: increase(meridian_lease_refused_reads_total[5m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} rejected {{ $value | humanize }} requests because it had no lease"
          runbook_url: docs/runbooks/no-lease.md
      - alert: MeridianNodeUnreachable
        expr: increase(meridian_cluster_unheard_total[10m]) > 0
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} stepped down as leader because the other nodes cannot connect to it at {{ $labels.address }}"
          runbook_url: docs/runbooks/no-lease.md
      - alert: MeridianLeaderStalled
        expr: increase(meridian_cluster_stalled_step_downs_total[1h]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} stepped down as leader because its disk or network kept writes from committing"
          runbook_url: docs/runbooks/writes-stalled.md
      - alert: MeridianNodeNotLetIn
        expr: >-
          meridian_node_refuses{reason=~"waiting|old_disk|unreachable"} == 1
          unless on (job) ALERTS{alertstate="firing", alertname="MeridianReadsStopped"}
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} cannot participate ({{ $labels.reason }}): run meridian status for the next step"
          runbook_url: docs/runbooks/node-not-let-in.md
      - alert: MeridianDiskRolledBack
        expr: meridian_cluster_rolled_back_timestamp_seconds > 0 and time() - meridian_cluster_rolled_back_timestamp_seconds < 3600
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} was started on a rolled-back disk"
          runbook_url: docs/runbooks/old-disk.md
      - alert: MeridianNodeCopied
        expr: max by (job) (meridian_cluster_copies) > 0
        labels: { severity: ticket }
        annotations:
          summary: "A duplicate of a node of {{ $labels.job }} was started and rejected: meridian status identifies it"
          runbook_url: docs/runbooks/node-copied.md
      - alert: MeridianForeignNode
        expr: max by (job) (meridian_cluster_foreign_nodes) > 0
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.job }} has contacted a node of another region with the same name: meridian status identifies it"
          runbook_url: docs/runbooks/foreign-node.md
      - alert: MeridianNoLease
        expr: >-
          meridian_node_refuses{reason="no_lease"} == 1 and on (job, instance) meridian_lease_remaining_seconds == 0
          unless on (job, instance) meridian_node_refuses{reason="behind"} == 1
          unless on (job) ALERTS{alertstate="firing", alertname="MeridianReadsStopped"}
          unless on (job, instance) ALERTS{alertstate="firing", alertname=~"MeridianNodeUnreachable|MeridianNodeNotLetIn"}
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} has no lease: it has no contact with a leader"
          runbook_url: docs/runbooks/no-lease.md
      # MeridianReadsStopped pages for this outage.
      - alert: MeridianNoLeader
        expr: sum by (job) (meridian_raft_is_leader) == 0 unless on (job) meridian_node_ready == 1
        for: 15s
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.job }} has no leader: Encrypt, Decrypt and writes are unavailable"
          runbook_url: docs/runbooks/no-leader.md
      - alert: MeridianNodeBehind
        expr: >-
          meridian_node_refuses{reason="behind"} == 1
          or max by (job) (meridian_cluster_applied_index) - on (job) group_right () meridian_cluster_applied_index > 10000
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} is lagging behind the region"
          runbook_url: docs/runbooks/node-behind.md
      - alert: MeridianNodeSealed
        expr: >-
          meridian_cluster_sealed == 1 and on (job, instance) meridian_node_refuses{reason="sealed"} == 1
          unless on (job) ALERTS{alertstate="firing", alertname="MeridianReadsStopped"}
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} is sealed: it cannot unwrap the keyring, so it rejects cryptographic operations"
          runbook_url: docs/runbooks/node-sealed.md
      - alert: MeridianNodeKeyFailing
        expr: meridian_keyring_node_key_failing == 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} cannot read or replace its node key: it may stay sealed after a restart"
          runbook_url: docs/runbooks/node-key-failing.md
      - alert: MeridianKeyringRotationSlow
        expr: time() - max by (job) (meridian_keyring_rotation_started_timestamp_seconds > 0) > 3600
        labels: { severity: ticket }
        annotations:
          summary: "The rotation of the keyring of {{ $labels.job }} has been running for more than an hour"
          runbook_url: docs/runbooks/keyring-rotation-slow.md
      - alert: MeridianNodeRemoved
        expr: meridian_node_refuses{reason="removed"} == 1
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} is no longer a member of its region"
          runbook_url: docs/runbooks/node-removed.md
      - alert: MeridianStorageFault
        expr: meridian_cluster_healthy == 0
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} had a fatal storage error and should have exited"
          runbook_url: docs/runbooks/storage-fault.md
      - alert: MeridianStorageSlow
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(meridian_cluster_storage_seconds_bucket[5m]))) > 0.05
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} waits {{ $value | humanizeDuration }} for its disk at the 99th percentile"
          runbook_url: docs/runbooks/storage-slow.md
      - alert: MeridianDiskFailing
        expr: meridian_cluster_disk_failing == 1
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "The disk of {{ $labels.instance }} is stalled or failing, so the node can store neither writes nor votes"
          runbook_url: docs/runbooks/disk-failing.md
      - alert: MeridianDiskLow
        expr: >-
          meridian_cluster_disk_low == 1
          unless on (job, instance) (
            meridian_cluster_disk_low and on (job) ALERTS{alertstate="firing", alertname="MeridianNoRoomForWrites"}
            unless on (job, instance) ALERTS{alertstate="firing", alertname="MeridianDiskLow"}
          )
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} is out of disk space; as a leader it rejects writes"
          runbook_url: docs/runbooks/disk-low.md
      - alert: MeridianWritesUncertain
        expr: increase(meridian_cluster_writes_total{outcome="unknown"}[10m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} could not determine the outcome of {{ $value | humanize }} writes"
          runbook_url: docs/runbooks/writes-uncertain.md
      - alert: MeridianStateDiffers
        expr: meridian_state_differs == 1
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} and another node have different states at the same index"
          runbook_url: docs/runbooks/states-differ.md
      - alert: MeridianStateNotCompared
        expr: time() - meridian_state_compared_timestamp_seconds > 900
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has not confirmed for 15 minutes that its state matches a quorum's"
          runbook_url: docs/runbooks/state-not-compared.md
      - alert: MeridianStateSeeding
        expr: meridian_state_seeding == 1
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} has lost its state and cannot fetch it from the other nodes"
          runbook_url: docs/runbooks/state-seeding.md
      - alert: MeridianStateCorrupt
        expr: meridian_state_corrupt == 1
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} cannot repair its corrupt state or snapshot"
          runbook_url: docs/runbooks/state-corrupt.md
      - alert: MeridianStateRebuilt
        expr: time() - meridian_state_rebuilt_timestamp_seconds < 3600
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} found its state corrupt or missing and rebuilt it"
          runbook_url: docs/runbooks/state-rebuilt.md
      - alert: MeridianClocksDisagree
        expr: meridian_cluster_clock_alarm == 1
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "The clocks of {{ $labels.job }} disagree: scheduled key destruction is paused"
          runbook_url: docs/runbooks/clocks-disagree.md
      - alert: MeridianRotationsHeld
        expr: meridian_cluster_rotations_held == 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.job }} is running out of key versions: scheduled rotations are paused"
          runbook_url: docs/runbooks/rotations-held.md
      - alert: MeridianBadKeyVersion
        expr: increase(meridian_cluster_bad_versions_total[1h]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} found a new key version that failed its self-check before it was used"
          runbook_url: docs/runbooks/bad-key-version.md
      - alert: MeridianDeletedKeyCalled
        expr: max by (job) (max_over_time(meridian_api_deleted_keys_called[2m])) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.job }} will destroy a key that is still called: undelete the key, or stop the caller"
          runbook_url: docs/runbooks/deleted-key-called.md
      - alert: MeridianExpiryNear
        expr: min by (job, kind) (meridian_expiry_timestamp_seconds > 0) <= time() + 30 * 86400
        labels: { severity: ticket }
        annotations:
          summary: "The first {{ $labels.kind }} of {{ $labels.job }} is valid only until {{ $value | humanizeTimestamp }}"
          runbook_url: docs/runbooks/expiry-near.md
      - alert: MeridianCertificateEnds
        expr: 0 < meridian_certificate_not_after_seconds - time() < 14 * 86400
        labels: { severity: ticket }
        annotations:
          summary: "The {{ $labels.listener }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          runbook_url: docs/runbooks/certificate-ends.md
      - alert: MeridianCertificateEnded
        expr: meridian_certificate_not_after_seconds > 0 and meridian_certificate_not_after_seconds < time() + 86400
        labels: { severity: page }
        annotations:
          summary: "The {{ $labels.listener }} certificate of {{ $labels.instance }} has expired or expires within a day"
          runbook_url: docs/runbooks/certificate-ends.md
      # Health checks have other reasons. A scan can look like a caller that hangs up, but does not last.
      - alert: MeridianCertificateRejected
        expr: sum by (job, instance) (rate(meridian_api_handshakes_failed_total{reason=~"certificate|hung_up"}[2m])) > 0.1
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "Callers keep rejecting the certificate of {{ $labels.instance }}"
          runbook_url: docs/runbooks/certificate-rejected.md
      - alert: MeridianCallersThrottled
        expr: sum by (job, instance) (rate(meridian_api_requests_total{code="Rejected.Throttling"}[5m])) > 0 or sum by (job, instance) (rate(meridian_api_connections_refused_total[5m])) > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} keeps throttling a caller that exceeds its share"
          runbook_url: docs/runbooks/callers-throttled.md
      # Nonces expire in steps of two minutes, so the rule looks back over a step.
      - alert: MeridianNoncesHigh
        expr: max_over_time(meridian_api_nonces_used_ratio[3m]) >= 0.8
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} uses 80 % or more of limits.nonces_per_key: at the limit, it throttles a user for minutes"
          runbook_url: docs/runbooks/callers-throttled.md
      - alert: MeridianHandlerPanicked
        expr: increase(meridian_api_panics_total[10m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} failed {{ $value | humanize }} requests with InternalFailure after a panic"
          runbook_url: docs/runbooks/handler-panicked.md
      - alert: MeridianBackupTooOld
        expr: >-
          min by (job) (meridian_backup_age_seconds) > 2 * max by (job) (meridian_backup_interval_seconds > 0) + 600
          unless on (job) ALERTS{alertstate="firing", alertname="MeridianReadsStopped"}
        for: 10m # the age is +Inf until the first backup is complete
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.job }} has missed two scheduled backups, or has none"
          runbook_url: docs/runbooks/backups-fail.md
      - alert: MeridianBackupsNotScheduled
        expr: max by (job) (meridian_backup_interval_seconds) == 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.job }} has no scheduled backups: losing its disks would lose its keys"
          runbook_url: docs/runbooks/backups-fail.md
      - alert: MeridianBackupFailing
        expr: count by (job) (meridian_backup_failing == 1)
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $value }} of the nodes of {{ $labels.job }} cannot write backups or the list of destroyed keys"
          runbook_url: docs/runbooks/backups-fail.md
      - alert: MeridianAuditFailing
        expr: >-
          max by (job, instance) (meridian_audit_failing) == 1
          unless on (job, instance) ALERTS{alertstate="firing", alertname="MeridianDiskFailing"}
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} cannot write its audit log and is rejecting requests"
          runbook_url: docs/runbooks/audit-trail.md
      - alert: MeridianAuditGivesWay
        expr: increase(meridian_audit_gave_way_total[10m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} is evicting key usage records from its audit log because it is low on space"
          runbook_url: docs/runbooks/audit-trail.md

      - alert: MeridianAuditHistoryShort
        expr: meridian_audit_oldest_record_age_seconds{file="uses"} < 86400 and increase(meridian_audit_evicted_files_total{file="uses"}[1h]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} evicts audit records that are less than a day old"
          runbook_url: docs/runbooks/audit-trail.md

      - alert: MeridianAuditFileLost
        expr: sum by (job, instance) (increase(meridian_audit_lost_files_total[1h])) > 0
        labels: { severity: page }
        annotations:
          summary: "Another program removed or replaced an open audit file of {{ $labels.instance }}"
          runbook_url: docs/runbooks/audit-trail.md

      # The next three alerts page for causes that have no page of their own, such as a wrong clock.
      - alert: MeridianNodeNotReady
        expr: >-
          meridian_node_ready == 0
          unless on (job) ALERTS{alertstate="firing", alertname="MeridianReadsStopped"}
          unless on (job, instance) ALERTS{alertstate="firing", alertname=~"MeridianNoLease|MeridianNodeUnreachable|MeridianNodeNotLetIn"}
          unless on (job, instance) ALERTS{alertstate="firing", alertname=~"MeridianNodeSealed|MeridianStateSeeding|MeridianStorageFault"}
          unless on (job, instance) ALERTS{alertstate="firing", alertname=~"MeridianDiskFailing|MeridianAuditFailing"}
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} rejects reads and cryptographic operations"
          runbook_url: docs/runbooks/node-not-ready.md
      # A single faulty node pages only with its own alert.
      - alert: MeridianOneFaultAway
        expr: >-
          (
            count by (job) (meridian_lease_remaining_seconds > 0 unless on (job, instance) meridian_cluster_disk_low == 1)
            <= count by (job) (up{job=~"meridian.*", job!~"meridian-k8s-plugin.*"}) / 2 + 1
            > count by (job) (up{job=~"meridian.*", job!~"meridian-k8s-plugin.*"}) / 2
            or count by (job) (meridian_node_ready == 1) == 1
          ) and on (job) count by (job) (up{job=~"meridian.*", job!~"meridian-k8s-plugin.*"}) > 2
          unless on (job) count by (job) (up{job=~"meridian.*", job!~"meridian-k8s-plugin.*"} == 0) == 1
          unless on (job) count by (job) (group by (job, instance) (
            ALERTS{alertstate="firing", alertname=~"MeridianNodeNotReady|MeridianNoLease|MeridianNodeUnreachable|MeridianNodeNotLetIn"}
            or ALERTS{alertstate="firing", alertname=~"MeridianNodeSealed|MeridianStateSeeding|MeridianStorageFault"}
            or ALERTS{alertstate="firing", alertname=~"MeridianDiskLow|MeridianDiskFailing|MeridianAuditFailing"}
          )) == 1
          unless on (job) ALERTS{alertstate="firing", alertname=~"MeridianReadsStopped|MeridianNoRoomForWrites"}
        for: 90s
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.job }} is serving but cannot tolerate another failure: losing one more node stops writes or reads"
          runbook_url: docs/runbooks/one-fault-away.md
      # A rejected write counts for five minutes, so the rule looks back for its cause.
      - alert: MeridianWritesRefused
        expr: >-
          sum by (job, outcome) (
            increase(meridian_cluster_writes_total{outcome="unavailable"}[5m]) > 0
            unless on (job) last_over_time(ALERTS{alertstate="firing", alertname=~"MeridianReadsStopped|MeridianWritesStalled"}[6m])
            unless on (job, instance) last_over_time(ALERTS{alertstate="firing", alertname=~"MeridianNoLease|MeridianNodeUnreachable|MeridianNodeNotReady"}[6m])
            unless on (job, instance) last_over_time(ALERTS{alertstate="firing", alertname=~"MeridianDiskFailing|MeridianAuditFailing"}[6m])
            or increase(meridian_cluster_writes_total{outcome="throttled"}[5m]) > 0
            unless on (job) last_over_time(ALERTS{alertstate="firing", alertname="MeridianWritesStalled"}[6m])
            or increase(meridian_cluster_writes_total{outcome="disk_full"}[5m]) > 0
            unless on (job) last_over_time(ALERTS{alertstate="firing", alertname=~"MeridianDiskLow|MeridianNoRoomForWrites"}[6m])
          )
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.job }} rejected writes: {{ $labels.outcome }}"
          runbook_url: docs/runbooks/writes-refused.md

      # Only a node with a lease knows the current voters. The rule looks back, so that a restart does not reset it.
      - alert: MeridianTwoVoters
        expr: >-
          max by (job) (max_over_time(
            (meridian_cluster_voters and on (job, instance) meridian_lease_remaining_seconds > 0)[5m:1m]
          )) == 2
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.job }} has only two voters, so the failure of either stops it: add a third"
          runbook_url: docs/runbooks/one-fault-away.md
      - alert: MeridianKeyVersionsHigh
        expr: max by (job) (meridian_cluster_key_versions) >= 0.8 * min by (job) (meridian_cluster_key_versions_limit > 0)
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.job }} uses 80 % or more of limits.key_versions: rotation stops before the limit"
          runbook_url: docs/runbooks/rotations-held.md

      # Multi-region keys. Only the leader reports these series, and a new leader must first compare the keys again. The
      # rules therefore drop the instance and look back three minutes, so that an election does not reset an alert.
      - alert: MeridianReplicaUnreachable
        expr: max by (job, peer) (max_over_time(meridian_replica_problem_keys{problem="unreachable"}[3m])) > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.job }} cannot reach {{ $labels.peer }}: rotations and changes of multi-region keys wait for it. See docs/operations/lost-region.md"
          runbook_url: docs/runbooks/replica-unreachable.md
      - alert: MeridianReplicaIncomplete
        expr: max by (job, peer) (max_over_time(meridian_replica_problem_keys{problem=~"lacks_key|lacks_version|refused|unusable"}[3m])) > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.peer }} lacks or refuses keys or key versions of {{ $labels.job }}: a failover may not decrypt everything"
          runbook_url: docs/runbooks/replica-incomplete.md
      - alert: MeridianPrimaryRegionDiffers
        expr: max by (job, peer) (max_over_time(meridian_replica_problem_keys{problem="other_primary"}[3m])) > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.job }} and {{ $labels.peer }} disagree on the primary region of a key, or the key has none"
          runbook_url: docs/runbooks/primary-region-differs.md
      - alert: MeridianPrimaryLacksVersion
        expr: max by (job, peer) (max_over_time(meridian_replica_problem_keys{problem="extra_version"}[3m])) > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.peer }} has key versions that their primary region {{ $labels.job }} lacks"
          runbook_url: docs/runbooks/primary-lacks-version.md
      - alert: MeridianKeyVersionPending
        expr: max by (job) (max_over_time(meridian_replica_pending_age_seconds[3m])) > 3600
        labels: { severity: ticket }
        annotations:
          summary: "A new key version of {{ $labels.job }} has waited for other regions for over an hour: the previous version stays in use"
          runbook_url: docs/runbooks/version-pending.md

      # Paired regions. Only the leader of a paired region reports these series, so the rules drop the instance and look
      # back over an election. The leader itself waits 15 seconds before it calls the partner unreachable.
      - alert: MeridianPartnerUnreachable
        expr: >-
          min by (job) (min_over_time(meridian_pair_partner_reachable[1m])) == 0
          unless on (job) max_over_time(meridian_pair_state{state=~"survivor|lost|restored"}[1m]) == 1
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.job }} cannot reach its paired region: changes and revocations do not arrive. See docs/operations/lost-region.md"
          runbook_url: docs/runbooks/partner-unreachable.md
      - alert: MeridianPairedUsersRejected
        expr: max by (job, state) (max_over_time(meridian_pair_state{state=~"lost|restored|returning"}[1m])) == 1
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.job }} is {{ $labels.state }}, and serves no paired user until it has rejoined. See docs/operations/lost-region.md"
          runbook_url: docs/runbooks/pair-split.md
      - alert: MeridianPartnerNotRejoined
        expr: max by (job) (max_over_time(meridian_pair_state{state=~"survivor|merging"}[1m])) == 1
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.job }} has taken over, and no other region has its changes since then. See docs/operations/lost-region.md"
          runbook_url: docs/runbooks/pair-split.md
      - alert: MeridianPairChangesPending
        expr: >-
          max by (job) (max_over_time(meridian_pair_pending_age_seconds[1m])) > 60
          and on (job) max_over_time(meridian_pair_state{state="active"}[1m]) == 1
          unless on (job) min_over_time(meridian_pair_partner_reachable[1m]) == 0
        labels: { severity: ticket }
        annotations:
          summary: "The loss of {{ $labels.job }} or its paired region would lose changes from the last {{ $value | humanizeDuration }}"
          runbook_url: docs/runbooks/pair-incomplete.md
      - alert: MeridianPairHasProblems
        expr: max by (job, in) (max_over_time(meridian_pair_missing{reason="problem"}[1m])) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The pair of {{ $labels.job }} does not protect {{ $value }} of its keys, users and policies (missing: {{ $labels.in }})"
          runbook_url: docs/runbooks/pair-incomplete.md
      - alert: MeridianChangesMisdirected
        expr: >-
          sum by (job) (increase(meridian_pair_misdirected_changes_total[12m])) > 0
          and sum by (job) (increase(meridian_pair_misdirected_changes_total[30m])) > 2.5
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.job }} keeps rejecting changes that belong to its partner: point the name back, or hand over"
          runbook_url: docs/runbooks/changes-misdirected.md
      - alert: MeridianHandoverStuck
        expr: max by (job) (max_over_time(meridian_pair_handover_idle_seconds[1m])) > 60
        labels: { severity: page }
        annotations:
          summary: "A handover of {{ $labels.job }} has made no progress for {{ $value | humanizeDuration }}: changes may be paused"
          runbook_url: docs/runbooks/handover-stuck.md
      # This rule covers the causes that the others do not, such as a partner that was restored or has left the pair.
      - alert: MeridianPairNotReady
        expr: >-
          max by (job) (max_over_time(meridian_pair_ready[1m])) == 0
          and on (job) max_over_time(meridian_pair_state{state="active"}[1m]) == 1
          unless on (job) min_over_time(meridian_pair_partner_reachable[1m]) == 0
          unless on (job) max_over_time(meridian_pair_missing[1m]) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.job }} and its paired region exchange no changes, although both respond"
          runbook_url: docs/runbooks/pair-split.md

      # Issuers of workloads' tokens. The leader polls their keys, so the rules drop the instance and look back over an
      # election and the next poll.
      - alert: MeridianIssuerKeysFailing
        expr: max by (job) (max_over_time(meridian_issuers_failing[2m])) > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.job }} cannot update the keys of {{ $value }} of its issuers: tokens with a new key would be rejected"
          runbook_url: docs/runbooks/issuer-keys.md
      # Uploaded keys go stale without a failed poll. This is only a ticket, because a stranger can send such a token.
      - alert: MeridianIssuerKeyUnknown
        expr: sum by (job, issuer) (increase(meridian_issuer_unknown_keys_total[6m])) > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.job }} keeps rejecting tokens of issuer {{ $labels.issuer }}, because it lacks the key that signed them"
          runbook_url: docs/runbooks/issuer-keys.md
