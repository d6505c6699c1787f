# As 0.3.0 may have stored them: every key that it has added, with its defaults written out. This file stays as it is.
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoCluster
metadata:
  name: shop
  namespace: default
spec:
  replicas: 6
  partitions: 256
  storage:
    size: 20Gi
    labels: {team: shop}
    annotations: {example.com/a: b}
  version: 0.3.0
  bootstrap:
    restoreFrom:
      time: 2026-01-31T11:00:00Z
      source:
        s3: {url: "s3://backups/shop", addressing: VirtualHosted, kmsKey: alias/backups, credentialsSecretName: ""}
      job:
        labels: {team: shop}
        serviceAccountName: backups
        priorityClassName: low
        env:
          - {name: TEAM, value: shop}
        envFrom:
          - {prefix: S3_, secretRef: {name: settings, optional: true}}
  tls:
    mode: OperatorCA
    extraNames: [shop.example.com]
  dynamodb:
    allowedOrigins: ["https://shop.example.com"]
    volumesEncrypted: true
    service:
      type: LoadBalancer
      nodePort: 30800
      loadBalancerSourceRanges: [192.0.2.0/24]
      annotations: {example.com/a: b}
  maintenance: {hibernate: true, acceptLoss: 5f3a9c01}
  buckets:
    - {name: tags, mode: set}
    - {name: carts, mode: map}
    - {name: visits, mode: counter}
status:
  summary: hibernated
  volumeSize: 20Gi
  version: 0.3.0
  possibleLoss: {id: 5f3a9c01, message: two disks were lost, noticedAt: "2026-01-31T12:00:00Z", partitions: 12}
  restore: {id: nightly-29500000, time: "2026-01-31T11:00:00Z", keys: 1000, bytes: 1024000}
---
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoBackup
metadata:
  name: before-the-migration
  namespace: default
spec:
  cluster: shop
  destination:
    s3: {url: "s3://backups/shop", addressing: Path, kmsKey: alias/backups, credentialsSecretName: ""}
  job:
    labels: {team: shop}
    serviceAccountName: backups
    priorityClassName: low
    env:
      - {name: TEAM, valueFrom: {secretKeyRef: {name: settings, key: team}}}
    envFrom:
      - configMapRef: {name: settings}
status:
  phase: Completed
  result: {id: before-the-migration, time: "2026-01-31T11:00:00Z", keys: 1000, bytes: 1024000}
---
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoBackupSchedule
metadata:
  name: nightly
  namespace: default
spec:
  cluster: shop
  schedule: 30 2 * * *
  archive: {allTables: true, keep: 35d}
  destination:
    s3: {url: "s3://backups/shop", addressing: VirtualHosted, kmsKey: alias/backups, credentialsSecretName: ""}
  job:
    labels: {team: shop}
    serviceAccountName: backups
    priorityClassName: low
    env:
      - {name: TEAM, value: shop}
    envFrom:
      - secretRef: {name: settings}
status:
  lastBackup: {id: nightly-29500000, time: "2026-01-31T02:30:00Z", keys: 1000, bytes: 1024000}
  lastDrill:
    scheduledAt: 2026-01-25T04:00:00Z
    finishedAt: 2026-01-25T04:10:00Z
    passed: true
    message: all keys were restored
    restore: {id: nightly-29490000, time: "2026-01-25T04:00:00Z", keys: 1000, bytes: 1024000}
---
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoTable
metadata:
  name: orders
  namespace: default
spec:
  cluster: shop
  tableName: Orders
  adopt: false
  deletionPolicy: Retain
  deletionProtectionEnabled: false
  attributeDefinitions:
    - {attributeName: customer, attributeType: S}
    - {attributeName: id, attributeType: B}
    - {attributeName: total, attributeType: "N"}
  keySchema:
    - {attributeName: customer, keyType: HASH}
    - {attributeName: id, keyType: RANGE}
  localSecondaryIndexes:
    - indexName: by-total
      keySchema:
        - {attributeName: customer, keyType: HASH}
        - {attributeName: total, keyType: RANGE}
      projection: {projectionType: INCLUDE, nonKeyAttributes: [state]}
  globalSecondaryIndexes:
    - indexName: by-id
      keySchema:
        - {attributeName: id, keyType: HASH}
      projection: {projectionType: INCLUDE, nonKeyAttributes: [state]}
  streamSpecification: {streamEnabled: true, streamViewType: NEW_AND_OLD_IMAGES}
  timeToLiveSpecification: {attributeName: expires, enabled: true}
  pointInTimeRecoverySpecification: {pointInTimeRecoveryEnabled: true, recoveryPeriodInDays: 35}
  tags:
    - {key: team, value: shop}
status:
  observedGeneration: 1
  conditions:
    - type: Ready
      status: "True"
      reason: Active
      message: the table is active
      lastTransitionTime: 2026-01-31T12:01:00Z
      observedGeneration: 1
  tableName: Orders
  tableId: 5f3a9c01-0000-4000-8000-000000000000
  itemCount: 1000
  tableSizeBytes: 1024000
  backfill: 50%
  latestStreamArn: arn:aws:dynamodb:us-east-1:000000000000:table/Orders/stream/2026-01-31T12:00:00.000
  globalSecondaryIndexes:
    - {indexName: by-id, indexStatus: CREATING, itemCount: 500}
---
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoAccessKey
metadata:
  name: web
  namespace: default
spec:
  cluster: shop
  read: ["*"]
  write: [Orders]
  manage: ["test-*"]
  secretName: web-key
  mountPath: /etc/dynamo
  overlapSeconds: 3600
  rotationRequestedAt: 2026-01-31T12:00:00Z
status:
  observedGeneration: 2
  conditions:
    - type: Ready
      status: "True"
      reason: Active
      message: all nodes know the key
      lastTransitionTime: 2026-01-31T12:01:00Z
      observedGeneration: 2
  secretName: web-key
  accessKeyId: SECONDKEY
  previousAccessKeyId: FIRSTKEY
