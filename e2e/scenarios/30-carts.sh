# shellcheck shell=bash disable=SC2154
# A zone is cut off, both sides change one cart over HTTP, and the healed cluster has the right cart.
# subject: crates/node/src/front/http/transport.rs crates/protocol/buckets/version/src/types.rs crates/kubernetes/operator/src/buckets.rs

# Each zone's node has a port on its own machine, which no cut between pods affects.
declare -A ports=([a]=30741 [b]=30742 [c]=30743)

certificate_is_fetched() {
  papers_are_made
  certificate_is_saved shop-client-default "$papers"
}

http() { # ZONE PATH [CURL'S ARGUMENT...]
  local name=shop.$namespace.svc:${ports[$1]} address
  address=$(k get pod "shop-$1-0" -o 'jsonpath={.status.hostIP}')
  curl -sS --fail-with-body --max-time 15 --noproxy '*' --resolve "$name:$address" \
    --cacert "$papers/ca.crt" --cert "$papers/tls.crt" --key "$papers/tls.key" "https://$name/v1/buckets/$2" "${@:3}"
}

changes() { # ZONE PATH UPDATE
  is "$(http "$1" "$2" -d "$3")" '{}' "zone $1's answer to $3"
}

# What the zone's own node has.
cart_in() { http "$1" "carts/keys/alice?r=1" | jq -r '.map | to_entries | map("\(.value) \(.key)") | join(", ")'; }
has_cart() { local found; found=$(cart_in "$1"); echo "$found"; [ "$found" = "$2" ]; }

begins "three nodes, with a bucket of maps and one of counters"
# shellcheck disable=SC2119
operator_is_there
cluster_applied shop <<<'storage: {size: 1Gi}'
cluster_edited shop '{"buckets": [{"name": "carts", "mode": "map", "r": 1, "w": 1},
  {"name": "sold", "mode": "counter", "w": 1}]}'
wait_for 300 "three nodes serve, and nothing is left to do" has_nodes shop 3
certificate_is_fetched
for zone in a b c; do
  applies <<Y
apiVersion: v1
kind: Service
metadata: {name: zone-$zone}
spec:
  type: NodePort
  externalTrafficPolicy: Local
  selector: {statefulset.kubernetes.io/pod-name: shop-$zone-0}
  ports: [{port: 7400, nodePort: ${ports[$zone]}}]
Y
  wait_for 120 "zone $zone has the buckets" http $zone sold
done
changes a "carts/keys/alice?w=3" '{"put": {"book": 1, "lamp": 1, "pen": 1}}'

begins "zone a is cut off, and both sides change the cart"
for zone in b c; do machines_are_cut "$(worker_of a)" "$(worker_of $zone)"; done
changes a carts/keys/alice '{"put": {"tea": 3}, "remove": ["pen"]}'
changes b "carts/keys/alice?w=2" '{"put": {"book": 2, "lamp": 4}}'
changes a carts/keys/alice '{"remove": ["lamp"]}'
for zone in a b c; do changes $zone sold/keys/book '{"increment": 1}'; done
is "$(cart_in a)" "1 book, 3 tea" "the cart in zone a"
is "$(cart_in c)" "2 book, 4 lamp, 1 pen" "the cart on the other side"

begins "the cut heals: the pen stays away, and the lamps that zone a has never seen stay in"
heal
certificate_is_fetched
for zone in a b c; do wait_for 120 "zone $zone has the right cart" has_cart $zone "2 book, 4 lamp, 3 tea"; done
wait_for 60 "all increments count" tells '"counter":"3"' http a "sold/keys/book?r=3"
