# Zones of unequal machines: a node in `big` holds twice as much as one in `small`, on a larger and faster volume.
#
#   kubectl apply -f manifests/examples/weights.yaml
#
# Weights may change at any time: data then moves until each node holds its share.
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoCluster
metadata:
  name: mixed
spec:
  replicas: 6
  zones:
    - name: big
      nodeLabelValue: eu-west-1a
      weight: 2
      storage:
        size: 200Gi
        storageClassName: fast
    - name: small-1
      nodeLabelValue: eu-west-1b
    - name: small-2
      nodeLabelValue: eu-west-1c
  storage:
    size: 100Gi
  # For growth beyond 64 nodes. It cannot be changed later.
  partitions: 1024
  # Background work slows down while 1 of 100 requests takes longer than this.
  slo:
    p99Ms: 20
