# Made by `cargo run -p xtask -- generate` from crates/kubernetes/crd: change that, not this.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
  name: dynamotables.dynamo-k8s.io
spec:
  group: dynamo-k8s.io
  names:
    categories:
    - dynamo
    kind: DynamoTable
    plural: dynamotables
    shortNames:
    - dt
    singular: dynamotable
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster
      name: Cluster
      type: string
    - jsonPath: .status.tableName
      name: Table
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Status
      type: string
    - jsonPath: .status.itemCount
      name: Items
      type: integer
    - jsonPath: .status.backfill
      name: Backfill
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.tableSizeBytes
      name: Bytes
      priority: 1
      type: integer
    - jsonPath: .spec.deletionPolicy
      name: On delete
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A table of the DynamoDB API. Deleting this resource keeps the table, unless deletionPolicy says otherwise.
        properties:
          spec:
            description: The table as it should be. What is left out is switched off.
            properties:
              adopt:
                default: false
                description: |-
                  Whether to take over a table of this name that this resource has not created. The spec has to list all that
                  the table has, so that adopting it removes nothing.
                type: boolean
              attributeDefinitions:
                description: The types of the attributes that are keys of the table or of an index.
                items:
                  description: An attribute that is a key.
                  properties:
                    attributeName:
                      description: The attribute's name.
                      maxLength: 255
                      minLength: 1
                      type: string
                    attributeType:
                      description: '`S` for text, `"N"` for numbers or `B` for bytes. Without its quotes, YAML reads N as false.'
                      maxLength: 1
                      pattern: ^[SNB]$
                      type: string
                  required:
                  - attributeName
                  - attributeType
                  type: object
                  x-kubernetes-validations:
                  - fieldPath: .attributeType
                    message: 'the type of a key cannot change: set attributeType back, or first remove the attribute with its global indexes'
                    reason: FieldValueForbidden
                    rule: self.attributeType == oldSelf.attributeType
                maxItems: 170
                minItems: 1
                type: array
                x-kubernetes-list-map-keys:
                - attributeName
                x-kubernetes-list-type: map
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
              deletionPolicy:
                default: Retain
                description: |-
                  What happens to the table and its items when this resource is deleted: `Retain` (the default) or `Delete`.
                  `Delete` waits for two minutes, in which a DynamoTable of another name can take the table over.
                enum:
                - Retain
                - Delete
                type: string
              deletionProtectionEnabled:
                default: false
                description: Whether the cluster refuses to delete the table, also for the operator.
                type: boolean
              globalSecondaryIndexes:
                description: |-
                  Indexes with keys of their own. One that you add is filled while the table serves. One that you remove is
                  deleted at once.
                items:
                  description: A local or a global index.
                  properties:
                    indexName:
                      description: 'The index''s name: 3 to 255 letters, digits, `_`, `.` and `-`.'
                      maxLength: 255
                      minLength: 3
                      pattern: ^[A-Za-z0-9_.-]+$
                      type: string
                    keySchema:
                      description: The partition key, and then the sort key. In a global index, each may have up to four attributes.
                      items:
                        description: A part of a key.
                        properties:
                          attributeName:
                            description: The name of an attribute of attributeDefinitions.
                            maxLength: 255
                            minLength: 1
                            type: string
                          keyType:
                            description: '`HASH` for the partition key, or `RANGE` for the sort key.'
                            enum:
                            - HASH
                            - RANGE
                            type: string
                        required:
                        - attributeName
                        - keyType
                        type: object
                      maxItems: 8
                      minItems: 1
                      type: array
                    projection:
                      description: The attributes that the index holds.
                      properties:
                        nonKeyAttributes:
                          description: 'With `INCLUDE`: the further attributes.'
                          items:
                            maxLength: 255
                            minLength: 1
                            type: string
                          maxItems: 20
                          minItems: 1
                          type: array
                          x-kubernetes-list-type: set
                        projectionType:
                          description: '`ALL`, `KEYS_ONLY`, or `INCLUDE` for the keys and nonKeyAttributes.'
                          enum:
                          - ALL
                          - KEYS_ONLY
                          - INCLUDE
                          type: string
                      required:
                      - projectionType
                      type: object
                      x-kubernetes-validations:
                      - fieldPath: .nonKeyAttributes
                        message: 'nonKeyAttributes and projectionType INCLUDE belong together: set both or neither'
                        rule: has(self.nonKeyAttributes) == (self.projectionType == 'INCLUDE')
                  required:
                  - indexName
                  - keySchema
                  - projection
                  type: object
                  x-kubernetes-validations:
                  - message: 'the keys and the projection of an index cannot change: add an index with another name, and remove this one when no application uses it'
                    reason: FieldValueForbidden
                    rule: self == oldSelf
                maxItems: 20
                type: array
                x-kubernetes-list-map-keys:
                - indexName
                x-kubernetes-list-type: map
              keySchema:
                description: The partition key, and then the sort key if there is one. They cannot change.
                items:
                  description: A part of a key.
                  properties:
                    attributeName:
                      description: The name of an attribute of attributeDefinitions.
                      maxLength: 255
                      minLength: 1
                      type: string
                    keyType:
                      description: '`HASH` for the partition key, or `RANGE` for the sort key.'
                      enum:
                      - HASH
                      - RANGE
                      type: string
                  required:
                  - attributeName
                  - keyType
                  type: object
                maxItems: 2
                minItems: 1
                type: array
              localSecondaryIndexes:
                description: Indexes with the table's partition key and another sort key. They cannot change.
                items:
                  description: A local or a global index.
                  properties:
                    indexName:
                      description: 'The index''s name: 3 to 255 letters, digits, `_`, `.` and `-`.'
                      maxLength: 255
                      minLength: 3
                      pattern: ^[A-Za-z0-9_.-]+$
                      type: string
                    keySchema:
                      description: The partition key, and then the sort key. In a global index, each may have up to four attributes.
                      items:
                        description: A part of a key.
                        properties:
                          attributeName:
                            description: The name of an attribute of attributeDefinitions.
                            maxLength: 255
                            minLength: 1
                            type: string
                          keyType:
                            description: '`HASH` for the partition key, or `RANGE` for the sort key.'
                            enum:
                            - HASH
                            - RANGE
                            type: string
                        required:
                        - attributeName
                        - keyType
                        type: object
                      maxItems: 8
                      minItems: 1
                      type: array
                    projection:
                      description: The attributes that the index holds.
                      properties:
                        nonKeyAttributes:
                          description: 'With `INCLUDE`: the further attributes.'
                          items:
                            maxLength: 255
                            minLength: 1
                            type: string
                          maxItems: 20
                          minItems: 1
                          type: array
                          x-kubernetes-list-type: set
                        projectionType:
                          description: '`ALL`, `KEYS_ONLY`, or `INCLUDE` for the keys and nonKeyAttributes.'
                          enum:
                          - ALL
                          - KEYS_ONLY
                          - INCLUDE
                          type: string
                      required:
                      - projectionType
                      type: object
                      x-kubernetes-validations:
                      - fieldPath: .nonKeyAttributes
                        message: 'nonKeyAttributes and projectionType INCLUDE belong together: set both or neither'
                        rule: has(self.nonKeyAttributes) == (self.projectionType == 'INCLUDE')
                  required:
                  - indexName
                  - keySchema
                  - projection
                  type: object
                  x-kubernetes-validations:
                  - message: 'the keys and the projection of an index cannot change: add an index with another name, and remove this one when no application uses it'
                    reason: FieldValueForbidden
                    rule: self == oldSelf
                maxItems: 5
                type: array
                x-kubernetes-list-map-keys:
                - indexName
                x-kubernetes-list-type: map
              onDemandThroughput:
                description: |-
                  The most units that the table's callers may use in a second, in the whole cluster. A provisioned table is
                  changed to pay per request for it.
                properties:
                  maxReadRequestUnits:
                    description: 'The read units in a second. A unit is a consistent read of 4 KiB. Default: no limit.'
                    maximum: 1000000000.0
                    minimum: 1.0
                    type: integer
                  maxWriteRequestUnits:
                    description: 'The write units in a second. A unit is a write of 1 KiB. Default: no limit.'
                    maximum: 1000000000.0
                    minimum: 1.0
                    type: integer
                type: object
              pointInTimeRecoverySpecification:
                description: Recovery to any second. The cluster needs a DynamoBackupSchedule with `archive` for it.
                properties:
                  pointInTimeRecoveryEnabled:
                    default: true
                    description: Whether the archiver keeps the table's history.
                    type: boolean
                  recoveryPeriodInDays:
                    default: 35
                    description: How far back the table can be restored.
                    maximum: 35.0
                    minimum: 1.0
                    type: integer
                type: object
              replicas:
                description: |-
                  The table's other regions, among the links of the cluster's spec.region. One that you add gets a copy while the
                  table serves. One that you remove sends its last writes, and deletes its copy. Without this key, the operator
                  leaves the regions as they are. Declare a table in one of its regions only.
                items:
                  description: Another region of a table.
                  properties:
                    regionName:
                      description: The region's name.
                      maxLength: 32
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                  required:
                  - regionName
                  type: object
                maxItems: 4
                type: array
                x-kubernetes-list-map-keys:
                - regionName
                x-kubernetes-list-type: map
              resourcePolicy:
                description: The table's policy, as IAM's JSON. It needs release 0.6.
                maxLength: 20480
                minLength: 1
                type: string
              streamSpecification:
                description: The table's stream of changes.
                properties:
                  streamEnabled:
                    default: true
                    description: Whether the table has a stream.
                    type: boolean
                  streamViewType:
                    default: NEW_AND_OLD_IMAGES
                    description: What a record holds. Changing it ends the stream, and begins one with another ARN.
                    enum:
                    - KEYS_ONLY
                    - NEW_IMAGE
                    - OLD_IMAGE
                    - NEW_AND_OLD_IMAGES
                    type: string
                type: object
              tableName:
                description: |-
                  The table's name: 3 to 255 letters, digits, `_`, `.` and `-`. Default: the name of this resource. It cannot
                  change.
                maxLength: 255
                minLength: 3
                pattern: ^[A-Za-z0-9_.-]+$
                type: string
              tags:
                description: The table's tags. The operator adds the tag dynamo-k8s.io/resource, and removes all others.
                items:
                  description: A tag of a table.
                  properties:
                    key:
                      description: The tag's name.
                      maxLength: 128
                      minLength: 1
                      type: string
                    value:
                      description: The tag's value.
                      maxLength: 256
                      type: string
                  required:
                  - key
                  - value
                  type: object
                  x-kubernetes-validations:
                  - fieldPath: .key
                    message: 'tags that begin with dynamo-k8s.io/ are reserved for the operator: choose another key'
                    rule: '!self.key.startsWith(''dynamo-k8s.io/'')'
                maxItems: 49
                type: array
                x-kubernetes-list-map-keys:
                - key
                x-kubernetes-list-type: map
              timeToLiveSpecification:
                description: Deletes items when the time in one of their attributes has passed.
                properties:
                  attributeName:
                    description: The attribute with the time, in seconds since 1970.
                    maxLength: 255
                    minLength: 1
                    type: string
                  enabled:
                    default: true
                    description: Whether items expire.
                    type: boolean
                required:
                - attributeName
                type: object
            required:
            - attributeDefinitions
            - cluster
            - keySchema
            type: object
            x-kubernetes-validations:
            - fieldPath: .cluster
              message: 'the cluster cannot change: create another resource'
              reason: FieldValueForbidden
              rule: 'self.cluster == oldSelf.cluster && (has(self.clusterNamespace) ? self.clusterNamespace : '''') == (has(oldSelf.clusterNamespace) ? oldSelf.clusterNamespace : '''')'
            - fieldPath: .keySchema
              message: 'a table has one partition key and at most one sort key: list the HASH key first, and then another attribute as the RANGE key'
              rule: self.keySchema[0].keyType == 'HASH' && (size(self.keySchema) == 1 || (self.keySchema[1].keyType == 'RANGE' && self.keySchema[1].attributeName != self.keySchema[0].attributeName))
            - fieldPath: .keySchema
              message: 'the keys of a table cannot change: set keySchema back, and add a global index or create another table'
              reason: FieldValueForbidden
              rule: self.keySchema == oldSelf.keySchema
            - fieldPath: .localSecondaryIndexes
              message: 'local indexes are created with their table: set localSecondaryIndexes back, and add a global index instead'
              reason: FieldValueForbidden
              rule: '(has(self.localSecondaryIndexes) ? size(self.localSecondaryIndexes) : 0) == (has(oldSelf.localSecondaryIndexes) ? size(oldSelf.localSecondaryIndexes) : 0) && (!has(self.localSecondaryIndexes) || self.localSecondaryIndexes.all(i, oldSelf.localSecondaryIndexes.exists(o, o.indexName == i.indexName)))'
            - fieldPath: .attributeDefinitions
              message: 'a key of the table or of an index has no type: list its attribute in attributeDefinitions'
              rule: self.keySchema.all(k, self.attributeDefinitions.exists(a, a.attributeName == k.attributeName)) && (!has(self.localSecondaryIndexes) || self.localSecondaryIndexes.all(i, i.keySchema.all(k, self.attributeDefinitions.exists(a, a.attributeName == k.attributeName)))) && (!has(self.globalSecondaryIndexes) || self.globalSecondaryIndexes.all(i, i.keySchema.all(k, self.attributeDefinitions.exists(a, a.attributeName == k.attributeName))))
          status:
            default:
              observedGeneration: -1
            description: The table as the operator last saw it.
            properties:
              backfill:
                description: 'While indexes are filled: an estimate of the share that is done, such as 40%.'
                type: string
              conditions:
                description: |-
                  `Ready`: the table is as the spec says, and all its indexes serve. It is Unknown while the cluster can't be
                  asked. Until it is true, the resource is `Reconciling`, or `Stalled` if it has needed a person for some minutes.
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
              globalSecondaryIndexes:
                description: The global indexes that exist.
                items:
                  description: A global index that exists.
                  properties:
                    indexName:
                      description: The index's name.
                      type: string
                    indexStatus:
                      description: '`CREATING` until it is filled, and then `ACTIVE`. `UPDATING` while it serves and is built again.'
                      type: string
                    itemCount:
                      description: The number of its entries.
                      minimum: 0.0
                      type: integer
                  required:
                  - indexName
                  - indexStatus
                  - itemCount
                  type: object
                maxItems: 20
                type: array
                x-kubernetes-list-map-keys:
                - indexName
                x-kubernetes-list-type: map
              itemCount:
                description: The number of items. The operator updates it at most once a minute.
                minimum: 0.0
                type: integer
              latestStreamArn:
                description: The ARN of the table's newest stream.
                type: string
              observedGeneration:
                description: The generation of the spec that this status describes.
                format: int64
                type: integer
              replicas:
                additionalProperties:
                  type: string
                description: The table's other regions, each with `CREATING`, `ACTIVE`, `DELETING` or `CREATION_FAILED`.
                type: object
              tableId:
                description: The table's id. A table that is deleted and created again gets another one.
                type: string
              tableName:
                description: The table's name.
                type: string
              tableSizeBytes:
                description: The size of the items.
                minimum: 0.0
                type: integer
            type: object
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - message: 'a table''s name has at least 3 characters: choose a longer metadata.name, or set spec.tableName'
          rule: has(self.spec.tableName) || size(self.metadata.name) >= 3
        - fieldPath: .spec.tableName
          message: 'a table cannot be renamed: set tableName back, or create another DynamoTable and copy the items'
          reason: FieldValueForbidden
          rule: '(has(self.spec.tableName) ? self.spec.tableName : self.metadata.name) == (has(oldSelf.spec.tableName) ? oldSelf.spec.tableName : self.metadata.name)'
    served: true
    storage: true
    subresources:
      status: {}
