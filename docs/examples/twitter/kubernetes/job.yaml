apiVersion: batch/v1
kind: Job
metadata:
  name: twitter
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      serviceAccountName: twitter
      securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
      # A real application has the SDK in its image.
      initContainers:
        - name: sdk
          image: python:3.13-slim
          command: [pip, install, --no-cache-dir, --target, /sdk, boto3]
          volumeMounts:
            - {name: sdk, mountPath: /sdk}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      containers:
        - name: twitter
          image: python:3.13-slim
          command: [python, -u, /program/twitter.py]
          envFrom:
            - configMapRef: {name: twitter-role}
          env:
            - {name: TWITTER_TABLE, value: twitter}
            - {name: PYTHONPATH, value: /sdk}
          volumeMounts:
            - {name: dynamo, mountPath: /etc/dynamo, readOnly: true}
            - {name: program, mountPath: /program}
            - {name: sdk, mountPath: /sdk}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      volumes:
        - name: dynamo
          projected:
            sources:
              - configMap: {name: twitter-role}
              - serviceAccountToken: {audience: dynamo/shop, path: token}
        - {name: program, configMap: {name: twitter-program}}
        - {name: sdk, emptyDir: {}}
