# shellcheck shell=bash disable=SC2154
# Two of three disks are lost, and later all. Each loss is reported, and holds up backups, until a person accepts it.
# subject: crates/protocol/cluster/maintenance/src/loss crates/node/src/losses crates/kubernetes/operator/src/losses.rs

disks_are_lost() { # POD...
  k delete pvc "${@/#/data-}" --wait=false >/dev/null
  grace_s=1 pods_are_deleted "$@"
}

is_reported() { # WORDS. For wait_for.
  degraded_for shop PossibleLoss "$1" && has_condition shop DataSafe False && event_told shop PossibleLoss "$1"
}

backups_are() { # CONDITION'S REASONS, in the order of their creation. For wait_for.
  local found
  found=$(k get dbk --sort-by=.metadata.creationTimestamp \
    -o jsonpath="{.items[*].status.conditions[?(@.type=='Complete')].reason}")
  [ "$found" = "$1" ] || { echo "the backups are: $found"; return 1; }
}

begins "three nodes with a table"
# shellcheck disable=SC2119
operator_is_there
cluster_applied shop <<<'storage: {size: 1Gi}'
wait_for 300 "three nodes serve, and nothing is left to do" has_nodes shop 3
k patch dc shop --type json -p '[{"op": "add", "path": "/spec/buckets/-", "value": {"name": "stock", "mode": "table"}}]'
wait_for 180 "the table takes a write" kd put --bucket stock apples 7
wait_for 120 "all nodes have it" is_settled shop

begins "one node is cut off, and the other two take writes and lose their disks"
machines_are_cut "$(worker_of c)" "$(worker_of a)"
machines_are_cut "$(worker_of c)" "$(worker_of b)"
wait_for 120 "the table takes a write" asked shop-a-0 put --bucket stock pears 3 --via-endpoint
disks_are_lost shop-a-0 shop-b-0
heal
wait_for 300 "the loss is reported" is_reported "the disks of shop-a-0, shop-b-0 were lost"
wait_for 60 "why names the command" tells "kubectl dynamo accept-loss" kd why
wait_for 60 "the nodes show it" tells "POSSIBLE LOSS" asked shop-c-0 status
wait_for 120 "what is left is served" tells 7 kd get --bucket stock apples
kd why >&2 || true

begins "it is accepted, and the ring can change again"
kd accept-loss --yes >&2
wait_for 180 "nothing is left to do" has_nodes shop 3
wait_for 60 "an event says so" event_told shop LossAccepted
kd replace shop-c-0 --yes >&2
wait_for 300 "another disk is replaced" event_told shop DiskDeleted
wait_for 300 "that is no loss" has_nodes shop 3

begins "a schedule backs up"
applies <<Y
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: backups}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoBackupSchedule
metadata: {name: often}
spec:
  cluster: shop
  schedule: "@yearly"
  immediate: true
  retention: {keepLast: 1}
  destination: {volume: {claimName: backups, path: shop}}
Y
wait_for 300 "the first backup is complete" backups_are Completed

begins "all disks are lost"
disks_are_lost shop-a-0 shop-b-0 shop-c-0
wait_for 300 "the loss is reported" is_reported "the disks of shop-a-0, shop-b-0, shop-c-0 were lost"
k patch dbs often --type merge -p '{"spec": {"schedule": "* * * * *"}}' >/dev/null
wait_for 180 "the next backup waits, and the good one stays" backups_are "Completed PossibleLoss"
k patch dbs often --type merge -p '{"spec": {"schedule": "@yearly"}}' >/dev/null
wait_for 120 "the buckets of the spec are there again" tells e2e-strict asked shop-a-0 bucket list
k get dynamo >&2

begins "the resource accepts it, and backups go on"
cluster_edited shop "{\"maintenance\": {\"acceptLoss\": \"$(k get dc shop -o jsonpath='{.status.possibleLoss.id}')\"}}"
wait_for 300 "nothing is left to do" has_nodes shop 3
wait_for 180 "the table takes a write" kd put --bucket stock apples 8
wait_for 300 "the backup that has waited is made" backups_are "Completed Completed"
