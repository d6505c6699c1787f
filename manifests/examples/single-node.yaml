# One node, for development. Its volume holds the only copy of the data.
#
#   kubectl apply -f manifests/examples/single-node.yaml
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoCluster
metadata:
  name: dev
spec:
  replicas: 1
  zones:
    - name: dev
      # Runs on any Kubernetes node, with or without a zone label.
      nodeLabelValue: ""
  replication:
    # Fixed when the cluster is created: this one stays without replicas, however many nodes it gets.
    factor: 1
  # Few partitions mean less background work, and limit the cluster to 16 nodes for good.
  partitions: 16
  storage:
    size: 1Gi
    reclaim:
      # Nothing is left behind when this resource is deleted.
      onDelete: Delete
