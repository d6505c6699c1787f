# Made by `cargo run -p xtask -- generate` from charts/dynamo-operator: change that, not this.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: dynamo-operator
  namespace: dynamo-system
  labels:
    app.kubernetes.io/name: dynamo-operator
    app.kubernetes.io/instance: dynamo-operator
    app.kubernetes.io/version: "0.6.0"
    app.kubernetes.io/managed-by: kustomize
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: dynamo-operator
      app.kubernetes.io/instance: dynamo-operator
  policyTypes: [Ingress]
  ingress:
    # Nodes have their certificates signed.
    - ports:
        - port: signer
          protocol: TCP
      from:
        - namespaceSelector: {}
          podSelector:
            matchExpressions:
              - key: dynamo-k8s.io/cluster
                operator: Exists
    # Health and metrics.
    - ports:
        - port: http
          protocol: TCP
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: dynamo-operator
  namespace: dynamo-system
  labels:
    app.kubernetes.io/name: dynamo-operator
    app.kubernetes.io/instance: dynamo-operator
    app.kubernetes.io/version: "0.6.0"
    app.kubernetes.io/managed-by: kustomize
---
# To verify the tokens of nodes, and to give nodes the keys for those of applications. These rights are cluster-wide.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: dynamo-system-dynamo-operator-tokens
  labels:
    app.kubernetes.io/name: dynamo-operator
    app.kubernetes.io/instance: dynamo-operator
    app.kubernetes.io/version: "0.6.0"
    app.kubernetes.io/managed-by: kustomize
rules:
  - apiGroups: [authentication.k8s.io]
    resources: [tokenreviews]
    verbs: [create]
  - nonResourceURLs: [/.well-known/openid-configuration, /openid/v1/jwks]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: dynamo-system-dynamo-operator
  labels:
    app.kubernetes.io/name: dynamo-operator
    app.kubernetes.io/instance: dynamo-operator
    app.kubernetes.io/version: "0.6.0"
    app.kubernetes.io/managed-by: kustomize
rules:
  # The patch fills in spec.replicas if a manifest has none.
  - apiGroups: [dynamo-k8s.io]
    resources: [dynamoclusters]
    verbs: [get, list, watch, patch]
  - apiGroups: [dynamo-k8s.io]
    resources: [dynamoclusters/status, dynamobackups/status, dynamobackupschedules/status]
    verbs: [patch]
  - apiGroups: [dynamo-k8s.io]
    resources: [dynamobackupschedules]
    verbs: [get, list, watch]
  # The patch is for a table's finalizer.
  - apiGroups: [dynamo-k8s.io]
    resources: [dynamotables]
    verbs: [get, list, watch, patch]
  # A trigger owns an access key.
  - apiGroups: [dynamo-k8s.io]
    resources: [dynamoaccesskeys]
    verbs: [get, list, watch, create, delete]
  - apiGroups: [dynamo-k8s.io]
    resources: [dynamoroles, dynamotriggers]
    verbs: [get, list, watch]
  - apiGroups: [dynamo-k8s.io]
    resources: [dynamotables/status, dynamoaccesskeys/status, dynamoroles/status, dynamotriggers/status]
    verbs: [patch]
  # A schedule creates backup objects, and deletes old ones.
  - apiGroups: [dynamo-k8s.io]
    resources: [dynamobackups]
    verbs: [get, list, watch, create, delete]
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [get, list, create, patch, delete]
  # For the archiver of a schedule, the replicator of a region, and triggers.
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [get, create, delete]
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [get, list, watch, create, update, patch, delete]
  # To find the configuration that an earlier revision of a StatefulSet uses.
  - apiGroups: [apps]
    resources: [controllerrevisions]
    verbs: [list]
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch, patch, delete]
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get, list, watch, create, update, patch, delete]
  - apiGroups: [""]
    resources: [services, serviceaccounts]
    verbs: [get, list, watch, create, patch, delete]
  # For the keys of the clusters' authorities, clients' certificates, and Secrets that a DynamoCluster names. Kubernetes
  # can't limit rights by label.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, list, watch, create, update, delete]
  # The operator never deletes a budget. It needs `delete` to change the budget's owner.
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [monitoring.coreos.com]
    resources: [servicemonitors]
    verbs: [get, create, patch, delete]
  # Only a StatefulSet's events say why its pods are refused.
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [list, create, patch]
  # Zones, machines that are gone for good, where volumes are, and whether they can grow.
  - apiGroups: [""]
    resources: [nodes, persistentvolumes]
    verbs: [get, list, watch]
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses]
    verbs: [get, list, watch]
---
# Users who may edit or view a namespace may do the same with all our resources in it.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: dynamo-system-dynamo-operator-edit
  labels:
    app.kubernetes.io/name: dynamo-operator
    app.kubernetes.io/instance: dynamo-operator
    app.kubernetes.io/version: "0.6.0"
    app.kubernetes.io/managed-by: kustomize
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  - apiGroups: [dynamo-k8s.io]
    resources: [dynamoclusters, dynamoclusters/scale, dynamobackups, dynamobackupschedules]
    verbs: [create, delete, deletecollection, patch, update]
  # This gives no more than these users have: they can read the Secret with the key for all tables. A cluster of
  # another namespace gives them only its grant.
  - apiGroups: [dynamo-k8s.io]
    resources: [dynamotables, dynamoaccesskeys, dynamoroles, dynamotriggers]
    verbs: [create, delete, deletecollection, patch, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: dynamo-system-dynamo-operator-view
  labels:
    app.kubernetes.io/name: dynamo-operator
    app.kubernetes.io/instance: dynamo-operator
    app.kubernetes.io/version: "0.6.0"
    app.kubernetes.io/managed-by: kustomize
    rbac.authorization.k8s.io/aggregate-to-view: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  - apiGroups: [dynamo-k8s.io]
    resources: [dynamoclusters, dynamoclusters/status, dynamoclusters/scale, dynamobackups, dynamobackupschedules]
    verbs: [get, list, watch]
  - apiGroups: [dynamo-k8s.io]
    resources: [dynamotables, dynamoaccesskeys, dynamoroles, dynamotriggers]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: dynamo-system-dynamo-operator-tokens
  labels:
    app.kubernetes.io/name: dynamo-operator
    app.kubernetes.io/instance: dynamo-operator
    app.kubernetes.io/version: "0.6.0"
    app.kubernetes.io/managed-by: kustomize
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: dynamo-system-dynamo-operator-tokens
subjects:
  - kind: ServiceAccount
    name: dynamo-operator
    namespace: dynamo-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: dynamo-system-dynamo-operator
  labels:
    app.kubernetes.io/name: dynamo-operator
    app.kubernetes.io/instance: dynamo-operator
    app.kubernetes.io/version: "0.6.0"
    app.kubernetes.io/managed-by: kustomize
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: dynamo-system-dynamo-operator
subjects:
  - kind: ServiceAccount
    name: dynamo-operator
    namespace: dynamo-system
---
# In the operator's own namespace: the Lease for leader election, and the key of the signer's certificate.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: dynamo-operator-self
  namespace: dynamo-system
  labels:
    app.kubernetes.io/name: dynamo-operator
    app.kubernetes.io/instance: dynamo-operator
    app.kubernetes.io/version: "0.6.0"
    app.kubernetes.io/managed-by: kustomize
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, create, update]
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: dynamo-operator-self
  namespace: dynamo-system
  labels:
    app.kubernetes.io/name: dynamo-operator
    app.kubernetes.io/instance: dynamo-operator
    app.kubernetes.io/version: "0.6.0"
    app.kubernetes.io/managed-by: kustomize
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: dynamo-operator-self
subjects:
  - kind: ServiceAccount
    name: dynamo-operator
    namespace: dynamo-system
---
apiVersion: v1
kind: Service
metadata:
  name: dynamo-operator
  namespace: dynamo-system
  labels:
    app.kubernetes.io/name: dynamo-operator
    app.kubernetes.io/instance: dynamo-operator
    app.kubernetes.io/version: "0.6.0"
    app.kubernetes.io/managed-by: kustomize
spec:
  selector:
    app.kubernetes.io/name: dynamo-operator
    app.kubernetes.io/instance: dynamo-operator
  ports:
    # Nodes have their certificates signed here.
    - name: signer
      port: 9443
      targetPort: signer
      protocol: TCP
    - name: http
      port: 8080
      targetPort: http
      protocol: TCP
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: dynamo-operator
  namespace: dynamo-system
  labels:
    app.kubernetes.io/name: dynamo-operator
    app.kubernetes.io/instance: dynamo-operator
    app.kubernetes.io/version: "0.6.0"
    app.kubernetes.io/managed-by: kustomize
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: dynamo-operator
      app.kubernetes.io/instance: dynamo-operator
  template:
    metadata:
      labels:
        app.kubernetes.io/name: dynamo-operator
        app.kubernetes.io/instance: dynamo-operator
        app.kubernetes.io/version: "0.6.0"
        app.kubernetes.io/managed-by: kustomize
    spec:
      serviceAccountName: dynamo-operator
      enableServiceLinks: false
      securityContext:
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: operator
          image: "dynamo-k8s/operator:0.6.0"
          imagePullPolicy: IfNotPresent
          env:
            - name: DYNAMO_OPERATOR_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: DYNAMO_OPERATOR_IMAGE_REPOSITORY
              value: "dynamo-k8s/node"
            - name: DYNAMO_OPERATOR_NODE_VERSION
              value: "0.6.0"
            - name: DYNAMO_OPERATOR_SIGNER_URL
              value: https://dynamo-operator.dynamo-system.svc:9443/sign
            - name: DYNAMO_OPERATOR_LEASE_NAME
              value: dynamo-operator
            - name: DYNAMO_OPERATOR_LOG_FORMAT
              value: json
            - name: DYNAMO_OPERATOR_LOG_LEVEL
              value: "info"
          ports:
            - name: signer
              containerPort: 9443
              protocol: TCP
            - name: http
              containerPort: 8080
              protocol: TCP
          startupProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 2
            failureThreshold: 30
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 10
            failureThreshold: 3
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 3
            failureThreshold: 2
          resources:
            limits:
              memory: 512Mi
            requests:
              cpu: 50m
              memory: 64Mi
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: dynamo-operator
                    app.kubernetes.io/instance: dynamo-operator
                matchLabelKeys: [pod-template-hash]
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: dynamo-operator
                    app.kubernetes.io/instance: dynamo-operator
                matchLabelKeys: [pod-template-hash]
      tolerations:
        - effect: NoExecute
          key: node.kubernetes.io/unreachable
          operator: Exists
          tolerationSeconds: 10
        - effect: NoExecute
          key: node.kubernetes.io/not-ready
          operator: Exists
          tolerationSeconds: 10
---
# A trigger sends a table to any URL. So its author has to be able to read the Secret with the key for all tables.
# A granted namespace has no such Secret. There the check finds those who may read the Secrets of its keys.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: dynamo-system-dynamo-operator-triggers
  labels:
    app.kubernetes.io/name: dynamo-operator
    app.kubernetes.io/instance: dynamo-operator
    app.kubernetes.io/version: "0.6.0"
    app.kubernetes.io/managed-by: kustomize
spec:
  failurePolicy: Fail
  # With the defaults written out, a second `kubectl apply` changes nothing.
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
      - apiGroups: [dynamo-k8s.io]
        apiVersions: ["*"]
        operations: [CREATE, UPDATE]
        resources: [dynamotriggers]
        scope: Namespaced
  validations:
    - expression: >-
        (oldObject != null && object.spec == oldObject.spec) || authorizer.group('').resource('secrets')
        .namespace(request.namespace).name(object.spec.cluster + '-admin-key').check('get').allowed()
      messageExpression: >-
        'a trigger reads its table, so you need the right to get Secret ' + object.spec.cluster + '-admin-key'
      reason: Forbidden
    # It also sends that Secret there.
    - expression: >-
        !has(object.spec.headersSecretName) || (oldObject != null && object.spec == oldObject.spec) ||
        authorizer.group('').resource('secrets').namespace(request.namespace).name(object.spec.headersSecretName)
        .check('get').allowed()
      message: a trigger sends its headers to its URL, so you need the right to get the Secret in headersSecretName
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: dynamo-system-dynamo-operator-triggers
  labels:
    app.kubernetes.io/name: dynamo-operator
    app.kubernetes.io/instance: dynamo-operator
    app.kubernetes.io/version: "0.6.0"
    app.kubernetes.io/managed-by: kustomize
spec:
  policyName: dynamo-system-dynamo-operator-triggers
  validationActions: [Deny]
