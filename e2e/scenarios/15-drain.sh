# shellcheck shell=bash disable=SC2154
# Two workers are drained at once, and no quorum is lost. Then one is retired: its nodes hand their data over first.
# subject: crates/kubernetes/operator-planner/src/pdb.rs crates/kubernetes/operator/src/render/budget.rs

begins "six nodes, and a test client"
cluster_begins shop 6 <<<$'storage: {size: 1Gi}\ndynamodb: {}'
default_client_begins
b=$(worker_of b) c=$(worker_of c)

begins "the workers of zones b and c are drained at once"
mkdir -p "$DYNAMO_E2E_ARTEFACTS"
undoes "$kubectl uncordon $b $c"
began=$SECONDS
"$kubectl" drain "$b" "$c" --ignore-daemonsets --delete-emptydir-data --pod-selector=dynamo-k8s.io/cluster --timeout=60s >"$DYNAMO_E2E_ARTEFACTS/drain" 2>&1 &
drain=$!
# An evicted pod has no machine to go to. At most one zone's nodes may be down, so that every range keeps its quorum.
zones_away() {
  k get pods -l dynamo-k8s.io/cluster=shop -o json | jq -r '[.items[]
    | select(.metadata.deletionTimestamp or all(.status.containerStatuses[]?; .ready | not) or .status.phase != "Running")
    | .metadata.labels["dynamo-k8s.io/zone"]] | unique | join(" ")'
}
seen=''
while kill -0 "$drain" 2>/dev/null; do
  away=$(zones_away)
  at_most "$(wc -w <<<"$away")" 1 "zones of which pods are away ($away)"
  [ -z "$away" ] || seen=$away
  is "$(k get dynamocluster shop -o jsonpath='{.status.conditions[?(@.type=="Available")].status}')" True "Available"
  sleep 2
done
[ -n "$seen" ] || fails "no pod was evicted at all"
told "pods of zone $seen were away, and of no other one"
grep -q "violate the pod's disruption budget" "$DYNAMO_E2E_ARTEFACTS/drain" || fails "no eviction was refused: $(tail -n 3 "$DYNAMO_E2E_ARTEFACTS/drain")"
wait_for 60 "an event says that evictions are held" event_told shop Waiting "no pod may be evicted now"
wait "$drain" || told "the drain does not get through while what was evicted has nowhere to go, as it must be"
client_writes 100

begins "both are uncordoned"
"$kubectl" uncordon "$b" "$c" >/dev/null
wait_for 300 "six nodes serve, and nothing is left to do" has_nodes shop 6
figure drained-to-settled-s $((SECONDS - began))

begins "the machine of zone c is retired, at first without another one"
zone_c() { k get pods -l dynamo-k8s.io/cluster=shop,dynamo-k8s.io/zone=c -o jsonpath='{range .items[*]}{.metadata.name} {.spec.nodeName}, {end}'; }
is_retired() { tells "shop-c-2 $control, shop-c-3 $control, " zone_c && has_nodes shop 6; }
control=$("$kubectl" get nodes -l node-role.kubernetes.io/control-plane -o jsonpath='{.items[0].metadata.name}')
"$kubectl" cordon "$c" >/dev/null
kd drain "$c" --yes >/dev/null
wait_for 60 "why says what the drain waits for" tells "kubectl describe pod shop-c-2" kd why
wait_for 30 "all keys have all their copies" has_condition shop DataSafe True
undoes "machine_is_no_zone $control"
began=$SECONDS
machine_is_of_zone "$control" c
wait_for 600 "its nodes have successors on the other machine" is_retired
figure drained-machine-s $((SECONDS - began))

verdict_is_good
client_ends
sloppy_holds 8 0
