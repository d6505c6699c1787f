# shellcheck shell=bash disable=SC2154
# One edit moves all nodes to another pool and class. Without its founders, the cluster then fills a disk and grows.
# subject: crates/protocol/cluster/maintenance/src/consensus/spread.rs crates/kubernetes/operator-planner/src/moves.rs
# subject: crates/kubernetes/operator/src/observe/misfits.rs crates/kubernetes/operator/src/render/seeds.rs

has_moved() { # For wait_for.
  local claims
  claims=$(k get pvc -l dynamo-k8s.io/cluster=shop -o jsonpath='{range .items[*]}{.metadata.name} {.spec.storageClassName}, {end}')
  [ "$claims" = "data-shop-a-1 e2e-fast, data-shop-b-1 e2e-fast, data-shop-c-1 e2e-fast, " ] ||
    { echo "the claims: $claims; $(kd why | tr '\n' ' ')"; return 1; }
  has_nodes shop 3
}
founders() { k get pods shop-{a,b,c}-0 -o jsonpath='{.items[*].metadata.uid} {.items[*].metadata.deletionTimestamp}'; }

begins "three nodes on local volumes, and an application"
cluster_begins shop 3 <<<$'storage: {size: 1Gi}\ndynamodb: {}'
default_client_begins
before=$(founders)

begins "one edit names a pool and a class that do not exist: no pod stops"
cluster_edited shop '{"podTemplate": {"nodeSelector": {"e2e-pool": "new"}}, "storage": {"storageClassName": "e2e-fast"}}'
wait_for 60 "why names the successor" tells "no node stops before shop-c-1 is ready" kd why
wait_for 60 "it is told which class is missing" degraded_for shop StorageClassMissing e2e-fast
# Leaves time for a rollout to begin wrongly.
sleep 15
is "$(founders)" "$before" "the pods of the founders"

begins "the class and the pool come. Zone c gets another machine"
undoes "$kubectl delete storageclass e2e-fast"
"$kubectl" get storageclass standard -o json | jq '.metadata = {name: "e2e-fast"}' | applies
control=$("$kubectl" get nodes -l node-role.kubernetes.io/control-plane -o jsonpath='{.items[0].metadata.name}')
pool=("$(worker_of a)" "$(worker_of b)" "$control")
undoes "machine_is_no_zone $control"
machine_is_of_zone "$control" c
undoes "$kubectl label node ${pool[*]} e2e-pool-"
began=$SECONDS
"$kubectl" label node "${pool[@]}" e2e-pool=new >/dev/null
wait_for 600 "each zone has a new node and a new claim, and the old ones are gone" has_moved
figure moved-s $((SECONDS - began))
is "$(k get pod shop-c-1 -o jsonpath='{.spec.nodeName}')" "$control" "where shop-c-1 is"

begins "a node gets an empty disk, and a fourth one joins"
claim=$(claim_of shop-b-1)
kd replace shop-b-1 --yes >/dev/null
cluster_edited shop '{"replicas": 4}'
wait_for 60 "why names the request that waits" tells "the resize (shop-a-2 joins) waits for the end of giving shop-b-1" kd why
wait_for 400 "four nodes serve, and nothing is left to do" has_nodes shop 4
[ "$(claim_of shop-b-1)" != "$claim" ] || fails "shop-b-1 has the claim that it had"

verdict_is_good
client_ends
sloppy_holds 8 0
