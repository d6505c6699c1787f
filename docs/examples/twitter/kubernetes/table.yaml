apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoTable
metadata:
  name: twitter
spec:
  cluster: shop
  attributeDefinitions:
    - {attributeName: PK, attributeType: S}
    - {attributeName: SK, attributeType: S}
    - {attributeName: tag, attributeType: S}
    - {attributeName: tweet_id, attributeType: S}
  keySchema:
    - {attributeName: PK, keyType: HASH}
    - {attributeName: SK, keyType: RANGE}
  globalSecondaryIndexes:
    - indexName: by-tag
      keySchema:
        - {attributeName: tag, keyType: HASH}
        - {attributeName: tweet_id, keyType: RANGE}
      projection: {projectionType: INCLUDE, nonKeyAttributes: [author, text]}
  streamSpecification: {streamViewType: NEW_IMAGE}
