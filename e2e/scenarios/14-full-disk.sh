# shellcheck shell=bash disable=SC2154
# A disk fills up and is reported, while the other nodes go on. A larger size repairs it, and then it grows by itself.
# subject: crates/kubernetes/operator-planner/src/volumes.rs crates/node/src/lifecycle/disk.rs
# The distinct sizes that the claims have at a JSON path. They are converted to bytes, because their units differ.
sizes() { k get pvc -l dynamo-k8s.io/cluster=shop -o jsonpath="{range .items[*]}{$1}{'\n'}{end}" | numfmt --from=auto | sort -u | tr '\n' ' '; }
claims_have() { # SIZE
  local have
  have=$(sizes .status.capacity.storage)
  [ "$have" = "$(numfmt --from=auto "$1") " ] || { echo "the claims have $have"; return 1; }
}
claims_want() { # SIZE
  local want
  want=$(sizes .spec.resources.requests.storage)
  [ "$want" = "$(numfmt --from=auto "$1") " ] || { echo "the claims want $want; $(k get dynamocluster shop -o jsonpath='{.status.summary}')"; return 1; }
}

begins "three nodes on small file systems, and a test client"
small_volumes 600
cluster_begins shop 3 <<<$'storage: {size: 600Mi, storageClassName: e2e-small}\ndynamodb: {}'
default_client_begins
pods=$(k get pods -l dynamo-k8s.io/cluster=shop -o jsonpath='{.items[*].metadata.uid}')

begins "the disk of shop-b-0 is full"
small_is_filled b 4
wait_for 120 "it is told, with what to do" degraded_for shop DiskRefuses "the disk of shop-b-0 takes no writes"
wait_for 60 "an event says so" event_told shop DiskFull shop-b-0
is "$(k get dynamocluster shop -o jsonpath="{.status.nodes[?(@.disk!='Ok')].name}")" shop-b-0 "nodes whose disk is not well"
told "$(k get dynamocluster shop -o jsonpath='{.status.summary}')"
client_writes 200

begins "the spec says 900Mi"
began=$SECONDS
cluster_edited shop '{"storage": {"size": "900Mi"}}'
wait_for 120 "each claim asks for it" claims_want 900Mi
for zone in a b c; do small_grows $zone 900; done
wait_for 240 "each claim has it" claims_have 900Mi
wait_for 240 "three nodes serve, and nothing is left to do" has_nodes shop 3
wait_for 60 "an event says that it is well again" event_told shop DiskOk shop-b-0
figure grown-s $((SECONDS - began))

begins "the volume of shop-b-0 is short of space, and grows by itself as far as the spec allows"
cluster_edited shop '{"storage": {"maxSize": "900Mi"}}'
wait_for 120 "the limit is told" degraded_for shop VolumesAtLimit "the volume of shop-b-0 is short of space"
cluster_edited shop '{"storage": {"maxSize": "1300Mi"}}'
wait_for 60 "why says that the storage is next" tells "has not resized the volume of shop-b-0" kd why
small_grows b 1300
wait_for 240 "its claim has the size" tells 1300Mi k get pvc data-shop-b-0 -o jsonpath='{.status.capacity.storage}'
wait_for 120 "three nodes serve, and nothing is left to do" has_nodes shop 3
is "$(k get statefulsets shop-{a,b,c} -o jsonpath='{.items[*].spec.volumeClaimTemplates[0].spec.resources.requests.storage}')" \
  "900Mi 1300Mi 900Mi" "what the StatefulSets say of claims"
is "$(k get dynamocluster shop -o jsonpath='{.spec.storage.size}')" 900Mi "the size in the spec"
is "$(k get pods -l dynamo-k8s.io/cluster=shop -o jsonpath='{.items[*].metadata.uid}')" "$pods" "the pods: none was restarted"
client_writes 100

verdict_is_good
client_ends
sloppy_holds 8 0
