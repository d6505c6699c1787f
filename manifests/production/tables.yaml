apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoTable
metadata:
  name: orders
spec:
  cluster: shop
  tableName: Orders
  attributeDefinitions: [{attributeName: id, attributeType: S}]
  keySchema: [{attributeName: id, keyType: HASH}]
  streamSpecification: {streamEnabled: true, streamViewType: NEW_AND_OLD_IMAGES}
  deletionProtectionEnabled: true
---
# The application's pods have the label `app: web` and this ServiceAccount. They need no Secret: docs/using/ROLES.md.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: web
automountServiceAccountToken: false
---
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoRole
metadata:
  name: web
spec:
  cluster: shop
  serviceAccounts: [web]
  read: [Orders]
  write: [Orders]
---
# For people, who use `kubectl dynamo` from their own machines.
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoAccessKey
metadata:
  name: team
spec:
  cluster: shop
  read: [Orders]
