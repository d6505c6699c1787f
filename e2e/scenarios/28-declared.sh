# shellcheck shell=bash disable=SC2154
# The Twitter example is declared in a folder. An index is added, a key is rotated, and the cluster hibernates.
# Its trigger outlives its pod, its handler and the hibernation.
# subject: crates/kubernetes/operator/src/declared crates/kubernetes/operator-planner/src/hibernation.rs e2e/lib/declared_client.py
# subject: docs/examples/twitter/kubernetes crates/kubectl/src/dynamodb.rs
example=$e2e/../docs/examples/twitter
machine=$DYNAMO_E2E_CLUSTER-control-plane
image=$("$e2e/images/boto3")
"$(tool kind)" load docker-image --name "$DYNAMO_E2E_CLUSTER" --nodes "$machine" "$image" >/dev/null 2>&1

# The example's objects of one kind. No registry is in reach, so its pods get an image that has the SDK.
declared() { # KIND
  k create -k "$example" --dry-run=client -o json | jq --arg kind "$1" --arg image "$image" --arg machine "$machine" '
    select(.kind == $kind) | if .spec.template == null then . else .spec.template.spec |= (del(.initContainers)
      | .nodeName = $machine
      | .containers[0] |= (. + {image: $image, imagePullPolicy: "Never", args: .command[1:]} | del(.command))
      | .containers[0].env |= map(select(.name != "PYTHONPATH"))
      | .containers[0].env += [{name: "AWS_EC2_METADATA_DISABLED", value: "true"}]) end'
}

reports() { # KIND CONDITION REASON. For wait_for.
  k get "$1" twitter -o json | jq -r --arg type "$2" --arg reason "$3" '
    ([.status.conditions[]? | select(.type == $type)] | first) as $found
    | if .status.observedGeneration == .metadata.generation and $found.reason == $reason then $found.message
      else "\($type) is \($found.reason): \($found.message)", halt_error(1) end'
}

writes_of() { (k logs "$1" --tail=1 2>/dev/null || true) | awk '$2 == "writes," { n = $1 } END { print n + 0 }'; }
has_written() { [ "$(writes_of "$1")" -ge "$2" ]; } # POD WRITES
goes_on() { wait_for 120 "$1 has 50 more writes acknowledged" has_written "$1" $(($(writes_of "$1") + 50)); }

writer_begins() { # POD. It has a key, where the example has a role.
  declared Job | jq --arg name "$1" '{apiVersion: "v1", kind: "Pod", metadata: {name: $name}, spec: .spec.template.spec}
    | .spec.terminationGracePeriodSeconds = 1 | .spec.containers[0].args = ["-u", "/program/declared_client.py"]
    | .spec.containers[0].envFrom = [{secretRef: {name: "twitter"}}]
    | .spec.volumes[0] = {name: "dynamo", secret: {secretName: "twitter"}}
    | (.spec.volumes[] | select(.configMap)).configMap.name = "writer"' | applies
  goes_on "$1"
}

writer_ends() { # POD VERDICT
  k exec "$1" -- python -c "import os, signal; os.kill(1, signal.SIGUSR1)"
  wait_for 60 "$1 ends with $2" tells "verdict: $2" k logs "$1" --tail=1
}

# Makes a call in the pod `new`, and prints its answer or its error.
calls() { # CALL [VARIABLE=VALUE...]
  k exec new -- python -c "import boto3, os, sys
os.environ.update(pair.split('=') for pair in sys.argv[1:])
print(boto3.client('dynamodb').$1)" "${@:2}"
}

console_lists_tables() (
  # With job control, the plugin and its child have a process group of their own.
  set -m
  coproc kd console
  trap 'kill -- "-$COPROC_PID"' EXIT
  read -rt 30 _ _ _ _ url <&"${COPROC[0]}"
  curl -sS --max-time 30 --noproxy '*' -H "Authorization: Bearer ${url#*=}" "${url%#*}api" \
    -d '{"call": "dynamodb", "operation": "ListTables", "parameters": {}}'
)

tweeted() { # TEXT
  calls "put_item(TableName='twitter', Item={'PK': {'S': 'USER#bob'}, 'SK': {'S': 'TWEET#$1'},
    'author': {'S': 'bob'}, 'text': {'S': '$1'}})" >/dev/null
}

is_in_timeline() { # TEXT
  tells "'$1'" calls "get_item(TableName='twitter', Key={'PK': {'S': 'USER#carol'}, 'SK': {'S': 'TIMELINE#$1'}})"
}

variable() { k get secret twitter -o "jsonpath={.data.$1}" | base64 -d; }

begins "the application comes first, and the cluster last"
# shellcheck disable=SC2119
operator_is_there
for kind in Job Deployment Service ServiceAccount ConfigMap DynamoTrigger DynamoRole DynamoTable; do
  declared $kind | applies
done
declared DynamoRole | jq '.kind = "DynamoAccessKey" | del(.spec.serviceAccounts)' | applies
wait_for 60 "the table waits" reports dynamotable Ready ClusterNotFound
declared DynamoCluster | applies
wait_for 300 "three nodes serve, and nothing is left to do" has_nodes shop 3
wait_for 120 "the table is ready" reports dynamotable Ready Active
wait_for 120 "the role is ready" reports dynamorole Ready Active
wait_for 120 "the key is ready" reports dynamoaccesskey Ready Active
wait_for 240 "the example has ended" tells True k get job twitter -o 'jsonpath={.status.conditions[*].status}'
is "$(k get job twitter -o 'jsonpath={.status.succeeded}')" 1 "the runs that succeeded"
# The last two lines come from the index, which is eventually consistent.
is "$(k logs job/twitter | sed -n 1,12p)" "$(grep -A 11 '^@alice signed up' "$example/README.md")" "the output"
lives=$(lives_of shop)
wait_for 60 "the trigger is ready" reports dynamotrigger Delivering Flowing

begins "an index is added under load, and the API gets a node port with a name of its own"
k create configmap writer --from-file="$e2e/lib/declared_client.py" >/dev/null
writer_begins old
cluster_edited shop '{"dynamodb": {"service": {"type": "NodePort", "nodePort": 30800}},
  "tls": {"extraNames": ["db.example.com"]}}'
k patch dynamotable twitter --type json -p '[
  {"op": "add", "path": "/spec/attributeDefinitions/-", "value": {"attributeName": "author", "attributeType": "S"}},
  {"op": "add", "path": "/spec/globalSecondaryIndexes/-", "value": {"indexName": "by-author",
    "keySchema": [{"attributeName": "author", "keyType": "HASH"}], "projection": {"projectionType": "KEYS_ONLY"}}}
]' >/dev/null
wait_for 180 "the index is filled" reports dynamotable Ready Active
wait_for 30 "the plugin lists it" tells by-author kd tables

begins "the console and the hot keys work through forwarded ports"
wait_for 60 "the table is hot, and its key is hidden" tells "(hidden)" kd_as default hot --duration 2s
wait_for 60 "the console lists the table" tells '["twitter","twitter.triggers"]' console_lists_tables

begins "the key is rotated under load"
former=("AWS_ACCESS_KEY_ID=$(variable AWS_ACCESS_KEY_ID)" "AWS_SECRET_ACCESS_KEY=$(variable AWS_SECRET_ACCESS_KEY)")
k patch dynamoaccesskey twitter --type merge \
  -p "{\"spec\": {\"rotationRequestedAt\": \"$(date -u +%FT%TZ)\", \"overlapSeconds\": 0}}" >/dev/null
wait_for 180 "the former key stays for the pod that has it" reports dynamoaccesskey Rotated OldKeyInUse
writer_begins new
goes_on old
writer_ends old "0 lost, 0 failed"
wait_for 120 "the rotation is over" reports dynamoaccesskey Rotated Done
wait_for 120 "the former key is refused" tells UnrecognizedClientException calls "list_tables()" "${former[@]}"
wait_for 30 "the key has only its rights" tells AccessDeniedException calls "delete_table(TableName='twitter')"
# Her 25 tweets, 2 copies for tags, and 25 in each of two timelines.
wait_for 30 "the index has the example's tweets" tells "'Count': 77," calls "query(TableName='twitter',
  IndexName='by-author', KeyConditionExpression='author = :a', ExpressionAttributeValues={':a': {'S': 'alice'}})"
goes_on new
wait_for 10 "no request has failed" tells ", 0 failed" k logs new --tail=1

begins "a tweet waits while the handler is away and the pod of the trigger is replaced"
k scale deployment fan-out --replicas=0 >/dev/null
k wait --for=delete pod -l app=fan-out --timeout=60s >/dev/null
tweeted first
wait_for 60 "the status has the cause" reports dynamotrigger Delivering Retrying
wait_for 60 "the status has its time" tells Z k get dynamotrigger twitter -o 'jsonpath={.status.oldestWaiting}'
k delete pod -l app.kubernetes.io/component=trigger --grace-period=0 --force >/dev/null 2>&1
k scale deployment fan-out --replicas=1 >/dev/null
wait_for 120 "the tweet arrives" is_in_timeline first
wait_for 30 "the pod has the command for dead letters" tells "None is left" \
  k exec deployment/twitter-trigger -- dynamo trigger twitter --table twitter --redrive

begins "a user who may not read the table creates no trigger"
k create role author --verb=create --resource=dynamotriggers >/dev/null
k create rolebinding author --role=author --user=author >/dev/null
spies() { declared DynamoTrigger | jq '.metadata.name = "spy"' | k create --as=author -f - 2>&1; }
wait_for 30 "it is refused" tells "you need the right to get Secret shop-admin-key" spies

begins "a client outside accepts the certificate"
address=$("$kubectl" get node "$machine" -o 'jsonpath={.status.addresses[?(@.type=="InternalIP")].address}')
from_outside() {
  variable 'ca\.crt' | curl -sS --max-time 5 --noproxy '*' --cacert /dev/stdin \
    --resolve "db.example.com:30800:$address" https://db.example.com:30800/
}
kubelet_looks shop
wait_for 180 "it gets an answer" tells healthy from_outside
is "$(lives_of shop)" "$lives" "the pods after all these edits"

begins "the cluster hibernates under load, and wakes"
k apply -f "$e2e/../manifests/examples/autoscaler.yaml" >/dev/null
claim=$(claim_of shop-a-0)
kd hibernate --yes
wait_for 180 "the table knows that the cluster sleeps" reports dynamotable Ready Hibernated
wait_for 180 "the cluster sleeps" tells Hibernated k get dc shop -o 'jsonpath={.status.conditions[*].reason}'
is "$(lives_of shop)" "" "the pods"
kd wake
wait_for 300 "three nodes serve, and nothing is left to do" has_nodes shop 3
is "$(claim_of shop-a-0)" "$claim" "the claim of shop-a-0"
goes_on new
wait_for 60 "the table is ready" reports dynamotable Ready Active
tweeted second
wait_for 120 "the trigger goes on" is_in_timeline second
wait_for 60 "the autoscaler reads the cluster's size" tells SucceededGetScale k describe hpa shop
kd tables
kd keys
writer_ends new "0 lost"
