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
