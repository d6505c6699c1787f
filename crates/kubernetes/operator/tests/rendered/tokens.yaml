apiVersion: v1
data:
  node.yaml: |
    cluster:
      name: prod/shop/1a2b3c4d
      replication: 3
      partitions: 256
      members:
      - name: shop-a-0
        zone: a
        address: shop-a-0.shop-nodes.prod.svc:8400
        client_address: shop-a-0.shop-nodes.prod.svc:7400
      - name: shop-b-0
        zone: b
        address: shop-b-0.shop-nodes.prod.svc:8400
        client_address: shop-b-0.shop-nodes.prod.svc:7400
      - name: shop-c-0
        zone: c
        address: shop-c-0.shop-nodes.prod.svc:8400
        client_address: shop-c-0.shop-nodes.prod.svc:7400
    storage:
      durability: fsync
    tls:
      mode: tls
      trust_file: /etc/dynamo/trust/ca.crt
      client_auth: token
      tokens_dir: /etc/dynamo/tokens
      signer_url: https://dynamo-operator.dynamo-system.svc:9443/sign
      signer_trust_file: /etc/dynamo/trust/signer.crt
      signer_token_file: /etc/dynamo/signer/token
    background:
      p99_target_ms: 50
    log:
      format: json
immutable: true
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: dynamo-operator
    app.kubernetes.io/name: dynamo
    dynamo-k8s.io/cluster: shop
  name: shop-config-dea56b141b
  namespace: prod
  ownerReferences:
  - apiVersion: dynamo-k8s.io/v1alpha1
    controller: true
    kind: DynamoCluster
    name: shop
    uid: 1a2b3c4d-0000-4000-8000-000000000000
---
apiVersion: v1
data:
  seeds: '[shop-a-0.shop-nodes.prod.svc:8400, shop-b-0.shop-nodes.prod.svc:8400, shop-c-0.shop-nodes.prod.svc:8400]'
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: dynamo-operator
    app.kubernetes.io/name: dynamo
    dynamo-k8s.io/cluster: shop
  name: shop-seeds
  namespace: prod
  ownerReferences:
  - apiVersion: dynamo-k8s.io/v1alpha1
    controller: true
    kind: DynamoCluster
    name: shop
    uid: 1a2b3c4d-0000-4000-8000-000000000000
---
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: dynamo-operator
    app.kubernetes.io/name: dynamo
    dynamo-k8s.io/cluster: shop
  name: shop-node
  namespace: prod
  ownerReferences:
  - apiVersion: dynamo-k8s.io/v1alpha1
    controller: true
    kind: DynamoCluster
    name: shop
    uid: 1a2b3c4d-0000-4000-8000-000000000000
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: dynamo-operator
    app.kubernetes.io/name: dynamo
    dynamo-k8s.io/cluster: shop
    dynamo-k8s.io/service: nodes
  name: shop-nodes
  namespace: prod
  ownerReferences:
  - apiVersion: dynamo-k8s.io/v1alpha1
    controller: true
    kind: DynamoCluster
    name: shop
    uid: 1a2b3c4d-0000-4000-8000-000000000000
spec:
  clusterIP: None
  ports:
  - name: client
    port: 7400
    protocol: TCP
    targetPort: client
  - name: peer
    port: 8400
    protocol: TCP
    targetPort: peer
  - name: http
    port: 9400
    protocol: TCP
    targetPort: http
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: shop
    app.kubernetes.io/name: dynamo
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: dynamo-operator
    app.kubernetes.io/name: dynamo
    dynamo-k8s.io/cluster: shop
    dynamo-k8s.io/service: clients
  name: shop
  namespace: prod
  ownerReferences:
  - apiVersion: dynamo-k8s.io/v1alpha1
    controller: true
    kind: DynamoCluster
    name: shop
    uid: 1a2b3c4d-0000-4000-8000-000000000000
spec:
  ports:
  - appProtocol: tcp
    name: client
    port: 7400
    protocol: TCP
    targetPort: client
  selector:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: shop
    app.kubernetes.io/name: dynamo
  type: ClusterIP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: dynamo-operator
    app.kubernetes.io/name: dynamo
    dynamo-k8s.io/cluster: shop
  name: shop
  namespace: prod
  ownerReferences:
  - apiVersion: dynamo-k8s.io/v1alpha1
    controller: true
    kind: DynamoCluster
    name: shop
    uid: 1a2b3c4d-0000-4000-8000-000000000000
spec:
  ingress:
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/component: node
          app.kubernetes.io/instance: shop
          app.kubernetes.io/name: dynamo
    ports:
    - port: 8400
      protocol: TCP
  - from:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: dynamo-system
      podSelector:
        matchLabels:
          app.kubernetes.io/name: dynamo-operator
    - podSelector: {}
    ports:
    - port: 7400
      protocol: TCP
    - port: 9400
      protocol: TCP
  - from:
    - namespaceSelector: {}
      podSelector:
        matchExpressions:
        - key: app.kubernetes.io/name
          operator: In
          values:
          - prometheus
          - prometheus-agent
    ports:
    - port: 7400
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/component: node
      app.kubernetes.io/instance: shop
      app.kubernetes.io/name: dynamo
  policyTypes:
  - Ingress
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: dynamo-operator
    app.kubernetes.io/name: dynamo
    dynamo-k8s.io/cluster: shop
  name: shop
  namespace: prod
  ownerReferences:
  - apiVersion: dynamo-k8s.io/v1alpha1
    controller: true
    kind: DynamoCluster
    name: shop
    uid: 1a2b3c4d-0000-4000-8000-000000000000
spec:
  endpoints:
  - authorization:
      credentials:
        key: metrics
        name: shop-tokens
      type: Bearer
    path: /metrics
    port: client
    scheme: https
    tlsConfig:
      ca:
        configMap:
          key: ca.crt
          name: shop-trust
      serverName: shop.prod.svc
  podTargetLabels:
  - dynamo-k8s.io/cluster
  - dynamo-k8s.io/zone
  selector:
    matchLabels:
      app.kubernetes.io/component: node
      app.kubernetes.io/instance: shop
      app.kubernetes.io/name: dynamo
      dynamo-k8s.io/service: nodes
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: dynamo-operator
    app.kubernetes.io/name: dynamo
    dynamo-k8s.io/cluster: shop
    dynamo-k8s.io/template: dea56b141b
    dynamo-k8s.io/zone: a
  name: shop-a
  namespace: prod
  ownerReferences:
  - apiVersion: dynamo-k8s.io/v1alpha1
    controller: true
    kind: DynamoCluster
    name: shop
    uid: 1a2b3c4d-0000-4000-8000-000000000000
spec:
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  podManagementPolicy: Parallel
  replicas: 1
  revisionHistoryLimit: 10
  selector:
    matchLabels:
      app.kubernetes.io/component: node
      app.kubernetes.io/instance: shop
      app.kubernetes.io/name: dynamo
      dynamo-k8s.io/zone: a
  serviceName: shop-nodes
  template:
    metadata:
      labels:
        app.kubernetes.io/component: node
        app.kubernetes.io/instance: shop
        app.kubernetes.io/managed-by: dynamo-operator
        app.kubernetes.io/name: dynamo
        dynamo-k8s.io/cluster: shop
        dynamo-k8s.io/template: dea56b141b
        dynamo-k8s.io/zone: a
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/component: node
                  app.kubernetes.io/instance: shop
                  app.kubernetes.io/name: dynamo
                  dynamo-k8s.io/zone: a
              topologyKey: kubernetes.io/hostname
            weight: 100
      automountServiceAccountToken: false
      containers:
      - env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.name
        - name: DYNAMO_NODE__CLUSTER__SECRET
          valueFrom:
            secretKeyRef:
              key: secret
              name: shop-secret
        - name: DYNAMO_NODE__CLUSTER__RETIRED
          valueFrom:
            configMapKeyRef:
              key: nodes
              name: shop-retired
              optional: true
        - name: DYNAMO_FOUNDED_MS
          valueFrom:
            configMapKeyRef:
              key: prod.shop.1a2b3c4d
              name: shop-founded
              optional: true
        - name: DYNAMO_NODE_CONFIG
          value: /etc/dynamo/config/node.yaml
        - name: DYNAMO_NODE__NODE__NAME
          value: $(POD_NAME)
        - name: DYNAMO_NODE__NODE__ZONE
          value: a
        - name: DYNAMO_NODE__CLUSTER__SEEDS
          valueFrom:
            configMapKeyRef:
              key: seeds
              name: shop-seeds
        - name: DYNAMO_NODE__NODE__ADVERTISE_PEER
          value: $(POD_NAME).shop-nodes.prod.svc:8400
        - name: DYNAMO_NODE__NODE__ADVERTISE_CLIENT
          value: $(POD_NAME).shop-nodes.prod.svc:7400
        image: dynamo-k8s/node:0.1.0
        lifecycle:
          preStop:
            exec:
              command:
              - dynamo-node
              - prestop
              - --seconds=50
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /healthz
            port: http
            scheme: HTTP
          periodSeconds: 10
          timeoutSeconds: 5
        name: node
        ports:
        - containerPort: 7400
          name: client
          protocol: TCP
        - containerPort: 8400
          name: peer
          protocol: TCP
        - containerPort: 9400
          name: http
          protocol: TCP
        readinessProbe:
          failureThreshold: 2
          httpGet:
            path: /readyz
            port: http
            scheme: HTTP
          periodSeconds: 2
          timeoutSeconds: 5
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 900
          httpGet:
            path: /healthz
            port: http
            scheme: HTTP
          periodSeconds: 2
          timeoutSeconds: 5
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /var/lib/dynamo
          name: data
        - mountPath: /etc/dynamo/config
          name: config
          readOnly: true
        - mountPath: /etc/dynamo/trust
          name: trust
          readOnly: true
        - mountPath: /etc/dynamo/signer
          name: signer
          readOnly: true
        - mountPath: /etc/dynamo/tokens
          name: tokens
          readOnly: true
      enableServiceLinks: false
      nodeSelector:
        topology.kubernetes.io/zone: a
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: shop-node
      terminationGracePeriodSeconds: 60
      volumes:
      - configMap:
          name: shop-config-dea56b141b
        name: config
      - configMap:
          name: shop-trust
        name: trust
      - name: signer
        projected:
          defaultMode: 288
          sources:
          - serviceAccountToken:
              audience: dynamo-operator
              expirationSeconds: 3600
              path: token
      - name: tokens
        secret:
          defaultMode: 288
          secretName: shop-tokens
  updateStrategy:
    rollingUpdate:
      maxUnavailable: 1
      partition: 2147483647
    type: RollingUpdate
  volumeClaimTemplates:
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata:
      annotations:
        argocd.argoproj.io/compare-options: IgnoreExtraneous
        argocd.argoproj.io/sync-options: Prune=false,Delete=false
      labels:
        app.kubernetes.io/component: node
        app.kubernetes.io/instance: shop
        app.kubernetes.io/managed-by: dynamo-operator
        app.kubernetes.io/name: dynamo
        dynamo-k8s.io/cluster: shop
        dynamo-k8s.io/zone: a
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 10Gi
      volumeMode: Filesystem
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: dynamo-operator
    app.kubernetes.io/name: dynamo
    dynamo-k8s.io/cluster: shop
    dynamo-k8s.io/template: dea56b141b
    dynamo-k8s.io/zone: b
  name: shop-b
  namespace: prod
  ownerReferences:
  - apiVersion: dynamo-k8s.io/v1alpha1
    controller: true
    kind: DynamoCluster
    name: shop
    uid: 1a2b3c4d-0000-4000-8000-000000000000
spec:
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  podManagementPolicy: Parallel
  replicas: 1
  revisionHistoryLimit: 10
  selector:
    matchLabels:
      app.kubernetes.io/component: node
      app.kubernetes.io/instance: shop
      app.kubernetes.io/name: dynamo
      dynamo-k8s.io/zone: b
  serviceName: shop-nodes
  template:
    metadata:
      labels:
        app.kubernetes.io/component: node
        app.kubernetes.io/instance: shop
        app.kubernetes.io/managed-by: dynamo-operator
        app.kubernetes.io/name: dynamo
        dynamo-k8s.io/cluster: shop
        dynamo-k8s.io/template: dea56b141b
        dynamo-k8s.io/zone: b
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/component: node
                  app.kubernetes.io/instance: shop
                  app.kubernetes.io/name: dynamo
                  dynamo-k8s.io/zone: b
              topologyKey: kubernetes.io/hostname
            weight: 100
      automountServiceAccountToken: false
      containers:
      - env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.name
        - name: DYNAMO_NODE__CLUSTER__SECRET
          valueFrom:
            secretKeyRef:
              key: secret
              name: shop-secret
        - name: DYNAMO_NODE__CLUSTER__RETIRED
          valueFrom:
            configMapKeyRef:
              key: nodes
              name: shop-retired
              optional: true
        - name: DYNAMO_FOUNDED_MS
          valueFrom:
            configMapKeyRef:
              key: prod.shop.1a2b3c4d
              name: shop-founded
              optional: true
        - name: DYNAMO_NODE_CONFIG
          value: /etc/dynamo/config/node.yaml
        - name: DYNAMO_NODE__NODE__NAME
          value: $(POD_NAME)
        - name: DYNAMO_NODE__NODE__ZONE
          value: b
        - name: DYNAMO_NODE__CLUSTER__SEEDS
          valueFrom:
            configMapKeyRef:
              key: seeds
              name: shop-seeds
        - name: DYNAMO_NODE__NODE__ADVERTISE_PEER
          value: $(POD_NAME).shop-nodes.prod.svc:8400
        - name: DYNAMO_NODE__NODE__ADVERTISE_CLIENT
          value: $(POD_NAME).shop-nodes.prod.svc:7400
        image: dynamo-k8s/node:0.1.0
        lifecycle:
          preStop:
            exec:
              command:
              - dynamo-node
              - prestop
              - --seconds=50
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /healthz
            port: http
            scheme: HTTP
          periodSeconds: 10
          timeoutSeconds: 5
        name: node
        ports:
        - containerPort: 7400
          name: client
          protocol: TCP
        - containerPort: 8400
          name: peer
          protocol: TCP
        - containerPort: 9400
          name: http
          protocol: TCP
        readinessProbe:
          failureThreshold: 2
          httpGet:
            path: /readyz
            port: http
            scheme: HTTP
          periodSeconds: 2
          timeoutSeconds: 5
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 900
          httpGet:
            path: /healthz
            port: http
            scheme: HTTP
          periodSeconds: 2
          timeoutSeconds: 5
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /var/lib/dynamo
          name: data
        - mountPath: /etc/dynamo/config
          name: config
          readOnly: true
        - mountPath: /etc/dynamo/trust
          name: trust
          readOnly: true
        - mountPath: /etc/dynamo/signer
          name: signer
          readOnly: true
        - mountPath: /etc/dynamo/tokens
          name: tokens
          readOnly: true
      enableServiceLinks: false
      nodeSelector:
        topology.kubernetes.io/zone: b
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: shop-node
      terminationGracePeriodSeconds: 60
      volumes:
      - configMap:
          name: shop-config-dea56b141b
        name: config
      - configMap:
          name: shop-trust
        name: trust
      - name: signer
        projected:
          defaultMode: 288
          sources:
          - serviceAccountToken:
              audience: dynamo-operator
              expirationSeconds: 3600
              path: token
      - name: tokens
        secret:
          defaultMode: 288
          secretName: shop-tokens
  updateStrategy:
    rollingUpdate:
      maxUnavailable: 1
      partition: 2147483647
    type: RollingUpdate
  volumeClaimTemplates:
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata:
      annotations:
        argocd.argoproj.io/compare-options: IgnoreExtraneous
        argocd.argoproj.io/sync-options: Prune=false,Delete=false
      labels:
        app.kubernetes.io/component: node
        app.kubernetes.io/instance: shop
        app.kubernetes.io/managed-by: dynamo-operator
        app.kubernetes.io/name: dynamo
        dynamo-k8s.io/cluster: shop
        dynamo-k8s.io/zone: b
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 10Gi
      volumeMode: Filesystem
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: dynamo-operator
    app.kubernetes.io/name: dynamo
    dynamo-k8s.io/cluster: shop
    dynamo-k8s.io/template: dea56b141b
    dynamo-k8s.io/zone: c
  name: shop-c
  namespace: prod
  ownerReferences:
  - apiVersion: dynamo-k8s.io/v1alpha1
    controller: true
    kind: DynamoCluster
    name: shop
    uid: 1a2b3c4d-0000-4000-8000-000000000000
spec:
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  podManagementPolicy: Parallel
  replicas: 1
  revisionHistoryLimit: 10
  selector:
    matchLabels:
      app.kubernetes.io/component: node
      app.kubernetes.io/instance: shop
      app.kubernetes.io/name: dynamo
      dynamo-k8s.io/zone: c
  serviceName: shop-nodes
  template:
    metadata:
      labels:
        app.kubernetes.io/component: node
        app.kubernetes.io/instance: shop
        app.kubernetes.io/managed-by: dynamo-operator
        app.kubernetes.io/name: dynamo
        dynamo-k8s.io/cluster: shop
        dynamo-k8s.io/template: dea56b141b
        dynamo-k8s.io/zone: c
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/component: node
                  app.kubernetes.io/instance: shop
                  app.kubernetes.io/name: dynamo
                  dynamo-k8s.io/zone: c
              topologyKey: kubernetes.io/hostname
            weight: 100
      automountServiceAccountToken: false
      containers:
      - env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.name
        - name: DYNAMO_NODE__CLUSTER__SECRET
          valueFrom:
            secretKeyRef:
              key: secret
              name: shop-secret
        - name: DYNAMO_NODE__CLUSTER__RETIRED
          valueFrom:
            configMapKeyRef:
              key: nodes
              name: shop-retired
              optional: true
        - name: DYNAMO_FOUNDED_MS
          valueFrom:
            configMapKeyRef:
              key: prod.shop.1a2b3c4d
              name: shop-founded
              optional: true
        - name: DYNAMO_NODE_CONFIG
          value: /etc/dynamo/config/node.yaml
        - name: DYNAMO_NODE__NODE__NAME
          value: $(POD_NAME)
        - name: DYNAMO_NODE__NODE__ZONE
          value: c
        - name: DYNAMO_NODE__CLUSTER__SEEDS
          valueFrom:
            configMapKeyRef:
              key: seeds
              name: shop-seeds
        - name: DYNAMO_NODE__NODE__ADVERTISE_PEER
          value: $(POD_NAME).shop-nodes.prod.svc:8400
        - name: DYNAMO_NODE__NODE__ADVERTISE_CLIENT
          value: $(POD_NAME).shop-nodes.prod.svc:7400
        image: dynamo-k8s/node:0.1.0
        lifecycle:
          preStop:
            exec:
              command:
              - dynamo-node
              - prestop
              - --seconds=50
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /healthz
            port: http
            scheme: HTTP
          periodSeconds: 10
          timeoutSeconds: 5
        name: node
        ports:
        - containerPort: 7400
          name: client
          protocol: TCP
        - containerPort: 8400
          name: peer
          protocol: TCP
        - containerPort: 9400
          name: http
          protocol: TCP
        readinessProbe:
          failureThreshold: 2
          httpGet:
            path: /readyz
            port: http
            scheme: HTTP
          periodSeconds: 2
          timeoutSeconds: 5
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 900
          httpGet:
            path: /healthz
            port: http
            scheme: HTTP
          periodSeconds: 2
          timeoutSeconds: 5
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /var/lib/dynamo
          name: data
        - mountPath: /etc/dynamo/config
          name: config
          readOnly: true
        - mountPath: /etc/dynamo/trust
          name: trust
          readOnly: true
        - mountPath: /etc/dynamo/signer
          name: signer
          readOnly: true
        - mountPath: /etc/dynamo/tokens
          name: tokens
          readOnly: true
      enableServiceLinks: false
      nodeSelector:
        topology.kubernetes.io/zone: c
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: shop-node
      terminationGracePeriodSeconds: 60
      volumes:
      - configMap:
          name: shop-config-dea56b141b
        name: config
      - configMap:
          name: shop-trust
        name: trust
      - name: signer
        projected:
          defaultMode: 288
          sources:
          - serviceAccountToken:
              audience: dynamo-operator
              expirationSeconds: 3600
              path: token
      - name: tokens
        secret:
          defaultMode: 288
          secretName: shop-tokens
  updateStrategy:
    rollingUpdate:
      maxUnavailable: 1
      partition: 2147483647
    type: RollingUpdate
  volumeClaimTemplates:
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata:
      annotations:
        argocd.argoproj.io/compare-options: IgnoreExtraneous
        argocd.argoproj.io/sync-options: Prune=false,Delete=false
      labels:
        app.kubernetes.io/component: node
        app.kubernetes.io/instance: shop
        app.kubernetes.io/managed-by: dynamo-operator
        app.kubernetes.io/name: dynamo
        dynamo-k8s.io/cluster: shop
        dynamo-k8s.io/zone: c
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 10Gi
      volumeMode: Filesystem
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: dynamo-operator
    app.kubernetes.io/name: dynamo
    dynamo-k8s.io/cluster: shop
  name: shop
  namespace: prod
  ownerReferences:
  - apiVersion: dynamo-k8s.io/v1alpha1
    controller: true
    kind: DynamoCluster
    name: shop
    uid: 1a2b3c4d-0000-4000-8000-000000000000
spec:
  minAvailable: 2
  selector:
    matchLabels:
      app.kubernetes.io/component: node
      app.kubernetes.io/instance: shop
      app.kubernetes.io/name: dynamo
  unhealthyPodEvictionPolicy: AlwaysAllow
