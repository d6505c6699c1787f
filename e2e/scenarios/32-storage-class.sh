# shellcheck shell=bash disable=SC2154
# All nodes move to another storage class. Without its founders, the cluster then fills an empty disk and grows.
# subject: crates/protocol/cluster/maintenance/src/consensus/spread.rs
zones=('{"name": "a"}' '{"name": "b"}' '{"name": "c"}')

has_moved() { # ZONE. For wait_for.
  local claims
  claims=$(k get pvc -o jsonpath='{range .items[*]}{.metadata.name} {.spec.storageClassName}, {end}')
  [[ $claims == *"shop-fast-$1-0 e2e-fast"* && $claims != *"shop-$1-0"* ]] || { echo "the claims: $claims"; return 1; }
  has_nodes shop 3
}

begins "three nodes, and a second storage class"
undoes "$kubectl delete storageclass e2e-fast"
"$kubectl" get storageclass standard -o json | jq '.metadata = {name: "e2e-fast"}' | applies
cluster_begins shop 3 <<<'storage: {size: 1Gi}'
client_writes 100

index=0
for zone in a b c; do
  begins "zone $zone gets another name, and the second class"
  zones[index++]='{"name": "fast-'$zone'", "nodeLabelValue": "'$zone'", "storage": {"storageClassName": "e2e-fast"}}'
  cluster_edited shop "{\"zones\": [${zones[0]}, ${zones[1]}, ${zones[2]}]}"
  wait_for 400 "its node and its claim are replaced" has_moved "$zone"
done

begins "a node gets an empty disk, and a fourth one joins"
claim=$(claim_of shop-fast-b-0)
kd replace shop-fast-b-0 --yes >/dev/null
wait_for 300 "it has a new claim, and is filled" has_another_disk shop-fast-b-0 "$claim"
cluster_edited shop '{"replicas": 4}'
wait_for 300 "four nodes serve, and nothing is left to do" has_nodes shop 4

client_ends
sloppy_holds 8 0
