# Nightly backups of the cluster `shop` (three-zones.yaml) to S3, with a weekly restore drill. Put in your bucket, then:
#
#   kubectl create secret generic s3-keys --from-literal=AWS_ACCESS_KEY_ID=... --from-literal=AWS_SECRET_ACCESS_KEY=...
#   kubectl apply -f manifests/examples/backups.yaml
#   kubectl get dynamobackupschedules,dynamobackups
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoBackupSchedule
metadata:
  name: nightly
spec:
  cluster: shop
  schedule: "30 2 * * *"
  timeZone: Europe/Berlin
  # The first backup and the first drill run now, so a mistake shows at once.
  immediate: true
  destination:
    s3:
      url: s3://backups/shop
      # For AWS, leave the endpoint out and set the bucket's region.
      endpoint: https://s3.example.com
      credentialsSecretName: s3-keys
  retention:
    keepLast: 7
    keepWithin: 30d
  # DynamoDB tables can be restored to any second of the last 35 days.
  archive: {}
  # Needs this namespace in the value drills.namespaces of the operator's chart.
  drill:
    schedule: "0 5 * * SUN"
---
# One backup, in a place where the schedule's retention does not remove it.
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoBackup
metadata:
  name: before-migration
spec:
  cluster: shop
  destination:
    s3:
      url: s3://backups/shop-archive
      endpoint: https://s3.example.com
      credentialsSecretName: s3-keys
