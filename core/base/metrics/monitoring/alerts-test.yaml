# Tests of the alerts: promtool test rules alerts-test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 15s
tests:
  - interval: 15s
    input_series:
      - { series: 'quorate_has_leader{job="q", instance="a", member="1"}', values: "1x4 0x20" }
      - { series: 'quorate_full{job="q", instance="a", member="1"}', values: "0x4 1x20" }
      - { series: 'quorate_term{job="q", instance="a", member="1"}', values: "1+1x24" }
      - { series: 'quorate_log_last_index{job="q", instance="a", member="1"}', values: "50000x40" }
      - { series: 'quorate_follower_matched_index{job="q", instance="a", member="2"}', values: "50000x40" }
      - { series: 'quorate_follower_matched_index{job="q", instance="a", member="3"}', values: "100x40" }
      - { series: 'quorate_follower_silent_seconds{job="q", instance="a", member="2"}', values: "0x40" }
      - { series: 'quorate_follower_silent_seconds{job="q", instance="a", member="3"}', values: "0+15x40" }
      - { series: 'apiserver_request_total{job="q", instance="a", verb="GET", code="200"}', values: "0+90x40" }
      - { series: 'apiserver_request_total{job="q", instance="a", verb="GET", code="503"}', values: "0+10x40" }
      - { series: 'quorate_service_refused_total{job="q", instance="a", address="127.1.128.1:80"}', values: "0+1x40" }
      - { series: 'quorate_clock_offset_seconds{job="q", instance="a"}', values: "-90x40" }
    alert_rule_test:
      - eval_time: 2m
        alertname: QuorateClockWrong
        exp_alerts:
          - exp_labels: { severity: warning, job: q, instance: a }
            exp_annotations:
              summary: A member of the store has a wrong clock
              description: The clock of a differs from those of most voters by 1m 30s.
      - { eval_time: 1m, alertname: QuorateNoLeader }
      - eval_time: 2m
        alertname: QuorateNoLeader
        exp_alerts:
          - exp_labels: { severity: critical, job: q, instance: a, member: 1 }
            exp_annotations:
              summary: Nothing can be written
              description: Member 1 knows no leader. More than half of the members have to run and reach each other.
      - { eval_time: 1m, alertname: QuorateStoreFull }
      - eval_time: 4m
        alertname: QuorateStoreFull
        exp_alerts:
          - exp_labels: { severity: critical, job: q, instance: a, member: 1 }
            exp_annotations:
              summary: The store is full
              description: Member 1 has reached its quota, and new objects are refused. Delete some, or start the servers with a larger quota.
      - eval_time: 6m
        alertname: QuorateMemberBehind
        exp_alerts:
          - exp_labels: { severity: warning, job: q, instance: a, member: 3 }
            exp_annotations:
              summary: A member of the store does not keep up
              description: Member 3 is 49.9k entries behind. Its disk or network is too slow.
      - eval_time: 4m
        alertname: QuorateMemberSilent
        exp_alerts:
          - exp_labels: { severity: warning, job: q, instance: a, member: 3 }
            exp_annotations:
              summary: A member of the store is gone
              description: The leader has not heard from member 3 for 4m 0s. Start its server again, or remove the member.
      - eval_time: 10m
        alertname: QuorateRequestsFail
        exp_alerts:
          - exp_labels: { severity: critical, job: q }
            exp_annotations:
              summary: The API refuses work
              description: 10% of the requests end with an error of the server.
      - eval_time: 10m
        alertname: QuorateServiceRefuses
        exp_alerts:
          - exp_labels: { severity: warning, job: q, instance: a, address: "127.1.128.1:80" }
            exp_annotations:
              summary: A Service has no ready pods
              description: Connections to 127.1.128.1:80 are refused. The dashboard says why its pods are not ready.
