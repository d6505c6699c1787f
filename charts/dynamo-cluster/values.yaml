# Each key is one of the resource's spec (docs/operating/DYNAMOCLUSTER.md, kubectl explain dynamocluster.spec --recursive), with the
# same default. What is not given here is not written, so what others set stays theirs: leave `replicas` out where
# `kubectl scale` or an autoscaler decides, and an upgrade by helm does not fight it.
#
#   replicas: 6
#   zones: [{name: a}, {name: b}, {name: c}]
#   storage:
#     size: 20Gi
#   resources:
#     requests: {cpu: 500m, memory: 1Gi}
#     limits: {memory: 2Gi}

# The resource's name. Default: the release's.
nameOverride: ""
# Of the resource.
labels: {}
annotations: {}
