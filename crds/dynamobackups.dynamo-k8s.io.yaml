# Made by `cargo run -p xtask -- generate` from crates/kubernetes/crd: change that, not this.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
  name: dynamobackups.dynamo-k8s.io
spec:
  group: dynamo-k8s.io
  names:
    categories:
    - dynamo
    kind: DynamoBackup
    plural: dynamobackups
    shortNames:
    - dbk
    singular: dynamobackup
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster
      name: Cluster
      type: string
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.conditions[?(@.type=="Complete")].reason
      name: Reason
      type: string
    - jsonPath: .status.result.keys
      name: Keys
      type: integer
    - jsonPath: .status.result.storedBytes
      name: Stored bytes
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.result.id
      name: Id
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: One backup of a DynamoCluster. Deleting this resource deletes no backup data.
        properties:
          spec:
            description: What to back up, and where. It cannot change.
            properties:
              buckets:
                description: The buckets to back up. Without buckets and tables, the backup has everything.
                items:
                  maxLength: 64
                  minLength: 1
                  type: string
                maxItems: 256
                type: array
              cluster:
                description: The name of a DynamoCluster in this namespace.
                maxLength: 28
                pattern: ^[a-z]([-a-z0-9]*[a-z0-9])?$
                type: string
              coverage:
                default: Quorum
                description: |-
                  Which nodes have to answer. `Quorum`: enough to see every acknowledged write of tables and strict buckets. A
                  backup with a sloppy bucket is marked as partial if a node is down. `AllNodes`: all of them.
                  `BestEffort`: any replica of each key, so the backup may lack acknowledged writes.
                enum:
                - Quorum
                - AllNodes
                - BestEffort
                type: string
              destination:
                description: Where the backup goes. Give each cluster a place of its own.
                properties:
                  azure:
                    description: A path in a container of Azure Blob Storage.
                    properties:
                      credentialsSecretName:
                        description: |-
                          A Secret in this namespace with the key `AZURE_STORAGE_KEY` or `AZURE_STORAGE_SAS_TOKEN`. A running Job reads
                          its changes. Without it, the Job uses the workload identity of job.serviceAccountName.
                        maxLength: 253
                        pattern: ^[a-z0-9][-a-z0-9.]*$
                        type: string
                      endpoint:
                        description: 'Where the requests go. Default: the host in `url`.'
                        maxLength: 512
                        pattern: ^https?://[^@ ]+$
                        type: string
                      url:
                        description: Such as `https://ACCOUNT.blob.core.windows.net/backups/shop`. The container must exist.
                        maxLength: 512
                        pattern: ^https://[a-z0-9]+\.blob\.[a-z0-9.-]+/[a-z0-9-]+(/[^?#]*)?$
                        type: string
                    required:
                    - url
                    type: object
                  gcs:
                    description: A path in a bucket of Google Cloud Storage.
                    properties:
                      credentialsSecretName:
                        description: |-
                          A Secret in this namespace whose `key.json` is the key of a service account. A running Job reads its changes.
                          Without it, the Job asks the metadata server for the identity of job.serviceAccountName.
                        maxLength: 253
                        pattern: ^[a-z0-9][-a-z0-9.]*$
                        type: string
                      endpoint:
                        description: The address of a server other than Google's public one.
                        maxLength: 512
                        pattern: ^https?://[^@ ]+$
                        type: string
                      url:
                        description: The bucket and the path, such as `gs://backups/shop`. The bucket must exist.
                        maxLength: 512
                        pattern: ^gs://[a-z0-9._-]+(/[^?#]*)?$
                        type: string
                    required:
                    - url
                    type: object
                  s3:
                    description: A path in a bucket of S3 or of a compatible store.
                    properties:
                      addressing:
                        description: 'Where requests name the bucket. `Path`, the default: in the path. `VirtualHosted`: in the host name.'
                        enum:
                        - Path
                        - VirtualHosted
                        type: string
                      caSecretName:
                        description: |-
                          A Secret in this namespace whose `ca.crt` has the authority of the store's certificate. Default: the public
                          authorities.
                        maxLength: 253
                        pattern: ^[a-z0-9][-a-z0-9.]*$
                        type: string
                      credentialsSecretName:
                        default: ''
                        description: |-
                          A Secret in this namespace with the keys `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY` and optionally
                          `AWS_SESSION_TOKEN`. A running Job reads changes of the Secret. Without it, the Job needs a web identity through
                          job.serviceAccountName, or keys in job.env or job.envFrom.
                        maxLength: 253
                        pattern: ^([a-z0-9][-a-z0-9.]*)?$
                        type: string
                      endpoint:
                        description: The address of a store other than AWS, such as `https://s3.example.com:9000`.
                        maxLength: 512
                        pattern: ^https?://[^@ ]+$
                        type: string
                      kmsKey:
                        description: |-
                          The id, alias or ARN of the KMS key with which the store encrypts new objects (SSE-KMS). Default: the
                          bucket's own setting.
                        maxLength: 2048
                        pattern: ^[!-~]+$
                        type: string
                      region:
                        description: The bucket's region, such as eu-west-1.
                        maxLength: 64
                        minLength: 1
                        type: string
                      url:
                        description: The bucket and the path, such as `s3://backups/shop`. The bucket must exist.
                        maxLength: 512
                        pattern: ^s3://[A-Za-z0-9._-]+(/[^?#]*)?$
                        type: string
                    required:
                    - url
                    type: object
                  volume:
                    description: A folder on a volume.
                    properties:
                      claimName:
                        description: A PersistentVolumeClaim in this namespace. You create it, and the operator never deletes it.
                        maxLength: 253
                        pattern: ^[a-z0-9][-a-z0-9.]*$
                        type: string
                      path:
                        description: 'A relative path on the volume, such as prod/shop. Default: the volume''s root.'
                        maxLength: 256
                        pattern: ^([A-Za-z0-9_][A-Za-z0-9_.-]*/?)+$
                        type: string
                    required:
                    - claimName
                    type: object
                type: object
                x-kubernetes-validations:
                - message: 'backups are in one place: set exactly one of s3, azure, gcs and volume'
                  rule: '(has(self.s3) ? 1 : 0) + (has(self.azure) ? 1 : 0) + (has(self.gcs) ? 1 : 0) + (has(self.volume) ? 1 : 0) == 1'
              full:
                default: false
                description: Whether to write all records, and share nothing with earlier backups.
                type: boolean
              job:
                default:
                  timeoutSeconds: 86400
                description: The settings of the Job.
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    description: Annotations of the Job and its pod, for example for a service mesh.
                    maxProperties: 64
                    type: object
                  certificateSecretName:
                    description: |-
                      Only for a cluster with tls.mode `Secret`: a Secret in this namespace with a `tls.crt` and `tls.key` of the role
                      `backup`, or `restore` for a restore. Default: the token of that role in the cluster's tls.tokensSecretName.
                    maxLength: 253
                    pattern: ^[a-z0-9][-a-z0-9.]*$
                    type: string
                  env:
                    description: Environment variables of its container, such as `HTTPS_PROXY`.
                    items:
                      properties:
                        name:
                          type: string
                        value:
                          type: string
                        valueFrom:
                          properties:
                            configMapKeyRef:
                              properties:
                                key:
                                  type: string
                                name:
                                  type: string
                                optional:
                                  type: boolean
                              required:
                              - key
                              - name
                              type: object
                            fieldRef:
                              properties:
                                apiVersion:
                                  type: string
                                fieldPath:
                                  type: string
                              required:
                              - fieldPath
                              type: object
                            fileKeyRef:
                              properties:
                                key:
                                  type: string
                                optional:
                                  type: boolean
                                path:
                                  type: string
                                volumeName:
                                  type: string
                              required:
                              - key
                              - path
                              - volumeName
                              type: object
                            resourceFieldRef:
                              properties:
                                containerName:
                                  type: string
                                divisor:
                                  x-kubernetes-int-or-string: true
                                resource:
                                  type: string
                              required:
                              - resource
                              type: object
                            secretKeyRef:
                              properties:
                                key:
                                  type: string
                                name:
                                  type: string
                                optional:
                                  type: boolean
                              required:
                              - key
                              - name
                              type: object
                          type: object
                      required:
                      - name
                      type: object
                    maxItems: 64
                    type: array
                    x-kubernetes-list-type: atomic
                  envFrom:
                    description: ConfigMaps and Secrets whose keys become environment variables of its container.
                    items:
                      properties:
                        configMapRef:
                          properties:
                            name:
                              type: string
                            optional:
                              type: boolean
                          required:
                          - name
                          type: object
                        prefix:
                          type: string
                        secretRef:
                          properties:
                            name:
                              type: string
                            optional:
                              type: boolean
                          required:
                          - name
                          type: object
                      type: object
                    maxItems: 16
                    type: array
                    x-kubernetes-list-type: atomic
                  labels:
                    additionalProperties:
                      maxLength: 63
                      pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                      type: string
                    description: Labels of the Job and its pod, beside the operator's own.
                    maxProperties: 64
                    type: object
                  priorityClassName:
                    description: The priority class of its pod.
                    maxLength: 253
                    minLength: 1
                    type: string
                  resources:
                    description: 'The CPU and memory of its container. Default: no requests and no limits.'
                    properties:
                      claims:
                        description: |-
                          Claims lists the names of resources, defined in spec.resourceClaims, that are used by this container.

                          This field depends on the DynamicResourceAllocation feature gate.

                          This field is immutable. It can only be set for containers.
                        items:
                          description: ResourceClaim references one entry in PodSpec.ResourceClaims.
                          properties:
                            name:
                              description: Name must match the name of one entry in pod.spec.resourceClaims of the Pod where this field is used. It makes that resource available inside a container.
                              type: string
                            request:
                              description: Request is the name chosen for a request in the referenced claim. If empty, everything from the claim is made available, otherwise only the result of this request.
                              type: string
                          required:
                          - name
                          type: object
                        type: array
                      limits:
                        additionalProperties:
                          description: "Quantity is a fixed-point representation of a number. It provides convenient marshaling/unmarshaling in JSON and YAML, in addition to String() and AsInt64() accessors.\n\nThe serialization format is:\n\n``` <quantity>        ::= <signedNumber><suffix>\n\n\t(Note that <suffix> may be empty, from the \"\" case in <decimalSI>.)\n\n<digit>           ::= 0 | 1 | ... | 9 <digits>          ::= <digit> | <digit><digits> <number>          ::= <digits> | <digits>.<digits> | <digits>. | .<digits> <sign>            ::= \"+\" | \"-\" <signedNumber>    ::= <number> | <sign><number> <suffix>          ::= <binarySI> | <decimalExponent> | <decimalSI> <binarySI>        ::= Ki | Mi | Gi | Ti | Pi | Ei\n\n\t(International System of units; See: http://physics.nist.gov/cuu/Units/binary.html)\n\n<decimalSI>       ::= m | \"\" | k | M | G | T | P | E\n\n\t(Note that 1024 = 1Ki but 1000 = 1k; I didn't choose the capitalization.)\n\n<decimalExponent> ::= \"e\" <signedNumber> | \"E\" <signedNumber> ```\n\nNo matter which of the three exponent forms is used, no quantity may represent a number greater than 2^63-1 in magnitude, nor may it have more than 3 decimal places. Numbers larger or more precise will be capped or rounded up. (E.g.: 0.1m will rounded up to 1m.) This may be extended in the future if we require larger or smaller quantities.\n\nWhen a Quantity is parsed from a string, it will remember the type of suffix it had, and will use the same type again when it is serialized.\n\nBefore serializing, Quantity will be put in \"canonical form\". This means that Exponent/suffix will be adjusted up or down (with a corresponding increase or decrease in Mantissa) such that:\n\n- No precision is lost - No fractional digits will be emitted - The exponent (or suffix) is as large as possible.\n\nThe sign will be omitted unless the number is negative.\n\nExamples:\n\n- 1.5 will be serialized as \"1500m\" - 1.5Gi will be serialized as \"1536Mi\"\n\nNote that the quantity will NEVER be internally represented by a floating point number. That is the whole point of this exercise.\n\nNon-canonical values will still parse as long as they are well formed, but will be re-emitted in their canonical form. (So always use canonical form, or don't diff.)\n\nThis format is intended to make it difficult to use these numbers without writing some sort of special handling code in the hopes that that will cause implementors to also use a fixed point implementation."
                          x-kubernetes-int-or-string: true
                        description: 'Limits describes the maximum amount of compute resources allowed. More info: https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/'
                        type: object
                      requests:
                        additionalProperties:
                          description: "Quantity is a fixed-point representation of a number. It provides convenient marshaling/unmarshaling in JSON and YAML, in addition to String() and AsInt64() accessors.\n\nThe serialization format is:\n\n``` <quantity>        ::= <signedNumber><suffix>\n\n\t(Note that <suffix> may be empty, from the \"\" case in <decimalSI>.)\n\n<digit>           ::= 0 | 1 | ... | 9 <digits>          ::= <digit> | <digit><digits> <number>          ::= <digits> | <digits>.<digits> | <digits>. | .<digits> <sign>            ::= \"+\" | \"-\" <signedNumber>    ::= <number> | <sign><number> <suffix>          ::= <binarySI> | <decimalExponent> | <decimalSI> <binarySI>        ::= Ki | Mi | Gi | Ti | Pi | Ei\n\n\t(International System of units; See: http://physics.nist.gov/cuu/Units/binary.html)\n\n<decimalSI>       ::= m | \"\" | k | M | G | T | P | E\n\n\t(Note that 1024 = 1Ki but 1000 = 1k; I didn't choose the capitalization.)\n\n<decimalExponent> ::= \"e\" <signedNumber> | \"E\" <signedNumber> ```\n\nNo matter which of the three exponent forms is used, no quantity may represent a number greater than 2^63-1 in magnitude, nor may it have more than 3 decimal places. Numbers larger or more precise will be capped or rounded up. (E.g.: 0.1m will rounded up to 1m.) This may be extended in the future if we require larger or smaller quantities.\n\nWhen a Quantity is parsed from a string, it will remember the type of suffix it had, and will use the same type again when it is serialized.\n\nBefore serializing, Quantity will be put in \"canonical form\". This means that Exponent/suffix will be adjusted up or down (with a corresponding increase or decrease in Mantissa) such that:\n\n- No precision is lost - No fractional digits will be emitted - The exponent (or suffix) is as large as possible.\n\nThe sign will be omitted unless the number is negative.\n\nExamples:\n\n- 1.5 will be serialized as \"1500m\" - 1.5Gi will be serialized as \"1536Mi\"\n\nNote that the quantity will NEVER be internally represented by a floating point number. That is the whole point of this exercise.\n\nNon-canonical values will still parse as long as they are well formed, but will be re-emitted in their canonical form. (So always use canonical form, or don't diff.)\n\nThis format is intended to make it difficult to use these numbers without writing some sort of special handling code in the hopes that that will cause implementors to also use a fixed point implementation."
                          x-kubernetes-int-or-string: true
                        description: 'Requests describes the minimum amount of compute resources required. If Requests is omitted for a container, it defaults to Limits if that is explicitly specified, otherwise to an implementation-defined value. Requests cannot exceed Limits. More info: https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/'
                        type: object
                    type: object
                  serviceAccountName:
                    description: The ServiceAccount of its pod, for example for a workload identity. The pod gets no token for the API server.
                    maxLength: 253
                    pattern: ^[a-z0-9][-a-z0-9.]*$
                    type: string
                  timeoutSeconds:
                    default: 86400
                    description: After how many seconds without progress the Job fails. The default is a day.
                    maximum: 2592000.0
                    minimum: 10.0
                    type: integer
                type: object
                x-kubernetes-validations:
                - fieldPath: .labels
                  message: 'labels that begin with dynamo-k8s.io/ or app.kubernetes.io/ are reserved for the operator: choose other names'
                  rule: '!has(self.labels) || self.labels.all(k, !k.startsWith(''dynamo-k8s.io/'') && !k.startsWith(''app.kubernetes.io/''))'
              newCluster:
                default: false
                description: |-
                  Whether to accept a destination that holds the backups of another cluster. A cluster that was restored from the
                  destination does not need this.
                type: boolean
              retention:
                description: 'Which backups stay in the destination once this one is complete. Default: all.'
                properties:
                  keepLast:
                    description: Keeps this many of the newest backups.
                    maximum: 100000.0
                    minimum: 1.0
                    type: integer
                  keepWithin:
                    description: |-
                      Keeps the backups of the last hours, days or weeks, such as 36h, 30d or 8w. A backup stays if either rule keeps
                      it.
                    maxLength: 5
                    pattern: ^[1-9][0-9]*[hdw]$
                    type: string
                type: object
                x-kubernetes-validations:
                - message: 'retention has no rule: set keepLast or keepWithin, or leave retention out to keep all backups'
                  rule: has(self.keepLast) || has(self.keepWithin)
              tables:
                description: The DynamoDB tables to back up.
                items:
                  maxLength: 255
                  minLength: 1
                  type: string
                maxItems: 256
                type: array
            required:
            - cluster
            - destination
            type: object
            x-kubernetes-validations:
            - message: 'the spec of a DynamoBackup cannot change: create another DynamoBackup'
              reason: FieldValueForbidden
              rule: self == oldSelf
          status:
            default:
              observedGeneration: -1
            description: The state of the backup.
            properties:
              conditions:
                description: |-
                  `Complete`: the backup is whole. Until then its message says what the backup waits for. `Failed`: it has ended
                  without success. `Ready`, `Reconciling` and `Stalled` say the same to tools such as helm.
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
              phase:
                default: Pending
                description: How far the backup is. `Completed` and `Failed` are final.
                enum:
                - Pending
                - Running
                - Completed
                - Failed
                type: string
              result:
                description: The id and the figures of the complete backup.
                properties:
                  bytes:
                    description: The size of the keys and values.
                    minimum: 0.0
                    type: integer
                  empty:
                    description: True if an optional restore found no backup and no archive, and restored nothing.
                    type: boolean
                  finishedAt:
                    description: When the work ended.
                    format: date-time
                    type: string
                  id:
                    description: The backup's id, as `dynamo backup list` shows it.
                    type: string
                  keys:
                    description: The number of keys.
                    minimum: 0.0
                    type: integer
                  pruned:
                    description: How many older backups the retention rules removed.
                    minimum: 0.0
                    type: integer
                  startedAt:
                    description: When the work began. A backup has the writes that were acknowledged before this time.
                    format: date-time
                    type: string
                  storedBytes:
                    description: The size of all stored objects that the backup uses. Backups share objects.
                    minimum: 0.0
                    type: integer
                  time:
                    description: The time to which the tables were restored, if they came from an archive.
                    format: date-time
                    type: string
                  warning:
                    description: A problem that did not make the Job fail.
                    type: string
                  writtenBytes:
                    description: How many bytes the Job added to the store.
                    minimum: 0.0
                    type: integer
                type: object
            type: object
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - message: 'the name of a DynamoBackup is part of its Job''s name: use up to 56 characters'
          rule: size(self.metadata.name) <= 56
    served: true
    storage: true
    subresources:
      status: {}
