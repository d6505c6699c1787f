{{- if .Values.rbac.create }}
{{- $name := include "dynamo-operator.fullname" . }}
{{- $account := include "dynamo-operator.serviceAccount" . }}
{{- $top := . }}
# In the operator's own namespace: the Lease for leader election, and the key of the signer's certificate.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-self
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "dynamo-operator.labels" . | nindent 4 }}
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
  name: {{ $name }}-self
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "dynamo-operator.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}-self
subjects:
  - kind: ServiceAccount
    name: {{ $account }}
    namespace: {{ .Release.Namespace }}
{{- if .Values.rbac.tokenReviews }}
---
# To verify the tokens of nodes, and to give nodes the keys for those of applications. These rights are cluster-wide.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ printf "%s-%s-tokens" .Release.Namespace $name | trunc 253 }}
  labels:
    {{- include "dynamo-operator.labels" . | nindent 4 }}
rules:
  - apiGroups: [authentication.k8s.io]
    resources: [tokenreviews]
    verbs: [create]
  - nonResourceURLs: [/.well-known/openid-configuration, /openid/v1/jwks]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ printf "%s-%s-tokens" .Release.Namespace $name | trunc 253 }}
  labels:
    {{- include "dynamo-operator.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ printf "%s-%s-tokens" .Release.Namespace $name | trunc 253 }}
subjects:
  - kind: ServiceAccount
    name: {{ $account }}
    namespace: {{ .Release.Namespace }}
{{- end }}
{{- if .Values.namespaces }}
{{- range .Values.namespaces }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ . }}
  labels:
    {{- include "dynamo-operator.labels" $top | nindent 4 }}
rules:
  {{- include "dynamo-operator.rules" $top | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ . }}
  labels:
    {{- include "dynamo-operator.labels" $top | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}
subjects:
  - kind: ServiceAccount
    name: {{ $account }}
    namespace: {{ $top.Release.Namespace }}
{{- end }}
{{- else }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ printf "%s-%s" .Release.Namespace $name | trunc 253 }}
  labels:
    {{- include "dynamo-operator.labels" . | nindent 4 }}
rules:
  {{- include "dynamo-operator.rules" . | nindent 2 }}
  # Zones, machines that are gone for good, where volumes are, and whether they can grow.
  - apiGroups: [""]
    resources: [nodes, persistentvolumes]
    verbs: [get, list, watch]
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ printf "%s-%s" .Release.Namespace $name | trunc 253 }}
  labels:
    {{- include "dynamo-operator.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ printf "%s-%s" .Release.Namespace $name | trunc 253 }}
subjects:
  - kind: ServiceAccount
    name: {{ $account }}
    namespace: {{ .Release.Namespace }}
{{- end }}
{{- range (.Values.drills).namespaces }}
{{- if and $top.Values.namespaces (not (has . $top.Values.namespaces)) }}
{{- fail (printf "drills.namespaces lists %s, which the operator does not manage: add it to namespaces" .) }}
{{- end }}
---
# A restore drill creates a temporary cluster and deletes it.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-drills
  namespace: {{ . | quote }}
  labels:
    {{- include "dynamo-operator.labels" $top | nindent 4 }}
rules:
  - apiGroups: [dynamo-k8s.io]
    resources: [dynamoclusters]
    verbs: [create, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-drills
  namespace: {{ . | quote }}
  labels:
    {{- include "dynamo-operator.labels" $top | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}-drills
subjects:
  - kind: ServiceAccount
    name: {{ $account }}
    namespace: {{ $top.Release.Namespace }}
{{- end }}
---
# Users who may edit or view a namespace may do the same with all our resources in it.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ printf "%s-%s-edit" .Release.Namespace $name | trunc 253 }}
  labels:
    {{- include "dynamo-operator.labels" . | nindent 4 }}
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
  name: {{ printf "%s-%s-view" .Release.Namespace $name | trunc 253 }}
  labels:
    {{- include "dynamo-operator.labels" . | nindent 4 }}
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
# A trigger sends a table to any URL. So its author has to be able to read the Secret with the key for all tables.
# A granted namespace has no such Secret. There the check finds those who may read the Secrets of its keys.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ printf "%s-%s-triggers" .Release.Namespace $name | trunc 253 }}
  labels:
    {{- include "dynamo-operator.labels" . | nindent 4 }}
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
  name: {{ printf "%s-%s-triggers" .Release.Namespace $name | trunc 253 }}
  labels:
    {{- include "dynamo-operator.labels" . | nindent 4 }}
spec:
  policyName: {{ printf "%s-%s-triggers" .Release.Namespace $name | trunc 253 }}
  validationActions: [Deny]
{{- end }}
