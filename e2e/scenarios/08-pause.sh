# shellcheck shell=bash disable=SC2154
# A node's process is frozen and resumed, and then a whole machine.
# subject: crates/client/src/session.rs

begins "three nodes, and a test client"
cluster_begins shop 3 <<<'storage: {size: 1Gi}'
b=$(worker_of b) c=$(worker_of c)

begins "the process of shop-b-0 stands still for 20 s"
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
