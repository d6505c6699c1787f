# shellcheck shell=bash disable=SC2154
# A schedule backs up to S3, the cluster is deleted with its disks, a new one starts from the backup, and a drill runs.
# subject: crates/kubernetes/operator/src/backups crates/kubernetes/operator/src/render/job.rs crates/kubernetes/operator-planner/src/backups.rs
# subject: crates/kubernetes/operator/src/workloads crates/kubernetes/operator/src/render/job
# subject: e2e/lib/s3.sh

is_gone() { # KINDS SELECTOR. For wait_for.
  local left
  left=$(k get "$1" -l "$2" -o name) || return
  [ -z "$left" ] || { echo "still there: ${left//$'\n'/ }"; return 1; }
}

begins "three nodes get data"
papers_are_made
s3_begins
undoes operator_is_there
operator_is_there --set "drills.namespaces={$namespace}"
cluster_applied shop <<<'storage: {size: 1Gi}'
wait_for 300 "three nodes serve, and nothing is left to do" has_nodes shop 3
k patch dc shop --type json -p '[{"op": "add", "path": "/spec/buckets/-", "value": {"name": "stock", "mode": "table"}}]'
wait_for 180 "the table takes a write" kd put --bucket stock apples 7
seq 500 | jq -c '{id: tostring, square: (. * .)}' >"$papers/records"
fed shop-a-0 load - --key-field id <"$papers/records" >/dev/null
k wait pod/s3 --for=condition=Ready --timeout=180s >/dev/null

begins "a schedule backs up"
applies <<Y
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoBackupSchedule
metadata: {name: often}
spec:
  cluster: shop
  schedule: "* * * * *"
  timeZone: Asia/Kathmandu
  retention: {keepLast: 2}
  destination: $place
  job: {timeoutSeconds: 600}
Y
wait_for 300 "the first backup is complete" schedule_has often BackedUp
k patch dbs often --type merge -p '{"spec": {"schedule": "@yearly"}}' >/dev/null

begins "the plugin asks for another backup"
wait_for 60 "one more key is written" kd put last word
kd backup --name by-hand >&2
is "$(k get dbk by-hand -o jsonpath='{.status.result.keys}')" 502 "the keys in the backup"

begins "the cluster is deleted with its disks"
k delete dynamocluster shop --timeout=180s >/dev/null
k delete pvc,secrets,configmaps -l dynamo-k8s.io/cluster=shop --timeout=180s >/dev/null
wait_for 180 "nothing of it is left" is_gone pods,pvc dynamo-k8s.io/cluster=shop

begins "a cluster of another shape starts from the backup"
applies <<Y
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoCluster
metadata: {name: shop}
spec:
  replicas: 2
  partitions: 32
  replication: {factor: 2}
  zones: [{name: a}, {name: b}]
  storage: {size: 1Gi}
  resources: {requests: {cpu: 20m, memory: 64Mi}, limits: {memory: 512Mi}}
  tls: {clients: [{name: ops, role: backup}]}
  bootstrap: {restoreFrom: {verify: true, source: $place}}
Y
wait_for 400 "it is available" has_condition shop Available True
has_condition shop Restored True >/dev/null || fails "the cluster was available before it was restored"
wait_for 120 "its keys are exported" kd_as ops export --force "$papers/export"
diff <(jq -r '.values[]?' "$papers/export" | sort) <(echo word | sort - "$papers/records") >&2 || fails "values differ"
wait_for 60 "the table is there" tells '"apples"' kd_as ops export --bucket stock
wait_for 60 "a client without a role can't list keys" tells "role" kd_as default list

begins "backups go on into the same place, and a drill restores the newest"
kd backup --name restored >&2
k patch dbs often --type merge -p '{"spec": {"immediate": true, "drill": {"schedule": "@yearly"}}}' >/dev/null
wait_for 400 "the drill has passed" schedule_has often DrillPassed
is "$(k get dbs often -o jsonpath='{.status.lastDrill.restore.id} {.status.lastDrill.restore.keys}')" \
  "$(k get dbk restored -o jsonpath='{.status.result.id}') 502" "what the drill restored"
wait_for 180 "its cluster is gone" is_gone dynamoclusters dynamo-k8s.io/schedule
wait_for 180 "its disk is gone" is_gone pods,pvc,secrets 'dynamo-k8s.io/cluster,dynamo-k8s.io/cluster!=shop'
kd backups >&2
k get dynamo >&2
