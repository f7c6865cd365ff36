# Rules for servers that run with --drift. Test them with: promtool test rules drift_test.yml
groups:
  - name: gorun-drift
    rules:
      # Each server decides on its own rows, with limits that allow for chance.
      - alert: GorunDrift
        expr: max by (model, version) (gorun_drift_alarm) == 1
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.model }}, version {{ $labels.version }}: its rows differ from its baseline"
          description: "gorun_drift_moved names the columns."

      # Distances of replicas don't add up, but their counts do. This is the PSI of all rows of the last hour.
      # A small share is added to each range, because the logarithm of an empty one is infinite.
      - record: range:gorun_drift_counted:increase1h
        expr: sum by (model, version, name, range) (increase(gorun_drift_counted_total[1h]))
      - record: name:gorun_drift_counted:increase1h
        expr: sum without (range) (range:gorun_drift_counted:increase1h)
      - record: range:gorun_drift_share:1h
        expr: range:gorun_drift_counted:increase1h / ignoring (range) group_left () (name:gorun_drift_counted:increase1h > 0)
      - record: range:gorun_drift_baseline_share:max
        expr: max by (model, version, name, range) (gorun_drift_baseline_share)
      - record: name:gorun_drift_psi:1h
        expr: |
          sum without (range) (
            (range:gorun_drift_share:1h - range:gorun_drift_baseline_share:max)
            * ln((range:gorun_drift_share:1h + 0.0005) / (range:gorun_drift_baseline_share:max + 0.0005))
          )

      # For many replicas that get few rows each. The limit suits a baseline of 1,000 rows: raise it for a smaller one.
      - alert: GorunDriftOverReplicas
        expr: name:gorun_drift_psi:1h > 0.2 and name:gorun_drift_counted:increase1h >= 1000
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.model }}, version {{ $labels.version }}: {{ $labels.name }} has a PSI of {{ $value | printf "%.2f" }}'
