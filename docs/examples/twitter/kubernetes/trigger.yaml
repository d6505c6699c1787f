apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoTrigger
metadata:
  name: twitter
spec:
  cluster: shop
  table: twitter
  url: http://fan-out:9000/
  filterCriteria:
    filters:
      - pattern: '{"eventName": ["INSERT"], "dynamodb": {"Keys": {"SK": {"S": [{"prefix": "TWEET#"}]}}}}'
