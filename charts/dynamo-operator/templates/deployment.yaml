{{- $name := include "dynamo-operator.fullname" . }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "dynamo-operator.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels:
      {{- include "dynamo-operator.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- include "dynamo-operator.labels" . | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "dynamo-operator.serviceAccount" . }}
      enableServiceLinks: false
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . | quote }}
      {{- end }}
      securityContext:
        {{- include "dynamo-operator.podSecurity" . | nindent 8 }}
      containers:
        - name: operator
          image: {{ include "dynamo-operator.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          env:
            - name: DYNAMO_OPERATOR_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: DYNAMO_OPERATOR_IMAGE_REPOSITORY
              value: {{ .Values.nodeImage.repository | quote }}
            - name: DYNAMO_OPERATOR_NODE_VERSION
              value: {{ default .Chart.AppVersion .Values.nodeImage.version | quote }}
            - name: DYNAMO_OPERATOR_SIGNER_URL
              value: https://{{ $name }}.{{ .Release.Namespace }}.svc:9443/sign
            - name: DYNAMO_OPERATOR_LEASE_NAME
              value: {{ $name }}
            - name: DYNAMO_OPERATOR_LOG_FORMAT
              value: {{ .Values.log.format }}
            - name: DYNAMO_OPERATOR_LOG_LEVEL
              value: {{ .Values.log.level | quote }}
            {{- with .Values.namespaces }}
            - name: DYNAMO_OPERATOR_NAMESPACES
              value: {{ join "," . | quote }}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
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
            {{- toYaml .Values.resources | nindent 12 }}
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            {{- include "dynamo-operator.containerSecurity" . | nindent 12 }}
          {{- with .Values.extraVolumeMounts }}
          volumeMounts:
            {{- toYaml . | nindent 12 }}
          {{- end }}
        {{- with .Values.extraContainers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.extraVolumes }}
      volumes:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        {{- if .Values.affinity }}
        {{- toYaml .Values.affinity | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
            - weight: 100
              podAffinityTerm:
                topologyKey: {{ . }}
                labelSelector:
                  matchLabels:
                    {{- include "dynamo-operator.selector" $ | nindent 20 }}
                {{- /* In an upgrade, the old pods must not push both new ones onto one machine. */}}
                {{- if semverCompare ">=1.31.0-0" $.Capabilities.KubeVersion.Version }}
                matchLabelKeys: [pod-template-hash]
                {{- end }}
            {{- end }}
        {{- end }}
      {{- if .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- include "dynamo-operator.topologySpread" . | nindent 8 }}
      {{- end }}
      tolerations:
        {{- include "dynamo-operator.tolerations" . | nindent 8 }}
