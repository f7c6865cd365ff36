rule_files:
  - drift.yml
evaluation_interval: 1m
tests:
  - name: a server's alarm fires and ends
    interval: 1m
    input_series:
      - series: gorun_drift_alarm{model="digits",version="1",instance="a"}
        values: 0 0 1 1 0
      - series: gorun_drift_alarm{model="digits",version="1",instance="b"}
        values: 0 0 0 0 0
    alert_rule_test:
      - {eval_time: 1m, alertname: GorunDrift}
      - eval_time: 2m
        alertname: GorunDrift
        exp_alerts:
          - exp_labels: {model: digits, version: "1", severity: warning}
            exp_annotations:
              summary: "digits, version 1: its rows differ from its baseline"
              description: gorun_drift_moved names the columns.
      - {eval_time: 4m, alertname: GorunDrift}

  # Age has moved on both replicas. Town is skewed on each, and right in their sum.
  - name: the counts of replicas add up
    interval: 1m
    input_series:
      - series: gorun_drift_counted_total{model="m",version="1",name="age",range="0",instance="a"}
        values: 0+16x60
      - series: gorun_drift_counted_total{model="m",version="1",name="age",range="1",instance="a"}
        values: 0+4x60
      - series: gorun_drift_counted_total{model="m",version="1",name="age",range="0",instance="b"}
        values: 0+16x60
      - series: gorun_drift_counted_total{model="m",version="1",name="age",range="1",instance="b"}
        values: 0+4x60
      - series: gorun_drift_baseline_share{model="m",version="1",name="age",range="0",instance="a"}
        values: 0.5+0x60
      - series: gorun_drift_baseline_share{model="m",version="1",name="age",range="1",instance="a"}
        values: 0.5+0x60
      - series: gorun_drift_counted_total{model="m",version="1",name="town",range="0",instance="a"}
        values: 0+18x60
      - series: gorun_drift_counted_total{model="m",version="1",name="town",range="1",instance="a"}
        values: 0+2x60
      - series: gorun_drift_counted_total{model="m",version="1",name="town",range="0",instance="b"}
        values: 0+2x60
      - series: gorun_drift_counted_total{model="m",version="1",name="town",range="1",instance="b"}
        values: 0+18x60
      - series: gorun_drift_baseline_share{model="m",version="1",name="town",range="0",instance="a"}
        values: 0.5+0x60
      - series: gorun_drift_baseline_share{model="m",version="1",name="town",range="1",instance="a"}
        values: 0.5+0x60
    alert_rule_test:
      - {eval_time: 20m, alertname: GorunDriftOverReplicas} # too few rows
      - eval_time: 50m
        alertname: GorunDriftOverReplicas
        exp_alerts:
          - exp_labels: {model: m, version: "1", name: age, severity: warning}
            exp_annotations:
              summary: "m, version 1: age has a PSI of 0.42"
