# Prometheus alert rules for bzzz. docs/how-to/monitoring.md explains how to collect the metrics.
groups:
  - name: bzzz
    rules:
      # `up` describes the proxy or node_exporter, so it can be 1 while the daemon is down.
      # A target is expected to have a daemon if its job is named bzzz or it recently had one.
      - alert: BzzzDown
        expr: |
          group by (job, instance) (
            bzzz_up == 0
            or up{job="bzzz"} == 0
            or (
              (up{job="bzzz"} or (up and on (job, instance) last_over_time(bzzz_info[1d])))
              unless on (job, instance) bzzz_info
            )
          )
          or on () absent(bzzz_info)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The bzzz daemon is not responding on {{ or $labels.instance \"any host\" }}"
          runbook: "Check `systemctl status bzzz` and the exporter or proxy, then see docs/how-to/troubleshooting.md"
      # `changes` does not compare the host's clock with that of Prometheus.
      - alert: BzzzMetricsStale
        expr: |
          changes(node_textfile_mtime_seconds{file=~"(.*/)?bzzz[.]prom"}[5m]) == 0
          and node_textfile_mtime_seconds
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The bzzz metrics of {{ $labels.instance }} are no longer updated, so its state is unknown"
          runbook: "Check the cron job or timer that writes bzzz.prom, and `systemctl status bzzz`"
      - alert: BzzzNotReady
        expr: bzzz_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          runbook: "Run `bzzz status` on the host for details"
      - alert: BzzzPartFailed
        expr: bzzz_health == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Component {{ $labels.component }} on {{ $labels.instance }} has failed"
          runbook: "Run `bzzz health` on the host for details"
      - alert: BzzzPartDegraded
        expr: bzzz_health == 0.5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Component {{ $labels.component }} on {{ $labels.instance }} is degraded"
          runbook: "Run `bzzz health` on the host for details"
      - alert: BzzzNoMajority
        expr: bzzz_voters_connected <= bzzz_roster_voters / 2
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot reach a majority of the voters, so the roster cannot change"
          runbook: "Start the voters that `bzzz roster` and `bzzz peers` show as disconnected"
      - alert: BzzzOneVoterFromNoMajority
        expr: bzzz_voters_connected - 1 <= bzzz_roster_voters / 2 and bzzz_roster_voters > 2
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} will lose quorum if one more voter fails"
          runbook: "Start the voters that `bzzz peers` shows as disconnected"
      - alert: BzzzManyElections
        expr: changes(bzzz_term[1h]) > 10
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has seen more than 10 elections in the last hour"
          runbook: "Run `bzzz leader --history` to see why each election started"
      - alert: BzzzSessionsFail
        expr: |
          sum by (instance) (rate(bzzz_sessions_total{state="failed"}[15m]))
            > 0.05 * sum by (instance) (rate(bzzz_sessions_total[15m]))
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "More than 5% of the sessions on {{ $labels.instance }} are failing"
          runbook: "Run `bzzz session ls` on the host to list the failed sessions"
      - alert: BzzzRequestsRefused
        expr: increase(bzzz_sign_requests_dropped_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} rejected signing requests because its queue was full"
          runbook: Spread the requests over several hosts, or lower their rate
      # A series starts with its first refusal, which `increase` does not see.
      - alert: BzzzRefusedByPolicy
        expr: |
          sum by (job, instance, key, rule) (
            increase(bzzz_refused_requests_total[10m]) > 0
            or (bzzz_refused_requests_total unless bzzz_refused_requests_total offset 10m)
          )
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports refused requests for key {{ $labels.key }} (rule {{ $labels.rule }})"
          runbook: "Run `bzzz audit --outcome refused` for the user. If its login may be stolen, run `bzzz user remove NAME`."
      - alert: BzzzKeyOverdue
        expr: bzzz_keys_overdue > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses to sign with keys whose shares are older than sessions.key_max_age"
          runbook: "Run `bzzz status` on the host, then `bzzz key refresh NAME`"
      - alert: BzzzKeyUnusable
        expr: bzzz_keys_at_risk{problem="unusable"} > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reports keys that have too few holders to sign or decrypt"
          runbook: "Run `bzzz doctor` on the host for the keys and the remedy"
      - alert: BzzzShareDamaged
        expr: bzzz_keys_at_risk{problem="bad_share"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports a damaged, missing or outdated share on a holder"
          runbook: "Run `bzzz doctor` on the host for the keys and the remedy"
      - alert: BzzzKeyNoSpare
        expr: bzzz_keys_at_risk{problem="no_spare"} > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports keys that will be unusable if one more holder fails"
          runbook: "Run `bzzz doctor` on the host for the keys and the remedy"
      - alert: BzzzBackupOutdated
        expr: bzzz_keys_without_backup > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has shares or rules that are in no snapshot"
          runbook: "Run `bzzz snapshot save`, which needs recovery keys (docs/how-to/back-up.md)"
      - alert: BzzzSnapshotMissing
        expr: bzzz_keys_at_risk{problem="no_snapshot"} > 0 or ignoring(problem) bzzz_last_snapshot_timestamp_seconds == 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} knows of no snapshot with the current keys"
          runbook: "Run `bzzz snapshot save FILE`, or set snapshot.dir on one host"
      - alert: BzzzSnapshotOld
        expr: time() - (bzzz_last_snapshot_timestamp_seconds != 0) > 2 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} knows of no snapshot from the last two days"
          runbook: "Run `bzzz doctor` on the host that sets snapshot.dir, or run `bzzz snapshot save FILE`"
      - alert: BzzzSnapshotFailing
        expr: bzzz_snapshot_failing > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot save a complete automatic snapshot"
          runbook: "Run `bzzz doctor` on the host for the cause and the remedy"
      - alert: BzzzRecoveryKeyMismatch
        expr: bzzz_keys_at_risk{problem="recovery_mismatch"} > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reports a holder that seals its shares to an unexpected recovery key"
          runbook: "Run `bzzz doctor` on the host. Unless you are changing the recovery list, treat that holder as compromised"
      - alert: BzzzKeyUnprotected
        expr: bzzz_keys_at_risk{problem="unprotected"} > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports key holders without a recovery key"
          runbook: "List every holder in hosts.txt, and run `bzzz recovery set hosts.txt` on every host"
      - alert: BzzzOldSharesRetained
        expr: bzzz_keys_at_risk{problem="old_shares"} > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot erase old shares, because a holder has not confirmed its new share"
          runbook: "Run `bzzz doctor` on the host for the keys and the remedy"
      # Both counters start at 0 and increase in turn, so their difference is the current state.
      - alert: BzzzFellBack
        expr: |
          bzzz_fallback_events_total > bzzz_recovery_events_total
          unless on (job, instance, component) bzzz_backend{backend="mock"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Component {{ $labels.component }} on {{ $labels.instance }} has fallen back to its local backend"
          runbook: "Run `bzzz backend show` and `bzzz peers` on the host"
      # bzzz_error_rate_real is an average since the daemon started, so it does not suit an alert.
      - alert: BzzzNetworkErrors
        expr: rate(bzzz_real_errors_total[10m]) > 0.1 * rate(bzzz_real_requests_total[10m])
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "More than 10% of network requests from {{ $labels.component }} are failing on {{ $labels.instance }}"
          runbook: "Run `bzzz peers` on the host to check its connections"
      - alert: BzzzSettingsDiffer
        expr: bzzz_settings_differing > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Cluster-wide settings differ between hosts
          runbook: "Run `bzzz config diff` to list the differences"
      - alert: BzzzStoreFull
        expr: bzzz_record_store_used_ratio > 0.8 or bzzz_audit_used_ratio > 0.9 or bzzz_version_room_used_ratio > 0.8
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A store on {{ $labels.instance }} is nearly full"
          runbook: "Run `bzzz status` on the host to see what is using the space"
      # Both periods must show the growth, so that one upload does not fire it.
      # From 85%, a host can reject writes to its largest files.
      - alert: BzzzStoreFilling
        expr: >-
          bzzz_version_room_used_ratio <= 0.8
          and predict_linear(bzzz_version_room_used_ratio[1h], 7 * 86400) > 0.85
          and predict_linear(bzzz_version_room_used_ratio[1h] offset 1h, 7 * 86400) > 0.85
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The file store on {{ $labels.instance }} will be full within 7 days"
          runbook: "Run `bzzz doctor` on the host for the largest files, and `bzzz compact PATH --keep N` to drop their old versions"
      - alert: BzzzAccessFork
        expr: bzzz_access_hosts{problem="fork"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} sees conflicting access lists, so a removed user may still have access"
          runbook: "Run `bzzz doctor`, which names the hosts"
      - alert: BzzzUsersRefused
        expr: bzzz_access_hosts{problem=~"missing|suspended"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} sees a host whose access list is {{ $labels.problem }}"
          runbook: "Run `bzzz doctor`, which names the host"
      - alert: BzzzRevocationListOld
        expr: bzzz_ca_problems{problem="list"} > 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "A CA's revocation list on {{ $labels.instance }} is not being renewed"
          runbook: "Run `bzzz doctor` on a holder, which shows the cause and the list's expiry"
      - alert: BzzzCaProblem
        expr: bzzz_ca_problems{problem!="list"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports the finding ca-{{ $labels.problem }}"
          runbook: "Run `bzzz doctor`, which names the CA and the remedy"
      # An idle host loses no further entries, so the second condition covers a disk that is still failing.
      - alert: BzzzAuditLost
        expr: |
          increase(bzzz_audit_lost_total[15m]) > 0
          or (bzzz_audit_lost_total > 0 and bzzz_audit_waiting > 0)
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} could not write entries to its audit log"
          runbook: Check the disk that holds the data directory
      - alert: BzzzDiskFull
        expr: bzzz_disk_free_bytes < 268435456
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has less than 256 MiB of free disk space and will stop being ready below 32 MiB"
          runbook: Free up space on the disk that holds the data directory
      # Overload comes and goes, so this counts the samples instead of requiring an unbroken period.
      - alert: BzzzOverloaded
        expr: sum_over_time((bzzz_overload_grace_seconds > bool 0)[15m:1m]) > 7
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The daemon on {{ $labels.instance }} is short of CPU time"
          runbook: Give the daemon more CPU time or reduce the load
      - alert: BzzzMemoryGrows
        expr: bzzz_process_resident_memory_bytes > 6e8
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The daemon on {{ $labels.instance }} uses more than 600 MB of memory"
          runbook: "Restart the daemon and include the output of `bzzz metrics` in a bug report"
