# shellcheck shell=bash disable=SC2154
# boto3 writes with conditions and counters, while nodes are killed, the cluster grows and an access key is added.
# Then a rolling restart fails no write of clients that keep their connections, and these spread over all nodes again.
# subject: crates/operator/src/authority/access_keys.rs crates/node/src/front/dynamodb/access_keys.rs e2e/lib/table_client.py
# subject: e2e/images/boto3 e2e/lib/boto3.sh crates/node/src/front/dynamodb/port.rs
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

node_crashes() { # POD
  node_is_killed "$1"
  client_writes 100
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
client_writes 100
cluster_edited shop '{"dynamodb": {"generatedKeys": ["key1", "key2"]}}'

begins "a node is killed"
node_crashes shop-a-0

begins "the cluster grows, and another node is killed meanwhile"
k scale dynamocluster shop --replicas=5 >/dev/null
wait_for 300 "the ring change has begun" event_told shop RingChange
node_crashes shop-b-0
wait_for 400 "five nodes serve, and nothing is left to do" has_nodes shop 5
client_writes 100

begins "boto3 reads everything back"
verdict_is_good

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
