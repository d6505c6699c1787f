# shellcheck shell=bash disable=SC2154
# From nothing: helm install, kubectl apply, and three nodes serve. A pod without credentials is refused.
# subject: crates/kubernetes/operator-planner/src/founding.rs crates/kubernetes/operator/src/render/stateful_set.rs
# subject: charts/dynamo-operator/templates/deployment.yaml e2e/lib/stranger.py crates/kubectl/src/credentials.rs

begins "the operator, by its chart"
began=$SECONDS
operator_is_there
figure install-to-ready-s $((SECONDS - began))
"$helm" test dynamo-operator --namespace "$system" --timeout 120s >/dev/null || fails "helm test"
told "helm test passed"

begins "a cluster of three nodes in three zones, with certificates of its own authority"
began=$SECONDS
cluster_applied shop <<'Y'
replicas: 3
storage: {size: 1Gi}
Y
wait_for 240 "every key can be read and written" has_condition shop Available True
figure apply-to-available-s $((SECONDS - began))
wait_for 120 "three nodes serve, and nothing is left to do" has_nodes shop 3

begins "a person writes and reads, by kubectl and inside"
kd put greeting hello >/dev/null
wait_for 60 "what was written is read" reads hello greeting
is "$(asked shop-b-0 get greeting)" hello "what shop-b-0 says"
if k exec shop-a-0 -- dynamo get greeting >/dev/null 2>&1; then fails "shop-a-0 was read in plaintext"; fi
for pod in shop-a-0 shop-b-0 shop-c-0; do
  is "$(k get pod "$pod" -o jsonpath='{.metadata.labels.dynamo-k8s\.io/zone}')" "$(cut -d- -f2 <<<"$pod")" "the zone of $pod"
done

begins "the example of a first client"
sed 's/image: .*/image: dynamo-k8s\/node:dev/; s/greeting/example/' "$e2e/../manifests/examples/client.yaml" | applies
wait_for 120 "it has written" reads hello example

begins "a test client writes and reads for a while"
client_begins shop
client_writes 300
client_ends
sloppy_holds 8 0
is_settled shop >/dev/null || fails "the cluster is not settled: $(is_settled shop)"
k delete dynamocluster/shop pod/e2e-client --wait=false >/dev/null

is_closed() { # CLUSTER [tables]
  wait_for 300 "three nodes serve, and nothing is left to do" has_nodes "$1" 3
  kd -c "$1" put greeting hello >/dev/null
  stranger_begins "$1"
  stranger_is_refused "$@"
  is "$(asked "$1-a-0" list)" greeting "the keys of $1"
}

begins "the smallest manifest"
applies <<<'{"apiVersion": "dynamo-k8s.io/v1alpha1", "kind": "DynamoCluster", "metadata": {"name": "smallest"}}'
is_closed smallest
k delete dynamocluster smallest --wait=false >/dev/null

begins "the README's manifest"
sed 's/name: shop$/name: readme/' "$e2e/../manifests/examples/three-zones.yaml" | applies
is_closed readme tables
kd -c readme table create notes --partition-key id:S >&2
wait_for 60 "the plugin finds the access key" tells notes kd -c readme table list
