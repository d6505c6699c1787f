# shellcheck shell=bash disable=SC2154
# A restart waits because a machine is off. A user forces the restart, although ranges lose their quorum.
# subject: crates/kubernetes/operator-planner/src/quorum.rs
restarted() { # LIFE...: none of these is there any more. For wait_for.
  local life
  for life in "$@"; do [[ " $(lives_of shop) " != *" $life "* ]] || { echo "not all were restarted; $(kd why | tr '\n' ' ')"; return 1; }; done
}
all_restarted() { restarted "$@" && has_nodes shop 3; }

begins "three nodes, and a test client"
cluster_begins shop 3 <<<'storage: {size: 1Gi}'
a=$(life_of shop-a-0) b=$(life_of shop-b-0) c=$(life_of shop-c-0)
kd put before insisting >/dev/null

begins "the machine of zone c dies, and all are to restart: shop-c-0 can't, and the others wait"
machine_dies "$(worker_of c)"
wait_for 120 "Kubernetes has noticed" machine_is_not_ready "$(worker_of c)"
kd restart >/dev/null
wait_for 300 "it is told what would come of it" tells "would leave ranges without their quorum while shop-c-0 can't serve" kd why
is "$(life_of shop-a-0) $(life_of shop-b-0)" "$a $b" "the pods of the other zones, while it waits"
client_writes 100

begins "somebody insists"
began=$SECONDS
kd restart --anyway --yes >/dev/null
wait_for 300 "shop-a-0 and shop-b-0 have restarted" restarted "$a" "$b"
figure insisted-restart-of-2-s $((SECONDS - began))

begins "the machine returns: what is left of it goes on by itself"
heal
wait_for 400 "all have restarted, and nothing is left to do" all_restarted "$a" "$b" "$c"
wait_for 60 "what was written is read" reads insisting before
client_writes 100

client_ends
# With one node down and another restarting, some ranges take no writes.
is "$(jq '.lost | length' <<<"$report")" 0 "acknowledged writes that were lost"
