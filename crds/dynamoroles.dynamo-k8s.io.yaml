# Made by `cargo run -p xtask -- generate` from crates/kubernetes/crd: change that, not this.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
  name: dynamoroles.dynamo-k8s.io
spec:
  group: dynamo-k8s.io
  names:
    categories:
    - dynamo
    kind: DynamoRole
    plural: dynamoroles
    shortNames:
    - dr
    singular: dynamorole
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster
      name: Cluster
      type: string
    - jsonPath: .status.configMapName
      name: ConfigMap
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.arn
      name: ARN
      priority: 1
      type: string
    - jsonPath: .status.audience
      name: Audience
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Rights that pods get by their ServiceAccount, without a Secret. Deleting this resource ends its sessions.
        properties:
          spec:
            description: The role's rights, and who may take them on.
            properties:
              cluster:
                description: The name of a DynamoCluster. It cannot change.
                maxLength: 28
                pattern: ^[a-z]([-a-z0-9]*[a-z0-9])?$
                type: string
              clusterNamespace:
                description: |-
                  The cluster's namespace. Default: this one. A cluster elsewhere needs a grant for this namespace. It cannot
                  change.
                maxLength: 63
                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                type: string
              exportTo:
                description: |-
                  The folders to which it may export the tables that it reads, each as `s3://BUCKET/FOLDER`. The archiver writes
                  there with its own S3 keys.
                items:
                  maxLength: 512
                  pattern: ^s3://([A-Za-z0-9_.-]+\*?|\*)(/[A-Za-z0-9_.=/-]*)?$
                  type: string
                maxItems: 16
                type: array
              importFrom:
                description: The folders from which it may import the tables that it manages and writes.
                items:
                  maxLength: 512
                  pattern: ^s3://([A-Za-z0-9_.-]+\*?|\*)(/[A-Za-z0-9_.=/-]*)?$
                  type: string
                maxItems: 16
                type: array
              manage:
                description: The tables that it may create, change and delete. An application needs no such right for a DynamoTable.
                items:
                  maxLength: 256
                  pattern: ^([A-Za-z0-9_.-]+\*?|\*)$
                  type: string
                maxItems: 64
                type: array
              maxSessionSeconds:
                default: 3600
                description: 'How long a session may last. Default: an hour. Under 20 minutes, some SDKs renew it before each call.'
                maximum: 43200.0
                minimum: 60.0
                type: integer
              mountPath:
                default: /etc/dynamo
                description: The folder at which pods mount the role's ConfigMap, and their token under the name `token`.
                maxLength: 255
                pattern: ^(/[A-Za-z0-9_.-]+)+$
                type: string
              policy:
                description: Its policy, as IAM's JSON. It adds to the lists, and a denial wins over them. It needs release 0.6.
                maxLength: 20480
                minLength: 1
                type: string
              read:
                description: |-
                  The tables whose items and streams it may read. A trailing `*` matches any rest of a name. None of the
                  three lists includes another, and each lets it describe the table.
                items:
                  maxLength: 256
                  pattern: ^([A-Za-z0-9_.-]+\*?|\*)$
                  type: string
                maxItems: 64
                type: array
              readUnits:
                description: |-
                  The most read units that it may use in a second, in the whole cluster. A unit is a consistent read of
                  4 KiB. Default: no limit.
                maximum: 1000000000.0
                minimum: 1.0
                type: integer
              serviceAccounts:
                description: The ServiceAccounts of this namespace whose pods may assume the role.
                items:
                  maxLength: 253
                  pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                  type: string
                maxItems: 32
                type: array
              sessionTags:
                description: The keys of the tags that a session may get. A policy reads them as `${aws:PrincipalTag/KEY}`.
                items:
                  maxLength: 128
                  pattern: ^[A-Za-z0-9_.:/=+@-]+$
                  type: string
                maxItems: 50
                type: array
              trustedKeys:
                description: The same for DynamoAccessKeys.
                items:
                  maxLength: 253
                  pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                  type: string
                maxItems: 32
                type: array
              trustedRoles:
                description: The DynamoRoles of this namespace whose sessions may call `AssumeRole` for this one.
                items:
                  maxLength: 253
                  pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                  type: string
                maxItems: 32
                type: array
              write:
                description: The tables whose items it may write and delete.
                items:
                  maxLength: 256
                  pattern: ^([A-Za-z0-9_.-]+\*?|\*)$
                  type: string
                maxItems: 64
                type: array
              writeUnits:
                description: The same for write units. A unit is a write of 1 KiB, to a table or to an index.
                maximum: 1000000000.0
                minimum: 1.0
                type: integer
            required:
            - cluster
            type: object
            x-kubernetes-validations:
            - fieldPath: .cluster
              message: 'the cluster cannot change: create another resource'
              reason: FieldValueForbidden
              rule: 'self.cluster == oldSelf.cluster && (has(self.clusterNamespace) ? self.clusterNamespace : '''') == (has(oldSelf.clusterNamespace) ? oldSelf.clusterNamespace : '''')'
          status:
            default:
              observedGeneration: -1
            description: The state of the role.
            properties:
              arn:
                description: The role's ARN, for `AssumeRole` and for the policies of tables.
                type: string
              audience:
                description: The audience that a pod's token needs.
                type: string
              conditions:
                description: |-
                  `Ready`: all ready nodes give the role's sessions the rights and limits of the spec. `Rotated`: only the newest
                  sealing key of the cluster is valid. Until it is ready, the resource is `Reconciling`, or `Stalled` if it has
                  needed a person for some minutes.
                items:
                  description: Condition contains details for one aspect of the current state of this API Resource.
                  properties:
                    lastTransitionTime:
                      description: lastTransitionTime is the last time the condition transitioned from one status to another. This should be when the underlying condition changed.  If that is not known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: message is a human readable message indicating details about the transition. This may be an empty string.
                      type: string
                    observedGeneration:
                      description: observedGeneration represents the .metadata.generation that the condition was set based upon. For instance, if .metadata.generation is currently 12, but the .status.conditions[x].observedGeneration is 9, the condition is out of date with respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: reason contains a programmatic identifier indicating the reason for the condition's last transition. Producers of specific condition types may define expected values and meanings for this field, and whether the values are considered a guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                maxItems: 8
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              configMapName:
                description: The ConfigMap for `envFrom`. It also has the cluster's authority.
                type: string
              observedGeneration:
                description: The generation of the spec that this status describes.
                format: int64
                type: integer
            type: object
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - message: 'a role''s name has at most 64 characters: choose a shorter metadata.name'
          rule: size(self.metadata.name) <= 64
    served: true
    storage: true
    subresources:
      status: {}
