# As 0.5.0 may have stored them: every key that it has added, with its defaults written out. This file stays as it is.
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoCluster
metadata:
  name: shop
  namespace: default
spec:
  identity: 0a1b2c3d
  replicas: 6
  partitions: 256
  storage: {size: 20Gi}
  version: 0.5.0
  bootstrap:
    restoreFrom:
      source:
        azure:
          url: https://shop.blob.core.windows.net/backups/shop
          endpoint: https://azure.example.com
          credentialsSecretName: azure
  clients:
    allowFrom:
      - ipBlock: {cidr: 192.0.2.0/24, except: [192.0.2.128/25]}
      - namespaceSelector:
          matchLabels: {team: shop}
          matchExpressions: [{key: stage, operator: In, values: [production]}]
        podSelector:
          matchLabels: {app: web}
          matchExpressions: [{key: canary, operator: DoesNotExist}]
  tls: {mode: OperatorCA, clientAuth: None}
  dynamodb:
    allowFrom:
      - ipBlock: {cidr: 192.0.2.0/24, except: [192.0.2.128/25]}
      - namespaceSelector:
          matchLabels: {team: shop}
          matchExpressions: [{key: stage, operator: In, values: [production]}]
        podSelector:
          matchLabels: {app: web}
          matchExpressions: [{key: canary, operator: DoesNotExist}]
  region:
    name: eu-west-1
    standby: false
  serviceMonitorLabels: {release: prometheus}
status:
  observedGeneration: 1
  summary: 6 nodes serve
  volumeSize: 20Gi
  version: 0.5.0
---
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoCluster
metadata:
  name: billing
  namespace: default
spec:
  replicas: 6
  partitions: 256
  storage: {size: 20Gi}
  version: 0.5.0
  bootstrap:
    restoreFrom:
      source:
        gcs: {url: "gs://backups/billing", endpoint: "https://gcs.example.com", credentialsSecretName: google}
status:
  observedGeneration: 1
  summary: 6 nodes serve
  volumeSize: 20Gi
  version: 0.5.0
---
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoBackup
metadata:
  name: to-azure
  namespace: default
spec:
  cluster: shop
  destination:
    azure:
      url: https://shop.blob.core.windows.net/backups/shop
      endpoint: https://azure.example.com
      credentialsSecretName: azure
status:
  observedGeneration: 1
---
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoBackupSchedule
metadata:
  name: to-azure
  namespace: default
spec:
  cluster: shop
  schedule: 30 2 * * *
  destination:
    azure:
      url: https://shop.blob.core.windows.net/backups/shop
      endpoint: https://azure.example.com
      credentialsSecretName: azure
status:
  observedGeneration: 1
---
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoBackup
metadata:
  name: to-gcs
  namespace: default
spec:
  cluster: shop
  destination:
    gcs: {url: "gs://backups/shop", endpoint: "https://gcs.example.com", credentialsSecretName: google}
status:
  observedGeneration: 1
---
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoBackupSchedule
metadata:
  name: to-gcs
  namespace: default
spec:
  cluster: shop
  schedule: 30 2 * * *
  destination:
    gcs: {url: "gs://backups/shop", endpoint: "https://gcs.example.com", credentialsSecretName: google}
status:
  observedGeneration: 1
---
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoAccessKey
metadata:
  name: web
  namespace: default
spec:
  cluster: shop
  read: ["*"]
  exportTo: ["s3://lake/shop"]
  importFrom: ["s3://lake/shop", "s3://incoming*"]
status:
  observedGeneration: 1
---
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoTrigger
metadata:
  name: mail
  namespace: default
spec:
  cluster: shop
  table: Orders
  url: https://mail:8443/orders
  graceSeconds: 30
  headersSecretName: mail-headers
  parallelizationFactor: 4
  standby: false
  startAfter: "2026-01-31T12:00:00.000/1,2"
status:
  observedGeneration: 1
