# Grows the cluster `shop` with its load: docs/operating/MAINTENANCE.md#resize. It needs Kubernetes' metrics server.
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: shop
spec:
  scaleTargetRef: {apiVersion: dynamo-k8s.io/v1alpha1, kind: DynamoCluster, name: shop}
  minReplicas: 3
  maxReplicas: 12
  metrics:
    # Not memory: a node fills its caches at any load. The target leaves room for a lost zone, and for moving data.
    - type: Resource
      resource: {name: cpu, target: {type: Utilization, averageUtilization: 50}}
  behavior:
    scaleUp:
      # A backup or a repair is no reason to grow.
      stabilizationWindowSeconds: 1800
      # One node for each of three zones. Moving the data adds load, so let it end before the next step.
      policies: [{type: Pods, value: 3, periodSeconds: 1800}]
    scaleDown:
      # Idle nodes still hold data, and the autoscaler does not know whether it fits on fewer disks.
      selectPolicy: Disabled
