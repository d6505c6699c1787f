# shellcheck shell=bash disable=SC2154
# Two zones are cut off from each other while both take writes, and the cut heals. Then a zone is lost with its disks.
# subject: crates/node/src/net/link.rs crates/protocol/node-drivers/src/links.rs
# subject: crates/protocol/cluster/maintenance/src/consensus/voters.rs

begins "six nodes, and a test client"
cluster_begins shop 6 <<<$'storage: {size: 1Gi}\nreplaceAfterSeconds: 20\ndynamodb: {}'
a=$(worker_of a) b=$(worker_of b)

begins "zones a and b are cut off from each other, and reach c"
machines_are_cut "$a" "$b"
client_writes 600
wait_for 120 "each side keeps hints for the other" has_condition shop DataSafe False
client_writes 200
# The test client reaches both sides of the cut. The following requests do not.
written_at() { asked "$1" put "$2" "$3" --via-endpoint >/dev/null || fails "$1 takes no write while the zones are cut off"; }
written_at shop-a-0 of-a here
written_at shop-b-0 of-b there
written_at shop-a-0 of-both here
written_at shop-b-0 of-both there
for side in a b; do is "$(asked "shop-$side-0" get "of-$side" --via-endpoint | wc -l)" 1 "values of of-$side at its own side"; done
is "$(k get pods -l dynamo-k8s.io/cluster=shop -o json | jq '[.items[].status.containerStatuses[].restartCount] | add')" 0 "restarts"

begins "the cut heals"
began=$SECONDS
heal
wait_for 240 "six nodes serve, and nothing is left to do" has_nodes shop 6
figure healed-to-settled-s $((SECONDS - began))
is "$(asked shop-b-0 get of-a --via-endpoint) $(asked shop-a-0 get of-b --via-endpoint)" "here there" "what each side says of the other's write"
is "$(asked shop-c-0 get of-both -o json | jq -c '[.values[] | tostring] | sort')" '["here","there"]' "what both sides wrote to one key"

client_ends
sloppy_holds 8 0

begins "four nodes, of which zone a has two and one vote"
cluster_edited shop '{"replicas": 4}'
wait_for 400 "four nodes serve, and nothing is left to do" has_nodes shop 4
is "$(asked shop-b-0 ring status -o json | jq -c .non_voters)" '["shop-a-1"]' "the members without a vote"
client_begins_again
default_client_begins
both_write

begins "zone a is lost with its machine and its disks"
first=$(claim_of shop-a-0) second=$(claim_of shop-a-1)
machine_dies "$a"
wait_for 180 "Kubernetes has noticed" machine_is_not_ready "$a"
undoes "$kubectl taint node $a node.kubernetes.io/out-of-service-"
"$kubectl" taint node "$a" node.kubernetes.io/out-of-service=nodeshutdown:NoExecute >/dev/null
wait_for 300 "the other zones confirm the ring, so a disk is given up" event_told shop DiskDeleted shop-a-
both_write

begins "the zone gets another machine, and heals without a person"
control=$("$kubectl" get nodes -l node-role.kubernetes.io/control-plane -o jsonpath='{.items[0].metadata.name}')
undoes "machine_is_no_zone $control"
began=$SECONDS
machine_is_of_zone "$control" a
wait_for 400 "shop-a-0 has another disk, and nothing is left to do" has_another_disk shop-a-0 "$first" 4
wait_for 60 "so has shop-a-1" has_another_disk shop-a-1 "$second" 4
figure zone-back-to-settled-s $((SECONDS - began))
is "$(asked shop-a-1 status -o json | jq .possible_loss)" null "the possible loss"
both_write
verdict_is_good
client_ends
sloppy_holds 8 1
