# As 0.2.0 may have stored them: every key that it has added, with its defaults written out. This file stays as it is.
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoCluster
metadata:
  name: shop
  namespace: default
spec:
  replicas: 6
  partitions: 256
  storage: {size: 20Gi}
  version: 0.2.0
  bootstrap:
    restoreFrom:
      backup: nightly-29500000
      disableTtl: false
      verify: false
      source:
        s3:
          url: s3://backups/shop
          endpoint: https://s3.example.com
          region: eu-west-1
          credentialsSecretName: s3-keys
          caSecretName: s3-authority
      job:
        annotations: {example.com/a: b}
        certificateSecretName: restore-certificate
        resources:
          requests: {cpu: 500m}
          limits: {memory: 1Gi}
        timeoutSeconds: 86400
  tls:
    mode: OperatorCA
    clients:
      - {name: web, role: client}
      - {name: on-call, role: admin}
      - {name: copies, role: backup}
      - {name: rescue, role: restore}
  dynamodb:
    certificateSecretName: api-certificate
    generatedKeys: [key1]
    keysSecretName: access-keys
  podTemplate:
    securityContext: {fsGroup: 2000}
    containerSecurityContext: {runAsUser: 2000}
    containers:
      - {name: logs, image: "example.com/logs:1"}
    env:
      - {name: TEAM, value: shop}
    volumes:
      - {name: extra, emptyDir: {}}
    volumeMounts:
      - {name: extra, mountPath: /extra}
    topologySpreadConstraints:
      - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway}
  buckets:
    - {name: accounts, mode: table}
status:
  summary: settled
  reason: Healthy
  operator: dynamo-system/dynamo-operator
  volumeSize: 20Gi
  version: 0.2.0
  restore:
    id: nightly-29500000
    startedAt: 2026-01-31T12:00:00Z
    finishedAt: 2026-01-31T12:01:00Z
    keys: 1000
    bytes: 1024000
---
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoBackup
metadata:
  name: before-the-migration
  namespace: default
spec:
  cluster: shop
  buckets: [carts]
  tables: [Orders]
  coverage: AllNodes
  full: false
  newCluster: false
  destination:
    volume: {claimName: backups, path: shop}
  retention: {keepLast: 7, keepWithin: 30d}
  job:
    annotations: {example.com/a: b}
    certificateSecretName: backup-certificate
    resources:
      limits: {memory: 1Gi}
    timeoutSeconds: 86400
status:
  phase: Completed
  conditions:
    - type: Complete
      status: "True"
      reason: Completed
      message: the backup is whole
      lastTransitionTime: 2026-01-31T12:01:00Z
      observedGeneration: 1
  result:
    id: before-the-migration
    startedAt: 2026-01-31T12:00:00Z
    finishedAt: 2026-01-31T12:01:00Z
    keys: 1000
    bytes: 1024000
    storedBytes: 512000
    writtenBytes: 4096
    pruned: 1
    warning: a node did not answer
---
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoBackupSchedule
metadata:
  name: nightly
  namespace: default
spec:
  cluster: shop
  schedule: 30 2 * * *
  timeZone: UTC
  immediate: false
  pause: false
  historyLimit: 3
  buckets: [carts]
  tables: [Orders]
  coverage: BestEffort
  destination:
    s3:
      url: s3://backups/shop
      endpoint: https://s3.example.com
      region: eu-west-1
      credentialsSecretName: s3-keys
      caSecretName: s3-authority
  retention: {keepLast: 7, keepWithin: 30d}
  job: {timeoutSeconds: 86400}
  drill:
    schedule: 0 4 * * 0
    replicas: 1
    resources:
      limits: {memory: 1Gi}
    storageClassName: slow
    storageSize: 20Gi
    timeoutSeconds: 21600
status:
  conditions:
    - type: Ready
      status: "True"
      reason: Scheduled
      message: the next backup is due tomorrow
      lastTransitionTime: 2026-01-31T12:01:00Z
      observedGeneration: 1
  lastScheduleTime: 2026-01-31T02:30:00Z
  nextScheduleTime: 2026-02-01T02:30:00Z
  lastBackup: {id: nightly-29500000, keys: 1000, bytes: 1024000}
  drillCluster: nightly-drill
  lastPassedDrillTime: 2026-01-25T04:10:00Z
  lastDrill:
    scheduledAt: 2026-01-25T04:00:00Z
    finishedAt: 2026-01-25T04:10:00Z
    passed: true
    message: all keys were restored
    restore: {id: nightly-29490000, keys: 1000, bytes: 1024000}
