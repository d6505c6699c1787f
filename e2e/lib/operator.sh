# shellcheck shell=bash
# Helpers that install the operator from its chart, and create and check its clusters. Sourced by lib/scenario.
# shellcheck disable=SC2154
system=dynamo-system
helm=$(tool helm)
chart=$e2e/../charts/dynamo-operator

# kubectl in the operator's namespace.
ks() { "$kubectl" --namespace "$system" "$@"; }

# kubectl with the plugin, in the scenario's namespace, as a person calls it.
kd() { PATH=$(tools):$(dirname "$kubectl"):$PATH "$kubectl" dynamo --namespace "$namespace" "$@"; }

# certificate_is_saved SECRET FOLDER: writes its ca.crt, tls.crt and tls.key there.
certificate_is_saved() {
  local file
  for file in ca.crt tls.crt tls.key; do
    k get secret "$1" -o "go-template={{index .data \"$file\" | base64decode}}" >"$2/$file" || return
  done
}

# kd_as CLIENT ARGUMENT...: the plugin with the certificate of that client of `shop`, in place of its own.
kd_as() {
  local folder code=0
  folder=$(mktemp -d)
  certificate_is_saved "shop-client-$1" "$folder" &&
    DYNAMO_TLS_CERT=$folder/tls.crt DYNAMO_TLS_KEY=$folder/tls.key kd "${@:2}" || code=$?
  rm -r "$folder"
  return $code
}

# For wait_for, because port forwarding can fail on a busy machine. A user would try again, too.
reads() { # VALUE KEY [FLAG OF THE CLUSTER...]
  local value=$1 key=$2 got
  shift 2
  got=$(kd "$@" get "$key") || return 1
  [ "$got" = "$value" ] || { echo "kubectl dynamo get $key: $got"; return 1; }
}

# Where `kubectl-dynamo` and `dynamo` are, as e2e/images/build left them.
tools() { echo "${DYNAMO_BINARIES:-${CARGO_TARGET_DIR:-$e2e/../target}/release}"; }

# Installs or upgrades the chart, with the images that were built. The operator runs on the control plane's machine,
# which no scenario disrupts.
# shellcheck disable=SC2120  # scenarios give more arguments
operator_is_there() { # [HELM'S ARGUMENT...]
  "$kubectl" get namespace "$system" >/dev/null 2>&1 || {
    "$kubectl" create namespace "$system" >/dev/null
    "$kubectl" label namespace "$system" pod-security.kubernetes.io/enforce=restricted >/dev/null
  }
  local said
  said=$("$helm" upgrade --install dynamo-operator "$chart" --namespace "$system" --wait --timeout 180s \
    --set image.repository=dynamo-k8s/operator,image.tag=dev,image.pullPolicy=Never \
    --set nodeImage.repository=dynamo-k8s/node,nodeImage.version=dev \
    --set 'nodeSelector.node-role\.kubernetes\.io/control-plane=' \
    --set 'tolerations[0].key=node-role.kubernetes.io/control-plane,tolerations[0].operator=Exists' \
    "$@" 2>&1) || fails "helm: $said"
}

# Installs the last release's operator from its own chart. Its clusters get the nodes of that release.
released_operator_is_there() {
  local folder image programs
  folder=$(mktemp -d)
  undoes "rm -rf $folder"
  git -C "$e2e/.." archive 22297eaf charts/dynamo-operator | tar x -C "$folder"
  programs=$("$e2e/../.ci/released" 22297eaf dynamo dynamo-node dynamo-operator)
  for image in $(DYNAMO_BINARIES=$programs "$e2e/images/build" 0.5.0 node operator); do
    "$(tool kind)" load docker-image --name "$DYNAMO_E2E_CLUSTER" "$image" >/dev/null 2>&1 ||
      fails "$image can't be loaded"
  done
  chart=$folder/charts/dynamo-operator operator_is_there --set image.tag=0.5.0,nodeImage.version=0.5.0
}

# For wait_for.
released_operator_is_gone() { tells "No resources found" ks get pods -l app.kubernetes.io/version=0.5.0; }

# Tags an image with another name on every machine.
image_also_called() { # IMAGE NAME
  docker tag "$1" "$2"
  "$(tool kind)" load docker-image --name "$DYNAMO_E2E_CLUSTER" "$2" >/dev/null 2>&1 || fails "$2 can't be loaded"
}

# cluster_applied NAME: applies a DynamoCluster with the spec on standard input, sized for a small machine.
# more_config='KEY: VALUE, ...' adds to the nodes' configuration. With a smaller request for CPU, a pod beside the
# control plane starves on a busy host, and is demoted.
cluster_applied() {
  applies <<Y
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoCluster
metadata: {name: $1}
spec:
  partitions: 64
  zones: [{name: a}, {name: b}, {name: c}]
  resources: {requests: {cpu: 150m, memory: 64Mi}, limits: {memory: 512Mi}}
  config: {storage.cache_mib: "16", storage.memtable_mib: "8", storage.reserve_mib: "16"${more_config:+, $more_config}}
  buckets: [{name: e2e-sloppy}, {name: e2e-strict, sloppy: false}]
$(sed 's/^/  /')
Y
}

# cluster_begins NAME NODES: installs the operator, and applies a cluster with the spec on standard input. Waits until
# the cluster serves and is settled, then starts the test client.
cluster_begins() {
  # shellcheck disable=SC2119
  operator_is_there
  { echo "replicas: $2"; cat; } | cluster_applied "$1"
  wait_for 300 "$2 nodes serve, and nothing is left to do" has_nodes "$1" "$2"
  client_begins "$1"
}

# cluster_edited NAME JSON: merges JSON into the cluster's spec.
cluster_edited() { k patch dynamocluster "$1" --type merge -p "{\"spec\": $2}" >/dev/null || fails "the edit was refused: $2"; }

# has_condition NAME CONDITION True|False: whether the condition has that value for the current spec. For wait_for.
has_condition() {
  k get dynamocluster "$1" -o json | jq -r --arg type "$2" --arg wanted "$3" '
    .status as $status | ([.status.conditions[]? | select(.type == $type)] | first) as $found
    | if .status.observedGeneration != .metadata.generation then "the operator has not seen the latest spec", halt_error(1)
      elif $found.status == $wanted then "ok"
      else "\($type) is \($found.status // "not told"): \($found.message // ""); \($status.summary // "no summary")", halt_error(1) end'
}

# Whether the cluster is healthy and no work is under way. For wait_for.
is_settled() { # NAME
  local condition
  for condition in Available=True DataSafe=True RingSettled=True Progressing=False Degraded=False; do
    has_condition "$1" "${condition%=*}" "${condition#*=}" || return
  done
}

# has_nodes NAME NUMBER: whether NUMBER nodes serve, no other pod exists, and the cluster is settled. For wait_for.
has_nodes() {
  local serving pods
  is_settled "$1" || return
  serving=$(k get dynamocluster "$1" -o jsonpath='{.status.readyReplicas}')
  pods=$(k get pods -l "dynamo-k8s.io/cluster=$1" -o name | wc -l)
  [ "${serving:-0} $pods" = "$2 $2" ] || { echo "${serving:-0} nodes serve, there are $pods pods, and $2 are wanted"; return 1; }
  # Right after a pod was replaced, the status may still be the one from before.
  k wait pods -l "dynamo-k8s.io/cluster=$1" --for=condition=Ready --timeout=0 2>&1 >/dev/null
}

# has_another_disk NODE CLAIM [NODES]: the node has a new claim, and shop has that many healthy nodes, or three.
has_another_disk() {
  [ "$(claim_of "$1")" != "$2" ] || { echo "$1 has the claim that it had; $(kd why | tr '\n' ' ')"; return 1; }
  has_nodes shop "${3:-3}"
}

# degraded_for NAME REASON [WORDS]: whether the cluster is Degraded for REASON, with WORDS in the message. For wait_for.
degraded_for() {
  k get dynamocluster "$1" -o json | jq -r --arg reason "$2" --arg words "${3:-}" '
    ([.status.conditions[]? | select(.type == "Degraded")] | first) as $found
    | if $found.status == "True" and $found.reason == $reason and ($found.message | contains($words)) then $found.message
      else "Degraded is \($found.status // "not told"), \($found.reason // ""): \($found.message // "")", halt_error(1) end'
}

# event_told NAME REASON [WORDS]: whether the cluster has an event with REASON that contains WORDS. For wait_for.
event_told() {
  local words
  words=$(k get events --field-selector "involvedObject.kind=DynamoCluster,involvedObject.name=$1,reason=$2" -o json |
    jq -r '.items[].message')
  [[ -n $words && $words == *"${3:-}"* ]] || { echo "no event $2 with '${3:-}'; what there is: $(tr '\n' ';' <<<"$words")"; return 1; }
}

# tells WORDS COMMAND...: whether the command prints WORDS, whatever its exit code. For wait_for.
tells() {
  local said words=$1
  shift
  said=$("$@" 2>&1) || true
  [[ $said == *"$words"* ]] || { echo "nothing of '$words', but: $(tail -n 3 <<<"$said" | tr '\n' ' ')"; return 1; }
}

# refused CODE WORDS COMMAND...: checks that the command prints WORDS and exits with CODE (`any`: any code but 0).
refused() {
  local code=0 said wanted=$1 words=$2
  shift 2
  said=$("$@" 2>&1 </dev/null) || code=$?
  [ "$code" -ne 0 ] || fails "'$*' was not refused, and said '$said'"
  [ "$wanted" = any ] || is "$code" "$wanted" "the exit code of '$*', which said '$said'"
  [[ $said == *"$words"* ]] || fails "'$*' said '$said', and nothing of '$words'"
}

# The UIDs of a node's claim and of a cluster's pods. Unlike names, they change when an object is recreated.
claim_of() { k get pvc "data-$1" -o jsonpath='{.metadata.uid}'; }
life_of() { k get pod "$1" -o jsonpath='{.metadata.uid}'; }
lives_of() { k get pods -l "dynamo-k8s.io/cluster=$1" -o jsonpath='{.items[*].metadata.uid}'; }

# The flags with which `dynamo` borrows a node's certificate, in that node's pod.
node_pem=/var/lib/dynamo/tls/node.pem
as_node=(--tls-ca /etc/dynamo/trust/ca.crt --tls-cert "$node_pem" --tls-key "$node_pem")

# Runs `dynamo` in a node's pod, as an administrator. `fed` also passes standard input on.
asked() { k exec "$1" -c node -- dynamo "${@:2}" "${as_node[@]}"; }  # POD COMMAND...
fed() { k exec -i "$1" -c node -- dynamo "${@:2}" "${as_node[@]}"; } # POD COMMAND...

# Saves the evidence about the operator when a scenario fails.
keep_operator() {
  local pod to=$1
  k get dynamoclusters,statefulsets,pods,pvc,pdb,services,configmaps,networkpolicies,controllerrevisions -o yaml >"$to/dynamo.yaml" 2>&1
  k describe dynamo >"$to/dynamoclusters" 2>&1
  ks get all,leases,events -o wide >"$to/system" 2>&1
  for pod in $(ks get pods -o name 2>/dev/null); do
    ks logs "$pod" >"$to/system-${pod##*/}.log" 2>&1
    ks logs --previous "$pod" >"$to/system-${pod##*/}.before.log" 2>/dev/null || rm -f "$to/system-${pod##*/}.before.log"
  done
}
