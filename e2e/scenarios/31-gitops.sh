# shellcheck shell=bash disable=SC2154
# One helm release fails, installs, renames its table, is pruned, and comes back after the loss of all volumes.
# subject: crates/kubernetes/operator/src/readiness.rs crates/kubernetes/operator/src/status/ready.rs crates/kubernetes/operator-planner/src/tables.rs
release=$(mktemp -d)
undoes "rm -rf $release"

released() { # [HELM'S ARGUMENT...]
  "$helm" upgrade --install shop "$release" --namespace "$namespace" --reset-values --wait --timeout 600s "$@"
}

is_stalled() { # KIND/NAME REASON. For wait_for.
  tells "$2" k get "$1" -o "jsonpath={.status.conditions[?(@.type=='Stalled')].reason}"
}

items=0
items_come() {
  seq $((items + 1)) $((items + 20)) | jq -c '{Item: {id: {S: "user-\(.)"}}}' |
    fed shop-a-0 import --table users >&2
  items=$((items + 20))
}

has_its_items() { # AFTER WHAT
  is "$(asked shop-a-0 export --table users | grep -c user-)" "$items" "the items after $1"
}

has_no_pods() { [ -z "$(lives_of shop)" ]; }

volumes_go() {
  wait_for 180 "the pods are gone" has_no_pods
  k delete pvc,configmap,secret -l dynamo-k8s.io/cluster=shop,app.kubernetes.io/managed-by=dynamo-operator >/dev/null
}

begins "a chart has a cluster, a table, a key and a schedule"
papers_are_made
s3_begins
# shellcheck disable=SC2119
operator_is_there
k wait pod/s3 --for=condition=Ready --timeout=180s >/dev/null
mkdir "$release/templates"
echo '{apiVersion: v2, name: shop, version: 1.0.0}' >"$release/Chart.yaml"
echo '{cluster: true, table: users, more: {}, storage: {size: 1Gi}}' >"$release/values.yaml"
cat >"$release/templates/all.yaml" <<Y
{{- if .Values.cluster }}
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoCluster
metadata:
  name: shop
spec:
  partitions: 16
  zones: [{name: a}, {name: b}, {name: c}]
  resources: {requests: {cpu: 20m, memory: 64Mi}, limits: {memory: 512Mi}}
  config: {storage.cache_mib: "16", storage.memtable_mib: "8", storage.reserve_mib: "16"}
  dynamodb: {}
  storage: {{ toJson .Values.storage }}
  bootstrap: {restoreFrom: {optional: true, time: latest, source: $place}}
  {{- range \$key, \$value := .Values.more }}
  {{ \$key }}: {{ toJson \$value }}
  {{- end }}
{{- end }}
---
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoTable
metadata:
  name: {{ .Values.table }}
spec:
  cluster: shop
  tableName: users
  deletionPolicy: Delete
  attributeDefinitions: [{attributeName: id, attributeType: S}]
  keySchema: [{attributeName: id, keyType: HASH}]
---
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoAccessKey
metadata:
  name: web
spec: {cluster: shop, read: [users]}
---
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoBackupSchedule
metadata:
  name: yearly
spec: {cluster: shop, schedule: "@yearly", immediate: true, archive: {}, destination: $place}
Y

begins "helm fails without the cluster, and without its storage class"
refused any "not ready" released --set cluster=false --timeout 15s
refused any "not ready" released --set storage.storageClassName=missing --timeout 15s
wait_for 240 "the cluster is stalled" is_stalled dc/shop StorageClassMissing
k delete dc shop >/dev/null
volumes_go

begins "helm returns when all is ready"
released >&2
wait_for 1 "the first install had nothing to restore" tells NothingToRestore k get dc shop -o yaml
key=$(k get secret web -o 'jsonpath={.data.AWS_ACCESS_KEY_ID}')
wait_for 180 "the archive has the table" tells "table users can be restored" k logs deployment/yearly-archiver
wait_for 180 "there is a backup" schedule_has yearly BackedUp

begins "helm fails with a bad image, and the next release repairs that"
refused any "not ready" released --set more.image=dynamo-k8s/node:not-there --timeout 60s
wait_for 300 "the cluster is stalled" is_stalled dc/shop ImageNotPulled
released >&2
wait_for 1 "three nodes serve, and nothing is left to do" has_nodes shop 3

begins "the table's resource is renamed in both orders"
items_come
released --set table=people >&2
has_its_items "helm has renamed it"
k delete dynamotable people --wait=false >/dev/null
wait_for 60 "the deletion waits" tells GracePeriod k get dynamotable people
released >&2
k wait dynamotable/people --for=delete --timeout=120s >/dev/null
has_its_items "the old resource went first"

begins "the cluster is pruned, and applied again"
released --set cluster=false --wait=hookOnly >&2
wait_for 180 "the pods are gone" has_no_pods
released >&2
has_its_items "the cluster was pruned"

begins "the cluster hibernates, all volumes are lost, and the same release restores it"
items_come
released --set more.maintenance.hibernate=true >&2
released --set cluster=false --wait=hookOnly >&2
volumes_go
released >&2
has_its_items "the restore"
is "$(k get secret web -o 'jsonpath={.data.AWS_ACCESS_KEY_ID}')" "$key" "the application's key"
has_two_backups() { [ "$(k get dbk -o 'jsonpath={.items[*].status.phase}')" = "Completed Completed" ]; }
wait_for 240 "the restored cluster has a backup of its own" has_two_backups
# The namespace would wait for the table's grace period.
k delete dc shop >/dev/null
