# Made by `cargo run -p xtask -- generate` from crates/kubernetes/crd: change that, not this.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
  name: dynamoaccesskeys.dynamo-k8s.io
spec:
  group: dynamo-k8s.io
  names:
    categories:
    - dynamo
    kind: DynamoAccessKey
    plural: dynamoaccesskeys
    shortNames:
    - dak
    singular: dynamoaccesskey
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster
      name: Cluster
      type: string
    - jsonPath: .status.secretName
      name: Secret
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Status
      type: string
    - jsonPath: .status.conditions[?(@.type=="Rotated")].reason
      name: Rotation
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.accessKeyId
      name: Key id
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: An access key for the DynamoDB API, in a Secret for envFrom. Deleting this resource revokes the key.
        properties:
          spec:
            description: The key's rights, and its Secret.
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
              mountPath:
                default: /etc/dynamo
                description: The folder at which pods mount the Secret. SDKs read its ca.crt there, if the port has the nodes' certificate.
                maxLength: 255
                pattern: ^(/[A-Za-z0-9_.-]+)+$
                type: string
              overlapSeconds:
                default: 3600
                description: |-
                  For how many seconds the previous key stays valid after the Secret has got a new one. Default: an hour. It
                  stays longer while a pod runs that has started with it.
                maximum: 7776000.0
                minimum: 0.0
                type: integer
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
              rotationRequestedAt:
                description: The time of the last request for a new key, such as 2026-01-31T12:00:00Z. Set another time to rotate the key.
                format: date-time
                pattern: ^[0-8]
                type: string
              secretName:
                description: 'The Secret that the operator writes. Default: the name of this resource. It cannot change.'
                maxLength: 253
                minLength: 1
                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                type: string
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
            description: The state of the key.
            properties:
              accessKeyId:
                description: The id of the key in the Secret.
                type: string
              conditions:
                description: |-
                  `Ready`: the Secret has a key, and all ready nodes give it the rights and limits of the spec. `Rotated`: no
                  rotation is under way, and no previous key is valid. Until it is ready, the resource is `Reconciling`, or
                  `Stalled` if it has needed a person for some minutes.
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
              observedGeneration:
                description: The generation of the spec that this status describes.
                format: int64
                type: integer
              previousAccessKeyId:
                description: The id of the previous key, while it is valid.
                type: string
              secretName:
                description: The name of the Secret.
                type: string
            type: object
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - fieldPath: .spec.secretName
          message: 'the Secret of a key cannot change: set secretName back, or create another DynamoAccessKey'
          reason: FieldValueForbidden
          rule: '(has(self.spec.secretName) ? self.spec.secretName : self.metadata.name) == (has(oldSelf.spec.secretName) ? oldSelf.spec.secretName : self.metadata.name)'
    served: true
    storage: true
    subresources:
      status: {}
