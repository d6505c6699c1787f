# shellcheck shell=bash disable=SC2154
# Pods are deleted, killed and frozen, one by one and all at once. One loses its volume claim.
# subject: crates/kubernetes/operator/src/act/claims.rs crates/node/src/lifecycle/prestop.rs crates/client/src/session.rs
# subject: crates/protocol/node-drivers/src/startup.rs crates/kubernetes/operator/src/render/services.rs
addresses() { k get pods -l dynamo-k8s.io/cluster=shop -o jsonpath='{.items[*].status.podIP}'; }

begins "three nodes, and a test client"
cluster_begins shop 3 <<<'storage: {size: 1Gi}'

begins "a pod is deleted: it hands over, and comes back with its volume"
claim=$(claim_of shop-a-0)
began=$SECONDS
pods_are_deleted shop-a-0
wait_for 180 "three nodes serve, and nothing is left to do" has_nodes shop 3
figure deleted-pod-s $((SECONDS - began))
is "$(claim_of shop-a-0)" "$claim" "the claim of shop-a-0"
client_writes 100

begins "a pod is killed without a warning"
began=$SECONDS
k delete pod shop-b-0 --grace-period=0 --force >/dev/null 2>&1
client_writes 100
wait_for 180 "three nodes serve, and nothing is left to do" has_nodes shop 3
figure killed-pod-s $((SECONDS - began))

begins "a volume claim is deleted, and its pod: an empty disk is filled from the other replicas"
claim=$(claim_of shop-c-0)
began=$SECONDS
k delete pvc data-shop-c-0 --wait=false >/dev/null
k delete pod shop-c-0 --wait=false >/dev/null
wait_for 300 "shop-c-0 has another disk, and nothing is left to do" has_another_disk shop-c-0 "$claim"
figure lost-disk-s $((SECONDS - began))
client_writes 100

client_ends
sloppy_holds 8 2
client_begins_again

begins "the process of shop-b-0 stands still for 20 s"
b=$(worker_of b) c=$(worker_of c)
process_stands_still "$b" dynamo-node
client_writes 200
sleep 20
process_goes_on "$b" dynamo-node
began=$SECONDS
wait_for 180 "three nodes serve, and nothing is left to do" has_nodes shop 3
figure process-on-to-settled-s $((SECONDS - began))

begins "the machine of zone c stands still until Kubernetes notices"
machine_pauses "$c"
client_writes 300
wait_for 120 "Kubernetes has noticed" machine_is_not_ready "$c"
machine_goes_on "$c"
began=$SECONDS
wait_for 240 "three nodes serve, and nothing is left to do" has_nodes shop 3
figure machine-on-to-settled-s $((SECONDS - began))

client_ends
# A frozen node cannot answer the requests that it had begun. They time out, and their outcome is unknown.
sloppy_holds 8 2
client_begins_again

begins "all pods are killed at once, so that every address changes"
kd put greeting hello >/dev/null
before=$(addresses)
began=$SECONDS
k delete pods -l dynamo-k8s.io/cluster=shop --grace-period=0 --force >/dev/null 2>&1
wait_for 240 "three nodes serve, and nothing is left to do" has_nodes shop 3
figure all-killed-to-settled-s $((SECONDS - began))
[ "$before" != "$(addresses)" ] || fails "no address has changed"
wait_for 60 "what was written is read" reads hello greeting
client_writes 100

begins "again, and there is no operator"
ks scale deployment dynamo-operator --replicas=0 >/dev/null
ks wait --for=delete pod -l app.kubernetes.io/name=dynamo-operator --timeout=60s >/dev/null
pods_are_deleted -l dynamo-k8s.io/cluster=shop
for zone in a b c; do wait_for 180 "shop-$zone-0 is ready" ready "statefulset/shop-$zone" 1; done
client_writes 100
ks scale deployment dynamo-operator --replicas=2 >/dev/null
wait_for 180 "three nodes serve, and nothing is left to do" has_nodes shop 3

client_ends
# No node takes writes while all are down. Writes in flight at each kill have an unknown outcome.
is "$(jq '.lost | length' <<<"$report")" 0 "acknowledged writes that were lost"
