apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoCluster
metadata:
  name: shop
spec:
  replicas: 3
  storage: {size: 1Gi}
  dynamodb: {}
