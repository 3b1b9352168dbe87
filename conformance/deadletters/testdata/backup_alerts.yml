# Cases for promtool test rules. A series has one value per minute, and "1x9" is ten times 1.
rule_files: [weir.rules.yml]
tests:
  - name: the age of a point counts relative to the interval
    interval: 1m
    input_series:
      - {series: 'weir_backup_interval_seconds{job="weir", instance="a", location="/minutely"}', values: 60x25}
      - {series: 'weir_backup_last_point_age_seconds{job="weir", instance="a", location="/minutely"}', values: 0+60x15 30x9}
      - {series: 'weir_backup_interval_seconds{job="weir", instance="b", location="/hourly"}', values: 3600x25}
      - {series: 'weir_backup_last_point_age_seconds{job="weir", instance="b", location="/hourly"}', values: 2400+60x25}
    promql_expr_test:
      - expr: count by (alertname, location) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples: []
      - expr: count by (alertname, location) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="BackupIsStale", location="/minutely"}', value: 1}
      - expr: count by (alertname, location) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
  - name: a short failure is only retried
    interval: 1m
    input_series:
      - {series: 'weir_backup_failing{job="weir", instance="a", location="/main"}', values: 1x2 0 1x9}
    promql_expr_test:
      - expr: count by (alertname, location) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples: []
      - expr: count by (alertname, location) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="BackupFails", location="/main"}', value: 1}
  - name: the process dies, and comes back on another machine
    interval: 1m
    input_series:
      - {series: 'weir_backup_interval_seconds{job="weir", instance="a", location="/main"}', values: 60x5 stale}
      - {series: 'weir_backup_interval_seconds{job="weir", instance="b", location="/main"}', values: _x20 60x9}
      - {series: 'weir_backup_interval_seconds{job="weir", instance="c", location="/other"}', values: 60x29}
    promql_expr_test:
      - expr: count by (alertname, location) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples: []
      - expr: count by (alertname, location) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="BackupHasNoProcess", location="/main"}', value: 1}
      - expr: count by (alertname, location) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples: []
