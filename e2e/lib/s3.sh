# shellcheck shell=bash
# An S3 server in the scenario's namespace. Sourced by lib/scenario.
# shellcheck disable=SC2154

# Serves the bucket `backups` at https://s3.NAMESPACE.svc:9000. Its keys are in the Secret s3-keys, and its authority is
# in the Secret s3-ca. Needs papers_are_made. Sets `place`, a destination for backups.
s3_begins() {
  local image machine=$DYNAMO_E2E_CLUSTER-control-plane
  # shellcheck disable=SC2034  # scenarios use it
  place="{s3: {url: 's3://backups/shop', endpoint: 'https://s3.$namespace.svc:9000', credentialsSecretName: s3-keys,
    caSecretName: s3-ca}}"
  image=$("$e2e/images/s3")
  "$(tool kind)" load docker-image --name "$DYNAMO_E2E_CLUSTER" --nodes "$machine" "$image" >/dev/null 2>&1
  authority_made s3-ca
  signed s3-ca s3 e2e:s3 "s3.$namespace.svc"
  k create secret generic s3-ca --from-file=ca.crt="$papers/s3-ca.crt" >/dev/null
  k create secret generic s3 --from-file=public.crt="$papers/s3.crt" --from-file=private.key="$papers/s3.key" >/dev/null
  k create secret generic s3-keys --from-literal={AWS_ACCESS_KEY_ID=dummy,AWS_SECRET_ACCESS_KEY=dummy-secret} >/dev/null
  k create service clusterip s3 --tcp=9000 >/dev/null
  applies <<Y
apiVersion: v1
kind: Pod
metadata: {name: s3, labels: {app: s3}}
spec:
  nodeName: $machine
  terminationGracePeriodSeconds: 1
  securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: s3
      image: $image
      imagePullPolicy: Never
      args: [server, --certs-dir, /certs, /data]
      env:
        - {name: HOME, value: /certs}
        - {name: MINIO_ROOT_USER, value: dummy}
        - {name: MINIO_ROOT_PASSWORD, value: dummy-secret}
        - {name: MINIO_UPDATE, value: "off"}
        - {name: MINIO_CALLHOME_ENABLE, value: "off"}
        - {name: MINIO_BROWSER, value: "off"}
      readinessProbe: {httpGet: {scheme: HTTPS, port: 9000, path: /minio/health/cluster}, timeoutSeconds: 10}
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      volumeMounts:
        - {name: data, mountPath: /data}
        # This makes the kubelet create the bucket's folder.
        - {name: data, mountPath: /bucket, subPath: backups}
        - {name: certs, mountPath: /certs}
        - {name: pair, mountPath: /certs/public.crt, subPath: public.crt}
        - {name: pair, mountPath: /certs/private.key, subPath: private.key}
  volumes: [{name: data, emptyDir: {}}, {name: certs, emptyDir: {}}, {name: pair, secret: {secretName: s3}}]
Y
}

schedule_has() { # SCHEDULE CONDITION. For wait_for.
  tells True: k get dbs "$1" -o "jsonpath={range .status.conditions[?(@.type=='$2')]}{.status}: {.message}{end}"
}
