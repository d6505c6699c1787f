# shellcheck shell=bash disable=SC2154
# All nodes move to another storage class. Without its founders, the cluster then fills an empty disk and grows.
# subject: crates/protocol/maintenance/src/consensus/spread.rs
old='{"name": "a"}, {"name": "b"}, {"name": "c"}'
new=$(printf '{"name": "fast-%s", "nodeLabelValue": "%s", "storage": {"storageClassName": "e2e-fast"}},' a a b b c c)
new=${new%,}

claims() { k get pvc -l dynamo-k8s.io/cluster=shop -o jsonpath='{range .items[*]}{.spec.storageClassName} {end}'; }

has_moved() { has_nodes shop 3 && tells "[e2e-fast e2e-fast e2e-fast ]" echo "[$(claims)]"; }

begins "three nodes, and a second storage class"
undoes "$kubectl delete storageclass e2e-fast"
"$kubectl" get storageclass standard -o json | jq '.metadata = {name: "e2e-fast"}' | applies
cluster_begins shop 3 <<<'storage: {size: 1Gi}'
client_writes 100

begins "the new zones are listed, and the old ones are taken out"
cluster_edited shop "{\"replicas\": 6, \"zones\": [$old, $new]}"
wait_for 400 "six nodes serve, and nothing is left to do" has_nodes shop 6
cluster_edited shop "{\"replicas\": 3, \"zones\": [$new]}"
wait_for 400 "three nodes serve, and only their claims are left" has_moved

begins "a node gets an empty disk, and a fourth one joins"
claim=$(claim_of shop-fast-b-0)
kd replace shop-fast-b-0 --yes >/dev/null
wait_for 300 "it has a new claim, and is filled" has_another_disk shop-fast-b-0 "$claim"
cluster_edited shop '{"replicas": 4}'
wait_for 300 "four nodes serve, and nothing is left to do" has_nodes shop 4

client_ends
sloppy_holds 8 0
