apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoCluster
metadata:
  name: shop
  annotations:
    kustomize.toolkit.fluxcd.io/prune: disabled
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
spec:
  replicas: 3
  zones: [{name: your-zone-1}, {name: your-zone-2}, {name: your-zone-3}]
  storage:
    # Take a class that allows expansion, and has `reclaimPolicy: Retain`.
    storageClassName: your-class
    size: 20Gi
    maxSize: 200Gi
  resources:
    requests: {cpu: "1", memory: 2Gi}
    limits: {memory: 2Gi}
  tls:
    mode: Secret
    secretName: shop-tls
    clientAuth: Certificate
  clients:
    allowFrom:
      - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}
  dynamodb:
    # No key has all rights. Each application has its own, in tables.yaml.
    generatedKeys: []
    allowFrom:
      - podSelector: {matchLabels: {app: web}}
  serviceMonitor: true
  # The labels by which your Prometheus selects.
  serviceMonitorLabels: {release: prometheus}
  # The first install finds nothing here, and opens empty. After a disaster, the same manifests restore the cluster.
  bootstrap:
    restoreFrom:
      optional: true
      time: latest
      source:
        s3: {url: "s3://your-bucket/shop", region: eu-west-1, credentialsSecretName: s3-keys}
      job: {certificateSecretName: shop-jobs}
