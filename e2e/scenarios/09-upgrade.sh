# shellcheck shell=bash disable=SC2154
# An open cluster of 0.5.0 is closed and upgraded as UPGRADE.md says, and no call fails. A bad image stops at one pod.
# subject: crates/kubernetes/operator-planner/src/restarts.rs crates/kubernetes/operator/src/render/template.rs
# subject: crates/kubernetes/operator/src/status/pod_problems.rs crates/kubernetes/operator/src/undecided.rs e2e/lib/default_client.py
not_ready() { k get pods -l dynamo-k8s.io/cluster=shop -o json | jq '[.items[] | select(all(.status.containerStatuses[]?; .ready) | not)] | length'; }
is_ready() { # POD IMAGE
  local said
  said=$(k get pod "$1" -o jsonpath='{.spec.containers[0].image} {.status.containerStatuses[0].ready}') || return
  [ "$said" = "$2 true" ] || { echo "$1: $said"; return 1; }
}

# Whether all pods run the image, and the status says so. For wait_for.
all_run() { # IMAGE NODES
  local running
  running=$(k get pods -l dynamo-k8s.io/cluster=shop -o json | jq --arg image "$1" '[.items[] | select(.spec.containers[0].image == $image)] | length')
  [ "$running" = "$2" ] || { echo "$running of $2 pods run $1; $(k get dynamocluster shop -o jsonpath='{.status.summary}')"; return 1; }
  has_nodes shop "$2"
}

# What the operator's upgrade must leave as it is.
unchanged() {
  k get pods -l dynamo-k8s.io/cluster=shop -o 'jsonpath={.items[*].status.containerStatuses[*].containerID}'
  k get networkpolicy/shop secret/shop-connection -o json | jq -c '.items[] | .spec // .data' | sha256sum
}
admits_all() { k get networkpolicy shop -o json | jq 'any(.spec.ingress[]; .from == null)'; }
closed_says() { k get dynamocluster shop -o 'jsonpath={.status.conditions[?(@.type=="Closed")].message}'; }

no_call_has_failed() {
  verdict_is_good
  k delete deployment "$app" >/dev/null
  client_ends
  is "$(writes_failed e2e-sloppy) $(writes_failed e2e-strict)" "0 0" "the failed writes of both buckets"
  is "$(jq -c .reads_failed <<<"$report")" "{}" "the failed reads"
}

begins "six nodes of 0.5.0, an anonymous client, and an application with the key of the connection Secret"
released_operator_is_there
cluster_applied shop <<<$'replicas: 6\nstorage: {size: 1Gi}\ndynamodb: {}'
wait_for 400 "six nodes serve, and nothing is left to do" has_nodes shop 6
client_is_anonymous=yes client_begins shop
app=before
key_secret=shop-connection boto3_begins shop-connection "$e2e/lib/default_client.py"
both_write
asked shop-a-0 put greeting hello >/dev/null
stranger_begins shop
before=$(unchanged)

begins "the upgrade of the operator changes nothing"
# shellcheck disable=SC2119
operator_is_there
wait_for 120 "only the new operator runs" released_operator_is_gone
wait_for 120 "the status has the commands" tells "kubectl -n $namespace patch dc shop" closed_says
wait_for 120 "six nodes serve, and nothing is left to do" has_nodes shop 6
wait_for 60 "a pod without credentials still reads" tells "read: 200" stranger_calls shop

begins "a version that is set too early waits"
cluster_edited shop '{"version": "dev"}'
wait_for 120 "the status says why" degraded_for shop UpgradeWaits "condition Closed"
# Leaves time for a rollout to begin wrongly.
sleep 20
both_write
is "$(unchanged) $(admits_all)" "$before true" "the containers, the NetworkPolicy and the connection Secret"

begins "the clients get credentials, while the cluster still admits anonymous ones"
app=after boto3_begins shop-admin-key "$e2e/lib/default_client.py"
no_call_has_failed
app=after
client_begins_again
both_write

begins "the status's command closes the cluster, and the same rollout upgrades it"
k delete events --field-selector involvedObject.kind=DynamoCluster >/dev/null
began=$SECONDS
k patch dc shop --type merge -p "$(closed_says | cut -d "'" -f 2)" >/dev/null
wait_for 600 "six nodes run the next version, and nothing is left to do" all_run dynamo-k8s/node:dev 6
figure rolling-upgrade-of-6-s $((SECONDS - began))
is "$(k get dynamocluster shop -o jsonpath='{.status.version} {.status.access}')" "dev Closed" "the status"
is "$(k get events --field-selector reason=Unavailable -o name)" "" "the events that call it unavailable"
is "$(admits_all)" false "whether the NetworkPolicy admits all"
stranger_is_refused shop tables
wait_for 60 "the plugin reads what was written before" reads hello greeting
both_write
no_call_has_failed
client_begins_again

begins "the image is one that is not there"
began=$SECONDS
cluster_edited shop '{"version": "not-there"}'
wait_for 240 "it is told that the image can't be pulled" degraded_for shop ImageNotPulled dynamo-k8s/node:not-there
wait_for 60 "an event says that it began" event_told shop Restarting
wait_for 60 "an event says that it can't be pulled" event_told shop Degraded dynamo-k8s/node:not-there
figure bad-image-to-degraded-s $((SECONDS - began))
# Leaves time for the rollout to continue wrongly, and for pods of other zones to restart on their own.
for pod in shop-a-0 shop-b-0; do
  pods_are_deleted $pod
  wait_for 120 "$pod came back as it was" is_ready $pod dynamo-k8s/node:dev
done
sleep 20
is "$(not_ready)" 1 "pods that are not ready"
wait_for 30 "every key can be read and written still" has_condition shop Available True
client_writes 100

begins "the spec is set back"
began=$SECONDS
cluster_edited shop '{"version": "dev"}'
wait_for 400 "six nodes serve, and nothing is left to do" has_nodes shop 6
figure reverted-to-settled-s $((SECONDS - began))
client_writes 100

client_ends
sloppy_holds 8 0
