# As 0.1.0 may have stored it: every key that it had, with its defaults written out. It stays as it is; a later version adds a
# file of its own.
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoCluster
metadata:
  name: shop
  namespace: default
spec:
  replicas: 6
  zones:
    - name: a
      nodeLabelValue: eu-west-1a
      weight: 2
      storage: {size: 200Gi, storageClassName: fast}
    - name: b
      weight: 1
  replication: {factor: 3, r: 2, w: 2, sloppy: true}
  partitions: 256
  durability: one-fsync
  storage:
    size: 20Gi
    storageClassName: slow
    reclaim: {onScaleDown: Delete, onDelete: Retain}
  version: 0.1.0
  resources:
    requests: {cpu: 500m, memory: 1Gi}
    limits: {memory: 2Gi}
  tls:
    mode: OperatorCA
    clientAuth: Token
    tokensSecretName: tokens
    certificateDays: 90
    caDays: 3650
  maintenance:
    planOnly: false
    pause: false
    restartRequestedAt: 2026-01-31T12:00:00Z
    certificatesRequestedAt: 2026-01-31T12:00:00Z
    caRequestedAt: 2026-01-31T12:00:00Z
    restartAnyway: 4f2a
    replace:
      - {node: shop-a-0, claimUid: 0f6ac0de-7f3e-3c6b-9a43-6d1a9d3f2b10}
  replaceAfterSeconds: 600
  slo: {p99Ms: 50}
  clients:
    serviceType: LoadBalancer
    serviceAnnotations: {example.com/a: b}
    advertise: "{pod}.dynamo.example.com:7400"
  networkPolicies: true
  serviceMonitor: false
  podTemplate:
    labels: {team: shop}
    annotations: {example.com/a: b}
    nodeSelector: {disk: ssd}
    tolerations:
      - {key: dedicated, operator: Exists}
    affinity:
      nodeAffinity:
        requiredDuringSchedulingIgnoredDuringExecution:
          nodeSelectorTerms:
            - matchExpressions:
                - {key: disk, operator: Exists}
    priorityClassName: high
    imagePullSecrets:
      - name: registry
    terminationGracePeriodSeconds: 60
  config: {log.level: info}
  buckets:
    - {name: carts, mode: siblings, r: 2, w: 2, sloppy: true}
    - {name: sessions, mode: last-write-wins}
status:
  observedGeneration: 3
  summary: settled
  conditions:
    - type: Available
      status: "True"
      reason: QuorumEverywhere
      message: every range has its quorum
      lastTransitionTime: 2026-01-31T12:00:00Z
      observedGeneration: 3
  replicas: 6
  readyReplicas: 6
  selector: app.kubernetes.io/instance=shop
  version: 0.1.0
  image: dynamo-node:0.1.0
  template: 4f2a
  clusterName: default/shop/0f6ac0de
  balance: "1.04"
  ring:
    epoch: 7
    members: 6
    change: {what: shop-a-1 joins, cancelled: false, steps: 4, stepsDone: 1, waitsFor: [shop-b-0 is down]}
  zones:
    - {name: a, nodeLabelValue: eu-west-1a, replicas: 3, readyReplicas: 3}
  nodes:
    - name: shop-a-0
      id: 0f6ac0de-7f3e-3c6b-9a43-6d1a9d3f2b10
      zone: a
      kubernetesNode: worker-1
      state: Serving
      tokens: 43
      incarnation: 1769860800000
      hintsAbout: 10
      receiving: 0
      disk: Ok
      diskUsedPercent: 35
      image: dynamo-node:0.1.0
  plan:
    steps:
      - {what: join shop-a-1, state: Blocked, waitsFor: [shop-a-1 is not ready]}
  tls:
    phase: Settled
    nodesUri: dynamo:/default%2Fshop%2F0f6ac0de/node/*
    authorities:
      - {fingerprint: "00ff", endsAt: 2036-01-31T12:00:00Z}
    certificatesEndAt: 2026-04-30T12:00:00Z
    behind: [shop-a-0]
  buckets: [carts, sessions]
