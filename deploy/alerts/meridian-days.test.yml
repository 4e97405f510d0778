# Tests of alerts that span days, evaluated hourly: promtool test rules deploy/alerts/meridian-days.test.yml
rule_files: [meridian.rules.yml]
evaluation_interval: 1h

tests:
  # Certificates of both listeners, one of them renewed in time. A node that is still starting reports 0.
  - interval: 1d
    input_series:
      - { series: 'meridian_certificate_not_after_seconds{job="meridian-a", instance="n1", listener="api"}', values: "1728000x30" }
      - { series: 'meridian_certificate_not_after_seconds{job="meridian-a", instance="n1", listener="cluster"}', values: "1728000x9 8640000x20" }
      - { series: 'meridian_certificate_not_after_seconds{job="meridian-a", instance="n2", listener="cluster"}', values: "0x30" }
    alert_rule_test:
      - { alertname: MeridianCertificateEnds, eval_time: 5d, exp_alerts: [] }
      - alertname: MeridianCertificateEnds
        eval_time: 10d
        exp_alerts:
          - exp_labels: { severity: ticket, job: meridian-a, instance: n1, listener: api }
            exp_annotations:
              summary: "The api certificate of n1 expires in 10d 0h 0m 0s"
              runbook_url: docs/runbooks/certificate-ends.md
      - { alertname: MeridianCertificateEnded, eval_time: 18d, exp_alerts: [] }
      - alertname: MeridianCertificateEnded
        eval_time: 25d
        exp_alerts:
          - exp_labels: { severity: page, job: meridian-a, instance: n1, listener: api }
            exp_annotations:
              summary: "The api certificate of n1 has expired or expires within a day"
              runbook_url: docs/runbooks/certificate-ends.md

  # A CA expires on day 32. Its nodes raise one alert, which outlasts the expiry. A kind without an expiry reports 0.
  - interval: 1d
    input_series:
      - { series: 'meridian_expiry_timestamp_seconds{job="meridian-a", instance="n1", kind="api_ca"}', values: "2764800x33" }
      - { series: 'meridian_expiry_timestamp_seconds{job="meridian-a", instance="n2", kind="api_ca"}', values: "2764800x33" }
      - { series: 'meridian_expiry_timestamp_seconds{job="meridian-a", instance="n3", kind="api_ca"}', values: "0x33" }
      - { series: 'meridian_expiry_timestamp_seconds{job="meridian-a", instance="n1", kind="bridge"}', values: "0x33" }
    alert_rule_test:
      - { alertname: MeridianExpiryNear, eval_time: 1d, exp_alerts: [] }
      - alertname: MeridianExpiryNear
        eval_time: 2d
        exp_alerts: &expiry
          - exp_labels: { severity: ticket, job: meridian-a, kind: api_ca }
            exp_annotations:
              summary: "The first api_ca of meridian-a is valid only until 1970-02-02 00:00:00 +0000 UTC"
              runbook_url: docs/runbooks/expiry-near.md
      - { alertname: MeridianExpiryNear, eval_time: 33d, exp_alerts: *expiry }

  # A region that has vanished pages for a week.
  - interval: 1h
    input_series:
      - { series: 'up{job="meridian-a", instance="n1"}', values: "1x1 stale" }
    alert_rule_test:
      - alertname: MeridianRegionMissing
        eval_time: 7d
        exp_alerts:
          - exp_labels: { severity: page, job: meridian-a }
            exp_annotations:
              summary: "Prometheus has lost all nodes of meridian-a: the region may be down, and its other alerts cannot fire"
              runbook_url: docs/runbooks/nodes-missing.md
      - { alertname: MeridianRegionMissing, eval_time: 7d2h, exp_alerts: [] }

  # A member that has vanished pages for as long as it is a member.
  - interval: 1h
    input_series:
      - { series: 'up{job="meridian-a", instance="n1"}', values: "1x200" }
      - { series: 'up{job="meridian-a", instance="n2"}', values: "1x1 stale" }
      - { series: 'meridian_cluster_members{job="meridian-a", instance="n1"}', values: "2x200" }
      - { series: 'meridian_node_ready{job="meridian-a", instance="n1"}', values: "1x200" }
    alert_rule_test:
      - alertname: MeridianNodesMissing
        eval_time: 8d
        exp_alerts:
          - exp_labels: { severity: page, job: meridian-a }
            exp_annotations:
              summary: "Prometheus has no target for 1 of the nodes of meridian-a: they may be down"
              runbook_url: docs/runbooks/nodes-missing.md

  # In a region that does not report its members, it pages for a day.
  - interval: 1h
    input_series:
      - { series: 'up{job="meridian-a", instance="n1"}', values: "1x30" }
      - { series: 'meridian_node_ready{job="meridian-a", instance="n1"}', values: "1x30" }
      - { series: 'up{job="meridian-a", instance="n2"}', values: "1x1 stale" }
    alert_rule_test:
      - alertname: MeridianNodesMissing
        eval_time: 1d
        exp_alerts:
          - exp_labels: { severity: page, job: meridian-a }
            exp_annotations:
              summary: "Prometheus has no target for 1 of the nodes of meridian-a: they may be down"
              runbook_url: docs/runbooks/nodes-missing.md
      - { alertname: MeridianNodesMissing, eval_time: 26h, exp_alerts: [] }
