# shellcheck shell=bash
# Runs a Python program with boto3 in the example Deployment `web`, as a client of the cluster `shop`. It runs on the
# control plane's machine, which no scenario disrupts. Sourced by lib/scenario.
# shellcheck disable=SC2154

# The Deployment's name. Set it before a call for a second program.
app=web

# boto3_begins SECRET PROGRAM [MODULE...]: starts the program. It trusts the `ca.crt` of that Secret.
# key_secret=NAME takes the access key from another Secret than the example's.
boto3_begins() {
  local image machine=$DYNAMO_E2E_CLUSTER-control-plane files=("${@:2}")
  image=$("$e2e/images/boto3")
  "$(tool kind)" load docker-image --name "$DYNAMO_E2E_CLUSTER" --nodes "$machine" "$image" >/dev/null 2>&1
  k create configmap "$app-program" "${files[@]/#/--from-file=}" >/dev/null
  k create -f "$e2e/../manifests/examples/dynamodb.yaml" --dry-run=client -o json |
    sed "s/shop-admin-key/${key_secret:-shop-admin-key}/" |
    jq --arg image "$image" --arg machine "$machine" --arg secret "$1" --arg app "$app" \
      --arg program "/program/${2##*/}" '
      (.metadata.name, .spec.selector.matchLabels.app, .spec.template.metadata.labels.app) = $app
      | .spec.template.spec |= (. + {nodeName: $machine, terminationGracePeriodSeconds: 1}
        | .containers[0] += {image: $image, imagePullPolicy: "Never", args: ["-u", $program]}
        | .containers[0].env += [{name: "AWS_EC2_METADATA_DISABLED", value: "true"}]
        | .containers[0].volumeMounts += [{name: "program", mountPath: "/program"}]
        | .volumes[0].secret.secretName = $secret
        | .volumes += [{name: "program", configMap: {name: "\($app)-program"}}])' | applies
}

# Starts a program that has the SDK's default retries. `verdict_is_good` then checks that none of its calls has failed.
default_client_begins() {
  boto3_begins shop-admin-key "$e2e/lib/default_client.py"
  wait_for 180 "the application writes" tells " writes, 0 failed" k logs "deployment/$app" --tail=1
}

# stranger_begins CLUSTER: starts a pod that has the cluster's connection Secret, and so no credentials.
stranger_begins() {
  local image machine=$DYNAMO_E2E_CLUSTER-control-plane
  image=$("$e2e/images/boto3")
  "$(tool kind)" load docker-image --name "$DYNAMO_E2E_CLUSTER" --nodes "$machine" "$image" >/dev/null 2>&1
  applies <<Y
apiVersion: v1
kind: Pod
metadata: {name: stranger-of-$1}
spec:
  nodeName: $machine
  terminationGracePeriodSeconds: 1
  securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
  containers:
  - name: stranger
    image: $image
    imagePullPolicy: Never
    args: [-c, "import signal; signal.pause()"]
    securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
    volumeMounts: [{name: dynamo, mountPath: /etc/dynamo}]
  volumes: [{name: dynamo, secret: {secretName: $1-connection}}]
Y
  k wait "pod/stranger-of-$1" --for=condition=Ready --timeout=180s >/dev/null
}

stranger_calls() { k exec -i "stranger-of-$1" -- python - "$@" <"$e2e/lib/stranger.py"; } # CLUSTER [tables]

# stranger_is_refused CLUSTER [tables]: checks that each port answers that pod with a refusal. A timeout is none.
stranger_is_refused() {
  local alert=TLSV13_ALERT_CERTIFICATE_REQUIRED
  local refusals="read: $alert, write: $alert, health port: 404${2:+, tables: 400 MissingAuthenticationTokenException}"
  wait_for 60 "$1 refuses a pod without credentials" tells "$refusals" stranger_calls "$@"
  is "$(k get secret "$1-connection" -o json | jq -c '[.data | keys[] | select(test("key"))]')" "[]" \
    "the credentials in the connection Secret"
}

client_is_told() { k exec "deployment/$app" -- python -c "import os, signal; os.kill(1, signal.$1)"; } # SIGNAL

# These wait for default_client.py, which logs its count of writes.
app_wrote() {
  (k logs "deployment/$app" --tail=1 2>/dev/null || true) | awk '$2 == "writes," { n = $1 } END { print n + 0 }'
}
app_has() { [ "$(app_wrote)" -ge "$1" ] || { k logs "deployment/$app" --tail=1; return 1; }; } # WRITES
both_write() {
  wait_for 180 "$app has 20 more writes acknowledged" app_has $(($(app_wrote) + 20))
  client_writes 100
}

# Stops the program's writers. The program then checks the table, and logs its verdict as the last line.
verdict_is_good() {
  local verdict
  client_is_told SIGUSR1
  wait_for 180 "there is a verdict" tells verdict: k logs "deployment/$app" --tail=1
  verdict=$(k logs "deployment/$app" --tail=1)
  [[ $verdict == "verdict: good"* ]] || fails "$verdict"
  told "$verdict"
}
