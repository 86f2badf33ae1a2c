# Alerts for Prometheus, on the metrics that the API server serves at /metrics. Load them under `rule_files`.
groups:
  - name: quorate
    rules:
      - alert: QuorateNoLeader
        expr: quorate_has_leader == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: Nothing can be written
          description: Member {{ $labels.member }} knows no leader. More than half of the members have to run and reach each other.
      - alert: QuorateStoreFull
        expr: quorate_full == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The store is full
          description: Member {{ $labels.member }} has reached its quota, and new objects are refused. Delete some, or start the servers with a larger quota.
      - alert: QuorateMemberSilent
        expr: quorate_follower_silent_seconds > 30
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: A member of the store is gone
          description: The leader has not heard from member {{ $labels.member }} for {{ $value | humanizeDuration }}. Start its server again, or remove the member.
      - alert: QuorateMemberBehind
        expr: >-
          max by (job, instance) (quorate_log_last_index)
          - on (job, instance) group_right () quorate_follower_matched_index > 10000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A member of the store does not keep up
          description: Member {{ $labels.member }} is {{ $value | humanize }} entries behind. Its disk or network is too slow.
      - alert: QuorateElections
        expr: changes(quorate_term[1h]) > 5
        labels: { severity: warning }
        annotations:
          summary: The leader changes all the time
          description: Member {{ $labels.member }} has seen {{ $value }} elections in an hour. Look at the latency of disks and network.
      - alert: QuorateLeaderResigned
        expr: increase(quorate_resignations_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: A leader has made no progress, and has given way
          description: The log of {{ $labels.instance }} has the cause.
      - alert: QuorateDiskHangs
        expr: quorate_log_wait_seconds > 1
        for: 30s
        labels: { severity: warning }
        annotations:
          summary: A member of the store waits for its disk
          description: A write of the log of {{ $labels.instance }} has not returned for {{ $value | humanizeDuration }}.
      - alert: QuorateClockWrong
        expr: abs(quorate_clock_offset_seconds) > 10
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: A member of the store has a wrong clock
          description: The clock of {{ $labels.instance }} differs from those of most voters by {{ $value | humanizeDuration }}.
      - alert: QuorateOverloaded
        expr: rate(quorate_overload_refusals_total[5m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The store gets more writes than it can apply
          description: The member in {{ $labels.instance }} refuses {{ $value | humanize }} requests a second.
      - alert: QuorateRequestsFail
        expr: >-
          sum by (job) (rate(apiserver_request_total{code=~"5.."}[5m]))
          / sum by (job) (rate(apiserver_request_total[5m])) > 0.05
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The API refuses work
          description: "{{ $value | humanizePercentage }} of the requests end with an error of the server."
      - alert: QuorateRequestsSlow
        expr: >-
          histogram_quantile(0.99, sum by (job, verb, le)
          (rate(apiserver_request_duration_seconds_bucket{verb!~"WATCH|CONNECT"}[5m]))) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The API is slow
          description: One in a hundred {{ $labels.verb }} requests takes longer than {{ $value | humanizeDuration }}.
      - alert: QuorateReconcilerFails
        expr: >-
          sum by (job, controller) (rate(controller_runtime_reconcile_errors_total[10m]))
          / sum by (job, controller) (rate(controller_runtime_reconcile_total[10m])) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: A reconciler does not get on
          description: More than half of what {{ $labels.controller }} does has failed for ten minutes. The events say why.
      - alert: QuorateReconcilerPanics
        expr: increase(controller_runtime_reconcile_panics_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: A reconciler panics
          description: The log of {{ $labels.instance }} has the place where {{ $labels.controller }} panicked.
      - alert: QuorateAgentPanics
        expr: increase(quorate_agent_panics_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: An executor, a volume driver or a network panics
          description: "The log of {{ $labels.instance }} has the place where {{ $labels.of }} panicked in {{ $labels.call }}. The agent tries again."
      - alert: QuorateExtensionPanics
        expr: increase(quorate_extension_panics_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: Code of the application panics
          description: "The log of {{ $labels.instance }} has the place where {{ $labels.extension }} {{ $labels.name }} panicked in {{ $labels.method }}."
      - alert: QuorateExtensionStuck
        expr: quorate_extension_stuck_calls > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Code of the application does not return
          description: "{{ $labels.extension }} {{ $labels.name }} hangs in {{ $labels.method }}. The log of {{ $labels.instance }} names the object."
      - alert: QuorateReconcilerLoops
        expr: increase(quorate_reconcile_loops_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: A reconciler works in a circle
          description: "{{ $labels.controller }} has the same object again and again: most often another writer undoes what it does."
      - alert: QuorateServiceRefuses
        expr: rate(quorate_service_refused_total[5m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A Service has no ready pods
          description: Connections to {{ $labels.address }} are refused. The dashboard says why its pods are not ready.
      - alert: QuorateFilesRunOut
        expr: process_open_fds / process_max_fds > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The server runs out of files
          description: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of the files open that it may. Raise its limit (ulimit -n)."
      - alert: QuorateStoreNearQuota
        expr: quorate_state_bytes / quorate_quota_bytes > 0.8
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The store comes near its quota
          description: "Member {{ $labels.member }} uses {{ $value | humanizePercentage }} of it. Delete objects, or start the servers with a larger quota."
