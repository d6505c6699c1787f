# shellcheck shell=bash disable=SC2154
# Flux runs the production example with a mesh and a default deny. It loses a machine, and twice its namespace.
# subject: manifests/production e2e/lib/platform.sh crates/kubernetes/operator/src/render/deployment.rs crates/kubernetes/operator/src/identity.rs
# seconds: 900 1800
# shellcheck source=../lib/platform.sh
. "$e2e/lib/platform.sh"
outside=$namespace

# Commits the example, with what a team fills in.
shop_is_committed() { # MESSAGE [LINE OF THE CLUSTER'S SPEC...]
  cat >"$repository/kustomization.yaml" <<Y
namespace: prod
resources: [production, $(cd "$repository" && echo *.yml | tr ' ' ,)]
patches:
  - patch: |
      apiVersion: dynamo-k8s.io/v1alpha1
      kind: DynamoCluster
      metadata: {name: shop, namespace: prod}
      spec:
        partitions: 32
        zones: [{name: a}, {name: b}, {name: c}]
        storage: {storageClassName: e2e-retained, size: 1Gi}
        resources: {requests: {cpu: 20m, memory: 64Mi}, limits: {memory: 512Mi}}
        config: {storage.cache_mib: "16", storage.memtable_mib: "8", storage.reserve_mib: "16"}
        bootstrap: {restoreFrom: {source: ${place//$'\n'/}}}
$(printf '        %s\n' "${@:2}")
  - target: {kind: DynamoBackupSchedule}
    patch: |
      - {op: replace, path: /spec/destination, value: ${place//$'\n'/}}
  - target: {name: shop-to-store}
    patch: |
      - {op: replace, path: /spec/egress/0/ports, value: [{port: 9000}, {port: 8080}]}
Y
  committed "$1"
}

shop_serves() { # NODES
  wait_for 600 "Flux finds all of it healthy" flux_is_ready
  wait_for 120 "$1 nodes serve" tells "$1" k get dynamocluster shop -o 'jsonpath={.status.readyReplicas}'
  wait_for 120 "nothing is left to do" is_settled shop
}

written() { k logs web | awk '$1 == "written" { print $2 }'; }
has_written() { [ "$(written | wc -l)" -ge "$1" ]; }
writes_go_on() { wait_for 180 "the application writes" has_written $(($(written | wc -l) + 50)); }

web_begins() { # NAME OF ITS KEYS
  role=web python_runs web none region_client.py "$1"
  writes_go_on
}

web_ends() {
  k exec web -- python -c "import os, signal; os.kill(1, signal.SIGUSR1)" || true
  wait_for 60 "the application has stopped" tells stopped k logs web --tail=1
  written >>"$papers/promised"
}

no_write_is_lost() {
  k exec web -- python -c 'import boto3
for page in boto3.client("dynamodb").get_paginator("scan").paginate(TableName="Orders", ConsistentRead=True):
    print(*(item["id"]["S"] for item in page["Items"]), sep="\n")' | sort >"$papers/found"
  is "$(sort "$papers/promised" | comm -23 - "$papers/found" | wc -l)" 0 "lost writes"
  told "all $(wc -l <"$papers/promised") acknowledged writes are there"
}

# Prints those of a node's ports that a pod reaches.
open_to() { # NAMESPACE POD
  "$kubectl" -n "$1" exec "$2" -- python -c 'import socket, sys
def is_open(port):
    with socket.socket() as probe:
        probe.settimeout(3)
        return probe.connect_ex((sys.argv[1], port)) == 0
print(list(filter(is_open, [7400, 8000, 8400, 9400])))' "$(k get pod shop-b-0 -o 'jsonpath={.status.podIP}')"
}

# The times, in seconds, at which a Deployment's pods on the other machines have logged these words.
logged() { # DEPLOYMENT WORDS
  local pod
  for pod in $(k get pods -l "dynamo-k8s.io/job=$1" --field-selector "spec.nodeName!=$lost" -o name); do
    k logs "$pod" --timestamps | awk -v words="$2" 'index($0, words) { print $1 }' | date -f - +%s
  done
}
has_logged() { [ -n "$(logged "$@")" ]; }

# Deletes the pod of a Deployment that stands by, so that it starts on another machine.
standby_moves() { # DEPLOYMENT WORDS
  local pod
  for pod in $(k get pods -l "dynamo-k8s.io/job=$1" -o name); do
    tells "$2" k logs "$pod" && k delete "$pod" --grace-period=1 && return
  done
  return 1
}

retained_volumes() {
  "$kubectl" get pv -o json | jq -r '.items[] | select(.spec.storageClassName == "e2e-retained") | .metadata.name'
}
retained_volumes_go() { retained_volumes | xargs -r "$kubectl" delete pv --wait=false; }

namespace_is_deleted() {
  flux_is_suspended true
  "$kubectl" delete namespace prod --timeout=300s >/dev/null
}

begins "the platform"
"$e2e/kind/build" platform
papers_are_made
undoes "$kubectl delete namespace $outside monitoring --wait=false"
undoes "$kubectl delete storageclass e2e-retained"
undoes retained_volumes_go
applies <<'Y'
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: e2e-retained}
provisioner: rancher.io/local-path
reclaimPolicy: Retain
volumeBindingMode: WaitForFirstConsumer
Y
policies_are_enforced
s3_begins
# shellcheck disable=SC2119
operator_is_there
sidecars_are_injected prod
python_runs handler none logging_handler.py
k create service clusterip handler --tcp=8080 >/dev/null
namespace_comes monitoring
namespace=monitoring python_runs prometheus none logging_handler.py
cert_manager_begins
flux_begins

begins "Flux installs the example"
cp -r "$e2e/../manifests/production" "$repository"
for secret in s3-keys s3-ca; do
  k get secret $secret -o json | jq '{apiVersion, kind, data, metadata: {name: .metadata.name}}' >"$repository/$secret.yml"
done
namespace=prod
shop_is_committed "Install shop"
shop_serves 3
is "$(k get pod shop-a-0 -o 'jsonpath={.spec.containers[*].name}')" "proxy node" "a node's containers"
is "$(k get dynamocluster shop -o 'jsonpath={.status.version}')" dev "the version"
wait_for 240 "the backup has ended beside its sidecar" schedule_has nightly BackedUp
web_begins first

begins "each caller reaches only its own ports"
is "$(open_to prod web)" "[8000]" "the ports for the application"
is "$(open_to monitoring prometheus)" "[7400, 9400]" "the ports for Prometheus"
is "$(open_to "$outside" handler)" "[]" "the ports for another namespace"

begins "the cluster grows and shrinks, and warns of nothing"
for replicas in 4 3; do
  shop_is_committed "Resize shop" "replicas: $replicas"
  shop_serves $replicas
done
is "$(k get events --field-selector involvedObject.kind=DynamoCluster,type=Warning \
  -o jsonpath='{range .items[*]}{.reason}: {.message}; {end}')" "" "the warnings"

begins "a drill passes"
k create role drills --verb=create,delete --resource=dynamoclusters >/dev/null
k create rolebinding drills --role=drills --serviceaccount="$system:dynamo-operator" >/dev/null
# Flux would take back a field that kubectl manages.
k patch dbs nightly --field-manager=team --type merge \
  -p '{"spec": {"drill": {"schedule": "@yearly", "storageClassName": "standard"}}}' >/dev/null
wait_for 400 "the drill has passed" schedule_has nightly DrillPassed

begins "a trigger and a replicator work on the archiver's machine"
lost=$(k get pods -l dynamo-k8s.io/job=nightly-archiver -o 'jsonpath={.items[0].spec.nodeName}')
mapfile -t others < <(for zone in a b c; do worker_of $zone; echo; done | grep -vx "$lost")
undoes "$kubectl uncordon ${others[*]}"
"$kubectl" cordon "${others[@]}" >/dev/null
cat >"$repository/trigger.yml" <<Y
apiVersion: v1
kind: Secret
metadata: {name: password}
stringData: {Authorization: Bearer dummy}
---
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoTrigger
metadata: {name: mail}
spec: {cluster: shop, table: Orders, url: "http://handler.$outside:8080/", headersSecretName: password}
Y
shop_is_committed "Add a trigger and a region" "region: {name: us-east-1, replicator: {certificateSecretName: shop-jobs}}"
calls() { "$kubectl" -n "$outside" logs handler; }
wait_for 240 "the handler is called" tells called calls
"$kubectl" uncordon "${others[@]}" >/dev/null
wait_for 60 "the trigger's standby moves" standby_moves mail-trigger "another process has"
wait_for 60 "the replicator's standby moves" standby_moves shop-replicator "Another replicator works"
wait_for 120 "the trigger has a standby elsewhere" has_logged mail-trigger "another process has"
wait_for 120 "the replicator has a standby elsewhere" has_logged shop-replicator "Another replicator works"

begins "that machine is killed"
machine_dies "$lost"
died=$(date +%s)
called_again() { calls | awk -v died="$died" '$1 == "called" && $2 > died + 1 && !found++ { print int($2) }' | grep .; }
writes_go_on
wait_for 180 "the handler is called again" called_again
wait_for 180 "the replicator works again" has_logged shop-replicator "This cluster is the region"
wait_for 240 "the archiver works again" has_logged nightly-archiver "archiving the cluster"
goes_on() { # WHAT TIME SECONDS
  figure "$1-pause-s" $(($2 - died))
  at_most $(($2 - died)) "$3" "the pause of the $1"
}
goes_on trigger "$(called_again)" 30
goes_on replicator "$(logged shop-replicator "This cluster is the region" | sort | sed -n 1p)" 30
goes_on archiver "$(logged nightly-archiver "archiving the cluster" | sort | sed -n 1p)" 90
wait_for 60 "the schedule says so" schedule_has nightly Archiving
machine_returns "$lost"
rm "$repository/trigger.yml"
shop_is_committed "Remove the trigger and the region"
shop_serves 3

begins "the namespace is deleted, and its volumes are bound again"
web_ends
name=$(k get dynamocluster shop -o 'jsonpath={.status.clusterName}')
namespace_is_deleted
for volume in $(retained_volumes); do
  "$kubectl" patch pv "$volume" --type merge -p '{"spec": {"claimRef": {"uid": null, "resourceVersion": null}}}' >/dev/null
done
flux_is_suspended false
wait_for 240 "the status names the identity" degraded_for shop VolumeOfAnotherCluster "spec.identity: \"${name##*/}\""
shop_is_committed "Declare the identity" "identity: \"${name##*/}\""
wait_for 120 "Flux has applied it" tells "${name##*/}" k get dynamocluster shop -o 'jsonpath={.spec.identity}'
k delete dynamocluster shop >/dev/null
shop_serves 3
is "$(k get jobs -l app.kubernetes.io/component=restore -o name)" "" "Jobs that restore over the volumes"
web_begins second
no_write_is_lost

begins "the namespace and its volumes are deleted, and the manifest still has their identity"
web_ends
ended=$(date +%s)
mapfile -t store < <(k get deployment nightly-archiver -o json | jq -r '.. | strings | select(startswith("--s3-"))')
is_archived() {
  local until
  until=$(k exec deployment/nightly-archiver -- dynamo backup list s3://backups/shop "${store[@]}" -o json |
    jq -r '[.archive.periods[].until] | max // empty')
  [ "$(date -d "${until:-@0}" +%s)" -gt "$ended" ] || { echo "the archive is complete until $until"; return 1; }
}
wait_for 240 "the archive has the last write" is_archived
namespace_is_deleted
retained_volumes_go
flux_is_suspended false
wait_for 240 "the cluster reports a loss" degraded_for shop PossibleLoss
wait_for 60 "it says why it restores nothing" event_told shop RestoreSkipped spec.identity
wait_for 120 "its archiver keeps out of the full cluster's archive" tells "holds the data of another cluster" \
  k get dbs nightly -o "jsonpath={.status.conditions[?(@.type=='Archiving')].message}"

begins "without the identity, the first manifests restore the archive"
namespace_is_deleted
retained_volumes_go
shop_is_committed "Start without the volumes"
flux_is_suspended false
shop_serves 3
web_begins third
no_write_is_lost
flux_is_suspended true

begins "the team uses the plugin"
wait_for 60 "the team's certificate is accepted" tells siblings kd bucket list
for variable in AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY; do
  export "$variable=$(k get secret team -o "go-template={{.data.$variable | base64decode}}")"
done
wait_for 60 "with a key, it lists the tables" tells Orders kd table list
