# Cases for promtool test rules. A series has one value per minute, and "1x9" is ten times 1.
rule_files: [weir.rules.yml]
tests:
  - name: lag counts unless the mirror is paused
    interval: 1m
    input_series:
      - {series: 'weir_mirror_paused{job="weir", instance="a", mirror="main"}', values: 0x20 1x9}
      - {series: 'weir_mirror_lag_seconds{mirror="main", topic="orders"}', values: 0+60x30}
      - {series: 'weir_mirror_lag_records{mirror="main", topic="orders"}', values: 0+60000x30}
    promql_expr_test:
      - expr: count by (alertname, mirror) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples: []
      - expr: count by (alertname, mirror) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="MirrorIsStale", mirror="main"}', value: 1}
          - {labels: '{alertname="MirrorLags", mirror="main"}', value: 1}
      - expr: count by (alertname, mirror) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples: []
  - name: the only runner dies, and comes back
    interval: 1m
    input_series:
      - {series: 'up{job="weir", instance="a"}', values: 1x5 0x19 1x9}
      - {series: 'weir_mirror_paused{job="weir", instance="a", mirror="main"}', values: 0x5 stale _x19 0x9}
    promql_expr_test:
      - expr: count by (alertname, mirror) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: []
      - expr: count by (alertname, mirror) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="MirrorHasNoRunner", mirror="main"}', value: 1}
      - expr: count by (alertname, mirror) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: []
  - name: the runner disappears from service discovery
    interval: 1m
    input_series:
      - {series: 'up{job="weir", instance="a"}', values: 1x5 stale}
      - {series: 'weir_mirror_paused{job="weir", instance="a", mirror="main"}', values: 0x5 stale}
    promql_expr_test:
      - expr: count by (alertname, mirror) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="MirrorHasNoRunner", mirror="main"}', value: 1}
  - name: the mirror is promoted, and its runner is stopped later
    interval: 1m
    input_series:
      - {series: 'up{job="weir", instance="a"}', values: 1x9 0x20}
      - {series: 'weir_mirror_paused{job="weir", instance="a", mirror="main"}', values: 0x5 stale}
    promql_expr_test:
      - expr: count by (alertname, mirror) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples: []
      - expr: count by (alertname, mirror) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
  - name: another runner takes over, and the mirror is promoted there
    interval: 1m
    input_series:
      - {series: 'up{job="weir", instance="a"}', values: 1x5 0x25}
      - {series: 'weir_mirror_paused{job="weir", instance="a", mirror="main"}', values: 0x5 stale}
      - {series: 'up{job="weir", instance="b"}', values: 1x30}
      - {series: 'weir_mirror_paused{job="weir", instance="b", mirror="main"}', values: _x6 0x9 stale}
    promql_expr_test:
      - expr: count by (alertname, mirror) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples: []
      - expr: count by (alertname, mirror) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples: []
