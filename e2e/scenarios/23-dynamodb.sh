# shellcheck shell=bash disable=SC2154
# Two applications use boto3 while nodes are killed, the cluster grows and an access key is added.
# One writes with conditions and counters. The other is the Twitter example, with transactions, an index and a stream.
# Then a rolling restart fails no write of clients that keep their connections, and these spread over all nodes again.
# subject: crates/kubernetes/operator/src/authority/access_keys.rs crates/node/src/front/dynamodb/credentials.rs e2e/lib/table_client.py
# subject: e2e/images/boto3 e2e/lib/boto3.sh crates/node/src/front/dynamodb/port.rs
# subject: docs/examples/twitter/twitter.py e2e/lib/twitter_client.py
# subject: crates/protocol/tables/table-layer/src/transactions/coordinator.rs crates/protocol/tables/table-layer/src/delivery/sender.rs

# Replaces the function of lib/client.sh, so that client_writes follows boto3.
client_wrote() { (k logs deployment/web 2>/dev/null || true) | sed -n 's/^\([0-9]*\) writes, .*/\1/p' | tail -n 1; }

has_loaded() { # POD FILE. For wait_for.
  [[ $(k logs "$1") == *"dynamodb-keys/$2"* ]] || { echo "$1 has not loaded $2"; return 1; }
}

as_reports() { # CALL: makes a call of boto3 with the user's key, and prints its status or its error
  k exec deployment/web -- python -c "import boto3, os
client = boto3.client('dynamodb', endpoint_url=os.environ['AWS_ENDPOINT_URL_DYNAMODB'],
    aws_access_key_id='reports', aws_secret_access_key='only-for-this-scenario')
print('status', client.$1(TableName='e2e', Key={'id': {'S': 'none'}})['ResponseMetadata']['HTTPStatusCode'])"
}

# In a round, each user has a tweet and a follow or an unfollow acknowledged.
rounds() { (k logs deployment/twitter 2>/dev/null || true) | awk '$1 == "round" { last = $2 } END { print last + 0 }'; }

has_rounds() { # NUMBER. For wait_for, which it also ends if the client has stopped.
  [ "$(rounds)" -ge "$1" ] || tells verdict: k logs deployment/twitter --tail=1 >/dev/null
}

both_go_on() {
  local last
  wait_for 120 "all users finish 5 more rounds" has_rounds $(($(rounds) + 5))
  last=$(k logs deployment/twitter --tail=1)
  [[ $last != verdict:* ]] || fails "$last"
  client_writes 100
}

# A kubelet restarts a killed node at once. This one stands still, so that the users have to go on without the node.
node_dies() { # POD
  process_stands_still "$(machine_of "$1")" kubelet
  node_is_killed "$1"
}

node_may_return() { # POD
  process_goes_on "$(machine_of "$1")" kubelet
  node_returns "$1"
}

all_are_replaced() { # PODS' UIDS. For wait_for.
  local life now
  now=$(lives_of shop)
  for life in $1; do [[ $now != *"$life"* ]] || { echo "not all pods were replaced"; return 1; }; done
  has_nodes shop 5
}

# Whether a connection to the API's port (1F40) is established (01) in the pod's network. For wait_for.
has_a_client() { # POD
  local container machine pid
  container=$(container_of "$1")
  machine=$(machine_of "$1")
  pid=$(docker exec "$machine" ctr --namespace k8s.io tasks list |
    awk -v id="${container#*://}" '$1 == id { print $2 }')
  docker exec "$machine" sh -c "cat /proc/$pid/net/tcp*" |
    awk '$2 ~ /:1F40$/ && $4 == "01" { found = 1 } END { exit !found }' || { echo "$1 has no client"; return 1; }
}

begins "three running nodes get the DynamoDB API"
# shellcheck disable=SC2119
operator_is_there
k create secret generic shop-keys --from-file=reports=/dev/stdin >/dev/null <<Y
aws_access_key_id = reports
aws_secret_access_key = only-for-this-scenario
read = e2e
Y
papers_are_made
authority_made own
signed own public e2e:public "shop.$namespace.svc" "shop.$namespace.svc.cluster.local"
k create secret generic shop-public --from-file={tls.crt="$papers/public.crt",tls.key="$papers/public.key"} >/dev/null
k create secret generic own --from-file=ca.crt="$papers/own.crt" >/dev/null
# At this rate the client's ballast makes a ring change last long enough for a node to die in it.
more_config='background.rate_min_bytes_per_s: "131072", background.rate_max_bytes_per_s: "131072"' \
  cluster_applied shop <<<'storage: {size: 1Gi}'
wait_for 300 "three nodes serve, and nothing is left to do" has_nodes shop 3
cluster_edited shop '{"dynamodb": {"keysSecretName": "shop-keys", "certificateSecretName": "shop-public"}}'
for pod in shop-{a,b,c}-0; do
  wait_for 300 "$pod has loaded the user's key" has_loaded "$pod" reports
done
wait_for 180 "three nodes serve, and nothing is left to do" has_nodes shop 3
spared=$(container_of shop-c-0)

begins "the example Deployment runs boto3, and trusts the user's authority"
boto3_begins own "$e2e/lib/table_client.py"
app=twitter boto3_begins own "$e2e/lib/twitter_client.py" "$e2e/../docs/examples/twitter/twitter.py"
both_go_on
cluster_edited shop '{"dynamodb": {"generatedKeys": ["key1", "key2"]}}'

begins "a node is killed"
node_dies shop-a-0
both_go_on
node_may_return shop-a-0

begins "the cluster grows, and another node is killed meanwhile"
k scale dynamocluster shop --replicas=5 >/dev/null
wait_for 300 "the ring change has begun" event_told shop RingChange
node_dies shop-b-0
! event_told shop RingSettled >/dev/null || fails "the ring change was over before the node died: add ballast"
both_go_on
node_may_return shop-b-0
wait_for 400 "five nodes serve, and nothing is left to do" has_nodes shop 5
both_go_on

begins "both applications read everything back"
verdict_is_good
app=twitter verdict_is_good
k delete deployment twitter >/dev/null

begins "the second access key arrives without a restart"
wait_for 180 "a node has loaded it" has_loaded shop-c-0 generated-key2

begins "the user's key has only its rights, until it is removed"
wait_for 60 "it reads" tells "status 200" as_reports get_item
wait_for 60 "it can't write" tells AccessDeniedException as_reports delete_item
k patch secret shop-keys -p '{"data": {"reports": null}}' >/dev/null
kubelet_looks shop
wait_for 180 "it is refused" tells UnrecognizedClientException as_reports get_item
is "$(container_of shop-c-0)" "$spared" "the container of shop-c-0"

begins "all nodes restart, under clients that keep their connections and do not retry"
client_is_told SIGUSR2
client_writes 100
lives=$(lives_of shop)
cluster_edited shop '{"dynamodb": {"allowedOrigins": ["https://shop.example"], "volumesEncrypted": true}}'
wait_for 600 "all pods are replaced, and nothing is left to do" all_are_replaced "$lives"

# All clients have left the pods that restarted last. Only the age of their connections brings them back.
begins "the clients spread over all nodes"
for pod in $(k get pods -l dynamo-k8s.io/cluster=shop -o jsonpath='{.items[*].metadata.name}'); do
  wait_for 300 "$pod has a client" has_a_client "$pod"
done
verdict_is_good
