# Prometheus rules. The chart makes a PrometheusRule of them (metrics.prometheusRule.create), and any
# Prometheus reads this file as it is. docs/operating/ALERTS.md says what to do about each alert.
groups:
  # Alerts on the operator's metrics. A gauge ends with its resource, or five minutes after it was last set.
  - name: dynamo-clusters
    rules:
      # Either source is enough: a cluster may have no operator, and its nodes may not be scraped.
      - alert: DynamoPossibleLoss
        expr: >-
          max by (namespace, cluster) (dynamo_cluster_waits{reason="PossibleLoss"}
          or label_replace(dynamo_possible_loss, "cluster", "$1", "dynamo_k8s_io_cluster", "(.+)")) == 1
        labels: {severity: critical}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamopossibleloss
          summary: "{{ $labels.namespace }}/{{ $labels.cluster }} has lost more disks than its replicas can bear"
          description: >-
            Acknowledged writes may be missing, and backups wait. `kubectl dynamo why` says which disks, and what to do.
      - alert: DynamoKeysUnavailable
        expr: dynamo_cluster_condition{condition="Available"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamokeysunavailable
          summary: "{{ $labels.namespace }}/{{ $labels.cluster }}: some keys can't be read or written"
          description: >-
            Too few replicas of some keys answer. `kubectl dynamo why` names the nodes that are missing.
      - alert: DynamoCopiesMissing
        expr: dynamo_cluster_condition{condition="DataSafe"} == 0
        for: 30m
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamocopiesmissing
          summary: "{{ $labels.namespace }}/{{ $labels.cluster }}: some keys have fewer copies than they should"
          description: >-
            A node is down or is being filled. Another failure may make keys unavailable. `kubectl dynamo why`
            names it.
      - alert: DynamoClusterDegraded
        expr: dynamo_cluster_condition{condition="Degraded"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoclusterdegraded
          summary: "{{ $labels.namespace }}/{{ $labels.cluster }} needs a person"
          description: >-
            The operator can't go on by itself. The condition Degraded of the DynamoCluster says why, and what to do.
      - alert: DynamoChangeBlocked
        expr: dynamo_cluster_waits{reason="ChangeBlocked"} == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamochangeblocked
          summary: "{{ $labels.namespace }}/{{ $labels.cluster }}: a change of the ring does not go on"
          description: >-
            Nodes join or leave, and one that is needed for it does not answer. `kubectl dynamo why` names it.
      - alert: DynamoVolumesDoNotGrow
        expr: dynamo_cluster_waits{reason=~"VolumesAtLimit|VolumesCannotGrow|VolumesResize"} == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamovolumesdonotgrow
          summary: "{{ $labels.namespace }}/{{ $labels.cluster }}: volumes should grow, and do not"
          description: >-
            A full volume refuses writes. `kubectl dynamo why` names the volumes, and what keeps them from growing.
      - alert: DynamoRotationBlocked
        expr: dynamo_cluster_waits{reason="CertificatesNotLoaded"} == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamorotationblocked
          summary: "{{ $labels.namespace }}/{{ $labels.cluster }}: a node has not loaded the new certificates"
          description: >-
            The change to another certificate authority waits for that node. No node is cut off meanwhile.
      - alert: DynamoNodesMissing
        expr: dynamo_cluster_nodes{what="up"} < on (namespace, cluster) dynamo_cluster_nodes{what="wanted"}
        for: 30m
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamonodesmissing
          summary: "{{ $labels.namespace }}/{{ $labels.cluster }} has {{ $value }} nodes up, fewer than it should"
          description: >-
            `kubectl dynamo why` names those that are missing, and why.
      - alert: DynamoNodesNotScraped
        expr: >-
          max by (namespace, cluster) (dynamo_cluster_nodes{what="up"}) > on (namespace, cluster)
          (count by (namespace, cluster)
          (label_replace(dynamo_ring_epoch, "cluster", "$1", "dynamo_k8s_io_cluster", "(.+)"))
          or 0 * max by (namespace, cluster) (dynamo_cluster_nodes{what="up"}))
        for: 15m
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamonodesnotscraped
          summary: "{{ $labels.namespace }}/{{ $labels.cluster }} has nodes that Prometheus does not scrape"
          description: Most alerts are blind for it. Check serviceMonitor and serviceMonitorLabels in its spec.
      - alert: DynamoResourceBlocked
        expr: dynamo_resource_blocked == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoresourceblocked
          summary: "{{ $labels.kind }} {{ $labels.namespace }}/{{ $labels.name }} needs a person"
          description: >-
            It is not as its spec says. `kubectl dynamo why` says why, and what to do.
      - alert: DynamoTriggerBehind
        expr: dynamo_trigger_oldest_record_age_seconds > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamotriggerbehind
          summary: "The trigger {{ $labels.namespace }}/{{ $labels.name }} has records that wait for over five minutes"
          description: Its condition Delivering says why. The stream deletes them after 24 hours.
      - alert: DynamoTriggerMissedRecords
        expr: dynamo_trigger_missed_records == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamotriggermissedrecords
          summary: "The trigger {{ $labels.namespace }}/{{ $labels.name }} has missed records"
          description: Make up for them from the table, and then accept the gap.
      - alert: DynamoTriggerDeadLetters
        expr: dynamo_trigger_dead_letters > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamotriggerdeadletters
          summary: "The trigger {{ $labels.namespace }}/{{ $labels.name }} has dead letters"
          description: Mend the handler, and then send them again.
  - name: dynamo-backups
    rules:
      - alert: DynamoBackupOverdue
        expr: time() > dynamo_backup_overdue_timestamp_seconds unless dynamo_backup_paused == 1
        for: 15m
        labels: {severity: critical}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamobackupoverdue
          summary: >-
            {{ $labels.namespace }}/{{ $labels.cluster }}: schedule {{ $labels.schedule }} has no recent backup
          description: >-
            Two scheduled times have passed without a complete backup. `kubectl describe dbs` says why.
      - alert: DynamoBackupFailed
        expr: dynamo_backup_failed == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamobackupfailed
          summary: >-
            {{ $labels.namespace }}/{{ $labels.cluster }}: schedule {{ $labels.schedule }} reports a failed backup
          description: >-
            Earlier backups are untouched. The condition BackedUp of the schedule has the error.
      - alert: DynamoDrillFailed
        expr: dynamo_backup_drill_failed == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamodrillfailed
          summary: >-
            {{ $labels.namespace }}/{{ $labels.cluster }}: schedule {{ $labels.schedule }} failed its restore drill
          description: >-
            The backups may not be restorable. The condition DrillPassed of the schedule says why.
      - alert: DynamoArchiverFailed
        expr: dynamo_backup_archiver_failed == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoarchiverfailed
          summary: >-
            {{ $labels.namespace }}/{{ $labels.cluster }}: the archiver of schedule {{ $labels.schedule }} does not run
          description: >-
            The condition Archiving of the schedule says why.
  - name: dynamo-operator
    rules:
      - alert: DynamoOperatorFailing
        expr: sum by (namespace, pod) (increase(dynamo_operator_reconciles_total{outcome="failed"}[10m])) > 5
        for: 10m
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamooperatorfailing
          summary: "The operator in {{ $labels.namespace }} fails again and again"
          description: >-
            dynamo_operator_errors_total names the kind of failure, and the condition Degraded of the clusters
            the cause.
      # Only where there are nodes: an operator without clusters has nothing to look at.
      - alert: DynamoOperatorAbsent
        expr: >-
          (absent(dynamo_operator_reconciles_total) or sum(increase(dynamo_operator_reconciles_total[5m])) == 0)
          and on () count(dynamo_ring_epoch) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamooperatorabsent
          summary: "No operator tends the DynamoClusters"
          description: >-
            The nodes serve without it. Nothing is resized, replaced or upgraded, and nodes get no new certificates.
            No scheduled backup starts, the clusters' status is old, and the alerts on clusters and backups are silent.
      - alert: DynamoSignerRefuses
        expr: sum by (namespace, outcome) (increase(dynamo_operator_signed_total{outcome!="signed"}[1h])) > 10
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamosignerrefuses
          summary: "The operator refuses to sign certificates: {{ $labels.outcome }}"
          description: >-
            A node without a certificate does not start. The log of the operator says which pod was refused, and why.
  # Alerts on the nodes' metrics of tables. A window is shorter than its `for`, so that one burst fires nothing.
  - name: dynamo-tables
    rules:
      - alert: DynamoPartitionsWithoutLeader
        expr: dynamo_table_partitions_leaderless > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamopartitionswithoutleader
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} knows no leader for {{ $value }} partitions of tables"
          description: >-
            Writes and consistent reads of their items fail at this node. It reaches too few of their replicas.
      - alert: DynamoRetriesForgotten
        expr: dynamo_table_retry_window_seconds < 15
        for: 15m
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoretriesforgotten
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} remembers its answers for less than 15 seconds"
          description: A write that an SDK repeats later than that may count twice.
      # An SDK renews its session some minutes early, so this can fire before any call fails.
      - alert: DynamoSessionsRefused
        expr: sum without (operation) (rate(dynamo_sts_calls_total{operation=~"AssumeRole.*", result!="ok"}[5m])) > 0
        for: 6m
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamosessionsrefused
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} refuses sessions: {{ $labels.result }}"
          description: An application can't sign in, or can't renew its session. The audit log names it.
      # Other errors are the client's own, such as a wrong key or a missing table.
      - alert: DynamoApiCallsFail
        expr: >-
          sum by (namespace, pod)
          (rate(dynamo_dynamodb_errors_total{error=~"InternalServerError|ServiceUnavailable"}[3m]))
          / sum by (namespace, pod) (rate(dynamo_dynamodb_requests_total[3m])) > 0.01
        for: 5m
        labels: {severity: critical}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoapicallsfail
          summary: >-
            {{ $labels.namespace }}/{{ $labels.pod }} fails {{ $value | humanizePercentage }} of its DynamoDB calls
          description: >-
            Clients get HTTP 500 or 503: replicas are missing, or disks are full or damaged.
      - alert: DynamoApiCallsThrottled
        expr: >-
          sum by (namespace, pod) (rate(dynamo_dynamodb_throttled_total[3m]))
          / sum by (namespace, pod) (rate(dynamo_dynamodb_requests_total[3m])) > 0.01
        for: 10m
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoapicallsthrottled
          summary: >-
            {{ $labels.namespace }}/{{ $labels.pod }} throttles {{ $value | humanizePercentage }} of its DynamoDB calls
          description: >-
            The node is overloaded or lacks memory, a table is at its limit, or its indexes are too far behind.
            These calls wrote nothing, and SDKs repeat them.
      - alert: DynamoCallerThrottled
        expr: >-
          sum by (namespace, dynamo_k8s_io_cluster, caller, dataset, reason)
          (rate(dynamo_throttled_calls_total[3m])) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamocallerthrottled
          summary: >-
            {{ $labels.namespace }}/{{ $labels.dynamo_k8s_io_cluster }} throttles {{ $labels.caller }} at
            {{ $labels.dataset }} ({{ $labels.reason }})
          description: >-
            It asks for more than its share of an overloaded cluster, or more than the limit of its key or table.
            These calls wrote nothing.
      # A new leader counts the lag from 0. The window and the maximum over the nodes keep the alert up meanwhile.
      - alert: DynamoIndexesBehind
        expr: >-
          max by (namespace, dynamo_k8s_io_cluster, table) (max_over_time(dynamo_dynamodb_index_lag_seconds[2m])) > 30
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoindexesbehind
          summary: >-
            {{ $labels.namespace }}/{{ $labels.dynamo_k8s_io_cluster }}: an index or the stream of {{ $labels.table }}
            is at least {{ $value | humanizeDuration }} behind
          description: >-
            Their readers miss recent writes. Nothing is lost, but writes to the table are throttled once its log
            holds 64 MiB in a partition.
      - alert: DynamoArchiveBehind
        expr: max by (namespace, dynamo_k8s_io_cluster) (max_over_time(dynamo_dynamodb_archive_age_seconds[2m])) > 300
        for: 5m
        labels: {severity: critical}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoarchivebehind
          summary: >-
            {{ $labels.namespace }}/{{ $labels.dynamo_k8s_io_cluster }}: the archive is
            {{ $value | humanizeDuration }} behind
          description: >-
            Tables can't be restored to a later time. The cluster keeps the changes for 23 hours, or until they take a
            tenth of a disk.
      - alert: DynamoArchiveAhead
        expr: max by (namespace, dynamo_k8s_io_cluster) (dynamo_dynamodb_archive_ahead_seconds) > 2
        for: 1m
        labels: {severity: critical}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoarchiveahead
          summary: >-
            {{ $labels.namespace }}/{{ $labels.dynamo_k8s_io_cluster }}: the archive's time is
            {{ $value | humanizeDuration }} ahead of the clocks
          description: >-
            Tables can be restored to their latest state, but not to the present time. Correct the clocks, and let the
            archiver run.
      - alert: DynamoClockSkew
        expr: abs(dynamo_clock_skew_seconds) > 2
        for: 2m
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoclockskew
          summary: >-
            {{ $labels.namespace }}/{{ $labels.pod }}: the clock is {{ $value | humanizeDuration }} from the cluster's
            time
          description: >-
            One wrong clock deletes nothing. If most are wrong for 10 minutes, items may expire early. Correct the
            machine's clock.
      # One repair is enough. The second half finds repairs before a series' first scrape, which increase() misses.
      - alert: DynamoIndexRepaired
        expr: >-
          count by (namespace, dynamo_k8s_io_cluster, table) (increase(dynamo_dynamodb_index_repairs_total[1h]) > 0
          or (dynamo_dynamodb_index_repairs_total > 0
          unless last_over_time(dynamo_dynamodb_index_repairs_total[1h] offset 1h)))
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoindexrepaired
          summary: >-
            {{ $labels.namespace }}/{{ $labels.dynamo_k8s_io_cluster }}: a global index of {{ $labels.table }} had
            wrong entries
          description: >-
            The cluster has repaired them from the table. Reads of the index may have returned wrong items until then.
      - alert: DynamoStreamDroppedRecords
        expr: >-
          count by (namespace, dynamo_k8s_io_cluster, table)
          (increase(dynamo_dynamodb_stream_dropped_records_total[1h]) > 0
          or (dynamo_dynamodb_stream_dropped_records_total > 0
          unless last_over_time(dynamo_dynamodb_stream_dropped_records_total[1h] offset 1h)))
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamostreamdroppedrecords
          summary: >-
            {{ $labels.namespace }}/{{ $labels.dynamo_k8s_io_cluster }}: the stream of {{ $labels.table }} has lost its
            oldest records
          description: >-
            They have made room for deletions on full disks. A reader that was far behind has missed them.
      - alert: DynamoTasksFail
        expr: dynamo_tasks_failing > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamotasksfail
          summary: "{{ $labels.namespace }}/{{ $labels.pod }}: background tasks keep failing"
          description: >-
            The node keeps trying. `dynamo tasks` names the tasks and the reasons.
  # Alerts on the nodes' metrics.
  - name: dynamo-nodes
    rules:
      - alert: DynamoDiskFillsUp
        expr: dynamo_disk_free_bytes < 1.5e9 or dynamo_disk_free_bytes < dynamo_disk_reserved_bytes + 1.2e9
        for: 5m
        labels: {severity: critical}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamodiskfillsup
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} has {{ $value | humanize1024 }}B left on its disk"
          description: >-
            The node will soon refuse writes, to keep room for compactions. Raise spec.storage.size, or delete data.
      - alert: DynamoCompactionHasNoRoom
        expr: dynamo_compaction_phase{phase="no-room"} == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamocompactionhasnoroom
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} has too little free space to compact its files"
          description: >-
            Nothing is lost, but deleted data keeps its disk space. Raise spec.storage.size.
      - alert: DynamoNodeStrained
        expr: avg_over_time(dynamo_store_strained[30m]) > 0.9
        for: 30m
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamonodestrained
          summary: "The store of {{ $labels.namespace }}/{{ $labels.pod }} stays behind its writes"
          description: >-
            Nothing is lost, but expiry, index fills and deletions of tables are slow on all nodes. Check its disk.
      # Each node reports each sick node. The window bridges the moments in which one that flaps counts as down.
      - alert: DynamoNodeSick
        expr: max by (namespace, dynamo_k8s_io_cluster, peer, symptom) (max_over_time(dynamo_peer_sick[2m])) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamonodesick
          summary: "{{ $labels.namespace }}/{{ $labels.peer }} is sick: the other nodes report {{ $labels.symptom }}"
          description: >-
            Nothing is lost. `kubectl dynamo why` has their figures, and says whether the cluster does without it.
      - alert: DynamoLinkBad
        expr: max by (namespace, pod, peer, symptom) (max_over_time(dynamo_peer_link_bad[2m])) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamolinkbad
          summary: >-
            The link from {{ $labels.namespace }}/{{ $labels.pod }} to {{ $labels.peer }} is bad: {{ $labels.symptom }}
          description: >-
            Calls go around it. Tables may stop if another node fails. Check the network between the two machines.
      # A node is sick only in comparison with the others, so disks that are all slow need their own alert.
      - alert: DynamoDisksSlow
        expr: >-
          count by (namespace, dynamo_k8s_io_cluster) (avg_over_time(dynamo_disk_latency_seconds[5m]) > 0.25)
          > count by (namespace, dynamo_k8s_io_cluster) (dynamo_disk_latency_seconds) / 2
        for: 10m
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamodisksslow
          summary: >-
            {{ $labels.namespace }}/{{ $labels.dynamo_k8s_io_cluster }}: the disks of {{ $value }} nodes take over
            250 ms for a write
          description: >-
            Nothing is lost, but writes are slow or throttled. Check the limits and credits of the volumes.
      - alert: DynamoConnectionsShed
        expr: sum by (namespace, pod) (increase(dynamo_connections_shed_total[10m])) > 0
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoconnectionsshed
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} was nearly out of memory, and has closed connections"
          description: >-
            Raise spec.resources.limits.memory, or let clients open fewer connections.
      - alert: DynamoHintsPileUp
        expr: dynamo_hints_held > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamohintspileup
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} holds {{ $value }} writes for a node that is away"
          description: >-
            It hands them over when that node is back. Until then that node's copies are old.
      - alert: DynamoHintsLost
        expr: increase(dynamo_hints_lost_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamohintslost
          summary: "{{ $labels.namespace }}/{{ $labels.pod }}: no node could keep a write for a replica that was away"
          description: >-
            The replica misses the write until the nodes compare their copies. The write itself is on the other
            replicas.
      - alert: DynamoDataDamaged
        expr: increase(dynamo_corrupt_records_total[10m]) > 0 or increase(dynamo_engine_errors_total[10m]) > 0
        labels: {severity: critical}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamodatadamaged
          summary: "{{ $labels.namespace }}/{{ $labels.pod }}: its disk returns damaged records or errors"
          description: >-
            The other replicas have the data. If it goes on, give the node another disk: `kubectl dynamo replace`.
      - alert: DynamoMemoryOutgrown
        expr: >-
          rate(dynamo_records_in_memory_missed_total[10m]) > 0.5 * rate(dynamo_records_in_memory_found_total[10m])
          and rate(dynamo_records_in_memory_missed_total[10m]) > 10
        for: 1h
        labels: {severity: info}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamomemoryoutgrown
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} reads a third of its records or more from the disk"
          description: >-
            A larger memory limit, or storage.records_mib, makes reads and writes cheaper.
      - alert: DynamoReplicasNotCompared
        expr: dynamo_anti_entropy_stalest_seconds > 86400
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoreplicasnotcompared
          summary: >-
            {{ $labels.namespace }}/{{ $labels.pod }}: some replicas were not compared for {{ $value |
            humanizeDuration }}
          description: >-
            Differences between replicas are not found until then. A node that is away, or a busy cluster, keeps
            them from it.
      - alert: DynamoCertificateEnds
        expr: dynamo_tls_certificate_not_after_seconds - time() < 20 * 86400
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamocertificateends
          summary: >-
            {{ $labels.namespace }}/{{ $labels.pod }}: its certificate ends in {{ $value | humanizeDuration }}
          description: >-
            It should have been renewed by now. Look whether the operator runs, or who else signs for this cluster.
      - alert: DynamoCertificateProblem
        expr: dynamo_tls_problem == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamocertificateproblem
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} can't use its new certificate"
          description: >-
            It goes on with the last good one. certificate_problem in `dynamo status -o json` says what is wrong.
      - alert: DynamoRequestsRefused
        expr: rate(dynamo_requests_refused_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamorequestsrefused
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} refuses requests: {{ $labels.code }}"
          description: >-
            Clients get this code as an error. The runbook explains each code.
      # 50 ms is the default of spec.slo.p99Ms. With another one, disable this alert and write your own.
      - alert: DynamoRequestsSlow
        expr: >-
          histogram_quantile(0.99, sum by (namespace, pod, operation, le) (rate(dynamo_request_seconds_bucket[5m])))
          > 0.05
        for: 15m
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamorequestsslow
          summary: >-
            {{ $labels.namespace }}/{{ $labels.pod }}: one {{ $labels.operation }} in a hundred takes over 50 ms
          description: >-
            Background work yields already. Look at the node's disk and processor, and at the size of its requests.
  - name: dynamo-regions
    rules:
      - alert: DynamoReplicatorAbsent
        expr: >-
          max by (namespace, dynamo_k8s_io_cluster) (max_over_time(dynamo_region_report_age_seconds[2m])) > 120
        for: 2m
        labels: {severity: critical}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoreplicatorabsent
          summary: >-
            {{ $labels.namespace }}/{{ $labels.dynamo_k8s_io_cluster }}:
            the replicator does not report
          description: >-
            No write reaches another region. The cluster keeps them.
      - alert: DynamoRegionLinkDown
        expr: >-
          max by (namespace, dynamo_k8s_io_cluster, to) (dynamo_region_link_down) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoregionlinkdown
          summary: >-
            {{ $labels.namespace }}/{{ $labels.dynamo_k8s_io_cluster }}:
            the link to {{ $labels.to }} is down
          description: >-
            Both regions go on taking writes, and catch up afterwards. `dynamo region status` has the cause.
      - alert: DynamoRegionBehind
        expr: >-
          max by (namespace, dynamo_k8s_io_cluster, to, table) (dynamo_region_lag_seconds) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoregionbehind
          summary: >-
            {{ $labels.namespace }}/{{ $labels.dynamo_k8s_io_cluster }}:
            {{ $labels.to }} is {{ $value | humanizeDuration }} behind with {{ $labels.table }}
          description: >-
            These writes are lost if this region is.
      - alert: DynamoRegionIncomplete
        expr: >-
          max by (namespace, dynamo_k8s_io_cluster, from, table) (dynamo_region_incomplete) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoregionincomplete
          summary: >-
            {{ $labels.namespace }}/{{ $labels.dynamo_k8s_io_cluster }}:
            {{ $labels.table }} may lack writes of {{ $labels.from }}
          description: >-
            An application that moves here may read old items.
      - alert: DynamoRegionNeedsCopy
        expr: >-
          max by (namespace, dynamo_k8s_io_cluster, to, table) (dynamo_region_copying) == 1
        for: 6h
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoregionneedscopy
          summary: >-
            {{ $labels.namespace }}/{{ $labels.dynamo_k8s_io_cluster }}:
            {{ $labels.to }} has waited for a copy of {{ $labels.table }} for 6 hours
          description: >-
            It lacks items until the copy has ended.
      - alert: DynamoRegionsDiffer
        expr: >-
          max by (namespace, dynamo_k8s_io_cluster, to, table) (dynamo_region_differences) > 0
        labels: {severity: critical}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoregionsdiffer
          summary: >-
            {{ $labels.namespace }}/{{ $labels.dynamo_k8s_io_cluster }}:
            {{ $value }} items of {{ $labels.table }} differ from {{ $labels.to }}
          description: >-
            All their writes have arrived, so this does not pass by itself.
      - alert: DynamoRegionSplit
        expr: >-
          max by (namespace, dynamo_k8s_io_cluster, table) (dynamo_region_problem{reason=~"Split|ReplicaSplit"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoregionsplit
          summary: >-
            {{ $labels.namespace }}/{{ $labels.dynamo_k8s_io_cluster }}:
            {{ $labels.table }} is split between regions
          description: >-
            The regions do not get each other's writes until one of them rejoins.
      - alert: DynamoRegionRejoinUnfinished
        expr: >-
          max by (namespace, dynamo_k8s_io_cluster, table) (dynamo_region_problem{reason="RejoinUnfinished"}) == 1
        for: 6h
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoregionrejoinunfinished
          summary: >-
            {{ $labels.namespace }}/{{ $labels.dynamo_k8s_io_cluster }}:
            {{ $labels.table }} still has its copy from before a rejoin
          description: >-
            Run `dynamo region rejoin` again, to save what only that copy has.
      - alert: DynamoRegionClockSkew
        expr: >-
          max by (namespace, dynamo_k8s_io_cluster, to) (abs(dynamo_region_skew_seconds)) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoregionclockskew
          summary: >-
            {{ $labels.namespace }}/{{ $labels.dynamo_k8s_io_cluster }}:
            the time in {{ $labels.to }} differs by {{ $value | humanizeDuration }}
          description: >-
            The region that is ahead wins concurrent writes, even earlier ones.
      - alert: DynamoRegionCertificateEnds
        expr: >-
          max by (namespace, dynamo_k8s_io_cluster, to) (dynamo_region_certificate_expiry_seconds > 0) - time() < 14 *
          86400
        labels: {severity: warning}
        annotations:
          runbook_url: https://github.com/dynamo-k8s/dynamo/blob/main/docs/operating/ALERTS.md#dynamoregioncertificateends
          summary: >-
            {{ $labels.namespace }}/{{ $labels.dynamo_k8s_io_cluster }}:
            the certificate for {{ $labels.to }} ends in {{ $value | humanizeDuration }}
          description: >-
            Copy the renewed Secret from that region.
