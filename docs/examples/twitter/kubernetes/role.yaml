apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoRole
metadata:
  name: twitter
spec:
  cluster: shop
  serviceAccounts: [twitter]
  read: [twitter]
  write: [twitter]
