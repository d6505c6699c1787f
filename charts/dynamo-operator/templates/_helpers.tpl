{{/* What the release's objects are called. */}}
{{- define "dynamo-operator.fullname" -}}
{{- if .Values.fullnameOverride -}}
{{- .Values.fullnameOverride -}}
{{- else if contains .Chart.Name .Release.Name -}}
{{- .Release.Name | trunc 40 | trimSuffix "-" -}}
{{- else -}}
{{- printf "%s-%s" .Release.Name .Chart.Name | trunc 40 | trimSuffix "-" -}}
{{- end -}}
{{- end -}}

{{- define "dynamo-operator.serviceAccount" -}}
{{- if .Values.serviceAccount.create -}}
{{- default (include "dynamo-operator.fullname" .) .Values.serviceAccount.name -}}
{{- else -}}
{{- default "default" .Values.serviceAccount.name -}}
{{- end -}}
{{- end -}}

{{/* The labels that select the operator's pods. */}}
{{- define "dynamo-operator.selector" -}}
app.kubernetes.io/name: dynamo-operator
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "dynamo-operator.labels" -}}
{{ include "dynamo-operator.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version }}
{{- end -}}

{{- define "dynamo-operator.image" -}}
{{- printf "%s:%s" .Values.image.repository (default .Chart.AppVersion .Values.image.tag) -}}
{{- end -}}

{{/* `helm upgrade --reuse-values` from an older chart lacks these values. The defaults keep the pod restricted. */}}
{{- define "dynamo-operator.podSecurity" -}}
{{- if hasKey .Values "podSecurityContext" -}}
{{- toYaml .Values.podSecurityContext -}}
{{- else -}}
runAsNonRoot: true
runAsUser: 65532
runAsGroup: 65532
seccompProfile:
  type: RuntimeDefault
{{- end -}}
{{- end -}}

{{- define "dynamo-operator.containerSecurity" -}}
{{- if hasKey .Values "containerSecurityContext" -}}
{{- toYaml .Values.containerSecurityContext -}}
{{- else -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities:
  drop: [ALL]
{{- end -}}
{{- end -}}

{{/* Constraints without a selector get that of the operator's pods: with none they would count no pod. */}}
{{- define "dynamo-operator.topologySpread" -}}
{{- $own := dict "matchLabels" (include "dynamo-operator.selector" . | fromYaml) -}}
{{- $all := list -}}
{{- range .Values.topologySpreadConstraints -}}
{{- $all = append $all (hasKey . "labelSelector" | ternary . (set (deepCopy .) "labelSelector" $own)) -}}
{{- end -}}
{{- toYaml $all -}}
{{- end -}}

{{/* The operator has no state, so it leaves a lost machine early. A toleration without a key covers all keys. */}}
{{- define "dynamo-operator.tolerations" -}}
{{- $all := default list .Values.tolerations -}}
{{- range $key := list "node.kubernetes.io/unreachable" "node.kubernetes.io/not-ready" -}}
{{- $given := false -}}
{{- range $.Values.tolerations -}}
{{- $given = or $given (and (eq (default $key .key) $key) (eq (default "NoExecute" .effect) "NoExecute")) -}}
{{- end -}}
{{- if not $given -}}
{{- $all = append $all (dict "key" $key "operator" "Exists" "effect" "NoExecute" "tolerationSeconds" 10) -}}
{{- end -}}
{{- end -}}
{{- toYaml $all -}}
{{- end -}}

{{/* What the operator may do with the objects of clusters, in each namespace that it tends. Where the API server runs the
admission plugin OwnerReferencesPermissionEnforcement, as on OpenShift, changing an object's owner needs the right to delete it. */}}
{{- define "dynamo-operator.rules" -}}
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
{{- end -}}
