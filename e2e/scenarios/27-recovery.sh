# shellcheck shell=bash disable=SC2154
# A node and the archiver are killed under transfers, a table is deleted, and a restore has the second before.
# subject: crates/kubernetes/operator/src/backups/archiver.rs crates/tools/backup/src/archive/archiver.rs e2e/lib/bank_client.py

transfers() {
  (k logs deployment/web --tail=5 2>/dev/null || true) | awk '$2 == "transfers" { last = $1 } END { print last + 0 }'
}

has_transfers() { [ "$(transfers)" -ge "$1" ] || { k logs deployment/web --tail=3; return 1; }; } # NUMBER

transfers_go_on() { wait_for 120 "50 more transfers are acknowledged" has_transfers $(($(transfers) + 50)); }

begins "one field of a schedule starts the archiver"
papers_are_made
s3_begins
undoes operator_is_there
operator_is_there --set "drills.namespaces={$namespace}"
cluster_applied shop <<<$'storage: {size: 1Gi}\ndynamodb: {}'
wait_for 300 "three nodes serve, and nothing is left to do" has_nodes shop 3
boto3_begins shop-connection "$e2e/lib/bank_client.py" "$e2e/../tests/sdk/bank.py"
k wait pod/s3 --for=condition=Ready --timeout=180s >/dev/null
applies <<Y
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoBackupSchedule
metadata: {name: yearly}
spec:
  cluster: shop
  schedule: "@yearly"
  destination: $place
  archive: {}
---
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoTable
metadata: {name: declared}
spec:
  cluster: shop
  attributeDefinitions: [{attributeName: id, attributeType: S}]
  keySchema: [{attributeName: id, keyType: HASH}]
  pointInTimeRecoverySpecification: {recoveryPeriodInDays: 7}
Y
wait_for 180 "the archiver runs" schedule_has yearly Archiving
k wait dynamotable/declared --for=condition=Ready --timeout=180s >/dev/null
for table in accounts receipts declared; do
  wait_for 180 "the archive has the $table" tells "table $table can be restored" k logs deployment/yearly-archiver
done
transfers_go_on

begins "a node and the archiver are killed"
node_is_killed shop-c-0
transfers_go_on
k delete pods -l dynamo-k8s.io/job=yearly-archiver --grace-period=0 --force >/dev/null 2>&1
transfers_go_on
node_returns shop-c-0
transfers_go_on

begins "a table is deleted, and the API restores the second before"
verdict_is_good
read -r _ _ count _ _ second < <(k logs deployment/web --tail=1)

begins "the plugin restores one table, with no keys for S3"
is "$(kd table restore receipts --to by-plugin --at "$second" -o json | jq .items)" "$count" "the restored items"
is "$(kd sql 'SELECT * FROM "by-plugin"' -o json | jq length)" "$count" "the selected items"
kd table delete by-plugin --yes >&2
kd table create notes --partition-key id:N --stream --manifest shop | applies
k wait dynamotable/notes --for=condition=Ready --timeout=180s >/dev/null
kd put --table notes 7 '{"text": "hello"}' >&2
is "$(kd get --table notes 7)" '{"id":7,"text":"hello"}' "the item"

begins "a new cluster starts from that second"
applies <<Y
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoCluster
metadata: {name: earlier}
spec:
  replicas: 1
  partitions: 16
  replication: {factor: 1}
  zones: [{name: a}]
  storage: {size: 1Gi}
  resources: {requests: {cpu: 20m, memory: 64Mi}, limits: {memory: 512Mi}}
  bootstrap: {restoreFrom: {time: "$second", source: $place}}
Y
wait_for 400 "it is available" has_condition earlier Available True
is "$(asked earlier-a-0 export --table receipts | grep -c amount)" "$count" "its transfers"
k delete dynamocluster earlier --timeout=180s >/dev/null

begins "a drill restores the archive's latest time"
k patch dbs yearly --type merge -p '{"spec": {"immediate": true, "drill": {"schedule": "@yearly"}}}' >/dev/null
wait_for 400 "the drill has passed" schedule_has yearly DrillPassed
drilled=$(k get dbs yearly -o jsonpath='{.status.lastDrill.restore.time}')
[[ $drilled > $second ]] || fails "the drill has restored the time '$drilled'"
k get dbs -o wide >&2

begins "removing the field ends the archive"
k patch dbs yearly --type json -p '[{"op": "remove", "path": "/spec/archive"}]' >/dev/null
wait_for 180 "the cluster has heard of it" tells "keeps no more changes" k logs job/yearly-archive-end
