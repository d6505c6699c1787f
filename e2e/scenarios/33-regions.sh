# shellcheck shell=bash disable=SC2154
# The runbook of regions under load: a region is lost with its volumes, is rebuilt from its manifests, and rejoins.
# Before that, its link outlives a new authority in the other region.
# subject: crates/kubernetes/operator/src/replicator.rs crates/kubernetes/operator/src/replicated.rs crates/kubernetes/crd/src/region.rs
# subject: crates/cli/src/commands/replicate.rs crates/tools/replicator e2e/lib/region_client.py
machine=$DYNAMO_E2E_CLUSTER-control-plane
image=$("$e2e/images/boto3")
"$(tool kind)" load docker-image --name "$DYNAMO_E2E_CLUSTER" --nodes "$machine" "$image" >/dev/null 2>&1

region_applied() { # NAME OTHER ZONE
  applies <<Y
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoCluster
metadata: {name: $1}
spec:
  partitions: 16
  zones: [{name: $3}]
  storage: {size: 1Gi, reclaim: {onDelete: Delete}}
  config: {storage.cache_mib: "16", storage.memtable_mib: "8", storage.reserve_mib: "16"}
  podTemplate: {nodeSelector: {topology.kubernetes.io/zone: $3}}
  replicas: 1
  replication: {factor: 1}
  bootstrap: {restoreFrom: {optional: true, source: ${place/shop/$1}}}
  dynamodb: {}
  tls: {clients: [{name: $2, role: link}]}
  region:
    name: $1
    links: [{name: $2, endpoint: "$2.$namespace.svc:7400", secretName: $2-link}]
Y
}

eu_applied() {
  region_applied eu us a
  applies <<Y
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoTable
metadata: {name: orders}
spec:
  cluster: eu
  tableName: Orders
  attributeDefinitions: [{attributeName: id, attributeType: S}]
  keySchema: [{attributeName: id, keyType: HASH}]
  replicas: [{regionName: us}]
---
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoBackupSchedule
metadata: {name: eu}
spec: {cluster: eu, schedule: "@yearly", destination: ${place/shop/eu}}
Y
}

secret_is_copied() { # FROM TO
  wait_for 180 "$1 has a Secret for $2" k get secret "$1-client-$2"
  k get secret "$1-client-$2" -o json | jq --arg name "$1-link" '.metadata = {name: $name}' | applies
}

at() { kd --cluster "$@"; } # REGION COMMAND...
reason_of() { k get "$1" -o "jsonpath=<{.status.conditions[?(@.type=='$2')].reason}>"; } # RESOURCE CONDITION
reports() { wait_for 300 "$1 has $2: $3" tells "<$3>" reason_of "$1" "$2"; }

# The keys that a pod of the application has written before a time.
written() { k logs "$1" | awk -v until="${2:-1e99}" '$1 == "written" && $3 < until + 0 { print $2 }'; } # POD [SECONDS]
has_written() { [ "$(written "$1" | wc -l)" -ge "$2" ]; }

# Only the endpoint and its credentials differ. The application keeps its region's name.
application_begins() { # POD REGION
  k create -f "$e2e/../manifests/examples/dynamodb.yaml" --dry-run=client -o json |
    sed "s/shop-admin-key/$2-admin-key/" |
    jq --arg name "$1" --arg image "$image" --arg machine "$machine" --rawfile program "$e2e/lib/region_client.py" '
      {apiVersion: "v1", kind: "Pod", metadata: {name: $name}, spec: .spec.template.spec}
      | .spec += {nodeName: $machine, restartPolicy: "Never", terminationGracePeriodSeconds: 1}
      | .spec.containers[0] |= (. + {image: $image, imagePullPolicy: "Never", args: ["-uc", $program]}
        | .env |= map(if .name | test("REGION") then .value = "eu" else . end)
        | .env += [{name: "AWS_EC2_METADATA_DISABLED", value: "true"}])' | applies
  wait_for 180 "the application writes in $2" has_written "$1" 50
}

application_ends() { # POD
  k exec "$1" -- python -c "import os, signal; os.kill(1, signal.SIGUSR1)" || true
  wait_for 60 "$1 has stopped" tells stopped k logs "$1" --tail=1
}

has_all() { # REGION. For wait_for.
  local lacking
  at "$1" export --table Orders --force "$papers/export" >/dev/null || return
  lacking=$(jq -r '.Item.id.S // empty' "$papers/export" | sort | comm -13 - <(sort "$papers/promised") | wc -l)
  [ "$lacking" = 0 ] || { echo "it lacks $lacking items"; return 1; }
}

begins "a declared table waits for its other region, and is copied there"
papers_are_made
s3_begins
# shellcheck disable=SC2119
operator_is_there
k wait pod/s3 --for=condition=Ready --timeout=180s >/dev/null
eu_applied
secret_is_copied eu us
reports dynamotable/orders Ready LinkMissing
region_applied us eu b
secret_is_copied us eu
reports dynamotable/orders Replicated InSync
application_begins before eu
at eu backup --name before >&2

begins "us gets a new authority, and the replicator of eu restarts with its old Secret"
old=$(k get dc us -o jsonpath='{.status.tls.authorities[0].fingerprint}')
has_rotated() { k get dc us -o json | jq -e --arg old "$old" '.status.tls | .phase == "Settled" and (tostring | contains($old) | not)'; }
at us rotate --authority --yes >&2
wait_for 300 "the old authority is gone" has_rotated
k delete pod -l dynamo-k8s.io/job=eu-replicator --grace-period=1 >/dev/null
wait_for 60 "the application goes on" has_written before $(($(written before | wc -l) + 100))
written before >"$papers/promised"
wait_for 300 "its writes reach us" has_all us

begins "eu is lost with its volumes, and the application fails over"
machines_are_cut "$(worker_of a)" "$(worker_of b)"
k delete dynamocluster/eu dynamotable/orders dynamobackupschedule/eu secret/us-link >/dev/null
wait_for 180 "its disk is gone" tells NotFound k get pvc data-eu-a-0
heal
papers_are_made
application_ends before
reports dc/us Replicated LinkDown
wait_for 60 "an event says so" event_told us LinkDown "The link to eu is down"
until=$(at us region status -o json | jq -e '.tables[0].received[0].complete_until | fromdate')
written before "$until" >"$papers/promised"
[ -s "$papers/promised" ] || fails "us names a time before the first write"
has_all us || fails "us is not complete up to the time that it names"
application_begins meanwhile us

begins "eu is rebuilt from the same manifests, and both regions report the split"
eu_applied
secret_is_copied us eu
secret_is_copied eu us
reports dc/eu Replicated Split
reports dynamotable/orders Ready Split
reports dc/us Replicated ReplicaSplit
application_begins early eu
application_ends early

begins "eu rejoins, and the writes that came too early are imported"
(cd "$papers" && at eu region rejoin --yes >&2)
is "$(wc -l <"$papers/Orders-rejoin-1/newer.jsonl")" "$(written early | wc -l)" "the saved items"
at eu import "$papers/Orders-rejoin-1/newer.jsonl" --table Orders --winner file >&2

begins "the application moves back"
k wait dc/eu dc/us dynamotable/orders --for=condition=Replicated --timeout=300s >&2
reports dynamotable/orders Ready Active
application_ends meanwhile
application_begins after eu
at eu region check >&2
application_ends after
is "$(k logs meanwhile | awk '$1 == "failed"' | wc -l)" 0 "the failed writes in us"
for pod in meanwhile early after; do written "$pod" >>"$papers/promised"; done
for region in eu us; do wait_for 60 "$region has all $(wc -l <"$papers/promised") promised writes" has_all "$region"; done
