# shellcheck shell=bash
# What a company's Kubernetes has: enforced NetworkPolicies, a webhook that injects sidecars, cert-manager and Flux.
# Those that only call the API server run on this host, on loopback. Needs papers_are_made.
# shellcheck disable=SC2154

# Runs a program of `e2e/kind/build platform` until the scenario ends.
host_runs() { # PROGRAM [ARGUMENT...]
  "$tools/$1" "${@:2}" >"$DYNAMO_E2E_ARTEFACTS/$1.log" 2>&1 &
  undoes "kill -KILL $!"
}

# Applies the definitions in a folder of a Go module.
definitions_come() { # MODULE FOLDER
  local folder
  folder=$(cd "$e2e/kind/go/platform" && go mod download -json "$1" | jq -r .Dir)/$2
  "$kubectl" apply --server-side -f "$folder" -o name | xargs "$kubectl" wait --for=condition=Established >/dev/null
}

cert_manager_begins() {
  definitions_come github.com/cert-manager/cert-manager deploy/crds
  host_runs cert-manager
}

# Flux applies the Git repository in `repository`. Its own resources are in the present namespace.
flux_begins() {
  local port quiet=(--metrics-addr=0 --health-addr=0)
  repository=$papers/git flux=$namespace
  git init --quiet --initial-branch=main "$repository"
  mkdir "$papers/flux"
  port=$(python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
  definitions_come github.com/fluxcd/source-controller config/crd/bases
  definitions_come github.com/fluxcd/kustomize-controller config/crd/bases
  host_runs git-server "$papers"
  host_runs source-controller "${quiet[@]}" --storage-path="$papers/flux" --storage-{,adv-}addr="127.0.0.1:$port"
  host_runs kustomize-controller "${quiet[@]}"
  wait_for 30 "Git is served" grep http "$DYNAMO_E2E_ARTEFACTS/git-server.log"
  # The controllers have ended when the namespace is deleted.
  undoes "kf patch gitrepository/shop kustomization/shop --type=merge --patch={\"metadata\":{\"finalizers\":null}}"
  applies <<Y
apiVersion: source.toolkit.fluxcd.io/v1
kind: GitRepository
metadata: {name: shop}
spec: {url: "$(head -n 1 "$DYNAMO_E2E_ARTEFACTS/git-server.log")/git", ref: {branch: main}, interval: 1h}
---
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata: {name: shop}
spec:
  sourceRef: {kind: GitRepository, name: shop}
  prune: true
  wait: true
  interval: 1h
  timeout: 30s
  retryInterval: 4s
Y
}

kf() { "$kubectl" --namespace "$flux" "$@"; }

committed() { # MESSAGE
  git -C "$repository" add --all
  git -C "$repository" -c user.name=test -c user.email=test@example.com -c commit.gpgsign=false commit --quiet -m "$1"
  kf annotate gitrepository shop --overwrite "reconcile.fluxcd.io/requestedAt=$(date +%s%N)" >/dev/null
  # A Kustomization that is resumed earlier would apply the commit before.
  kf wait gitrepository shop --timeout=120s \
    --for "jsonpath={.status.artifact.revision}=main@sha1:$(git -C "$repository" rev-parse HEAD)" >/dev/null
}

flux_is_suspended() { kf patch kustomization shop --type merge -p "{\"spec\": {\"suspend\": $1}}" >/dev/null; } # BOOLEAN

# Whether Flux has applied the last commit, and found all of it healthy. For wait_for.
flux_is_ready() {
  tells "True Applied revision: main@sha1:$(git -C "$repository" rev-parse HEAD)" kf get kustomization shop \
    -o "jsonpath={range .status.conditions[?(@.type=='Ready')]}{.status} {.message}{end}"
}

# kube-router runs as a service, so that it starts again with its machine.
policies_are_enforced() {
  local machine
  docker cp --quiet "$DYNAMO_E2E_CLUSTER-control-plane:/etc/kubernetes/admin.conf" "$papers/admin.conf"
  for machine in $("$(tool kind)" get nodes --name "$DYNAMO_E2E_CLUSTER"); do
    docker cp --quiet "$tools/kube-router" "$machine:/usr/local/bin"
    docker cp --quiet "$papers/admin.conf" "$machine:/etc/kube-router.conf"
    undoes "policies_end $machine"
    docker exec -i "$machine" sh -c 'cat >/etc/systemd/system/kube-router.service; systemctl -q enable --now kube-router' <<UNIT
[Service]
ExecStart=kube-router --kubeconfig=/etc/kube-router.conf --run-router=false --run-service-proxy=false --enable-cni=false
Restart=always
RestartSec=2
[Install]
WantedBy=multi-user.target
UNIT
  done
}

policies_end() { # MACHINE
  docker start "$1"
  docker exec "$1" sh -c 'systemctl disable --now kube-router
    iptables-save -t filter | grep -v "KUBE-ROUTER\|KUBE-POD-FW\|KUBE-NWPLCY" | iptables-restore'
}

# Starts a pod with boto3 and the label app=NAME, on the control plane's machine. It has the Secret at /etc/dynamo.
python_runs() { # NAME SECRET PROGRAM [ARGUMENT...]. With role=NAME, the pod has that role's ServiceAccount instead.
  k create -f "$e2e/../manifests/examples/dynamodb.yaml" --dry-run=client -o json |
    jq --arg name "$1" --arg secret "$2" --rawfile program "$e2e/lib/$3" --arg image "$("$e2e/images/boto3")" \
      --arg machine "$DYNAMO_E2E_CLUSTER-control-plane" --arg role "${role:-}" '
      {apiVersion: "v1", kind: "Pod", metadata: {name: $name, labels: {app: $name}}, spec: .spec.template.spec}
      | .spec += {nodeName: $machine, restartPolicy: "Never", terminationGracePeriodSeconds: 1}
      | .spec.volumes[0].secret = {secretName: $secret, optional: true}
      | .spec.containers[0] += {image: $image, imagePullPolicy: "Never", args: (["-uc", $program] + $ARGS.positional),
          env: [{name: "AWS_EC2_METADATA_DISABLED", value: "true"}], envFrom: [{secretRef: {name: $secret, optional: true}}]}
      | if $role == "" then . else .spec.serviceAccountName = $role
        | .spec.containers[0].envFrom = [{configMapRef: {name: "\($role)-role"}}]
        | .spec.volumes[0] = {name: "dynamo", projected: {sources: [{configMap: {name: "\($role)-role"}},
            {serviceAccountToken: {audience: "dynamo/shop", path: "token"}}]}} end
      ' --args "${@:4}" | applies
  k wait "pod/$1" --for=condition=Ready --timeout=120s >/dev/null
}

# Each pod of a cluster in this namespace gets a sidecar.
sidecars_are_injected() { # NAMESPACE
  "$(tool kind)" load docker-image --name "$DYNAMO_E2E_CLUSTER" --nodes "$DYNAMO_E2E_CLUSTER-control-plane" \
    "$("$e2e/images/boto3")" >/dev/null 2>&1
  authority_made mesh
  signed mesh webhook e2e:webhook "webhook.$namespace.svc"
  k create secret tls webhook --cert="$papers/webhook.crt" --key="$papers/webhook.key" >/dev/null
  k create service clusterip webhook --tcp=443:8443 >/dev/null
  python_runs webhook webhook sidecar_webhook.py \
    "$("$kubectl" get nodes -o json | jq -r 'first(.items[].status.images[].names[] | select(test("/pause:")))')"
  undoes "$kubectl delete mutatingwebhookconfiguration e2e-mesh"
  applies <<Y
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: {name: e2e-mesh}
webhooks:
  - name: mesh.example.com
    admissionReviewVersions: [v1]
    sideEffects: None
    clientConfig: {service: {namespace: $namespace, name: webhook}, caBundle: $(base64 -w0 "$papers/mesh.crt")}
    rules: [{operations: [CREATE], apiGroups: [""], apiVersions: [v1], resources: [pods]}]
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: $1}}
    objectSelector: {matchLabels: {app.kubernetes.io/name: dynamo}}
Y
}
