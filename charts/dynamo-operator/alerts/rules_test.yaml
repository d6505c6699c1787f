# promtool test rules charts/dynamo-operator/alerts/rules_test.yaml
#
# Each alert fires for the first series, and for none of those that follow them.
rule_files: [rules.yaml]
evaluation_interval: 1m
tests:
  - name: DynamoPossibleLoss
    interval: 1m
    input_series:
      - {series: 'dynamo_cluster_waits{namespace="prod", cluster="shop", reason="PossibleLoss"}', values: '1x120'}
      - {series: 'dynamo_possible_loss{namespace="prod", dynamo_k8s_io_cluster="shop"}', values: '1x120'}
      - {series: 'dynamo_possible_loss{namespace="test", dynamo_k8s_io_cluster="shop"}', values: '0x120'}
    alert_rule_test:
      - eval_time: 1m
        alertname: DynamoPossibleLoss
        exp_alerts:
          - exp_labels: {namespace: prod, cluster: shop, severity: critical}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamopossibleloss
              summary: >-
                prod/shop has lost more disks than its replicas can bear
              description: >-
                Acknowledged writes may be missing, and backups wait. `kubectl dynamo why` says which disks, and what
                to do.
  - name: DynamoResourceBlocked
    interval: 1m
    input_series:
      - {series: 'dynamo_resource_blocked{namespace="prod", kind="DynamoTable", name="orders"}', values: '1x120'}
      - {series: 'dynamo_resource_blocked{namespace="prod", kind="DynamoTable", name="users"}', values: '1x5 0x115'}
    alert_rule_test:
      - eval_time: 15m
        alertname: DynamoResourceBlocked
        exp_alerts:
          - exp_labels: {namespace: prod, kind: DynamoTable, name: orders, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoresourceblocked
              summary: DynamoTable prod/orders needs a person
              description: >-
                It is not as its spec says. `kubectl dynamo why` says why, and what to do.
  - name: DynamoKeysUnavailable
    interval: 1m
    input_series:
      - {series: 'dynamo_cluster_condition{namespace="prod", cluster="shop", condition="Available"}', values: '0x120'}
      - {series: 'dynamo_cluster_condition{namespace="test", cluster="shop", condition="Available"}', values: '1x120'}
    alert_rule_test:
      - eval_time: 1m
        alertname: DynamoKeysUnavailable
        exp_alerts:
          - exp_labels: {namespace: prod, cluster: shop, condition: Available, severity: critical}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamokeysunavailable
              summary: >-
                prod/shop: some keys can't be read or written
              description: >-
                Too few replicas of some keys answer. `kubectl dynamo why` names the nodes that are missing.
  - name: DynamoCopiesMissing
    interval: 1m
    input_series:
      - {series: 'dynamo_cluster_condition{namespace="prod", cluster="shop", condition="DataSafe"}', values: '0x120'}
      - {series: 'dynamo_cluster_condition{namespace="test", cluster="shop", condition="DataSafe"}', values: '1x120'}
    alert_rule_test:
      - eval_time: 30m
        alertname: DynamoCopiesMissing
        exp_alerts:
          - exp_labels: {namespace: prod, cluster: shop, condition: DataSafe, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamocopiesmissing
              summary: >-
                prod/shop: some keys have fewer copies than they should
              description: >-
                A node is down or is being filled. Another failure may make keys unavailable. `kubectl dynamo why`
                names it.
  - name: DynamoClusterDegraded
    interval: 1m
    input_series:
      - {series: 'dynamo_cluster_condition{namespace="prod", cluster="shop", condition="Degraded"}', values: '1x120'}
      - {series: 'dynamo_cluster_condition{namespace="test", cluster="shop", condition="Degraded"}', values: '0x120'}
    alert_rule_test:
      - eval_time: 10m
        alertname: DynamoClusterDegraded
        exp_alerts:
          - exp_labels: {namespace: prod, cluster: shop, condition: Degraded, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoclusterdegraded
              summary: >-
                prod/shop needs a person
              description: >-
                The operator can't go on by itself. The condition Degraded of the DynamoCluster says why, and what
                to do.
  - name: DynamoChangeBlocked
    interval: 1m
    input_series:
      - {series: 'dynamo_cluster_waits{namespace="prod", cluster="shop", reason="ChangeBlocked"}', values: '1x120'}
      - {series: 'dynamo_cluster_waits{namespace="prod", cluster="shop", reason="Other"}', values: '1x120'}
    alert_rule_test:
      - eval_time: 15m
        alertname: DynamoChangeBlocked
        exp_alerts:
          - exp_labels: {namespace: prod, cluster: shop, reason: ChangeBlocked, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamochangeblocked
              summary: >-
                prod/shop: a change of the ring does not go on
              description: >-
                Nodes join or leave, and one that is needed for it does not answer. `kubectl dynamo why` names it.
  - name: DynamoVolumesDoNotGrow
    interval: 1m
    input_series:
      - {series: 'dynamo_cluster_waits{namespace="prod", cluster="shop", reason="VolumesAtLimit"}', values: '1x120'}
      - {series: 'dynamo_cluster_waits{namespace="test", cluster="shop", reason="VolumesResize"}', values: '1x3 stale'}
    alert_rule_test:
      - eval_time: 15m
        alertname: DynamoVolumesDoNotGrow
        exp_alerts:
          - exp_labels: {namespace: prod, cluster: shop, reason: VolumesAtLimit, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamovolumesdonotgrow
              summary: >-
                prod/shop: volumes should grow, and do not
              description: >-
                A full volume refuses writes. `kubectl dynamo why` names the volumes, and what keeps them from growing.
  - name: DynamoRotationBlocked
    interval: 1m
    input_series:
      - series: 'dynamo_cluster_waits{namespace="prod", cluster="shop", reason="CertificatesNotLoaded"}'
        values: '1x120'
      - {series: 'dynamo_cluster_waits{namespace="prod", cluster="shop", reason="Other"}', values: '1x120'}
    alert_rule_test:
      - eval_time: 30m
        alertname: DynamoRotationBlocked
        exp_alerts:
          - exp_labels: {namespace: prod, cluster: shop, reason: CertificatesNotLoaded, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamorotationblocked
              summary: >-
                prod/shop: a node has not loaded the new certificates
              description: >-
                The change to another certificate authority waits for that node. No node is cut off meanwhile.
  - name: DynamoNodesMissing
    interval: 1m
    input_series:
      - {series: 'dynamo_cluster_nodes{namespace="prod", cluster="shop", what="up"}', values: '2x120'}
      - {series: 'dynamo_cluster_nodes{namespace="prod", cluster="shop", what="wanted"}', values: '3x120'}
      - {series: 'dynamo_cluster_nodes{namespace="test", cluster="shop", what="up"}', values: '3x120'}
      - {series: 'dynamo_cluster_nodes{namespace="test", cluster="shop", what="wanted"}', values: '3x120'}
    alert_rule_test:
      - eval_time: 30m
        alertname: DynamoNodesMissing
        exp_alerts:
          - exp_labels: {namespace: prod, cluster: shop, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamonodesmissing
              summary: >-
                prod/shop has 2 nodes up, fewer than it should
              description: >-
                `kubectl dynamo why` names those that are missing, and why.
  - name: DynamoOperatorFailing
    interval: 1m
    input_series:
      - series: 'dynamo_operator_reconciles_total{namespace="dynamo-system", pod="operator-0", outcome="failed"}'
        values: '0+1x120'
      - series: 'dynamo_operator_reconciles_total{namespace="other", pod="operator-0", outcome="settled"}'
        values: '0+1x120'
    alert_rule_test:
      - eval_time: 30m
        alertname: DynamoOperatorFailing
        exp_alerts:
          - exp_labels: {namespace: dynamo-system, pod: operator-0, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamooperatorfailing
              summary: >-
                The operator in dynamo-system fails again and again
              description: >-
                dynamo_operator_errors_total names the kind of failure, and the condition Degraded of the clusters
                the cause.
  - name: DynamoOperatorAbsent
    interval: 1m
    input_series:
      - {series: 'dynamo_ring_epoch{namespace="prod", pod="shop-a-0"}', values: '1x120'}
    alert_rule_test:
      - {eval_time: 4m, alertname: DynamoOperatorAbsent, exp_alerts: []}
      - eval_time: 5m
        alertname: DynamoOperatorAbsent
        exp_alerts: &absent
          - exp_labels: {severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamooperatorabsent
              summary: >-
                No operator tends the DynamoClusters
              description: >-
                The nodes serve without it. Nothing is resized, replaced or upgraded, and nodes get no new
                certificates. No scheduled backup starts, the clusters' status is old, and the alerts on clusters and
                backups are silent.
  - name: an operator that stands still is missed
    interval: 1m
    input_series:
      - {series: 'dynamo_ring_epoch{pod="shop-a-0"}', values: '1x120'}
      - {series: 'dynamo_operator_reconciles_total{outcome="settled"}', values: '0+1x20 20x100'}
    alert_rule_test:
      - {eval_time: 30m, alertname: DynamoOperatorAbsent, exp_alerts: *absent}
  - name: an operator that another one follows is not missed
    interval: 1m
    input_series:
      - {series: 'dynamo_ring_epoch{pod="shop-a-0"}', values: '1x120'}
      - {series: 'dynamo_operator_reconciles_total{pod="one", outcome="settled"}', values: '0+1x20 stale'}
      - {series: 'dynamo_operator_reconciles_total{pod="two", outcome="settled"}', values: '_x22 1+1x90'}
    alert_rule_test:
      - {eval_time: 26m, alertname: DynamoOperatorAbsent, exp_alerts: []}
      - {eval_time: 30m, alertname: DynamoOperatorAbsent, exp_alerts: []}
  - name: DynamoSignerRefuses
    interval: 1m
    input_series:
      - series: 'dynamo_operator_signed_total{namespace="dynamo-system", pod="operator-0", outcome="refused"}'
        values: '0+1x120'
      - series: 'dynamo_operator_signed_total{namespace="dynamo-system", pod="operator-0", outcome="signed"}'
        values: '0+1x120'
    alert_rule_test:
      - eval_time: 1h
        alertname: DynamoSignerRefuses
        exp_alerts:
          - exp_labels: {namespace: dynamo-system, outcome: refused, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamosignerrefuses
              summary: >-
                The operator refuses to sign certificates: refused
              description: >-
                A node without a certificate does not start. The log of the operator says which pod was refused, and
                why.
  - name: DynamoRetriesForgotten
    interval: 1m
    input_series:
      - series: 'dynamo_table_retry_window_seconds{namespace="prod", pod="shop-a-0"}'
        values: '9x30'
      - series: 'dynamo_table_retry_window_seconds{namespace="prod", pod="shop-b-0"}'
        values: '60x10 9x20'
    alert_rule_test:
      - eval_time: 20m
        alertname: DynamoRetriesForgotten
        exp_alerts:
          - exp_labels: {namespace: prod, pod: shop-a-0, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoretriesforgotten
              summary: prod/shop-a-0 remembers its answers for less than 15 seconds
              description: A write that an SDK repeats later than that may count twice.
  - name: DynamoSessionsRefused
    interval: 1m
    input_series:
      - series: 'dynamo_sts_calls_total{namespace="prod", pod="shop-a-0", operation="AssumeRole", result="AccessDenied"}'
        values: '0+1x30'
      - series: 'dynamo_sts_calls_total{namespace="prod", pod="shop-a-0", operation="AssumeRole", result="ok"}'
        values: '0+1x30'
      - series: 'dynamo_sts_calls_total{namespace="prod", pod="shop-b-0", operation="AssumeRole", result="AccessDenied"}'
        values: '0x5 1x25'
    alert_rule_test:
      - eval_time: 12m
        alertname: DynamoSessionsRefused
        exp_alerts:
          - exp_labels: {namespace: prod, pod: shop-a-0, result: AccessDenied, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamosessionsrefused
              summary: "prod/shop-a-0 refuses sessions: AccessDenied"
              description: An application can't sign in, or can't renew its session. The audit log names it.
  - name: DynamoPartitionsWithoutLeader
    interval: 1m
    input_series:
      - series: 'dynamo_table_partitions_leaderless{namespace="prod", pod="shop-a-0"}'
        values: '64x30'
      - series: 'dynamo_table_partitions_leaderless{namespace="prod", pod="shop-b-0"}'
        values: '0x30'
      - series: 'dynamo_table_partitions_leaderless{namespace="prod", pod="shop-c-0"}'
        values: '0 0 9 0x27'
    alert_rule_test:
      - {eval_time: 1m, alertname: DynamoPartitionsWithoutLeader, exp_alerts: []}
      - eval_time: 2m
        alertname: DynamoPartitionsWithoutLeader
        exp_alerts:
          - exp_labels: {namespace: prod, pod: shop-a-0, severity: critical}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamopartitionswithoutleader
              summary: >-
                prod/shop-a-0 knows no leader for 64 partitions of tables
              description: >-
                Writes and consistent reads of their items fail at this node. It reaches too few of their replicas.
  - name: DynamoApiCallsFail
    interval: 1m
    input_series:
      - series: 'dynamo_dynamodb_errors_total{namespace="prod", pod="shop-a-0", error="ServiceUnavailable"}'
        values: '0+200x30'
      - series: 'dynamo_dynamodb_errors_total{namespace="prod", pod="shop-a-0", error="InternalServerError"}'
        values: '0+50x30'
      - series: 'dynamo_dynamodb_errors_total{namespace="prod", pod="shop-b-0", error="ValidationException"}'
        values: '0+500x30'
      - series: 'dynamo_dynamodb_errors_total{namespace="prod", pod="shop-b-0", error="InternalServerError"}'
        values: '0+1x30'
      - series: 'dynamo_dynamodb_errors_total{namespace="prod", pod="shop-c-0", error="ServiceUnavailable"}'
        values: '0 900x29'
      - series: 'dynamo_dynamodb_requests_total{namespace="prod", pod="shop-a-0"}'
        values: '0+1000x30'
      - series: 'dynamo_dynamodb_requests_total{namespace="prod", pod="shop-b-0"}'
        values: '0+1000x30'
      - series: 'dynamo_dynamodb_requests_total{namespace="prod", pod="shop-c-0"}'
        values: '0+1000x30'
    alert_rule_test:
      - {eval_time: 5m, alertname: DynamoApiCallsFail, exp_alerts: []}
      - eval_time: 6m
        alertname: DynamoApiCallsFail
        exp_alerts:
          - exp_labels: {namespace: prod, pod: shop-a-0, severity: critical}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoapicallsfail
              summary: >-
                prod/shop-a-0 fails 25% of its DynamoDB calls
              description: >-
                Clients get HTTP 500 or 503: replicas are missing, or disks are full or damaged.
  - name: DynamoApiCallsThrottled
    interval: 1m
    input_series:
      - series: 'dynamo_dynamodb_throttled_total{namespace="prod", pod="shop-a-0"}'
        values: '0+100x30'
      - series: 'dynamo_dynamodb_throttled_total{namespace="prod", pod="shop-b-0"}'
        values: '0+1x30'
      - series: 'dynamo_dynamodb_throttled_total{namespace="prod", pod="shop-c-0"}'
        values: '0 900x29'
      - series: 'dynamo_dynamodb_requests_total{namespace="prod", pod="shop-a-0"}'
        values: '0+1000x30'
      - series: 'dynamo_dynamodb_requests_total{namespace="prod", pod="shop-b-0"}'
        values: '0+1000x30'
      - series: 'dynamo_dynamodb_requests_total{namespace="prod", pod="shop-c-0"}'
        values: '0+1000x30'
    alert_rule_test:
      - {eval_time: 10m, alertname: DynamoApiCallsThrottled, exp_alerts: []}
      - eval_time: 11m
        alertname: DynamoApiCallsThrottled
        exp_alerts:
          - exp_labels: {namespace: prod, pod: shop-a-0, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoapicallsthrottled
              summary: >-
                prod/shop-a-0 throttles 10% of its DynamoDB calls
              description: >-
                The node is overloaded or lacks memory, a table is at its limit, or its indexes are too far behind.
                These calls wrote nothing, and SDKs repeat them.
  - name: DynamoCallerThrottled
    interval: 1m
    input_series:
      - series: >-
          dynamo_throttled_calls_total{namespace="prod", dynamo_k8s_io_cluster="shop", pod="shop-a-0",
          caller="key:job", dataset="Orders", reason="key"}
        values: '0+600x30'
      - series: >-
          dynamo_throttled_calls_total{namespace="prod", dynamo_k8s_io_cluster="shop", pod="shop-a-0",
          caller="key:web", dataset="Orders", reason="overload"}
        values: '0 9000x29'
    alert_rule_test:
      - eval_time: 11m
        alertname: DynamoCallerThrottled
        exp_alerts:
          - exp_labels:
              {namespace: prod, dynamo_k8s_io_cluster: shop, caller: 'key:job', dataset: Orders, reason: key,
               severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamocallerthrottled
              summary: >-
                prod/shop throttles key:job at Orders (key)
              description: >-
                It asks for more than its share of an overloaded cluster, or more than the limit of its key or table.
                These calls wrote nothing.
  - name: DynamoIndexesBehind
    interval: 1m
    input_series:
      - series: >-
          dynamo_dynamodb_index_lag_seconds{namespace="prod", dynamo_k8s_io_cluster="shop",
          pod="shop-a-0", table="Orders"}
        values: '0+60x30'
      - series: >-
          dynamo_dynamodb_index_lag_seconds{namespace="prod", dynamo_k8s_io_cluster="shop",
          pod="shop-a-0", table="Busy"}
        values: '20x30'
      - series: >-
          dynamo_dynamodb_index_lag_seconds{namespace="prod", dynamo_k8s_io_cluster="shop",
          pod="shop-a-0", table="Burst"}
        values: '0 60 120 0x27'
      - series: >-
          dynamo_dynamodb_index_lag_seconds{namespace="test", dynamo_k8s_io_cluster="shop",
          pod="shop-a-0", table="Orders"}
        values: '0x30'
    alert_rule_test:
      - {eval_time: 5m, alertname: DynamoIndexesBehind, exp_alerts: []}
      - eval_time: 6m
        alertname: DynamoIndexesBehind
        exp_alerts:
          - exp_labels: {namespace: prod, dynamo_k8s_io_cluster: shop, table: Orders, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoindexesbehind
              summary: >-
                prod/shop: an index or the stream of Orders is at least 6m 0s behind
              description: >-
                Their readers miss recent writes. Nothing is lost, but writes to the table are throttled once its
                log holds 64 MiB in a partition.
  - name: a new leader neither delays nor ends DynamoIndexesBehind
    interval: 1m
    input_series:
      - series: >-
          dynamo_dynamodb_index_lag_seconds{namespace="prod", dynamo_k8s_io_cluster="shop",
          pod="shop-a-0", table="Orders"}
        values: '0 60 120 180 0x3 5 65 125 0x20'
      - series: >-
          dynamo_dynamodb_index_lag_seconds{namespace="prod", dynamo_k8s_io_cluster="shop",
          pod="shop-b-0", table="Orders"}
        values: '0x3 5 65 125 185 0x23'
    alert_rule_test:
      - eval_time: 6m
        alertname: DynamoIndexesBehind
        exp_alerts:
          - exp_labels: {namespace: prod, dynamo_k8s_io_cluster: shop, table: Orders, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoindexesbehind
              summary: >-
                prod/shop: an index or the stream of Orders is at least 2m 5s behind
              description: >-
                Their readers miss recent writes. Nothing is lost, but writes to the table are throttled once its
                log holds 64 MiB in a partition.
      - eval_time: 10m
        alertname: DynamoIndexesBehind
        exp_alerts:
          - exp_labels: {namespace: prod, dynamo_k8s_io_cluster: shop, table: Orders, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoindexesbehind
              summary: >-
                prod/shop: an index or the stream of Orders is at least 2m 5s behind
              description: >-
                Their readers miss recent writes. Nothing is lost, but writes to the table are throttled once its
                log holds 64 MiB in a partition.
      - {eval_time: 13m, alertname: DynamoIndexesBehind, exp_alerts: []}
  - name: DynamoIndexRepaired
    interval: 1m
    input_series:
      - series: >-
          dynamo_dynamodb_index_repairs_total{namespace="prod", dynamo_k8s_io_cluster="shop",
          pod="shop-a-0", table="Orders"}
        values: '0x129 1x90'
      - series: >-
          dynamo_dynamodb_index_repairs_total{namespace="prod", dynamo_k8s_io_cluster="shop",
          pod="shop-a-0", table="Users"}
        values: '0x220'
    alert_rule_test:
      - {eval_time: 129m, alertname: DynamoIndexRepaired, exp_alerts: []}
      - eval_time: 130m
        alertname: DynamoIndexRepaired
        exp_alerts:
          - exp_labels: {namespace: prod, dynamo_k8s_io_cluster: shop, table: Orders, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoindexrepaired
              summary: >-
                prod/shop: a global index of Orders had wrong entries
              description: >-
                The cluster has repaired them from the table. Reads of the index may have returned wrong items until
                then.
      - eval_time: 185m
        alertname: DynamoIndexRepaired
        exp_alerts:
          - exp_labels: {namespace: prod, dynamo_k8s_io_cluster: shop, table: Orders, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoindexrepaired
              summary: >-
                prod/shop: a global index of Orders had wrong entries
              description: >-
                The cluster has repaired them from the table. Reads of the index may have returned wrong items until
                then.
      - {eval_time: 195m, alertname: DynamoIndexRepaired, exp_alerts: []}
  - name: a repair before the first scrape fires DynamoIndexRepaired
    interval: 1m
    input_series:
      - series: >-
          dynamo_dynamodb_index_repairs_total{namespace="prod", dynamo_k8s_io_cluster="shop",
          pod="shop-a-0", table="Orders"}
        values: '_x10 1x90'
      - series: >-
          dynamo_dynamodb_index_repairs_total{namespace="prod", dynamo_k8s_io_cluster="shop",
          pod="shop-a-0", table="Users"}
        values: '_x10 0x90'
    alert_rule_test:
      - eval_time: 10m
        alertname: DynamoIndexRepaired
        exp_alerts:
          - exp_labels: {namespace: prod, dynamo_k8s_io_cluster: shop, table: Orders, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoindexrepaired
              summary: >-
                prod/shop: a global index of Orders had wrong entries
              description: >-
                The cluster has repaired them from the table. Reads of the index may have returned wrong items until
                then.
      - {eval_time: 75m, alertname: DynamoIndexRepaired, exp_alerts: []}
  - name: DynamoStreamDroppedRecords
    interval: 1m
    input_series:
      - series: >-
          dynamo_dynamodb_stream_dropped_records_total{namespace="prod", dynamo_k8s_io_cluster="shop",
          pod="shop-a-0", table="Orders"}
        values: '0x129 40x90'
    alert_rule_test:
      - {eval_time: 129m, alertname: DynamoStreamDroppedRecords, exp_alerts: []}
      - eval_time: 130m
        alertname: DynamoStreamDroppedRecords
        exp_alerts:
          - exp_labels: {namespace: prod, dynamo_k8s_io_cluster: shop, table: Orders, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamostreamdroppedrecords
              summary: >-
                prod/shop: the stream of Orders has lost its oldest records
              description: >-
                They have made room for deletions on full disks. A reader that was far behind has missed them.
      - {eval_time: 195m, alertname: DynamoStreamDroppedRecords, exp_alerts: []}
  - name: DynamoTasksFail
    interval: 1m
    input_series:
      - {series: 'dynamo_tasks_failing{namespace="prod", pod="shop-a-0"}', values: '1x5 2x25'}
      - {series: 'dynamo_tasks_failing{namespace="prod", pod="shop-b-0"}', values: '0x30'}
      - {series: 'dynamo_tasks_failing{namespace="prod", pod="shop-c-0"}', values: '3 0x6 1 1 0x4 2x2 0x15'}
    alert_rule_test:
      - {eval_time: 14m, alertname: DynamoTasksFail, exp_alerts: []}
      - eval_time: 15m
        alertname: DynamoTasksFail
        exp_alerts:
          - exp_labels: {namespace: prod, pod: shop-a-0, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamotasksfail
              summary: >-
                prod/shop-a-0: background tasks keep failing
              description: >-
                The node keeps trying. `dynamo tasks` names the tasks and the reasons.
  - name: DynamoDiskFillsUp
    interval: 1m
    input_series:
      - {series: 'dynamo_disk_free_bytes{namespace="prod", pod="shop-a-0"}', values: '1e9x120'}
      - {series: 'dynamo_disk_free_bytes{namespace="prod", pod="shop-b-0"}', values: '2e9x120'}
      - {series: 'dynamo_disk_reserved_bytes{namespace="prod", pod="shop-b-0"}', values: '3e8x120'}
      - {series: 'dynamo_disk_free_bytes{namespace="prod", pod="shop-c-0"}', values: '8e9x120'}
      - {series: 'dynamo_disk_reserved_bytes{namespace="prod", pod="shop-c-0"}', values: '7e9x120'}
    alert_rule_test:
      - eval_time: 5m
        alertname: DynamoDiskFillsUp
        exp_alerts:
          - exp_labels: {namespace: prod, pod: shop-a-0, severity: critical}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamodiskfillsup
              summary: >-
                prod/shop-a-0 has 953.7MiB left on its disk
              description: >-
                The node will soon refuse writes, to keep room for compactions. Raise spec.storage.size, or delete data.
          - exp_labels: {namespace: prod, pod: shop-c-0, severity: critical}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamodiskfillsup
              summary: >-
                prod/shop-c-0 has 7.451GiB left on its disk
              description: >-
                The node will soon refuse writes, to keep room for compactions. Raise spec.storage.size, or delete data.
  - name: DynamoCompactionHasNoRoom
    interval: 1m
    input_series:
      - {series: 'dynamo_compaction_phase{namespace="prod", pod="shop-a-0", phase="no-room"}', values: '1x120'}
      - {series: 'dynamo_compaction_phase{namespace="prod", pod="shop-b-0", phase="no-room"}', values: '0x120'}
      - {series: 'dynamo_compaction_phase{namespace="prod", pod="shop-b-0", phase="waiting"}', values: '1x120'}
    alert_rule_test:
      - {eval_time: 59m, alertname: DynamoCompactionHasNoRoom, exp_alerts: []}
      - eval_time: 1h
        alertname: DynamoCompactionHasNoRoom
        exp_alerts:
          - exp_labels: {namespace: prod, pod: shop-a-0, phase: no-room, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamocompactionhasnoroom
              summary: >-
                prod/shop-a-0 has too little free space to compact its files
              description: >-
                Nothing is lost, but deleted data keeps its disk space. Raise spec.storage.size.
  - name: DynamoNodeStrained
    interval: 1m
    input_series:
      - {series: 'dynamo_store_strained{namespace="prod", pod="shop-a-0"}', values: '0x29 1x39 0 1x30'}
      - {series: 'dynamo_store_strained{namespace="prod", pod="shop-b-0"}', values: '0x29 1x19 0x9 1x19 0x9 1x19'}
    alert_rule_test:
      - {eval_time: 80m, alertname: DynamoNodeStrained, exp_alerts: []}
      - eval_time: 90m
        alertname: DynamoNodeStrained
        exp_alerts:
          - exp_labels: {namespace: prod, pod: shop-a-0, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamonodestrained
              summary: >-
                The store of prod/shop-a-0 stays behind its writes
              description: >-
                Nothing is lost, but expiry, index fills and deletions of tables are slow on all nodes. Check its disk.
  - name: DynamoNodeSick
    interval: 1m
    input_series:
      - series: 'dynamo_peer_sick{namespace="prod", pod="shop-a-0", peer="shop-c-0", symptom="outages"}'
        values: '1 0 1 1 0 1x10'
      - series: 'dynamo_peer_sick{namespace="prod", pod="shop-b-0", peer="shop-c-0", symptom="outages"}'
        values: '1 0 1 1 0 1x10'
      - series: 'dynamo_peer_sick{namespace="prod", pod="shop-a-0", peer="shop-b-0", symptom="slow-disk"}'
        values: '1 1 0x10'
    alert_rule_test:
      - {eval_time: 4m, alertname: DynamoNodeSick, exp_alerts: []}
      - eval_time: 5m
        alertname: DynamoNodeSick
        exp_alerts:
          - exp_labels: {namespace: prod, peer: shop-c-0, symptom: outages, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamonodesick
              summary: >-
                prod/shop-c-0 is sick: the other nodes report outages
              description: >-
                Nothing is lost. `kubectl dynamo why` has their figures, and says whether the cluster does without it.
  - name: DynamoLinkBad
    interval: 1m
    input_series:
      - series: 'dynamo_peer_link_bad{namespace="prod", pod="shop-a-0", peer="shop-b-0", symptom="cut"}'
        values: '1x10'
      - series: 'dynamo_peer_link_bad{namespace="prod", pod="shop-c-0", peer="shop-b-0", symptom="slow-answers"}'
        values: '1 0x10'
    alert_rule_test:
      - {eval_time: 4m, alertname: DynamoLinkBad, exp_alerts: []}
      - eval_time: 5m
        alertname: DynamoLinkBad
        exp_alerts:
          - exp_labels: {namespace: prod, pod: shop-a-0, peer: shop-b-0, symptom: cut, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamolinkbad
              summary: >-
                The link from prod/shop-a-0 to shop-b-0 is bad: cut
              description: >-
                Calls go around it. Tables may stop if another node fails. Check the network between the two machines.
  - name: DynamoDisksSlow
    interval: 1m
    input_series:
      - series: 'dynamo_disk_latency_seconds{namespace="prod", dynamo_k8s_io_cluster="shop", pod="shop-a-0"}'
        values: '1.5x20'
      - series: 'dynamo_disk_latency_seconds{namespace="prod", dynamo_k8s_io_cluster="shop", pod="shop-b-0"}'
        values: '0.7x20'
      - series: 'dynamo_disk_latency_seconds{namespace="prod", dynamo_k8s_io_cluster="shop", pod="shop-c-0"}'
        values: '0.002x20'
      - series: 'dynamo_disk_latency_seconds{namespace="test", dynamo_k8s_io_cluster="shop", pod="shop-a-0"}'
        values: '9x20'
      - series: 'dynamo_disk_latency_seconds{namespace="test", dynamo_k8s_io_cluster="shop", pod="shop-b-0"}'
        values: '0.002x20'
      - series: 'dynamo_disk_latency_seconds{namespace="test", dynamo_k8s_io_cluster="shop", pod="shop-c-0"}'
        values: '0x20'
    alert_rule_test:
      - {eval_time: 9m, alertname: DynamoDisksSlow, exp_alerts: []}
      - eval_time: 10m
        alertname: DynamoDisksSlow
        exp_alerts:
          - exp_labels: {namespace: prod, dynamo_k8s_io_cluster: shop, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamodisksslow
              summary: >-
                prod/shop: the disks of 2 nodes take over 250 ms for a write
              description: >-
                Nothing is lost, but writes are slow or throttled. Check the limits and credits of the volumes.
  - name: DynamoConnectionsShed
    interval: 1m
    input_series:
      - {series: 'dynamo_connections_shed_total{namespace="prod", pod="shop-a-0", port="client"}', values: '0x9 70x30'}
    alert_rule_test:
      - {eval_time: 9m, alertname: DynamoConnectionsShed, exp_alerts: []}
      - eval_time: 10m
        alertname: DynamoConnectionsShed
        exp_alerts:
          - exp_labels: {namespace: prod, pod: shop-a-0, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoconnectionsshed
              summary: >-
                prod/shop-a-0 was nearly out of memory, and has closed connections
              description: >-
                Raise spec.resources.limits.memory, or let clients open fewer connections.
      - {eval_time: 21m, alertname: DynamoConnectionsShed, exp_alerts: []}
  - name: DynamoHintsPileUp
    interval: 1m
    input_series:
      - {series: 'dynamo_hints_held{namespace="prod", pod="shop-a-0"}', values: '7x120'}
      - {series: 'dynamo_hints_held{namespace="prod", pod="shop-b-0"}', values: '0x120'}
    alert_rule_test:
      - eval_time: 1h
        alertname: DynamoHintsPileUp
        exp_alerts:
          - exp_labels: {namespace: prod, pod: shop-a-0, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamohintspileup
              summary: >-
                prod/shop-a-0 holds 7 writes for a node that is away
              description: >-
                It hands them over when that node is back. Until then that node's copies are old.
  - name: DynamoHintsLost
    interval: 1m
    input_series:
      - {series: 'dynamo_hints_lost_total{namespace="prod", pod="shop-a-0"}', values: '0+1x120'}
      - {series: 'dynamo_hints_lost_total{namespace="prod", pod="shop-b-0"}', values: '5x120'}
    alert_rule_test:
      - eval_time: 15m
        alertname: DynamoHintsLost
        exp_alerts:
          - exp_labels: {namespace: prod, pod: shop-a-0, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamohintslost
              summary: >-
                prod/shop-a-0: no node could keep a write for a replica that was away
              description: >-
                The replica misses the write until the nodes compare their copies. The write itself is on the other
                replicas.
  - name: DynamoDataDamaged
    interval: 1m
    input_series:
      - {series: 'dynamo_corrupt_records_total{namespace="prod", pod="shop-a-0"}', values: '0x10 1x100'}
      - {series: 'dynamo_corrupt_records_total{namespace="prod", pod="shop-b-0"}', values: '1x120'}
    alert_rule_test:
      - eval_time: 15m
        alertname: DynamoDataDamaged
        exp_alerts:
          - exp_labels: {namespace: prod, pod: shop-a-0, severity: critical}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamodatadamaged
              summary: >-
                prod/shop-a-0: its disk returns damaged records or errors
              description: >-
                The other replicas have the data. If it goes on, give the node another disk: `kubectl dynamo
                replace`.
  - name: DynamoMemoryOutgrown
    interval: 1m
    input_series:
      - {series: 'dynamo_records_in_memory_missed_total{namespace="prod", pod="shop-a-0"}', values: '0+6000x120'}
      - {series: 'dynamo_records_in_memory_found_total{namespace="prod", pod="shop-a-0"}', values: '0+6000x120'}
      - {series: 'dynamo_records_in_memory_missed_total{namespace="prod", pod="shop-b-0"}', values: '0+600x120'}
      - {series: 'dynamo_records_in_memory_found_total{namespace="prod", pod="shop-b-0"}', values: '0+6000x120'}
    alert_rule_test:
      - eval_time: 90m
        alertname: DynamoMemoryOutgrown
        exp_alerts:
          - exp_labels: {namespace: prod, pod: shop-a-0, severity: info}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamomemoryoutgrown
              summary: >-
                prod/shop-a-0 reads a third of its records or more from the disk
              description: >-
                A larger memory limit, or storage.records_mib, makes reads and writes cheaper.
  - name: DynamoReplicasNotCompared
    interval: 1m
    input_series:
      - {series: 'dynamo_anti_entropy_stalest_seconds{namespace="prod", pod="shop-a-0"}', values: '90000x120'}
      - {series: 'dynamo_anti_entropy_stalest_seconds{namespace="prod", pod="shop-b-0"}', values: '60x120'}
    alert_rule_test:
      - eval_time: 1m
        alertname: DynamoReplicasNotCompared
        exp_alerts:
          - exp_labels: {namespace: prod, pod: shop-a-0, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoreplicasnotcompared
              summary: >-
                prod/shop-a-0: some replicas were not compared for 1d 1h 0m 0s
              description: >-
                Differences between replicas are not found until then. A node that is away, or a busy cluster, keeps
                them from it.
  - name: DynamoCertificateEnds
    interval: 1m
    input_series:
      - {series: 'dynamo_tls_certificate_not_after_seconds{namespace="prod", pod="shop-a-0"}', values: '864000x120'}
      - {series: 'dynamo_tls_certificate_not_after_seconds{namespace="prod", pod="shop-b-0"}', values: '7776000x120'}
    alert_rule_test:
      - eval_time: 1m
        alertname: DynamoCertificateEnds
        exp_alerts:
          - exp_labels: {namespace: prod, pod: shop-a-0, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamocertificateends
              summary: >-
                prod/shop-a-0: its certificate ends in 9d 23h 59m 0s
              description: >-
                It should have been renewed by now. Look whether the operator runs, or who else signs for this
                cluster.
  - name: DynamoCertificateProblem
    interval: 1m
    input_series:
      - {series: 'dynamo_tls_problem{namespace="prod", pod="shop-a-0"}', values: '1x120'}
      - {series: 'dynamo_tls_problem{namespace="prod", pod="shop-b-0"}', values: '0x120'}
    alert_rule_test:
      - eval_time: 10m
        alertname: DynamoCertificateProblem
        exp_alerts:
          - exp_labels: {namespace: prod, pod: shop-a-0, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamocertificateproblem
              summary: >-
                prod/shop-a-0 can't use its new certificate
              description: >-
                It goes on with the last good one. certificate_problem in `dynamo status -o json` says what is
                wrong.
  - name: DynamoRequestsRefused
    interval: 1m
    input_series:
      - series: 'dynamo_requests_refused_total{namespace="prod", pod="shop-a-0", code="ERROR_CODE_DISK_FULL"}'
        values: '0+60x120'
      - series: 'dynamo_requests_refused_total{namespace="prod", pod="shop-b-0", code="ERROR_CODE_DISK_FULL"}'
        values: '5x120'
    alert_rule_test:
      - eval_time: 15m
        alertname: DynamoRequestsRefused
        exp_alerts:
          - exp_labels: {namespace: prod, pod: shop-a-0, code: ERROR_CODE_DISK_FULL, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamorequestsrefused
              summary: >-
                prod/shop-a-0 refuses requests: ERROR_CODE_DISK_FULL
              description: >-
                Clients get this code as an error. The runbook explains each code.
  - name: DynamoRequestsSlow
    interval: 1m
    input_series:
      - series: 'dynamo_request_seconds_bucket{namespace="prod", pod="shop-a-0", operation="get", le="0.05"}'
        values: '0+10x120'
      - series: 'dynamo_request_seconds_bucket{namespace="prod", pod="shop-a-0", operation="get", le="0.1"}'
        values: '0+100x120'
      - series: 'dynamo_request_seconds_bucket{namespace="prod", pod="shop-a-0", operation="get", le="+Inf"}'
        values: '0+100x120'
      - series: 'dynamo_request_seconds_bucket{namespace="prod", pod="shop-b-0", operation="get", le="0.05"}'
        values: '0+100x120'
      - series: 'dynamo_request_seconds_bucket{namespace="prod", pod="shop-b-0", operation="get", le="0.1"}'
        values: '0+100x120'
      - series: 'dynamo_request_seconds_bucket{namespace="prod", pod="shop-b-0", operation="get", le="+Inf"}'
        values: '0+100x120'
    alert_rule_test:
      - eval_time: 30m
        alertname: DynamoRequestsSlow
        exp_alerts:
          - exp_labels: {namespace: prod, pod: shop-a-0, operation: get, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamorequestsslow
              summary: >-
                prod/shop-a-0: one get in a hundred takes over 50 ms
              description: >-
                Background work yields already. Look at the node's disk and processor, and at the size of its
                requests.
  # The alert does not fire if there are no clusters, or if an operator works.
  - name: no operator is missed where there are no nodes
    interval: 1m
    input_series: []
    alert_rule_test:
      - {eval_time: 2h, alertname: DynamoOperatorAbsent, exp_alerts: []}
  - name: an operator that works is there
    interval: 1m
    input_series:
      - {series: 'dynamo_ring_epoch{pod="shop-a-0"}', values: '1x120'}
      - {series: 'dynamo_operator_reconciles_total{outcome="settled"}', values: '0+1x120'}
    alert_rule_test:
      - {eval_time: 2h, alertname: DynamoOperatorAbsent, exp_alerts: []}
  - name: DynamoBackupOverdue
    interval: 1m
    input_series:
      - series: 'dynamo_backup_overdue_timestamp_seconds{namespace="prod", cluster="shop", schedule="nightly"}'
        values: '600x120'
      - series: 'dynamo_backup_paused{namespace="prod", cluster="shop", schedule="nightly"}'
        values: '0x120'
      - series: 'dynamo_backup_overdue_timestamp_seconds{namespace="test", cluster="shop", schedule="nightly"}'
        values: '86400x120'
      - series: 'dynamo_backup_overdue_timestamp_seconds{namespace="dev", cluster="shop", schedule="nightly"}'
        values: '600x120'
      - series: 'dynamo_backup_paused{namespace="dev", cluster="shop", schedule="nightly"}'
        values: '1x120'
    alert_rule_test:
      - {eval_time: 25m, alertname: DynamoBackupOverdue, exp_alerts: []}
      - eval_time: 26m
        alertname: DynamoBackupOverdue
        exp_alerts:
          - exp_labels: {namespace: prod, cluster: shop, schedule: nightly, severity: critical}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamobackupoverdue
              summary: >-
                prod/shop: schedule nightly has no recent backup
              description: >-
                Two scheduled times have passed without a complete backup. `kubectl describe dbs` says why.
  - name: DynamoBackupFailed
    interval: 1m
    input_series:
      - series: 'dynamo_backup_failed{namespace="prod", cluster="shop", schedule="nightly"}'
        values: '1x120'
      - series: 'dynamo_backup_failed{namespace="test", cluster="shop", schedule="nightly"}'
        values: '0x120'
    alert_rule_test:
      - {eval_time: 4m, alertname: DynamoBackupFailed, exp_alerts: []}
      - eval_time: 5m
        alertname: DynamoBackupFailed
        exp_alerts:
          - exp_labels: {namespace: prod, cluster: shop, schedule: nightly, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamobackupfailed
              summary: >-
                prod/shop: schedule nightly reports a failed backup
              description: >-
                Earlier backups are untouched. The condition BackedUp of the schedule has the error.
  - name: DynamoDrillFailed
    interval: 1m
    input_series:
      - series: 'dynamo_backup_drill_failed{namespace="prod", cluster="shop", schedule="nightly"}'
        values: '1x120'
      - series: 'dynamo_backup_drill_failed{namespace="test", cluster="shop", schedule="nightly"}'
        values: '0x120'
    alert_rule_test:
      - {eval_time: 4m, alertname: DynamoDrillFailed, exp_alerts: []}
      - eval_time: 5m
        alertname: DynamoDrillFailed
        exp_alerts:
          - exp_labels: {namespace: prod, cluster: shop, schedule: nightly, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamodrillfailed
              summary: >-
                prod/shop: schedule nightly failed its restore drill
              description: >-
                The backups may not be restorable. The condition DrillPassed of the schedule says why.
  - name: DynamoArchiverFailed
    interval: 1m
    input_series:
      - series: 'dynamo_backup_archiver_failed{namespace="prod", cluster="shop", schedule="nightly"}'
        values: '1x120'
      - series: 'dynamo_backup_archiver_failed{namespace="test", cluster="shop", schedule="nightly"}'
        values: '0x120'
    alert_rule_test:
      - {eval_time: 4m, alertname: DynamoArchiverFailed, exp_alerts: []}
      - eval_time: 5m
        alertname: DynamoArchiverFailed
        exp_alerts:
          - exp_labels: {namespace: prod, cluster: shop, schedule: nightly, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoarchiverfailed
              summary: >-
                prod/shop: the archiver of schedule nightly does not run
              description: >-
                The condition Archiving of the schedule says why.
  - name: DynamoArchiveAhead
    interval: 1m
    input_series:
      - series: 'dynamo_dynamodb_archive_ahead_seconds{namespace="prod", dynamo_k8s_io_cluster="shop", pod="shop-a-0"}'
        values: '0 7200 0 7200x5'
    alert_rule_test:
      - {eval_time: 3m, alertname: DynamoArchiveAhead, exp_alerts: []}
      - eval_time: 4m
        alertname: DynamoArchiveAhead
        exp_alerts:
          - exp_labels: {namespace: prod, dynamo_k8s_io_cluster: shop, severity: critical}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoarchiveahead
              summary: >-
                prod/shop: the archive's time is 2h 0m 0s ahead of the clocks
              description: >-
                Tables can be restored to their latest state, but not to the present time. Correct the clocks, and let
                the archiver run.
  - name: DynamoClockSkew
    interval: 1m
    input_series:
      - series: 'dynamo_clock_skew_seconds{namespace="prod", pod="shop-a-0"}'
        values: '-90x5'
      - series: 'dynamo_clock_skew_seconds{namespace="prod", pod="shop-b-0"}'
        values: '1x5'
    alert_rule_test:
      - {eval_time: 1m, alertname: DynamoClockSkew, exp_alerts: []}
      - eval_time: 2m
        alertname: DynamoClockSkew
        exp_alerts:
          - exp_labels: {namespace: prod, pod: shop-a-0, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoclockskew
              summary: >-
                prod/shop-a-0: the clock is 1m 30s from the cluster's time
              description: >-
                One wrong clock deletes nothing. If most are wrong for 10 minutes, items may expire early. Correct the
                machine's clock.
  - name: DynamoArchiveBehind
    interval: 1m
    input_series:
      - series: 'dynamo_dynamodb_archive_age_seconds{namespace="prod", dynamo_k8s_io_cluster="shop", pod="shop-a-0"}'
        values: '0+60x30'
      - series: 'dynamo_dynamodb_archive_age_seconds{namespace="prod", dynamo_k8s_io_cluster="shop", pod="shop-b-0"}'
        values: '0x30'
      - series: 'dynamo_dynamodb_archive_age_seconds{namespace="test", dynamo_k8s_io_cluster="shop", pod="shop-a-0"}'
        values: '12x30'
    alert_rule_test:
      - {eval_time: 10m, alertname: DynamoArchiveBehind, exp_alerts: []}
      - eval_time: 11m
        alertname: DynamoArchiveBehind
        exp_alerts:
          - exp_labels: {namespace: prod, dynamo_k8s_io_cluster: shop, severity: critical}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoarchivebehind
              summary: >-
                prod/shop: the archive is 11m 0s behind
              description: >-
                Tables can't be restored to a later time. The cluster keeps the changes for 23 hours, or until they
                take a tenth of a disk.
  - name: DynamoReplicatorAbsent
    interval: 1m
    input_series:
      - series: >-
          dynamo_region_report_age_seconds{namespace="prod", dynamo_k8s_io_cluster="shop"}
        values: '600x420'
      - series: >-
          dynamo_region_report_age_seconds{namespace="test", dynamo_k8s_io_cluster="shop"}
        values: '5x420'
    alert_rule_test:
      - eval_time: 7h
        alertname: DynamoReplicatorAbsent
        exp_alerts:
          - exp_labels: {namespace: prod, dynamo_k8s_io_cluster: shop, severity: critical}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoreplicatorabsent
              summary: >-
                prod/shop: the replicator does not report
              description: >-
                No write reaches another region. The cluster keeps them.
  - name: DynamoRegionLinkDown
    interval: 1m
    input_series:
      - series: >-
          dynamo_region_link_down{namespace="prod", dynamo_k8s_io_cluster="shop", to="us"}
        values: '1x420'
      - series: >-
          dynamo_region_link_down{namespace="test", dynamo_k8s_io_cluster="shop", to="us"}
        values: '0x420'
    alert_rule_test:
      - eval_time: 7h
        alertname: DynamoRegionLinkDown
        exp_alerts:
          - exp_labels: {namespace: prod, dynamo_k8s_io_cluster: shop, to: us, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoregionlinkdown
              summary: >-
                prod/shop: the link to us is down
              description: >-
                Both regions go on taking writes, and catch up afterwards. `dynamo region status` has the cause.
  - name: DynamoRegionBehind
    interval: 1m
    input_series:
      - series: >-
          dynamo_region_lag_seconds{namespace="prod", dynamo_k8s_io_cluster="shop", to="us", table="Orders"}
        values: '90x420'
      - series: >-
          dynamo_region_lag_seconds{namespace="test", dynamo_k8s_io_cluster="shop", to="us", table="Orders"}
        values: '1x420'
    alert_rule_test:
      - eval_time: 7h
        alertname: DynamoRegionBehind
        exp_alerts:
          - exp_labels: {namespace: prod, dynamo_k8s_io_cluster: shop, to: us, table: Orders, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoregionbehind
              summary: >-
                prod/shop: us is 1m 30s behind with Orders
              description: >-
                These writes are lost if this region is.
  - name: DynamoRegionIncomplete
    interval: 1m
    input_series:
      - series: >-
          dynamo_region_incomplete{namespace="prod", dynamo_k8s_io_cluster="shop", from="us", table="Orders"}
        values: '1x420'
      - series: >-
          dynamo_region_incomplete{namespace="test", dynamo_k8s_io_cluster="shop", from="us", table="Orders"}
        values: '0x420'
    alert_rule_test:
      - eval_time: 7h
        alertname: DynamoRegionIncomplete
        exp_alerts:
          - exp_labels: {namespace: prod, dynamo_k8s_io_cluster: shop, from: us, table: Orders, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoregionincomplete
              summary: >-
                prod/shop: Orders may lack writes of us
              description: >-
                An application that moves here may read old items.
  - name: DynamoRegionNeedsCopy
    interval: 1m
    input_series:
      - series: >-
          dynamo_region_copying{namespace="prod", dynamo_k8s_io_cluster="shop", to="us", table="Orders"}
        values: '1x420'
      - series: >-
          dynamo_region_copying{namespace="test", dynamo_k8s_io_cluster="shop", to="us", table="Orders"}
        values: '0x420'
    alert_rule_test:
      - eval_time: 7h
        alertname: DynamoRegionNeedsCopy
        exp_alerts:
          - exp_labels: {namespace: prod, dynamo_k8s_io_cluster: shop, to: us, table: Orders, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoregionneedscopy
              summary: >-
                prod/shop: us has waited for a copy of Orders for 6 hours
              description: >-
                It lacks items until the copy has ended.
  - name: DynamoRegionsDiffer
    interval: 1m
    input_series:
      - series: >-
          dynamo_region_differences{namespace="prod", dynamo_k8s_io_cluster="shop", to="us", table="Orders"}
        values: '3x420'
      - series: >-
          dynamo_region_differences{namespace="test", dynamo_k8s_io_cluster="shop", to="us", table="Orders"}
        values: '0x420'
    alert_rule_test:
      - eval_time: 7h
        alertname: DynamoRegionsDiffer
        exp_alerts:
          - exp_labels: {namespace: prod, dynamo_k8s_io_cluster: shop, to: us, table: Orders, severity: critical}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoregionsdiffer
              summary: >-
                prod/shop: 3 items of Orders differ from us
              description: >-
                All their writes have arrived, so this does not pass by itself.
  - name: DynamoRegionSplit
    interval: 1m
    input_series:
      - series: >-
          dynamo_region_problem{namespace="prod", dynamo_k8s_io_cluster="shop", reason="Split", table="T"}
        values: '1x420'
      - series: >-
          dynamo_region_problem{namespace="test", dynamo_k8s_io_cluster="shop", reason="Replicating", table="T"}
        values: '1x420'
    alert_rule_test:
      - eval_time: 7h
        alertname: DynamoRegionSplit
        exp_alerts:
          - exp_labels: {namespace: prod, dynamo_k8s_io_cluster: shop, table: T, severity: critical}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoregionsplit
              summary: >-
                prod/shop: T is split between regions
              description: >-
                The regions do not get each other's writes until one of them rejoins.
  - name: DynamoRegionRejoinUnfinished
    interval: 1m
    input_series:
      - series: >-
          dynamo_region_problem{namespace="prod", dynamo_k8s_io_cluster="shop", reason="RejoinUnfinished", table="T"}
        values: '1x420'
      - series: >-
          dynamo_region_problem{namespace="test", dynamo_k8s_io_cluster="shop", reason="Replicating", table="T"}
        values: '1x420'
    alert_rule_test:
      - eval_time: 7h
        alertname: DynamoRegionRejoinUnfinished
        exp_alerts:
          - exp_labels: {namespace: prod, dynamo_k8s_io_cluster: shop, table: T, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoregionrejoinunfinished
              summary: >-
                prod/shop: T still has its copy from before a rejoin
              description: >-
                Run `dynamo region rejoin` again, to save what only that copy has.
  - name: DynamoRegionClockSkew
    interval: 1m
    input_series:
      - series: >-
          dynamo_region_skew_seconds{namespace="prod", dynamo_k8s_io_cluster="shop", to="us"}
        values: '-90x420'
      - series: >-
          dynamo_region_skew_seconds{namespace="test", dynamo_k8s_io_cluster="shop", to="us"}
        values: '1x420'
    alert_rule_test:
      - eval_time: 7h
        alertname: DynamoRegionClockSkew
        exp_alerts:
          - exp_labels: {namespace: prod, dynamo_k8s_io_cluster: shop, to: us, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoregionclockskew
              summary: >-
                prod/shop: the time in us differs by 1m 30s
              description: >-
                The region that is ahead wins concurrent writes, even earlier ones.
  - name: DynamoRegionCertificateEnds
    interval: 1m
    input_series:
      - series: >-
          dynamo_region_certificate_expiry_seconds{namespace="prod", dynamo_k8s_io_cluster="shop", to="us"}
        values: '111600x420'
      - series: >-
          dynamo_region_certificate_expiry_seconds{namespace="test", dynamo_k8s_io_cluster="shop", to="us"}
        values: '0x420'
    alert_rule_test:
      - eval_time: 7h
        alertname: DynamoRegionCertificateEnds
        exp_alerts:
          - exp_labels: {namespace: prod, dynamo_k8s_io_cluster: shop, to: us, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoregioncertificateends
              summary: >-
                prod/shop: the certificate for us ends in 1d 0h 0m 0s
              description: >-
                Copy the renewed Secret from that region.
  - name: DynamoTriggerBehind
    interval: 1m
    input_series:
      - series: dynamo_trigger_oldest_record_age_seconds{namespace="prod", cluster="shop", name="mail"}
        values: '900x10'
      - series: dynamo_trigger_oldest_record_age_seconds{namespace="test", cluster="shop", name="mail"}
        values: '2x10'
    alert_rule_test:
      - eval_time: 10m
        alertname: DynamoTriggerBehind
        exp_alerts:
          - exp_labels: {namespace: prod, cluster: shop, name: mail, severity: warning}
            exp_annotations:
              runbook_url: >-
                https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamotriggerbehind
              summary: The trigger prod/mail has records that wait for over five minutes
              description: Its condition Delivering says why. The stream deletes them after 24 hours.
  - name: DynamoTriggerMissedRecords
    interval: 1m
    input_series:
      - series: dynamo_trigger_missed_records{namespace="prod", cluster="shop", name="mail"}
        values: '1x10'
      - series: dynamo_trigger_missed_records{namespace="test", cluster="shop", name="mail"}
        values: '0x10'
    alert_rule_test:
      - eval_time: 10m
        alertname: DynamoTriggerMissedRecords
        exp_alerts:
          - exp_labels: {namespace: prod, cluster: shop, name: mail, severity: critical}
            exp_annotations:
              runbook_url: >-
                https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamotriggermissedrecords
              summary: The trigger prod/mail has missed records
              description: Make up for them from the table, and then accept the gap.
  - name: DynamoTriggerDeadLetters
    interval: 1m
    input_series:
      - series: dynamo_trigger_dead_letters{namespace="prod", cluster="shop", name="mail"}
        values: '3x10'
      - series: dynamo_trigger_dead_letters{namespace="test", cluster="shop", name="mail"}
        values: '0x10'
    alert_rule_test:
      - eval_time: 10m
        alertname: DynamoTriggerDeadLetters
        exp_alerts:
          - exp_labels: {namespace: prod, cluster: shop, name: mail, severity: warning}
            exp_annotations:
              runbook_url: >-
                https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamotriggerdeadletters
              summary: The trigger prod/mail has dead letters
              description: Mend the handler, and then send them again.
  - name: DynamoNodesNotScraped
    interval: 1m
    input_series:
      - series: dynamo_cluster_nodes{namespace="none", cluster="shop", what="up"}
        values: '3x20'
      - series: dynamo_cluster_nodes{namespace="some", cluster="shop", what="up"}
        values: '2x20'
      - series: dynamo_ring_epoch{namespace="some", dynamo_k8s_io_cluster="shop", pod="shop-a-0"}
        values: '1x20'
      - series: dynamo_cluster_nodes{namespace="all", cluster="shop", what="up"}
        values: '1x20'
      - series: dynamo_ring_epoch{namespace="all", dynamo_k8s_io_cluster="shop", pod="shop-a-0"}
        values: '1x20'
    alert_rule_test:
      - eval_time: 20m
        alertname: DynamoNodesNotScraped
        exp_alerts:
          - exp_labels: {namespace: none, cluster: shop, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamonodesnotscraped
              summary: none/shop has nodes that Prometheus does not scrape
              description: Most alerts are blind for it. Check serviceMonitor and serviceMonitorLabels in its spec.
          - exp_labels: {namespace: some, cluster: shop, severity: warning}
            exp_annotations:
              runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamonodesnotscraped
              summary: some/shop has nodes that Prometheus does not scrape
              description: Most alerts are blind for it. Check serviceMonitor and serviceMonitorLabels in its spec.
