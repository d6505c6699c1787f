apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoAccessKey
metadata:
  name: twitter
spec:
  cluster: shop
  read: [twitter]
  write: [twitter]
