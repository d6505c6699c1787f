apiVersion: v1
kind: ServiceAccount
metadata:
  name: twitter
automountServiceAccountToken: false
