# shellcheck shell=bash disable=SC2154
# Requests a second with TLS and in plaintext: two clusters of three nodes, measured alternately.
rounds=3

# asks CLUSTER ARGUMENT...: runs the load from a pod of the cluster, so that no forwarded port or proxy is measured.
asks() { k exec "$1-a-0" -c node -- dynamo bench --keys 20000 -o json "${@:2}" | jq '.all.ops_per_s | floor'; }
middle() { sort -n <<<"$1" | sed -n "$((rounds / 2 + 1))p"; }

begins "three nodes with TLS, and three without"
operator_is_there
cluster_applied sealed <<<$'replicas: 3\nstorage: {size: 4Gi}'
cluster_applied plain <<<$'replicas: 3\nstorage: {size: 4Gi}\ntls: {mode: Plaintext}\nclients: {anonymous: true}'
for cluster in sealed plain; do wait_for 300 "three nodes serve, and nothing is left to do" has_nodes $cluster 3; done

begins "half reads by 32 clients, in turn"
with='' without=''
asks sealed "${as_node[@]}" --duration 5s >/dev/null
asks plain --duration 5s >/dev/null
for round in $(seq $rounds); do
  with+=$(asks sealed "${as_node[@]}" --duration 15s)$'\n'
  without+=$(asks plain --duration 15s)$'\n'
  told "round $round: $(tail -n 2 <<<"$with" | head -n 1) with, $(tail -n 2 <<<"$without" | head -n 1) without"
done
with=$(middle "${with%$'\n'}") without=$(middle "${without%$'\n'}")
figure with-tls-ops-per-s "$with"
figure plaintext-ops-per-s "$without"
figure with-tls-of-plaintext-percent $((100 * with / without))
