apiVersion: v1
kind: Service
metadata:
  name: fan-out
spec:
  selector: {app: fan-out}
  ports:
    - port: 9000
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: fan-out
spec:
  selector:
    matchLabels: {app: fan-out}
  template:
    metadata:
      labels: {app: fan-out}
    spec:
      terminationGracePeriodSeconds: 1
      serviceAccountName: twitter
      securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
      initContainers:
        - name: sdk
          image: python:3.13-slim
          command: [pip, install, --no-cache-dir, --target, /sdk, boto3]
          volumeMounts:
            - {name: sdk, mountPath: /sdk}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      containers:
        - name: handler
          image: python:3.13-slim
          command: [python, -u, /program/handler.py]
          envFrom:
            - configMapRef: {name: twitter-role}
          env:
            - {name: TWITTER_TABLE, value: twitter}
            - {name: HOST, value: 0.0.0.0}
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
