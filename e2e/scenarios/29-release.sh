# shellcheck shell=bash disable=SC2154
# The packaged chart upgrades the operator of 0.5.0, and restarts no node. The one manifest installs an operator too.
# subject: .ci/release .ci/released crates/kubernetes/operator/src/render/pod.rs
work=$(mktemp -d)
undoes nothing_is_installed
undoes "rm -rf $work"
"$e2e/../.ci/release" "$work/release" kubernetes >/dev/null
version=$("$helm" show chart "$work"/release/dynamo-operator-*.tgz | sed -n 's/^appVersion: //p')

nothing_is_installed() {
  "$helm" uninstall dynamo-operator --namespace "$system" --ignore-not-found --wait >/dev/null
  "$kubectl" delete -f "$work/release/dynamo-crds-$version.yaml" --ignore-not-found --timeout=180s >/dev/null
  "$kubectl" delete -f "$work/release/dynamo-operator-$version.yaml" --ignore-not-found --timeout=180s >/dev/null
}
table_is() { k get dynamotable users -o 'jsonpath={.status.conditions[0].reason}'; }
containers() { k get pods -l dynamo-k8s.io/cluster=shop -o 'jsonpath={.items[*].status.containerStatuses[*].containerID}'; }

begins "the operator and three nodes of 0.5.0, a table and a test client"
nothing_is_installed
released_operator_is_there
cluster_applied shop <<<$'storage: {size: 1Gi}\ndynamodb: {}'
wait_for 300 "three nodes serve, and nothing is left to do" has_nodes shop 3
applies <<Y
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoTable
metadata: {name: users}
spec:
  cluster: shop
  attributeDefinitions: [{attributeName: id, attributeType: S}]
  keySchema: [{attributeName: id, keyType: HASH}]
Y
wait_for 120 "the table is ready" tells Active table_is
client_is_anonymous=yes client_begins shop
before=$(containers)

begins "the packaged chart upgrades the operator"
chart=$work/release/dynamo-operator-$version.tgz operator_is_there
wait_for 120 "only the new operator runs" released_operator_is_gone
# The operator has planned with its own templates once it has seen this edit.
cluster_edited shop '{"storage": {"labels": {"team": "shop"}}}'
wait_for 120 "three nodes serve, and nothing is left to do" has_nodes shop 3
client_writes 100
is "$(containers)" "$before" "the containers after the operator's upgrade"

begins "the nodes are upgraded, go on admitting the anonymous client, and the table stays"
cluster_edited shop '{"version": "dev", "clients": {"anonymous": true}}'
wait_for 600 "the status has the new version" tells dev k get dynamocluster shop -o 'jsonpath={.status.version}'
wait_for 300 "three nodes serve, and nothing is left to do" has_nodes shop 3
wait_for 60 "the table is ready" tells Active table_is
client_ends
sloppy_holds 8 0

begins "the one manifest installs the operator, and the packaged chart a cluster"
nothing_is_installed
for name in node operator; do image_also_called "dynamo-k8s/$name:dev" "dynamo-k8s/$name:$version"; done
"$kubectl" apply --server-side -f "$work/release/dynamo-crds-$version.yaml" >/dev/null
"$kubectl" apply --server-side -f "$work/release/dynamo-operator-$version.yaml" >/dev/null
"$kubectl" wait --for=condition=Established crd/dynamoclusters.dynamo-k8s.io --timeout=60s >/dev/null
"$helm" install billing "$work/release/dynamo-cluster-$version.tgz" --namespace "$namespace" >/dev/null
wait_for 300 "three nodes serve, and nothing is left to do" has_nodes billing 3
