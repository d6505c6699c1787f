apiVersion: v1
data:
  node.yaml: |
    cluster:
      name: prod/shop/1a2b3c4d
      replication: 3
      partitions: 1024
      members:
      - name: shop-big-0
        zone: big
        address: shop-big-0.shop-nodes.prod.svc:8400
        client_address: shop-big-0.shop-nodes.prod.svc:7400
      - name: shop-big-1
        zone: big
        address: shop-big-1.shop-nodes.prod.svc:8400
        client_address: shop-big-1.shop-nodes.prod.svc:7400
      - name: shop-small-1-0
        zone: small-1
        address: shop-small-1-0.shop-nodes.prod.svc:8400
        client_address: shop-small-1-0.shop-nodes.prod.svc:7400
      - name: shop-small-1-1
        zone: small-1
        address: shop-small-1-1.shop-nodes.prod.svc:8400
        client_address: shop-small-1-1.shop-nodes.prod.svc:7400
      - name: shop-small-2-0
        zone: small-2
        address: shop-small-2-0.shop-nodes.prod.svc:8400
        client_address: shop-small-2-0.shop-nodes.prod.svc:7400
    storage:
      durability: fsync
    tls:
      mode: tls
      trust_file: /etc/dynamo/trust/ca.crt
      client_auth: certificate
      signer_url: https://dynamo-operator.dynamo-system.svc:9443/sign
      signer_trust_file: /etc/dynamo/trust/signer.crt
      signer_token_file: /etc/dynamo/signer/token
    background:
      p99_target_ms: 20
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
  name: shop-config-8913303ed7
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
  seeds: '[shop-big-0.shop-nodes.prod.svc:8400, shop-small-1-0.shop-nodes.prod.svc:8400, shop-small-2-0.shop-nodes.prod.svc:8400]'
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
  podSelector:
    matchLabels:
      app.kubernetes.io/component: node
      app.kubernetes.io/instance: shop
      app.kubernetes.io/name: dynamo
  policyTypes:
  - Ingress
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
    dynamo-k8s.io/template: 8913303ed7
    dynamo-k8s.io/zone: big
  name: shop-big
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
  replicas: 2
  revisionHistoryLimit: 10
  selector:
    matchLabels:
      app.kubernetes.io/component: node
      app.kubernetes.io/instance: shop
      app.kubernetes.io/name: dynamo
      dynamo-k8s.io/zone: big
  serviceName: shop-nodes
  template:
    metadata:
      labels:
        app.kubernetes.io/component: node
        app.kubernetes.io/instance: shop
        app.kubernetes.io/managed-by: dynamo-operator
        app.kubernetes.io/name: dynamo
        dynamo-k8s.io/cluster: shop
        dynamo-k8s.io/template: 8913303ed7
        dynamo-k8s.io/zone: big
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
                  dynamo-k8s.io/zone: big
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
          value: big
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
      enableServiceLinks: false
      nodeSelector:
        topology.kubernetes.io/zone: eu-west-1a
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
          name: shop-config-8913303ed7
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
        dynamo-k8s.io/zone: big
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 200Gi
      storageClassName: fast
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
    dynamo-k8s.io/template: 8913303ed7
    dynamo-k8s.io/zone: small-1
  name: shop-small-1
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
  replicas: 2
  revisionHistoryLimit: 10
  selector:
    matchLabels:
      app.kubernetes.io/component: node
      app.kubernetes.io/instance: shop
      app.kubernetes.io/name: dynamo
      dynamo-k8s.io/zone: small-1
  serviceName: shop-nodes
  template:
    metadata:
      labels:
        app.kubernetes.io/component: node
        app.kubernetes.io/instance: shop
        app.kubernetes.io/managed-by: dynamo-operator
        app.kubernetes.io/name: dynamo
        dynamo-k8s.io/cluster: shop
        dynamo-k8s.io/template: 8913303ed7
        dynamo-k8s.io/zone: small-1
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
                  dynamo-k8s.io/zone: small-1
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
          value: small-1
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
      enableServiceLinks: false
      nodeSelector:
        topology.kubernetes.io/zone: eu-west-1b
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
          name: shop-config-8913303ed7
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
        dynamo-k8s.io/zone: small-1
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 100Gi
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
    dynamo-k8s.io/template: 8913303ed7
    dynamo-k8s.io/zone: small-2
  name: shop-small-2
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
      dynamo-k8s.io/zone: small-2
  serviceName: shop-nodes
  template:
    metadata:
      labels:
        app.kubernetes.io/component: node
        app.kubernetes.io/instance: shop
        app.kubernetes.io/managed-by: dynamo-operator
        app.kubernetes.io/name: dynamo
        dynamo-k8s.io/cluster: shop
        dynamo-k8s.io/template: 8913303ed7
        dynamo-k8s.io/zone: small-2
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
                  dynamo-k8s.io/zone: small-2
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
          value: small-2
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
      enableServiceLinks: false
      nodeSelector:
        topology.kubernetes.io/zone: eu-west-1c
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
          name: shop-config-8913303ed7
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
        dynamo-k8s.io/zone: small-2
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 100Gi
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
  minAvailable: 4
  selector:
    matchLabels:
      app.kubernetes.io/component: node
      app.kubernetes.io/instance: shop
      app.kubernetes.io/name: dynamo
  unhealthyPodEvictionPolicy: AlwaysAllow
