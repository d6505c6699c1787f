# As 0.4.0 may have stored them: every key that it has added, with its defaults written out. This file stays as it is.
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoCluster
metadata:
  name: shop
  namespace: default
spec:
  replicas: 6
  partitions: 256
  storage: {size: 20Gi}
  version: 0.4.0
  bootstrap:
    restoreFrom:
      time: 2026-01-31T11:00:00Z
      history: 2
      allowPartial: true
      ignoreClocks: true
      optional: true
      source:
        s3: {url: "s3://backups/shop", credentialsSecretName: ""}
  clients: {preferZone: false}
  tls:
    mode: OperatorCA
    clientAuth: Certificate
    clients:
      - {name: us, role: link}
  dynamodb: {tableLimits: OnDemand}
  region:
    name: eu-west-1
    links:
      - {name: us-east-1, endpoint: "us.example.com:7400", secretName: us-link}
      - {name: ap-south-1, endpoint: "a.example.com:7400,b.example.com:7400", plaintext: true}
    replicator:
      labels: {team: shop}
      annotations: {example.com/a: b}
      certificateSecretName: replicator
      serviceAccountName: replicator
      priorityClassName: low
      timeoutSeconds: 86400
      resources:
        requests: {cpu: 100m}
        limits: {memory: 256Mi}
      env:
        - {name: TEAM, value: shop}
      envFrom:
        - secretRef: {name: settings}
status:
  observedGeneration: 1
  summary: 6 nodes serve
  volumeSize: 20Gi
  version: 0.4.0
  region: eu-west-1
  restore: {id: "", empty: true, keys: 0, bytes: 0}
---
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoBackup
metadata:
  name: before-the-migration
  namespace: default
spec:
  cluster: shop
  destination:
    s3: {url: "s3://backups/shop", credentialsSecretName: ""}
status:
  observedGeneration: 1
  phase: Completed
  result: {id: before-the-migration, empty: false, keys: 1000, bytes: 1024000}
---
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoBackupSchedule
metadata:
  name: nightly
  namespace: default
spec:
  cluster: shop
  schedule: 30 2 * * *
  destination:
    s3: {url: "s3://backups/shop", credentialsSecretName: ""}
status:
  observedGeneration: 1
  lastBackup: {id: nightly-29500000, empty: false, keys: 1000, bytes: 1024000}
  lastDrill:
    scheduledAt: 2026-01-25T04:00:00Z
    finishedAt: 2026-01-25T04:10:00Z
    passed: true
    message: all keys were restored
    restore: {id: nightly-29490000, empty: false, keys: 1000, bytes: 1024000}
---
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoTable
metadata:
  name: orders
  namespace: default
spec:
  cluster: shop
  attributeDefinitions:
    - {attributeName: id, attributeType: S}
  keySchema:
    - {attributeName: id, keyType: HASH}
  onDemandThroughput: {maxReadRequestUnits: 2000, maxWriteRequestUnits: 500}
  replicas:
    - {regionName: us-east-1}
status:
  observedGeneration: 1
  replicas: {us-east-1: ACTIVE}
---
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoAccessKey
metadata:
  name: web
  namespace: default
spec:
  cluster: shop
  read: ["*"]
  readUnits: 2000
  writeUnits: 500
status:
  observedGeneration: -1
---
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoTrigger
metadata:
  name: mail
  namespace: default
spec:
  cluster: shop
  table: Orders
  url: https://mail:8443/2015-03-31/functions/function/invocations
  caSecretName: mail-ca
  startingPosition: LATEST
  batchSize: 10
  maximumBatchingWindowInSeconds: 5
  maximumRetryAttempts: 20
  maximumRecordAgeInSeconds: -1
  bisectBatchOnFunctionError: true
  functionResponseTypes: [ReportBatchItemFailures]
  filterCriteria:
    filters:
      - pattern: '{"eventName": ["INSERT"]}'
  timeoutSeconds: 30
  concurrency: 16
  podLabels: {team: shop}
  podAnnotations: {example.com/a: b}
  resources:
    requests: {cpu: 100m}
    limits: {memory: 256Mi}
status:
  observedGeneration: 1
  conditions:
    - type: Ready
      status: "True"
      reason: Active
      message: the trigger delivers
      lastTransitionTime: 2026-01-31T12:01:00Z
      observedGeneration: 1
  deadLetters: 2
  oldestWaiting: 2026-01-31T12:00:00Z
