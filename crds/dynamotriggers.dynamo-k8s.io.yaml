# Made by `cargo run -p xtask -- generate` from crates/kubernetes/crd: change that, not this.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
  name: dynamotriggers.dynamo-k8s.io
spec:
  group: dynamo-k8s.io
  names:
    categories:
    - dynamo
    kind: DynamoTrigger
    plural: dynamotriggers
    shortNames:
    - dtr
    singular: dynamotrigger
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster
      name: Cluster
      type: string
    - jsonPath: .spec.table
      name: Table
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Delivering")].reason
      name: Status
      type: string
    - jsonPath: .status.oldestWaiting
      name: Oldest waiting
      type: date
    - jsonPath: .status.deadLetters
      name: Dead letters
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: 'Posts the records of a table''s stream to a URL: at least once, and in order for each item.'
        properties:
          spec:
            description: Which changes go to which handler.
            properties:
              batchSize:
                description: 'The most records of a call, which also has at most 6 MB. Default: 100.'
                maximum: 10000.0
                minimum: 1.0
                type: integer
              bisectBatchOnFunctionError:
                description: Halves a failed batch, which counts as no retry.
                type: boolean
              caSecretName:
                description: |-
                  A Secret in this namespace whose `ca.crt` is trusted instead of the public authorities: for the handler, and
                  for a DynamoDB API with a certificate of your own.
                maxLength: 253
                pattern: ^[a-z0-9][-a-z0-9.]*$
                type: string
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
              concurrency:
                description: 'How many calls the handler gets at once for all shards together. Default: `parallelizationFactor`.'
                maximum: 255.0
                minimum: 1.0
                type: integer
              filterCriteria:
                description: 'Which records the handler gets. Default: all.'
                properties:
                  filters:
                    description: One of these has to match.
                    items:
                      description: One filter.
                      properties:
                        pattern:
                          description: 'JSON with values and the operators of Lambda, such as `{"eventName": ["INSERT"]}`.'
                          maxLength: 4096
                          type: string
                      required:
                      - pattern
                      type: object
                    maxItems: 5
                    type: array
                required:
                - filters
                type: object
              functionResponseTypes:
                description: With `ReportBatchItemFailures`, the handler names the records that have failed.
                items:
                  maxLength: 23
                  pattern: ^ReportBatchItemFailures$
                  type: string
                maxItems: 1
                type: array
              graceSeconds:
                description: |-
                  How long a call that has timed out, or whose pod was lost, gets to end before its records are sent again.
                  Default: 15.
                maximum: 900.0
                minimum: 0.0
                type: integer
              headersSecretName:
                description: |-
                  A Secret in this namespace whose entries become headers of each call, such as `Authorization`. You need the
                  right to get it. The trigger loads changes without a restart.
                maxLength: 253
                pattern: ^[a-z0-9][-a-z0-9.]*$
                type: string
              maximumBatchingWindowInSeconds:
                description: 'How long to wait for a full batch. Default: 0.'
                maximum: 300.0
                minimum: 0.0
                type: integer
              maximumRecordAgeInSeconds:
                description: 'A record of this age becomes a dead letter. Default: -1, never.'
                format: int32
                maximum: 604800.0
                minimum: -1.0
                type: integer
              maximumRetryAttempts:
                description: 'A failed batch becomes dead letters after so many retries. Default: -1, never.'
                format: int32
                maximum: 10000.0
                minimum: -1.0
                type: integer
              parallelizationFactor:
                description: 'How many calls the handler gets at once for one shard. The records of an item stay in order. Default: 1.'
                maximum: 10.0
                minimum: 1.0
                type: integer
              podAnnotations:
                additionalProperties:
                  type: string
                description: Annotations of its pod, for example for a service mesh.
                maxProperties: 64
                type: object
              podLabels:
                additionalProperties:
                  type: string
                description: Labels of its pod, for example for a network policy.
                maxProperties: 64
                type: object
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
              standby:
                description: Whether a second pod stands by, on another machine if there is one. Default true.
                type: boolean
              startAfter:
                description: |-
                  The place in the stream that `dynamo copy --finish` prints. The trigger skips all records up to there, also if
                  it is not new.
                maxLength: 1024
                pattern: ^[0-9T:.,/-]+$
                type: string
              startingPosition:
                description: |-
                  Where a new trigger begins. Default: `TRIM_HORIZON`, the oldest record. A trigger that is created again with
                  the same name and table goes on where it was.
                enum:
                - TRIM_HORIZON
                - LATEST
                - null
                type: string
              table:
                description: The table's name in the DynamoDB API. The table needs a stream.
                maxLength: 246
                minLength: 3
                pattern: ^[A-Za-z0-9_.-]+$
                type: string
              timeoutSeconds:
                description: 'How long a call of the handler may take. Default: 60.'
                maximum: 900.0
                minimum: 1.0
                type: integer
              url:
                description: |-
                  The handler. No redirect is followed. All who can view the resource see it, so put a password into
                  `headersSecretName`.
                maxLength: 2048
                pattern: ^https?://[^\s/]\S*$
                type: string
            required:
            - cluster
            - table
            - url
            type: object
            x-kubernetes-validations:
            - fieldPath: .cluster
              message: 'the cluster cannot change: create another resource'
              reason: FieldValueForbidden
              rule: 'self.cluster == oldSelf.cluster && (has(self.clusterNamespace) ? self.clusterNamespace : '''') == (has(oldSelf.clusterNamespace) ? oldSelf.clusterNamespace : '''')'
          status:
            default:
              observedGeneration: -1
            description: How far the trigger is.
            properties:
              conditions:
                description: |-
                  `Ready`: it has a place in the stream, and reports its progress. `Delivering`: nothing holds records up, and
                  none were missed. Until it is ready, the resource is `Reconciling`. It is `Stalled` if it has needed a person
                  for some minutes, or has missed records.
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
              deadLetters:
                description: How many records were discarded, and wait for a redrive. The count stops at some thousands.
                minimum: 0.0
                type: integer
              observedGeneration:
                description: The generation of the spec that this status describes.
                format: int64
                type: integer
              oldestWaiting:
                description: The time of the oldest record that has waited for over ten seconds.
                format: date-time
                type: string
            type: object
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - message: 'a trigger''s name has at most 55 characters: choose a shorter metadata.name'
          rule: size(self.metadata.name) <= 55
    served: true
    storage: true
    subresources:
      status: {}
