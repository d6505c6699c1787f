# shellcheck shell=bash disable=SC2154
# Machines are killed. One comes back, one is tainted as out of service, and one is deleted. Two disks are given up.
# subject: crates/kubernetes/operator-planner/src/replacement.rs crates/kubernetes/operator/src/observe/machines.rs

begins "three nodes, and a test client"
# Kubernetes evicts the pods of a lost machine sooner than by default, to keep tests short.
cluster_begins shop 3 <<'Y'
storage: {size: 1Gi}
dynamodb: {}
replaceAfterSeconds: 20
podTemplate:
  tolerations: [{key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 10}]
Y
default_client_begins
b=$(worker_of b) c=$(worker_of c)
held() { echo "$(life_of shop-b-0) $(claim_of shop-b-0) $(k get pod shop-b-0 -o jsonpath='{.spec.nodeName}')"; }
is_going() { [ -n "$(k get pod shop-b-0 -o jsonpath='{.metadata.deletionTimestamp}')" ] || { echo "shop-b-0 is not told to go"; return 1; }; }

begins "the machine of zone c is killed"
claim=$(claim_of shop-c-0)
machine_dies "$c"
wait_for 180 "Kubernetes has noticed" machine_is_not_ready "$c"
wait_for 30 "why names the machine, and what helps" tells "kubectl taint node $c node.kubernetes.io/out-of-service" kd why
is "$(claim_of shop-c-0)" "$claim" "the claim of shop-c-0, whose machine may return"
client_writes 100

begins "a taint says that the machine will not return: its disk is given up, for another machine of the zone"
control=$("$kubectl" get nodes -l node-role.kubernetes.io/control-plane -o jsonpath='{.items[0].metadata.name}')
undoes "machine_is_no_zone $control"
machine_is_of_zone "$control" c
undoes "$kubectl taint node $c node.kubernetes.io/out-of-service-"
began=$SECONDS
"$kubectl" taint node "$c" node.kubernetes.io/out-of-service=nodeshutdown:NoExecute >/dev/null
wait_for 300 "shop-c-0 has another disk, and nothing is left to do" has_another_disk shop-c-0 "$claim"
figure given-up-to-settled-s $((SECONDS - began))
is "$(k get pod shop-c-0 -o jsonpath='{.spec.nodeName}')" "$control" "where shop-c-0 is"
client_writes 100

begins "the machine returns all the same, and gets no pod"
machine_returns "$c"
"$kubectl" wait --for=condition=Ready "node/$c" --timeout=180s >/dev/null
"$kubectl" taint node "$c" node.kubernetes.io/out-of-service- >/dev/null
sleep 15
wait_for 120 "three nodes serve, and nothing is left to do" has_nodes shop 3
is "$(k get pods -l dynamo-k8s.io/cluster=shop,dynamo-k8s.io/zone=c -o jsonpath='{.items[*].spec.nodeName}')" "$control" "where pods of zone c are"

client_ends
sloppy_holds 8 1
client_begins_again

begins "the machine of zone b is killed, and comes back after a while"
before=$(held)
machine_dies "$b"
client_writes 300
wait_for 120 "it is told that data is not safe" has_condition shop DataSafe False
# While the machine is merely not ready, the operator waits for it. No other pod gets the node's name or disk.
wait_for 180 "Kubernetes wants its pod to go" is_going
sleep 40
is "$(held)" "$before" "the pod shop-b-0, its claim and its machine"
is_going >/dev/null || fails "shop-b-0 is there again, and its machine may run it still"
is "$(k get pods -l dynamo-k8s.io/cluster=shop,dynamo-k8s.io/zone=b -o name)" pod/shop-b-0 "pods of zone b"
is "$(k get dynamocluster shop -o jsonpath='{.status.ring.members}')" 3 "members of the ring"
machine_returns "$b"
began=$SECONDS
wait_for 240 "three nodes serve, and nothing is left to do" has_nodes shop 3
figure machine-back-to-settled-s $((SECONDS - began))

begins "it is killed again, and deleted from Kubernetes; the free machine joins its zone"
claim=$(claim_of shop-b-0)
machine_dies "$b"
client_writes 200
"$kubectl" delete node "$b" >/dev/null
undoes "$kubectl label node $c --overwrite topology.kubernetes.io/zone=c"
"$kubectl" label node "$c" --overwrite topology.kubernetes.io/zone=b >/dev/null
began=$SECONDS
wait_for 400 "shop-b-0 has another disk, and nothing is left to do" has_another_disk shop-b-0 "$claim"
figure machine-gone-to-settled-s $((SECONDS - began))
is "$(k get pod shop-b-0 -o jsonpath='{.spec.nodeName}')" "$c" "where shop-b-0 is"
client_writes 100

verdict_is_good
client_ends
sloppy_holds 8 2
