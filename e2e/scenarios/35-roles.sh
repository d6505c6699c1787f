# shellcheck shell=bash disable=SC2154
# A team in another namespace runs four SDKs with a ServiceAccount and no Secret. No call fails while their sessions
# are renewed, the sealing key is rotated and the operator is away. The team's access ends with its grant.
# subject: crates/kubernetes/operator/src/declared/roles.rs crates/kubernetes/operator/src/declared/sessions.rs
# subject: tests/clients/roles e2e/images/sdks
# seconds: 600 600
team=$namespace-team
apps=(python javascript go java)
machine=$DYNAMO_E2E_CLUSTER-control-plane
image=$("$e2e/images/sdks")
"$(tool kind)" load docker-image --name "$DYNAMO_E2E_CLUSTER" --nodes "$machine" "$image" >/dev/null 2>&1
kt() { "$kubectl" --namespace "$team" "$@"; }

reports() { # KIND/NAME CONDITION REASON. For wait_for.
  tells "$3" kt get "$1" -o "jsonpath={.status.conditions[?(@.type==\"$2\")].reason}"
}

# Prints a count of the application's last line: 1 its calls, 3 its failures, 5 its sessions.
count_of() { kt logs web -c "$1" --tail=5 | awk -v field="$2" '$2 == "calls," { n = $field } END { print n + 0 }'; }
has_more() { [ "$(count_of "$1" "$2")" -gt "$3" ] || { kt logs web -c "$1" --tail=3; return 1; }; }

all_renew() {
  local app
  local -A before
  for app in "${apps[@]}"; do before[$app]=$(count_of "$app" 5); done
  for app in "${apps[@]}"; do
    wait_for 180 "$app has another session" has_more "$app" 5 "${before[$app]}"
    is "$(count_of "$app" 3)" 0 "the failed calls of $app"
  done
}

buckets() { kt exec web -c dynamo -- dynamo "$@" --profile /etc/dynamo/profile.json; }

begins "the team comes first, and its grant later"
# shellcheck disable=SC2119
operator_is_there
namespace_comes "$team"
undoes "namespace_goes $team"
applies <<'Y'
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoCluster
metadata: {name: shop}
spec: {replicas: 3, partitions: 64, storage: {size: 1Gi}, dynamodb: {}, buckets: [{name: team-carts}]}
Y
kt create serviceaccount web >/dev/null
namespace=$team applies <<Y
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoTable
metadata: {name: team-things}
spec:
  cluster: shop
  clusterNamespace: $namespace
  attributeDefinitions: [{attributeName: p, attributeType: S}]
  keySchema: [{attributeName: p, keyType: HASH}]
---
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoRole
metadata: {name: web}
spec:
  cluster: shop
  clusterNamespace: $namespace
  serviceAccounts: [web]
  maxSessionSeconds: 60
  policy: '{"Statement": {"Effect": "Allow", "Action": ["dynamodb:*Item", "bucket:*Key"], "Resource": "*"}}'
Y
wait_for 60 "the role waits" reports dynamorole/web Ready NotGranted
wait_for 300 "three nodes serve, and nothing is left to do" has_nodes shop 3
lives=$(lives_of shop)
cluster_edited shop "{\"dynamodb\": {\"grants\": [{\"namespace\": \"$team\", \"prefix\": \"team-\"}]}}"
wait_for 120 "the table is ready" reports dynamotable/team-things Ready Active
wait_for 120 "the role is ready" reports dynamorole/web Ready Active

begins "four SDKs sign in"
jq -n --arg image "$image" --arg machine "$machine" --arg audience "dynamo/$namespace/shop" \
  --arg node "$(k get dynamocluster shop -o 'jsonpath={.status.image}')" '
  def container($name; $command): {name: $name, image: $image, imagePullPolicy: "Never", command: $command,
    envFrom: [{configMapRef: {name: "web-role"}}],
    env: [{name: "TABLE", value: "team-things"}, {name: "AWS_EC2_METADATA_DISABLED", value: "true"}],
    volumeMounts: [{name: "dynamo", mountPath: "/etc/dynamo"}, {name: "trust", mountPath: "/trust"}],
    securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: ["ALL"]}}};
  {apiVersion: "v1", kind: "Pod", metadata: {name: "web"}, spec: {
    serviceAccountName: "web", automountServiceAccountToken: false, nodeName: $machine,
    terminationGracePeriodSeconds: 1,
    securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: "RuntimeDefault"}},
    initContainers: [container("trust";
      "keytool -importcert -noprompt -file /etc/dynamo/ca.crt -keystore /trust/store -storepass public" / " ")],
    containers: [container("python"; ["python", "app.py"]), container("javascript"; ["node", "app.mjs"]),
      container("go"; ["/apps/app-go"]), container("java"; ["java", "-Djavax.net.ssl.trustStore=/trust/store",
        "-Djavax.net.ssl.trustStorePassword=public", "-cp", ".:lib/*", "App"]),
      container("dynamo"; ["dynamo", "sandbox", "--port", "9000"]) + {image: $node, envFrom: [],
        env: [{name: "TMPDIR", value: "/trust"}]}],
    volumes: [{name: "trust", emptyDir: {}}, {name: "dynamo", projected: {sources: [
      {configMap: {name: "web-role"}}, {serviceAccountToken: {audience: $audience, path: "token"}}]}}]}}' |
  namespace=$team applies
kt wait pod/web --for=condition=Ready --timeout=180s >/dev/null
all_renew
is "$(kt get secrets -o name)" "" "the team's Secrets"
wait_for 30 "the audit log names the ServiceAccount" tells "system:serviceaccount:$team:web" \
  k logs -l dynamo-k8s.io/cluster=shop --tail=-1
wait_for 30 "the plugin says why a call is refused" tells "the grant of the caller's namespace does not allow it" \
  kd policy check GetItem other --role "$team/web"

begins "the same token opens the team's bucket"
buckets put alice milk --bucket team-carts >/dev/null
is "$(buckets get alice --bucket team-carts)" milk "the value"
wait_for 10 "another bucket is closed" tells "is not authorized" buckets get alice

begins "the sealing key is rotated, and the operator is away meanwhile"
kd rotate --sealing-key
wait_for 120 "a new key seals" reports dynamorole/web Rotated Overlap
kd roles
replicas=$(ks get deployment dynamo-operator -o 'jsonpath={.spec.replicas}')
undoes "ks scale deployment dynamo-operator --replicas=$replicas"
ks scale deployment dynamo-operator --replicas=0 >/dev/null
all_renew
ks scale deployment dynamo-operator --replicas="$replicas" >/dev/null
wait_for 300 "the previous key is revoked" reports dynamorole/web Rotated Done
all_renew
is "$(lives_of shop)" "$lives" "the pods after the grant and the rotation"

begins "the grant is withdrawn"
cluster_edited shop '{"dynamodb": {"grants": null}}'
wait_for 120 "the team's calls fail" has_more go 3 0
wait_for 60 "the table stays" tells team-things kd table list
