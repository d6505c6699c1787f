{{- /* Made by `cargo run -p xtask -- generate` from crates/kubernetes/crd: change that, not this. */ -}}
{{- if .Values.crds.install }}
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
    helm.sh/resource-policy: keep
  name: dynamoclusters.dynamo-k8s.io
spec:
  group: dynamo-k8s.io
  names:
    categories:
    - dynamo
    kind: DynamoCluster
    plural: dynamoclusters
    shortNames:
    - dc
    singular: dynamocluster
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - description: How many nodes are wanted
      jsonPath: .spec.replicas
      name: Nodes
      type: integer
    - description: How many of them serve
      jsonPath: .status.readyReplicas
      name: Ready
      type: integer
    - description: Whether every key can be read and written
      jsonPath: .status.conditions[?(@.type=="Available")].status
      name: Available
      type: string
    - description: Whether every key is on all its replicas
      jsonPath: .status.conditions[?(@.type=="DataSafe")].status
      name: Safe
      type: string
    - description: What goes on, in a word; `kubectl dynamo why` has the sentence
      jsonPath: .status.reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - description: The release that all nodes run
      jsonPath: .status.version
      name: Version
      priority: 1
      type: string
    - description: The epoch of the ring
      jsonPath: .status.ring.epoch
      name: Epoch
      priority: 1
      type: integer
    - description: The load of the most loaded node, in parts of the mean
      jsonPath: .status.balance
      name: Balance
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: 'A Dynamo: a key-value store that is always writable, on nodes that the operator tends.'
        properties:
          spec:
            default:
              clients:
                serviceType: ClusterIP
              durability: fsync
              maintenance:
                pause: false
                planOnly: false
              networkPolicies: true
              partitions: 256
              podTemplate:
                terminationGracePeriodSeconds: 60
              replaceAfterSeconds: 600
              replication:
                factor: 3
                sloppy: true
              serviceMonitor: false
              slo:
                p99Ms: 50
              storage:
                reclaim:
                  onDelete: Retain
                  onScaleDown: Delete
                size: 10Gi
              tls:
                caDays: 3650
                certificateDays: 90
                clientAuth: Certificate
                mode: OperatorCA
            description: |-
              The desired state of the cluster. Every key has a default. An empty spec gives three nodes, spread over the existing
              zones.
            properties:
              bootstrap:
                description: |-
                  Fills a new cluster from a backup, once. Until that is done the cluster is not Available, and its Service leads
                  to no node. It has no effect on a cluster that reuses retained volumes.
                properties:
                  restoreFrom:
                    description: The backup to restore. An edit restarts an unfinished restore, and has no effect after it.
                    properties:
                      allowPartial:
                        description: 'With `time`: whether to restore although a bucket or a table would be left out.'
                        type: boolean
                      backup:
                        description: |-
                          The backup's id, from status.result.id of a DynamoBackup or from `dynamo backup list`. With `time`, it is
                          the backup for what the archive lacks. Default: the newest.
                        maxLength: 100
                        pattern: ^[A-Za-z0-9._-]+$
                        type: string
                      disableTtl:
                        default: false
                        description: |-
                          Whether DynamoDB tables are restored without their TTL setting, so that expired items stay. A DynamoTable then
                          leaves TTL off, too, until you release it as its status says.
                        type: boolean
                      history:
                        description: 'With `time`: the history of the archive to follow, as `dynamo backup list` numbers them. Default: the newest.'
                        maximum: 1000000.0
                        minimum: 1.0
                        type: integer
                      ignoreClocks:
                        description: 'With `time`: whether to restore although the cluster''s clocks were in doubt at that time.'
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
                      optional:
                        description: |-
                          Whether the cluster opens empty if the source holds no backup and no archive. So one manifest serves the first
                          install and the recovery from a disaster. A source that can't be reached never counts as empty.
                        type: boolean
                      source:
                        description: 'Where the backup is: the `destination` of the DynamoBackup or schedule that wrote it.'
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
                      time:
                        description: |-
                          Restores the DynamoDB tables from the source's archive as they were at this time, such as 2027-01-15T08:00:00Z,
                          or at `latest`. Everything else comes from the last backup before that time. `latest` takes the newest backup
                          instead if that is newer than the archive. Default: `latest`, unless `backup` is set.
                        maxLength: 40
                        type: string
                        x-kubernetes-validations:
                        - message: 'this is no time with a zone: write 2027-01-15T08:00:00Z, 2027-01-15T09:00:00+01:00 or latest'
                          rule: self.matches('^(latest|[0-9]{4}(-[0-9]{2}){2}T[0-9]{2}(:[0-9]{2}){2}([.][0-9]+)?(Z|[-+][0-9]{2}:[0-9]{2}))$')
                      verify:
                        default: false
                        description: Whether the Job compares the cluster with the backup before the cluster opens.
                        type: boolean
                    required:
                    - source
                    type: object
                    x-kubernetes-validations:
                    - message: 'history, allowPartial and ignoreClocks are for a restore from the archive: set time, or remove them'
                      rule: has(self.time) || !(has(self.history) || (has(self.allowPartial) && self.allowPartial) || (has(self.ignoreClocks) && self.ignoreClocks))
                required:
                - restoreFrom
                type: object
              buckets:
                description: Buckets that the operator creates once the cluster runs, up to 64.
                items:
                  description: |-
                    A bucket that the operator creates once the cluster runs. Its settings cannot change afterwards. If you remove it
                    from the list, the bucket and its data stay.
                  properties:
                    mode:
                      default: siblings
                      description: |-
                        How concurrent writes to a key are resolved. `siblings` (the default) keeps all of them for the client to merge.
                        `last-write-wins` keeps the latest. `table` puts them into one order and allows conditional writes. A table
                        always uses a majority of the replicas, whatever r, w and sloppy say. `set`, `map` and `counter` merge them
                        into one value.
                      enum:
                      - siblings
                      - last-write-wins
                      - table
                      - set
                      - map
                      - counter
                      type: string
                    name:
                      description: 'Its name: 1 to 64 characters of a-z A-Z 0-9 _ . and -'
                      maxLength: 64
                      minLength: 1
                      pattern: ^[A-Za-z0-9_.-]+$
                      type: string
                    r:
                      description: 'How many replicas a read waits for: 1 to replication.factor. Default: replication.r.'
                      maximum: 16.0
                      minimum: 1.0
                      type: integer
                    sloppy:
                      description: 'Whether another node may stand in for a replica that does not answer. Default: replication.sloppy.'
                      type: boolean
                    w:
                      description: 'How many replicas a write waits for: 1 to replication.factor. Default: replication.w.'
                      maximum: 16.0
                      minimum: 1.0
                      type: integer
                  required:
                  - name
                  type: object
                  x-kubernetes-validations:
                  - fieldPath: .name
                    message: 'the bucket named default is built in, and its settings (siblings, majorities, sloppy quorums) cannot change: give your bucket another name'
                    rule: self.name != 'default'
                maxItems: 64
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              clients:
                default:
                  serviceType: ClusterIP
                description: How clients reach the nodes.
                properties:
                  advertise:
                    description: |-
                      The address that each node advertises to clients for direct requests, as host:port. {pod} stands for the name of
                      the node's pod and {zone} for its zone, as in {pod}.dynamo.example.com:7400. The default address works only
                      inside this Kubernetes cluster. Clients outside then use the Service, which costs one more hop. Changing it
                      restarts the nodes.
                    maxLength: 253
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: 'each node needs an address of its own: write it as host:port with {pod} in it, such as {pod}.dynamo.example.com:7400'
                      rule: self.contains('{pod}') && self.matches('^[-.a-zA-Z0-9{}]+:[0-9]{1,5}$')
                  allowFrom:
                    description: |-
                      Who may reach the clients' port and the HTTP port, as a NetworkPolicy's `from`. The operator and the cluster's
                      own pods always may, so an empty list admits only those. Add Prometheus and other regions. Default: the pods of
                      this namespace, and with serviceMonitor those of Prometheus, unless it could then read keys as an anonymous
                      client. With a serviceType other than `ClusterIP`, the default for the clients' port is all.
                    items:
                      properties:
                        ipBlock:
                          properties:
                            cidr:
                              type: string
                            except:
                              items:
                                type: string
                              type: array
                          required:
                          - cidr
                          type: object
                        namespaceSelector:
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    type: string
                                  operator:
                                    type: string
                                  values:
                                    items:
                                      type: string
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              type: array
                            matchLabels:
                              additionalProperties:
                                type: string
                              type: object
                          type: object
                        podSelector:
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    type: string
                                  operator:
                                    type: string
                                  values:
                                    items:
                                      type: string
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              type: array
                            matchLabels:
                              additionalProperties:
                                type: string
                              type: object
                          type: object
                      type: object
                    maxItems: 32
                    type: array
                  anonymous:
                    description: |-
                      Whether clients without credentials may read, write and delete all keys of all buckets. Default false. Plaintext
                      needs true. Changing it restarts the nodes. The DynamoDB API always needs an access key. A cluster of release
                      0.5 stays as open as it was, and on its image, until you set this key.
                    type: boolean
                  preferZone:
                    description: |-
                      Whether the Services lead an application to the nodes in its own zone, while one of them is ready. Default true.
                      Switch it off if most applications run in one zone. It needs Kubernetes 1.31.
                    type: boolean
                  serviceAnnotations:
                    additionalProperties:
                      type: string
                    description: Annotations of the Service, for a load balancer's controller for instance.
                    maxProperties: 64
                    type: object
                  serviceType:
                    default: ClusterIP
                    description: |-
                      The type of the Service: `ClusterIP` (the default), `NodePort` or `LoadBalancer`. The last two are refused with
                      anonymous clients.
                    enum:
                    - ClusterIP
                    - NodePort
                    - LoadBalancer
                    type: string
                type: object
              config:
                additionalProperties:
                  type: string
                description: |-
                  Up to 64 other keys of the nodes' configuration, such as limits.value_bytes: "4194304".
                  docs/reference/CONFIGURATION.md lists them all. Changing one starts a rolling restart, which stops at the first
                  node that does not come back.
                maxProperties: 64
                type: object
              durability:
                default: fsync
                description: |-
                  How durable a write is when it is acknowledged. `fsync` (the default): w replicas have it on stable storage.
                  `one-fsync`: one replica has it on stable storage, and the others in the operating system's buffers. A node's
                  crash loses nothing, but a power failure of all replicas together with the loss of one disk may. `interval`: the
                  replicas have it in buffers, which they sync ten times a second. A power failure may lose the latest writes.
                  Changing it restarts the nodes, and takes full effect once all have restarted.
                enum:
                - fsync
                - one-fsync
                - interval
                type: string
              dynamodb:
                description: |-
                  The DynamoDB API, on port 8000 of the Service for clients. It is off by default. `dynamodb: {}` turns it on with
                  a generated access key. Turning it on or off restarts the nodes.
                properties:
                  account:
                    description: |-
                      The 12 digits of the account in the cluster's ARNs, as a string. A call with the ARN of another account is
                      refused. Default: `000000000000`. Changing it restarts the nodes. It needs release 0.6.
                    maxLength: 12
                    pattern: ^[0-9]{12}$
                    type: string
                  allowFrom:
                    description: |-
                      Who may reach the port of this API, as a NetworkPolicy's `from`. The cluster's triggers and the granted
                      namespaces always may. Default: the pods of this namespace, or all if a Service of type `NodePort` or
                      `LoadBalancer` has this port.
                    items:
                      properties:
                        ipBlock:
                          properties:
                            cidr:
                              type: string
                            except:
                              items:
                                type: string
                              type: array
                          required:
                          - cidr
                          type: object
                        namespaceSelector:
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    type: string
                                  operator:
                                    type: string
                                  values:
                                    items:
                                      type: string
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              type: array
                            matchLabels:
                              additionalProperties:
                                type: string
                              type: object
                          type: object
                        podSelector:
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    type: string
                                  operator:
                                    type: string
                                  values:
                                    items:
                                      type: string
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              type: array
                            matchLabels:
                              additionalProperties:
                                type: string
                              type: object
                          type: object
                      type: object
                    maxItems: 32
                    type: array
                  allowedOrigins:
                    description: |-
                      The origins of the web pages that may call the API from a browser, such as `https://shop.example`, or `*` for
                      all. The pages still need an access key. Default: none. Changing the list restarts the nodes.
                    items:
                      maxLength: 300
                      pattern: ^(\*|[A-Za-z0-9+.-]+://[A-Za-z0-9.:_\[\]-]+)$
                      type: string
                    maxItems: 64
                    type: array
                  certificateSecretName:
                    description: |-
                      A Secret in this namespace with a `tls.crt` and a `tls.key` for this port. Default: the node's certificate, or
                      no TLS with tls.mode `Plaintext`. Nodes load changes of the Secret without a restart. Changing the name restarts
                      them.
                    maxLength: 253
                    minLength: 1
                    type: string
                  generatedKeys:
                    default:
                    - key1
                    description: |-
                      The ids of the access keys that the operator generates: none, one, or two during a rotation. An id has 1 to 63
                      letters and digits. Default: `[key1]`. These keys have all rights to all tables. The first one is in the Secret
                      CLUSTER-admin-key. Removing an id revokes its key. Changing the list restarts no node.
                    items:
                      maxLength: 63
                      minLength: 1
                      pattern: ^[A-Za-z0-9]+$
                      type: string
                    maxItems: 2
                    type: array
                  grants:
                    description: |-
                      The other namespaces that may declare tables, roles, keys and triggers for this cluster. Removing a grant ends
                      their access, and deletes no table. Changing the list restarts no node. It needs release 0.6.
                    items:
                      description: What the resources of another namespace may reach.
                      properties:
                        exportTo:
                          description: 'The folders in S3 within which its keys and roles may have their `exportTo`. Default: none.'
                          items:
                            maxLength: 512
                            pattern: ^s3://([A-Za-z0-9_.-]+\*?|\*)(/[A-Za-z0-9_.=/-]*)?$
                            type: string
                          maxItems: 16
                          type: array
                        importFrom:
                          description: The same for `importFrom`.
                          items:
                            maxLength: 512
                            pattern: ^s3://([A-Za-z0-9_.-]+\*?|\*)(/[A-Za-z0-9_.=/-]*)?$
                            type: string
                          maxItems: 16
                          type: array
                        namespace:
                          description: The namespace. The operator has to manage it too.
                          maxLength: 63
                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                          type: string
                        prefix:
                          description: |-
                            How the names of its tables and buckets begin. It ends with `-` or `_`. The namespace gets all tables with such
                            a name, also those that exist already.
                          maxLength: 64
                          pattern: ^[A-Za-z0-9][A-Za-z0-9_.-]*[_-]$
                          type: string
                        readUnits:
                          description: 'The most read units that all its keys and roles together may use in a second. Default: no limit.'
                          maximum: 1000000000.0
                          minimum: 1.0
                          type: integer
                        tables:
                          description: 'The most tables with the prefix. A table with triggers counts twice. Default: no limit.'
                          maximum: 1000000.0
                          minimum: 0.0
                          type: integer
                        writeUnits:
                          description: The same for write units.
                          maximum: 1000000000.0
                          minimum: 1.0
                          type: integer
                      required:
                      - namespace
                      - prefix
                      type: object
                    maxItems: 128
                    type: array
                    x-kubernetes-list-map-keys:
                    - namespace
                    x-kubernetes-list-type: map
                  keysSecretName:
                    description: |-
                      A Secret in this namespace with your own access keys, and the tables that each may use. Each entry is a key file
                      as in docs/using/DYNAMODB.md. Nodes load changes of the Secret without a restart. Changing the name restarts
                      them.
                    maxLength: 253
                    minLength: 1
                    type: string
                  service:
                    description: |-
                      A further Service, CLUSTER-dynamodb, with only the port of this API. Use it to reach the API from outside
                      without exposing the gRPC port. Changing it restarts no node.
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        description: Annotations of the Service, for a load balancer's controller for instance.
                        maxProperties: 64
                        type: object
                      loadBalancerSourceRanges:
                        description: 'With type `LoadBalancer`: the networks that may connect, such as 203.0.113.0/24. Default: all.'
                        items:
                          maxLength: 49
                          pattern: ^[0-9a-f.:]+/[0-9]{1,3}$
                          type: string
                        maxItems: 64
                        type: array
                      nodePort:
                        description: 'The port on each Kubernetes node. Default: Kubernetes chooses one.'
                        maximum: 65535.0
                        minimum: 1.0
                        type: integer
                      type:
                        default: ClusterIP
                        description: 'The type of the Service: `ClusterIP` (the default), `NodePort` or `LoadBalancer`.'
                        enum:
                        - ClusterIP
                        - NodePort
                        - LoadBalancer
                        type: string
                    type: object
                    x-kubernetes-validations:
                    - fieldPath: .nodePort
                      message: 'a Service of type ClusterIP has no node port: set type to NodePort or LoadBalancer, or leave nodePort out'
                      rule: '!has(self.nodePort) || self.type != ''ClusterIP'''
                    - fieldPath: .loadBalancerSourceRanges
                      message: 'only a load balancer limits the networks that may connect: set type to LoadBalancer, or leave loadBalancerSourceRanges out'
                      rule: '!has(self.loadBalancerSourceRanges) || size(self.loadBalancerSourceRanges) == 0 || self.type == ''LoadBalancer'''
                  tableLimits:
                    description: Which throughput limits a table.
                    enum:
                    - Ignore
                    - OnDemand
                    - All
                    type: string
                  volumesEncrypted:
                    description: |-
                      Declares that the storage class encrypts the volumes. Only then can a table ask for server-side encryption. The
                      nodes themselves encrypt nothing. Default: false. Changing it restarts them.
                    type: boolean
                type: object
                x-kubernetes-validations:
                - fieldPath: .grants
                  message: 'one grant''s prefix begins with another''s, so both namespaces would get the same tables: choose another prefix'
                  rule: '!has(self.grants) || self.grants.all(a, self.grants.exists_one(b, a.prefix.startsWith(b.prefix)))'
              identity:
                description: |-
                  Only for volumes that have outlived their namespace: the last part of the name that their cluster had in
                  status.clusterName. The nodes then go on with these volumes, and `bootstrap` restores nothing. Leave it out for
                  a new cluster, because empty volumes count as a loss. It takes effect when the resource is created.
                maxLength: 8
                pattern: ^[0-9a-f]{8}$
                type: string
              image:
                description: |-
                  The image of the nodes. Default: the image of the release in `version`. Changing it starts a rolling restart,
                  which stops at the first node that does not come back.
                maxLength: 512
                minLength: 1
                type: string
              maintenance:
                default:
                  pause: false
                  planOnly: false
                description: Maintenance requests to the operator, such as a pause or a restart.
                properties:
                  acceptLoss:
                    description: |-
                      Set this to the value of status.possibleLoss.id to accept that loss. That ends its report, lets backups go on,
                      and recovers no data. It applies to that loss only.
                    maxLength: 64
                    minLength: 1
                    type: string
                  caRequestedAt:
                    description: |-
                      The time of the last request for a new certificate authority. Set a later time to create one and move all nodes
                      to it in steps. No node restarts.
                    format: date-time
                    type: string
                  certificatesRequestedAt:
                    description: The time of the last request for new node certificates. Set a later time to issue them. No node restarts.
                    format: date-time
                    type: string
                  hibernate:
                    description: |-
                      If true, the operator finishes the work under way and stops all pods. The volumes stay. Set it to false to wake
                      the cluster. Other edits take effect after it has woken. Default false.
                    type: boolean
                  move:
                    description: |-
                      Nodes to move, up to 16. A new node of the same zone joins with a new volume, and then the old one leaves. The
                      zone's nodes with lower numbers move first. An entry acts once, and you may remove it afterwards.
                    items:
                      description: A node, and the disk that it has now.
                      properties:
                        claimUid:
                          description: |-
                            The uid of the node's current volume claim (kubectl get pvc data-NODE -o jsonpath={.metadata.uid}). The new
                            claim has another uid, so the request acts only once.
                          maxLength: 36
                          minLength: 36
                          pattern: ^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$
                          type: string
                        node:
                          description: The name of the node and of its pod.
                          maxLength: 63
                          minLength: 1
                          type: string
                      required:
                      - claimUid
                      - node
                      type: object
                    maxItems: 16
                    type: array
                    x-kubernetes-list-map-keys:
                    - node
                    x-kubernetes-list-type: map
                  pause:
                    default: false
                    description: |-
                      If true, the operator stops no pod, moves no data and deletes no disk, so that you can work by hand. Default
                      false. The nodes keep serving, and certificates are still renewed.
                    type: boolean
                  planOnly:
                    default: false
                    description: |-
                      If true, the operator only reports in status.plan what it would do. Default false. A ring change that has begun
                      continues, and unsafe evictions are still held back.
                    type: boolean
                  replace:
                    description: |-
                      Disks to replace, up to 16. Each node keeps its name, gets an empty disk, and is filled from the other replicas.
                      The operator waits as long as that would lose keys. An entry acts once, and you may remove it afterwards.
                    items:
                      description: A node, and the disk that it has now.
                      properties:
                        claimUid:
                          description: |-
                            The uid of the node's current volume claim (kubectl get pvc data-NODE -o jsonpath={.metadata.uid}). The new
                            claim has another uid, so the request acts only once.
                          maxLength: 36
                          minLength: 36
                          pattern: ^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$
                          type: string
                        node:
                          description: The name of the node and of its pod.
                          maxLength: 63
                          minLength: 1
                          type: string
                      required:
                      - claimUid
                      - node
                      type: object
                    maxItems: 16
                    type: array
                    x-kubernetes-list-map-keys:
                    - node
                    x-kubernetes-list-type: map
                  restartAnyway:
                    description: |-
                      Set this to the value of status.template to restart the nodes one at a time even if keys lose their quorum
                      meanwhile. Use it for a cluster without replicas, or one that only a restart can repair. It applies to that
                      template only.
                    maxLength: 64
                    minLength: 1
                    type: string
                  restartRequestedAt:
                    description: |-
                      The time of the last request to restart all nodes, such as 2026-01-31T12:00:00Z. Set a later time to start a
                      rolling restart of the nodes that have not restarted since.
                    format: date-time
                    type: string
                  sealingKeyRequestedAt:
                    description: |-
                      The time of the last request for a new key that seals the sessions of roles. Set another time to rotate it. No
                      session ends early, and no node restarts.
                    format: date-time
                    type: string
                type: object
              networkPolicies:
                default: true
                description: |-
                  Whether a NetworkPolicy limits the peer port to the cluster's own nodes, and the other ports to
                  clients.allowFrom and dynamodb.allowFrom. Default true.
                type: boolean
              partitions:
                default: 256
                description: |-
                  The number of partitions of the key space: a power of two up to 65536, default 256. The cluster can never have
                  more nodes than partitions. Use 1024 if it will grow past 64 nodes. Fixed when the cluster is created.
                maximum: 65536.0
                minimum: 1.0
                type: integer
              podTemplate:
                default:
                  terminationGracePeriodSeconds: 60
                description: Additions to the nodes' pods.
                properties:
                  affinity:
                    description: Additional affinities. The operator's own keep the nodes of a zone on different machines.
                    properties:
                      nodeAffinity:
                        description: Describes node affinity scheduling rules for the pod.
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: The scheduler will prefer to schedule pods to nodes that satisfy the affinity expressions specified by this field, but it may choose a node that violates one or more of the expressions. The node that is most preferred is the one with the greatest sum of weights, i.e. for each node that meets all of the scheduling requirements (resource request, requiredDuringScheduling affinity expressions, etc.), compute a sum by iterating through the elements of this field and adding "weight" to the sum if the node matches the corresponding matchExpressions; the node(s) with the highest sum are the most preferred.
                            items:
                              description: An empty preferred scheduling term matches all objects with implicit weight 0 (i.e. it's a no-op). A null preferred scheduling term matches no objects (i.e. is also a no-op).
                              properties:
                                preference:
                                  description: A node selector term, associated with the corresponding weight.
                                  properties:
                                    matchExpressions:
                                      description: A list of node selector requirements by node's labels.
                                      items:
                                        description: A node selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                        properties:
                                          key:
                                            description: The label key that the selector applies to.
                                            type: string
                                          operator:
                                            description: Represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists, DoesNotExist. Gt, and Lt.
                                            type: string
                                          values:
                                            description: An array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. If the operator is Gt or Lt, the values array must have a single element, which will be interpreted as an integer. This array is replaced during a strategic merge patch.
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchFields:
                                      description: A list of node selector requirements by node's fields.
                                      items:
                                        description: A node selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                        properties:
                                          key:
                                            description: The label key that the selector applies to.
                                            type: string
                                          operator:
                                            description: Represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists, DoesNotExist. Gt, and Lt.
                                            type: string
                                          values:
                                            description: An array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. If the operator is Gt or Lt, the values array must have a single element, which will be interpreted as an integer. This array is replaced during a strategic merge patch.
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                  type: object
                                weight:
                                  description: Weight associated with matching the corresponding nodeSelectorTerm, in the range 1-100.
                                  format: int32
                                  type: integer
                              required:
                              - preference
                              - weight
                              type: object
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: If the affinity requirements specified by this field are not met at scheduling time, the pod will not be scheduled onto the node. If the affinity requirements specified by this field cease to be met at some point during pod execution (e.g. due to an update), the system may or may not try to eventually evict the pod from its node.
                            properties:
                              nodeSelectorTerms:
                                description: Required. A list of node selector terms. The terms are ORed.
                                items:
                                  description: A null or empty node selector term matches no objects. The requirements of them are ANDed. The TopologySelectorTerm type implements a subset of the NodeSelectorTerm.
                                  properties:
                                    matchExpressions:
                                      description: A list of node selector requirements by node's labels.
                                      items:
                                        description: A node selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                        properties:
                                          key:
                                            description: The label key that the selector applies to.
                                            type: string
                                          operator:
                                            description: Represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists, DoesNotExist. Gt, and Lt.
                                            type: string
                                          values:
                                            description: An array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. If the operator is Gt or Lt, the values array must have a single element, which will be interpreted as an integer. This array is replaced during a strategic merge patch.
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchFields:
                                      description: A list of node selector requirements by node's fields.
                                      items:
                                        description: A node selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                        properties:
                                          key:
                                            description: The label key that the selector applies to.
                                            type: string
                                          operator:
                                            description: Represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists, DoesNotExist. Gt, and Lt.
                                            type: string
                                          values:
                                            description: An array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. If the operator is Gt or Lt, the values array must have a single element, which will be interpreted as an integer. This array is replaced during a strategic merge patch.
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                  type: object
                                type: array
                            required:
                            - nodeSelectorTerms
                            type: object
                        type: object
                      podAffinity:
                        description: Describes pod affinity scheduling rules (e.g. co-locate this pod in the same node, zone, etc. as some other pod(s)).
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: The scheduler will prefer to schedule pods to nodes that satisfy the affinity expressions specified by this field, but it may choose a node that violates one or more of the expressions. The node that is most preferred is the one with the greatest sum of weights, i.e. for each node that meets all of the scheduling requirements (resource request, requiredDuringScheduling affinity expressions, etc.), compute a sum by iterating through the elements of this field and adding "weight" to the sum if the node has pods which matches the corresponding podAffinityTerm; the node(s) with the highest sum are the most preferred.
                            items:
                              description: The weights of all of the matched WeightedPodAffinityTerm fields are added per-node to find the most preferred node(s)
                              properties:
                                podAffinityTerm:
                                  description: Required. A pod affinity term, associated with the corresponding weight.
                                  properties:
                                    labelSelector:
                                      description: A label query over a set of resources, in this case pods. If it's null, this PodAffinityTerm matches with no Pods.
                                      properties:
                                        matchExpressions:
                                          description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                                          items:
                                            description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                            properties:
                                              key:
                                                description: key is the label key that the selector applies to.
                                                type: string
                                              operator:
                                                description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                                type: string
                                              values:
                                                description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      description: MatchLabelKeys is a set of pod label keys to select which pods will be taken into consideration. The keys are used to lookup values from the incoming pod labels, those key-value labels are merged with `labelSelector` as `key in (value)` to select the group of existing pods which pods will be taken into consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod labels will be ignored. The default value is empty. The same key is forbidden to exist in both matchLabelKeys and labelSelector. Also, matchLabelKeys cannot be set when labelSelector isn't set.
                                      items:
                                        type: string
                                      type: array
                                    mismatchLabelKeys:
                                      description: MismatchLabelKeys is a set of pod label keys to select which pods will be taken into consideration. The keys are used to lookup values from the incoming pod labels, those key-value labels are merged with `labelSelector` as `key notin (value)` to select the group of existing pods which pods will be taken into consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod labels will be ignored. The default value is empty. The same key is forbidden to exist in both mismatchLabelKeys and labelSelector. Also, mismatchLabelKeys cannot be set when labelSelector isn't set.
                                      items:
                                        type: string
                                      type: array
                                    namespaceSelector:
                                      description: A label query over the set of namespaces that the term applies to. The term is applied to the union of the namespaces selected by this field and the ones listed in the namespaces field. null selector and null or empty namespaces list means "this pod's namespace". An empty selector ({}) matches all namespaces.
                                      properties:
                                        matchExpressions:
                                          description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                                          items:
                                            description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                            properties:
                                              key:
                                                description: key is the label key that the selector applies to.
                                                type: string
                                              operator:
                                                description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                                type: string
                                              values:
                                                description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                                          type: object
                                      type: object
                                    namespaces:
                                      description: namespaces specifies a static list of namespace names that the term applies to. The term is applied to the union of the namespaces listed in this field and the ones selected by namespaceSelector. null or empty namespaces list and null namespaceSelector means "this pod's namespace".
                                      items:
                                        type: string
                                      type: array
                                    topologyKey:
                                      description: This pod should be co-located (affinity) or not co-located (anti-affinity) with the pods matching the labelSelector in the specified namespaces, where co-located is defined as running on a node whose value of the label with key topologyKey matches that of any node on which any of the selected pods is running. Empty topologyKey is not allowed.
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                weight:
                                  description: weight associated with matching the corresponding podAffinityTerm, in the range 1-100.
                                  format: int32
                                  type: integer
                              required:
                              - podAffinityTerm
                              - weight
                              type: object
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: If the affinity requirements specified by this field are not met at scheduling time, the pod will not be scheduled onto the node. If the affinity requirements specified by this field cease to be met at some point during pod execution (e.g. due to a pod label update), the system may or may not try to eventually evict the pod from its node. When there are multiple elements, the lists of nodes corresponding to each podAffinityTerm are intersected, i.e. all terms must be satisfied.
                            items:
                              description: Defines a set of pods (namely those matching the labelSelector relative to the given namespace(s)) that this pod should be co-located (affinity) or not co-located (anti-affinity) with, where co-located is defined as running on a node whose value of the label with key <topologyKey> matches that of any node on which a pod of the set of pods is running
                              properties:
                                labelSelector:
                                  description: A label query over a set of resources, in this case pods. If it's null, this PodAffinityTerm matches with no Pods.
                                  properties:
                                    matchExpressions:
                                      description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                                      items:
                                        description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                        properties:
                                          key:
                                            description: key is the label key that the selector applies to.
                                            type: string
                                          operator:
                                            description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                            type: string
                                          values:
                                            description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                                      type: object
                                  type: object
                                matchLabelKeys:
                                  description: MatchLabelKeys is a set of pod label keys to select which pods will be taken into consideration. The keys are used to lookup values from the incoming pod labels, those key-value labels are merged with `labelSelector` as `key in (value)` to select the group of existing pods which pods will be taken into consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod labels will be ignored. The default value is empty. The same key is forbidden to exist in both matchLabelKeys and labelSelector. Also, matchLabelKeys cannot be set when labelSelector isn't set.
                                  items:
                                    type: string
                                  type: array
                                mismatchLabelKeys:
                                  description: MismatchLabelKeys is a set of pod label keys to select which pods will be taken into consideration. The keys are used to lookup values from the incoming pod labels, those key-value labels are merged with `labelSelector` as `key notin (value)` to select the group of existing pods which pods will be taken into consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod labels will be ignored. The default value is empty. The same key is forbidden to exist in both mismatchLabelKeys and labelSelector. Also, mismatchLabelKeys cannot be set when labelSelector isn't set.
                                  items:
                                    type: string
                                  type: array
                                namespaceSelector:
                                  description: A label query over the set of namespaces that the term applies to. The term is applied to the union of the namespaces selected by this field and the ones listed in the namespaces field. null selector and null or empty namespaces list means "this pod's namespace". An empty selector ({}) matches all namespaces.
                                  properties:
                                    matchExpressions:
                                      description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                                      items:
                                        description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                        properties:
                                          key:
                                            description: key is the label key that the selector applies to.
                                            type: string
                                          operator:
                                            description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                            type: string
                                          values:
                                            description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                                      type: object
                                  type: object
                                namespaces:
                                  description: namespaces specifies a static list of namespace names that the term applies to. The term is applied to the union of the namespaces listed in this field and the ones selected by namespaceSelector. null or empty namespaces list and null namespaceSelector means "this pod's namespace".
                                  items:
                                    type: string
                                  type: array
                                topologyKey:
                                  description: This pod should be co-located (affinity) or not co-located (anti-affinity) with the pods matching the labelSelector in the specified namespaces, where co-located is defined as running on a node whose value of the label with key topologyKey matches that of any node on which any of the selected pods is running. Empty topologyKey is not allowed.
                                  type: string
                              required:
                              - topologyKey
                              type: object
                            type: array
                        type: object
                      podAntiAffinity:
                        description: Describes pod anti-affinity scheduling rules (e.g. avoid putting this pod in the same node, zone, etc. as some other pod(s)).
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: The scheduler will prefer to schedule pods to nodes that satisfy the anti-affinity expressions specified by this field, but it may choose a node that violates one or more of the expressions. The node that is most preferred is the one with the greatest sum of weights, i.e. for each node that meets all of the scheduling requirements (resource request, requiredDuringScheduling anti-affinity expressions, etc.), compute a sum by iterating through the elements of this field and subtracting "weight" from the sum if the node has pods which matches the corresponding podAffinityTerm; the node(s) with the highest sum are the most preferred.
                            items:
                              description: The weights of all of the matched WeightedPodAffinityTerm fields are added per-node to find the most preferred node(s)
                              properties:
                                podAffinityTerm:
                                  description: Required. A pod affinity term, associated with the corresponding weight.
                                  properties:
                                    labelSelector:
                                      description: A label query over a set of resources, in this case pods. If it's null, this PodAffinityTerm matches with no Pods.
                                      properties:
                                        matchExpressions:
                                          description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                                          items:
                                            description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                            properties:
                                              key:
                                                description: key is the label key that the selector applies to.
                                                type: string
                                              operator:
                                                description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                                type: string
                                              values:
                                                description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      description: MatchLabelKeys is a set of pod label keys to select which pods will be taken into consideration. The keys are used to lookup values from the incoming pod labels, those key-value labels are merged with `labelSelector` as `key in (value)` to select the group of existing pods which pods will be taken into consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod labels will be ignored. The default value is empty. The same key is forbidden to exist in both matchLabelKeys and labelSelector. Also, matchLabelKeys cannot be set when labelSelector isn't set.
                                      items:
                                        type: string
                                      type: array
                                    mismatchLabelKeys:
                                      description: MismatchLabelKeys is a set of pod label keys to select which pods will be taken into consideration. The keys are used to lookup values from the incoming pod labels, those key-value labels are merged with `labelSelector` as `key notin (value)` to select the group of existing pods which pods will be taken into consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod labels will be ignored. The default value is empty. The same key is forbidden to exist in both mismatchLabelKeys and labelSelector. Also, mismatchLabelKeys cannot be set when labelSelector isn't set.
                                      items:
                                        type: string
                                      type: array
                                    namespaceSelector:
                                      description: A label query over the set of namespaces that the term applies to. The term is applied to the union of the namespaces selected by this field and the ones listed in the namespaces field. null selector and null or empty namespaces list means "this pod's namespace". An empty selector ({}) matches all namespaces.
                                      properties:
                                        matchExpressions:
                                          description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                                          items:
                                            description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                            properties:
                                              key:
                                                description: key is the label key that the selector applies to.
                                                type: string
                                              operator:
                                                description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                                type: string
                                              values:
                                                description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                                          type: object
                                      type: object
                                    namespaces:
                                      description: namespaces specifies a static list of namespace names that the term applies to. The term is applied to the union of the namespaces listed in this field and the ones selected by namespaceSelector. null or empty namespaces list and null namespaceSelector means "this pod's namespace".
                                      items:
                                        type: string
                                      type: array
                                    topologyKey:
                                      description: This pod should be co-located (affinity) or not co-located (anti-affinity) with the pods matching the labelSelector in the specified namespaces, where co-located is defined as running on a node whose value of the label with key topologyKey matches that of any node on which any of the selected pods is running. Empty topologyKey is not allowed.
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                weight:
                                  description: weight associated with matching the corresponding podAffinityTerm, in the range 1-100.
                                  format: int32
                                  type: integer
                              required:
                              - podAffinityTerm
                              - weight
                              type: object
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: If the anti-affinity requirements specified by this field are not met at scheduling time, the pod will not be scheduled onto the node. If the anti-affinity requirements specified by this field cease to be met at some point during pod execution (e.g. due to a pod label update), the system may or may not try to eventually evict the pod from its node. When there are multiple elements, the lists of nodes corresponding to each podAffinityTerm are intersected, i.e. all terms must be satisfied.
                            items:
                              description: Defines a set of pods (namely those matching the labelSelector relative to the given namespace(s)) that this pod should be co-located (affinity) or not co-located (anti-affinity) with, where co-located is defined as running on a node whose value of the label with key <topologyKey> matches that of any node on which a pod of the set of pods is running
                              properties:
                                labelSelector:
                                  description: A label query over a set of resources, in this case pods. If it's null, this PodAffinityTerm matches with no Pods.
                                  properties:
                                    matchExpressions:
                                      description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                                      items:
                                        description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                        properties:
                                          key:
                                            description: key is the label key that the selector applies to.
                                            type: string
                                          operator:
                                            description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                            type: string
                                          values:
                                            description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                                      type: object
                                  type: object
                                matchLabelKeys:
                                  description: MatchLabelKeys is a set of pod label keys to select which pods will be taken into consideration. The keys are used to lookup values from the incoming pod labels, those key-value labels are merged with `labelSelector` as `key in (value)` to select the group of existing pods which pods will be taken into consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod labels will be ignored. The default value is empty. The same key is forbidden to exist in both matchLabelKeys and labelSelector. Also, matchLabelKeys cannot be set when labelSelector isn't set.
                                  items:
                                    type: string
                                  type: array
                                mismatchLabelKeys:
                                  description: MismatchLabelKeys is a set of pod label keys to select which pods will be taken into consideration. The keys are used to lookup values from the incoming pod labels, those key-value labels are merged with `labelSelector` as `key notin (value)` to select the group of existing pods which pods will be taken into consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod labels will be ignored. The default value is empty. The same key is forbidden to exist in both mismatchLabelKeys and labelSelector. Also, mismatchLabelKeys cannot be set when labelSelector isn't set.
                                  items:
                                    type: string
                                  type: array
                                namespaceSelector:
                                  description: A label query over the set of namespaces that the term applies to. The term is applied to the union of the namespaces selected by this field and the ones listed in the namespaces field. null selector and null or empty namespaces list means "this pod's namespace". An empty selector ({}) matches all namespaces.
                                  properties:
                                    matchExpressions:
                                      description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                                      items:
                                        description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                        properties:
                                          key:
                                            description: key is the label key that the selector applies to.
                                            type: string
                                          operator:
                                            description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                            type: string
                                          values:
                                            description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                                      type: object
                                  type: object
                                namespaces:
                                  description: namespaces specifies a static list of namespace names that the term applies to. The term is applied to the union of the namespaces listed in this field and the ones selected by namespaceSelector. null or empty namespaces list and null namespaceSelector means "this pod's namespace".
                                  items:
                                    type: string
                                  type: array
                                topologyKey:
                                  description: This pod should be co-located (affinity) or not co-located (anti-affinity) with the pods matching the labelSelector in the specified namespaces, where co-located is defined as running on a node whose value of the label with key topologyKey matches that of any node on which any of the selected pods is running. Empty topologyKey is not allowed.
                                  type: string
                              required:
                              - topologyKey
                              type: object
                            type: array
                        type: object
                    type: object
                  annotations:
                    additionalProperties:
                      type: string
                    description: Annotations beside the operator's own.
                    maxProperties: 64
                    type: object
                  containerSecurityContext:
                    description: |-
                      The security context of the node's container. Fields that you leave out keep their defaults: no privilege
                      escalation, no capabilities, a read-only root file system.
                    properties:
                      allowPrivilegeEscalation:
                        type: boolean
                      appArmorProfile:
                        properties:
                          localhostProfile:
                            type: string
                          type:
                            type: string
                        required:
                        - type
                        type: object
                      capabilities:
                        properties:
                          add:
                            items:
                              type: string
                            type: array
                          drop:
                            items:
                              type: string
                            type: array
                        type: object
                      privileged:
                        type: boolean
                      procMount:
                        type: string
                      readOnlyRootFilesystem:
                        type: boolean
                      runAsGroup:
                        format: int64
                        type: integer
                      runAsNonRoot:
                        type: boolean
                      runAsUser:
                        format: int64
                        type: integer
                      seLinuxOptions:
                        properties:
                          level:
                            type: string
                          role:
                            type: string
                          type:
                            type: string
                          user:
                            type: string
                        type: object
                      seccompProfile:
                        properties:
                          localhostProfile:
                            type: string
                          type:
                            type: string
                        required:
                        - type
                        type: object
                      windowsOptions:
                        properties:
                          gmsaCredentialSpec:
                            type: string
                          gmsaCredentialSpecName:
                            type: string
                          hostProcess:
                            type: boolean
                          runAsUserName:
                            type: string
                        type: object
                    type: object
                  containers:
                    description: 'Sidecars: containers that run beside the node''s in each pod. A pod is ready only while they are, too.'
                    items:
                      properties:
                        args:
                          items:
                            type: string
                          type: array
                        command:
                          items:
                            type: string
                          type: array
                        env:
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
                          type: array
                        envFrom:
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
                          type: array
                        image:
                          type: string
                        imagePullPolicy:
                          type: string
                        lifecycle:
                          properties:
                            postStart:
                              properties:
                                exec:
                                  properties:
                                    command:
                                      items:
                                        type: string
                                      type: array
                                  type: object
                                httpGet:
                                  properties:
                                    host:
                                      type: string
                                    httpHeaders:
                                      items:
                                        properties:
                                          name:
                                            type: string
                                          value:
                                            type: string
                                        required:
                                        - name
                                        - value
                                        type: object
                                      type: array
                                    path:
                                      type: string
                                    port:
                                      x-kubernetes-int-or-string: true
                                    scheme:
                                      type: string
                                  required:
                                  - port
                                  type: object
                                sleep:
                                  properties:
                                    seconds:
                                      format: int64
                                      type: integer
                                  required:
                                  - seconds
                                  type: object
                                tcpSocket:
                                  properties:
                                    host:
                                      type: string
                                    port:
                                      x-kubernetes-int-or-string: true
                                  required:
                                  - port
                                  type: object
                              type: object
                            preStop:
                              properties:
                                exec:
                                  properties:
                                    command:
                                      items:
                                        type: string
                                      type: array
                                  type: object
                                httpGet:
                                  properties:
                                    host:
                                      type: string
                                    httpHeaders:
                                      items:
                                        properties:
                                          name:
                                            type: string
                                          value:
                                            type: string
                                        required:
                                        - name
                                        - value
                                        type: object
                                      type: array
                                    path:
                                      type: string
                                    port:
                                      x-kubernetes-int-or-string: true
                                    scheme:
                                      type: string
                                  required:
                                  - port
                                  type: object
                                sleep:
                                  properties:
                                    seconds:
                                      format: int64
                                      type: integer
                                  required:
                                  - seconds
                                  type: object
                                tcpSocket:
                                  properties:
                                    host:
                                      type: string
                                    port:
                                      x-kubernetes-int-or-string: true
                                  required:
                                  - port
                                  type: object
                              type: object
                            stopSignal:
                              type: string
                          type: object
                        livenessProbe:
                          properties:
                            exec:
                              properties:
                                command:
                                  items:
                                    type: string
                                  type: array
                              type: object
                            failureThreshold:
                              format: int32
                              type: integer
                            grpc:
                              properties:
                                port:
                                  format: int32
                                  type: integer
                                service:
                                  type: string
                              required:
                              - port
                              type: object
                            httpGet:
                              properties:
                                host:
                                  type: string
                                httpHeaders:
                                  items:
                                    properties:
                                      name:
                                        type: string
                                      value:
                                        type: string
                                    required:
                                    - name
                                    - value
                                    type: object
                                  type: array
                                path:
                                  type: string
                                port:
                                  x-kubernetes-int-or-string: true
                                scheme:
                                  type: string
                              required:
                              - port
                              type: object
                            initialDelaySeconds:
                              format: int32
                              type: integer
                            periodSeconds:
                              format: int32
                              type: integer
                            successThreshold:
                              format: int32
                              type: integer
                            tcpSocket:
                              properties:
                                host:
                                  type: string
                                port:
                                  x-kubernetes-int-or-string: true
                              required:
                              - port
                              type: object
                            terminationGracePeriodSeconds:
                              format: int64
                              type: integer
                            timeoutSeconds:
                              format: int32
                              type: integer
                          type: object
                        name:
                          type: string
                        ports:
                          items:
                            properties:
                              containerPort:
                                format: int32
                                type: integer
                              hostIP:
                                type: string
                              hostPort:
                                format: int32
                                type: integer
                              name:
                                type: string
                              protocol:
                                type: string
                            required:
                            - containerPort
                            type: object
                          type: array
                        readinessProbe:
                          properties:
                            exec:
                              properties:
                                command:
                                  items:
                                    type: string
                                  type: array
                              type: object
                            failureThreshold:
                              format: int32
                              type: integer
                            grpc:
                              properties:
                                port:
                                  format: int32
                                  type: integer
                                service:
                                  type: string
                              required:
                              - port
                              type: object
                            httpGet:
                              properties:
                                host:
                                  type: string
                                httpHeaders:
                                  items:
                                    properties:
                                      name:
                                        type: string
                                      value:
                                        type: string
                                    required:
                                    - name
                                    - value
                                    type: object
                                  type: array
                                path:
                                  type: string
                                port:
                                  x-kubernetes-int-or-string: true
                                scheme:
                                  type: string
                              required:
                              - port
                              type: object
                            initialDelaySeconds:
                              format: int32
                              type: integer
                            periodSeconds:
                              format: int32
                              type: integer
                            successThreshold:
                              format: int32
                              type: integer
                            tcpSocket:
                              properties:
                                host:
                                  type: string
                                port:
                                  x-kubernetes-int-or-string: true
                              required:
                              - port
                              type: object
                            terminationGracePeriodSeconds:
                              format: int64
                              type: integer
                            timeoutSeconds:
                              format: int32
                              type: integer
                          type: object
                        resizePolicy:
                          items:
                            properties:
                              resourceName:
                                type: string
                              restartPolicy:
                                type: string
                            required:
                            - resourceName
                            - restartPolicy
                            type: object
                          type: array
                        resources:
                          properties:
                            claims:
                              items:
                                properties:
                                  name:
                                    type: string
                                  request:
                                    type: string
                                required:
                                - name
                                type: object
                              type: array
                            limits:
                              additionalProperties:
                                x-kubernetes-int-or-string: true
                              type: object
                            requests:
                              additionalProperties:
                                x-kubernetes-int-or-string: true
                              type: object
                          type: object
                        restartPolicy:
                          type: string
                        restartPolicyRules:
                          items:
                            properties:
                              action:
                                type: string
                              exitCodes:
                                properties:
                                  operator:
                                    type: string
                                  values:
                                    items:
                                      format: int32
                                      type: integer
                                    type: array
                                required:
                                - operator
                                type: object
                            required:
                            - action
                            type: object
                          type: array
                        securityContext:
                          properties:
                            allowPrivilegeEscalation:
                              type: boolean
                            appArmorProfile:
                              properties:
                                localhostProfile:
                                  type: string
                                type:
                                  type: string
                              required:
                              - type
                              type: object
                            capabilities:
                              properties:
                                add:
                                  items:
                                    type: string
                                  type: array
                                drop:
                                  items:
                                    type: string
                                  type: array
                              type: object
                            privileged:
                              type: boolean
                            procMount:
                              type: string
                            readOnlyRootFilesystem:
                              type: boolean
                            runAsGroup:
                              format: int64
                              type: integer
                            runAsNonRoot:
                              type: boolean
                            runAsUser:
                              format: int64
                              type: integer
                            seLinuxOptions:
                              properties:
                                level:
                                  type: string
                                role:
                                  type: string
                                type:
                                  type: string
                                user:
                                  type: string
                              type: object
                            seccompProfile:
                              properties:
                                localhostProfile:
                                  type: string
                                type:
                                  type: string
                              required:
                              - type
                              type: object
                            windowsOptions:
                              properties:
                                gmsaCredentialSpec:
                                  type: string
                                gmsaCredentialSpecName:
                                  type: string
                                hostProcess:
                                  type: boolean
                                runAsUserName:
                                  type: string
                              type: object
                          type: object
                        startupProbe:
                          properties:
                            exec:
                              properties:
                                command:
                                  items:
                                    type: string
                                  type: array
                              type: object
                            failureThreshold:
                              format: int32
                              type: integer
                            grpc:
                              properties:
                                port:
                                  format: int32
                                  type: integer
                                service:
                                  type: string
                              required:
                              - port
                              type: object
                            httpGet:
                              properties:
                                host:
                                  type: string
                                httpHeaders:
                                  items:
                                    properties:
                                      name:
                                        type: string
                                      value:
                                        type: string
                                    required:
                                    - name
                                    - value
                                    type: object
                                  type: array
                                path:
                                  type: string
                                port:
                                  x-kubernetes-int-or-string: true
                                scheme:
                                  type: string
                              required:
                              - port
                              type: object
                            initialDelaySeconds:
                              format: int32
                              type: integer
                            periodSeconds:
                              format: int32
                              type: integer
                            successThreshold:
                              format: int32
                              type: integer
                            tcpSocket:
                              properties:
                                host:
                                  type: string
                                port:
                                  x-kubernetes-int-or-string: true
                              required:
                              - port
                              type: object
                            terminationGracePeriodSeconds:
                              format: int64
                              type: integer
                            timeoutSeconds:
                              format: int32
                              type: integer
                          type: object
                        stdin:
                          type: boolean
                        stdinOnce:
                          type: boolean
                        terminationMessagePath:
                          type: string
                        terminationMessagePolicy:
                          type: string
                        tty:
                          type: boolean
                        volumeDevices:
                          items:
                            properties:
                              devicePath:
                                type: string
                              name:
                                type: string
                            required:
                            - devicePath
                            - name
                            type: object
                          type: array
                        volumeMounts:
                          items:
                            properties:
                              mountPath:
                                type: string
                              mountPropagation:
                                type: string
                              name:
                                type: string
                              readOnly:
                                type: boolean
                              recursiveReadOnly:
                                type: string
                              subPath:
                                type: string
                              subPathExpr:
                                type: string
                            required:
                            - mountPath
                            - name
                            type: object
                          type: array
                        workingDir:
                          type: string
                      required:
                      - name
                      type: object
                    maxItems: 8
                    type: array
                    x-kubernetes-list-type: atomic
                  env:
                    description: More environment variables of the node's container. The node's own settings belong in `config`.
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
                  imagePullSecrets:
                    description: Secrets with which the image is pulled.
                    items:
                      description: LocalObjectReference contains enough information to let you locate the referenced object inside the same namespace.
                      properties:
                        name:
                          description: 'Name of the referent. This field is effectively required, but due to backwards compatibility is allowed to be empty. Instances of this type with an empty value here are almost certainly wrong. More info: https://kubernetes.io/docs/concepts/overview/working-with-objects/names/#names'
                          type: string
                      required:
                      - name
                      type: object
                    maxItems: 16
                    type: array
                    x-kubernetes-list-type: atomic
                  labels:
                    additionalProperties:
                      maxLength: 63
                      pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                      type: string
                    description: Labels beside the operator's own.
                    maxProperties: 64
                    type: object
                  nodeSelector:
                    additionalProperties:
                      maxLength: 63
                      pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                      type: string
                    description: Labels that a Kubernetes node needs, beside that of the zone.
                    maxProperties: 64
                    type: object
                  priorityClassName:
                    description: The priority class.
                    maxLength: 253
                    minLength: 1
                    type: string
                  securityContext:
                    description: |-
                      The security context of the pods. Default: user, group and fsGroup 65532. When this is given, even as `{}`, the
                      pods have only the users and groups that it names: OpenShift chooses them itself and refuses fixed ones.
                      runAsNonRoot, seccompProfile and fsGroupChangePolicy keep the operator's values unless it names others.
                    properties:
                      appArmorProfile:
                        properties:
                          localhostProfile:
                            type: string
                          type:
                            type: string
                        required:
                        - type
                        type: object
                      fsGroup:
                        format: int64
                        type: integer
                      fsGroupChangePolicy:
                        type: string
                      runAsGroup:
                        format: int64
                        type: integer
                      runAsNonRoot:
                        type: boolean
                      runAsUser:
                        format: int64
                        type: integer
                      seLinuxChangePolicy:
                        type: string
                      seLinuxOptions:
                        properties:
                          level:
                            type: string
                          role:
                            type: string
                          type:
                            type: string
                          user:
                            type: string
                        type: object
                      seccompProfile:
                        properties:
                          localhostProfile:
                            type: string
                          type:
                            type: string
                        required:
                        - type
                        type: object
                      supplementalGroups:
                        items:
                          format: int64
                          type: integer
                        type: array
                      supplementalGroupsPolicy:
                        type: string
                      sysctls:
                        items:
                          properties:
                            name:
                              type: string
                            value:
                              type: string
                          required:
                          - name
                          - value
                          type: object
                        type: array
                      windowsOptions:
                        properties:
                          gmsaCredentialSpec:
                            type: string
                          gmsaCredentialSpecName:
                            type: string
                          hostProcess:
                            type: boolean
                          runAsUserName:
                            type: string
                        type: object
                    type: object
                  terminationGracePeriodSeconds:
                    default: 60
                    description: |-
                      How many seconds a node has to finish its requests and hand over its hints before it is killed. 10 to 3600,
                      default 60.
                    maximum: 3600.0
                    minimum: 10.0
                    type: integer
                  tolerations:
                    description: The taints that the pods tolerate.
                    items:
                      description: The pod this Toleration is attached to tolerates any taint that matches the triple <key,value,effect> using the matching operator <operator>.
                      properties:
                        effect:
                          description: Effect indicates the taint effect to match. Empty means match all taint effects. When specified, allowed values are NoSchedule, PreferNoSchedule and NoExecute.
                          type: string
                        key:
                          description: Key is the taint key that the toleration applies to. Empty means match all taint keys. If the key is empty, operator must be Exists; this combination means to match all values and all keys.
                          type: string
                        operator:
                          description: Operator represents a key's relationship to the value. Valid operators are Exists and Equal. Defaults to Equal. Exists is equivalent to wildcard for value, so that a pod can tolerate all taints of a particular category.
                          type: string
                        tolerationSeconds:
                          description: TolerationSeconds represents the period of time the toleration (which must be of effect NoExecute, otherwise this field is ignored) tolerates the taint. By default, it is not set, which means tolerate the taint forever (do not evict). Zero and negative values will be treated as 0 (evict immediately) by the system.
                          format: int64
                          type: integer
                        value:
                          description: Value is the taint value the toleration matches to. If the operator is Exists, the value should be empty, otherwise just a regular string.
                          type: string
                      type: object
                    maxItems: 64
                    type: array
                    x-kubernetes-list-type: atomic
                  topologySpreadConstraints:
                    description: |-
                      How the pods spread over the Kubernetes nodes, beside the operator's own affinities. A constraint without a
                      labelSelector counts the pods of this cluster.
                    items:
                      description: TopologySpreadConstraint specifies how to spread matching pods among the given topology.
                      properties:
                        labelSelector:
                          description: LabelSelector is used to find matching pods. Pods that match this label selector are counted to determine the number of pods in their corresponding topology domain.
                          properties:
                            matchExpressions:
                              description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                              items:
                                description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                properties:
                                  key:
                                    description: key is the label key that the selector applies to.
                                    type: string
                                  operator:
                                    description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                    type: string
                                  values:
                                    description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                    items:
                                      type: string
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              type: array
                            matchLabels:
                              additionalProperties:
                                type: string
                              description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                              type: object
                          type: object
                        matchLabelKeys:
                          description: |-
                            MatchLabelKeys is a set of pod label keys to select the pods over which spreading will be calculated. The keys are used to lookup values from the incoming pod labels, those key-value labels are ANDed with labelSelector to select the group of existing pods over which spreading will be calculated for the incoming pod. The same key is forbidden to exist in both MatchLabelKeys and LabelSelector. MatchLabelKeys cannot be set when LabelSelector isn't set. Keys that don't exist in the incoming pod labels will be ignored. A null or empty list means only match against labelSelector.

                            This is a beta field and requires the MatchLabelKeysInPodTopologySpread feature gate to be enabled (enabled by default).
                          items:
                            type: string
                          type: array
                        maxSkew:
                          description: 'MaxSkew describes the degree to which pods may be unevenly distributed. When `whenUnsatisfiable=DoNotSchedule`, it is the maximum permitted difference between the number of matching pods in the target topology and the global minimum. The global minimum is the minimum number of matching pods in an eligible domain or zero if the number of eligible domains is less than MinDomains. For example, in a 3-zone cluster, MaxSkew is set to 1, and pods with the same labelSelector spread as 2/2/1: In this case, the global minimum is 1. | zone1 | zone2 | zone3 | |  P P  |  P P  |   P   | - if MaxSkew is 1, incoming pod can only be scheduled to zone3 to become 2/2/2; scheduling it onto zone1(zone2) would make the ActualSkew(3-1) on zone1(zone2) violate MaxSkew(1). - if MaxSkew is 2, incoming pod can be scheduled onto any zone. When `whenUnsatisfiable=ScheduleAnyway`, it is used to give higher precedence to topologies that satisfy it. It''s a required field. Default value is 1 and 0 is not allowed.'
                          format: int32
                          type: integer
                        minDomains:
                          description: |-
                            MinDomains indicates a minimum number of eligible domains. When the number of eligible domains with matching topology keys is less than minDomains, Pod Topology Spread treats "global minimum" as 0, and then the calculation of Skew is performed. And when the number of eligible domains with matching topology keys equals or greater than minDomains, this value has no effect on scheduling. As a result, when the number of eligible domains is less than minDomains, scheduler won't schedule more than maxSkew Pods to those domains. If value is nil, the constraint behaves as if MinDomains is equal to 1. Valid values are integers greater than 0. When value is not nil, WhenUnsatisfiable must be DoNotSchedule.

                            For example, in a 3-zone cluster, MaxSkew is set to 2, MinDomains is set to 5 and pods with the same labelSelector spread as 2/2/2: | zone1 | zone2 | zone3 | |  P P  |  P P  |  P P  | The number of domains is less than 5(MinDomains), so "global minimum" is treated as 0. In this situation, new pod with the same labelSelector cannot be scheduled, because computed skew will be 3(3 - 0) if new Pod is scheduled to any of the three zones, it will violate MaxSkew.
                          format: int32
                          type: integer
                        nodeAffinityPolicy:
                          description: |-
                            NodeAffinityPolicy indicates how we will treat Pod's nodeAffinity/nodeSelector when calculating pod topology spread skew. Options are: - Honor: only nodes matching nodeAffinity/nodeSelector are included in the calculations. - Ignore: nodeAffinity/nodeSelector are ignored. All nodes are included in the calculations.

                            If this value is nil, the behavior is equivalent to the Honor policy.
                          type: string
                        nodeTaintsPolicy:
                          description: |-
                            NodeTaintsPolicy indicates how we will treat node taints when calculating pod topology spread skew. Options are: - Honor: nodes without taints, along with tainted nodes for which the incoming pod has a toleration, are included. - Ignore: node taints are ignored. All nodes are included.

                            If this value is nil, the behavior is equivalent to the Ignore policy.
                          type: string
                        topologyKey:
                          description: TopologyKey is the key of node labels. Nodes that have a label with this key and identical values are considered to be in the same topology. We consider each <key, value> as a "bucket", and try to put balanced number of pods into each bucket. We define a domain as a particular instance of a topology. Also, we define an eligible domain as a domain whose nodes meet the requirements of nodeAffinityPolicy and nodeTaintsPolicy. e.g. If TopologyKey is "kubernetes.io/hostname", each Node is a domain of that topology. And, if TopologyKey is "topology.kubernetes.io/zone", each zone is a domain of that topology. It's a required field.
                          type: string
                        whenUnsatisfiable:
                          description: |-
                            WhenUnsatisfiable indicates how to deal with a pod if it doesn't satisfy the spread constraint. - DoNotSchedule (default) tells the scheduler not to schedule it. - ScheduleAnyway tells the scheduler to schedule the pod in any location,
                              but giving higher precedence to topologies that would help reduce the
                              skew.
                            A constraint is considered "Unsatisfiable" for an incoming pod if and only if every possible node assignment for that pod would violate "MaxSkew" on some topology. For example, in a 3-zone cluster, MaxSkew is set to 1, and pods with the same labelSelector spread as 3/1/1: | zone1 | zone2 | zone3 | | P P P |   P   |   P   | If WhenUnsatisfiable is set to DoNotSchedule, incoming pod can only be scheduled to zone2(zone3) to become 3/2/1(3/1/2) as ActualSkew(2-1) on zone2(zone3) satisfies MaxSkew(1). In other words, the cluster can still be imbalanced, but scheduler won't make it *more* imbalanced. It's a required field.
                          type: string
                      required:
                      - maxSkew
                      - topologyKey
                      - whenUnsatisfiable
                      type: object
                    maxItems: 16
                    type: array
                    x-kubernetes-list-type: atomic
                  volumeMounts:
                    description: Where the node's container mounts volumes of `volumes`.
                    items:
                      properties:
                        mountPath:
                          type: string
                        mountPropagation:
                          type: string
                        name:
                          type: string
                        readOnly:
                          type: boolean
                        recursiveReadOnly:
                          type: string
                        subPath:
                          type: string
                        subPathExpr:
                          type: string
                      required:
                      - mountPath
                      - name
                      type: object
                    maxItems: 16
                    type: array
                    x-kubernetes-list-type: atomic
                  volumes:
                    description: More volumes of the pods, for `containers` and `volumeMounts`.
                    items:
                      properties:
                        awsElasticBlockStore:
                          properties:
                            fsType:
                              type: string
                            partition:
                              format: int32
                              type: integer
                            readOnly:
                              type: boolean
                            volumeID:
                              type: string
                          required:
                          - volumeID
                          type: object
                        azureDisk:
                          properties:
                            cachingMode:
                              type: string
                            diskName:
                              type: string
                            diskURI:
                              type: string
                            fsType:
                              type: string
                            kind:
                              type: string
                            readOnly:
                              type: boolean
                          required:
                          - diskName
                          - diskURI
                          type: object
                        azureFile:
                          properties:
                            readOnly:
                              type: boolean
                            secretName:
                              type: string
                            shareName:
                              type: string
                          required:
                          - secretName
                          - shareName
                          type: object
                        cephfs:
                          properties:
                            monitors:
                              items:
                                type: string
                              type: array
                            path:
                              type: string
                            readOnly:
                              type: boolean
                            secretFile:
                              type: string
                            secretRef:
                              properties:
                                name:
                                  type: string
                              required:
                              - name
                              type: object
                            user:
                              type: string
                          required:
                          - monitors
                          type: object
                        cinder:
                          properties:
                            fsType:
                              type: string
                            readOnly:
                              type: boolean
                            secretRef:
                              properties:
                                name:
                                  type: string
                              required:
                              - name
                              type: object
                            volumeID:
                              type: string
                          required:
                          - volumeID
                          type: object
                        configMap:
                          properties:
                            defaultMode:
                              format: int32
                              type: integer
                            items:
                              items:
                                properties:
                                  key:
                                    type: string
                                  mode:
                                    format: int32
                                    type: integer
                                  path:
                                    type: string
                                required:
                                - key
                                - path
                                type: object
                              type: array
                            name:
                              type: string
                            optional:
                              type: boolean
                          required:
                          - name
                          type: object
                        csi:
                          properties:
                            driver:
                              type: string
                            fsType:
                              type: string
                            nodePublishSecretRef:
                              properties:
                                name:
                                  type: string
                              required:
                              - name
                              type: object
                            readOnly:
                              type: boolean
                            volumeAttributes:
                              additionalProperties:
                                type: string
                              type: object
                          required:
                          - driver
                          type: object
                        downwardAPI:
                          properties:
                            defaultMode:
                              format: int32
                              type: integer
                            items:
                              items:
                                properties:
                                  fieldRef:
                                    properties:
                                      apiVersion:
                                        type: string
                                      fieldPath:
                                        type: string
                                    required:
                                    - fieldPath
                                    type: object
                                  mode:
                                    format: int32
                                    type: integer
                                  path:
                                    type: string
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
                                required:
                                - path
                                type: object
                              type: array
                          type: object
                        emptyDir:
                          properties:
                            medium:
                              type: string
                            sizeLimit:
                              x-kubernetes-int-or-string: true
                          type: object
                        ephemeral:
                          properties:
                            volumeClaimTemplate:
                              properties:
                                metadata:
                                  properties:
                                    annotations:
                                      additionalProperties:
                                        type: string
                                      type: object
                                    creationTimestamp:
                                      format: date-time
                                      type: string
                                    deletionGracePeriodSeconds:
                                      format: int64
                                      type: integer
                                    deletionTimestamp:
                                      format: date-time
                                      type: string
                                    finalizers:
                                      items:
                                        type: string
                                      type: array
                                    generateName:
                                      type: string
                                    generation:
                                      format: int64
                                      type: integer
                                    labels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                    managedFields:
                                      items:
                                        properties:
                                          apiVersion:
                                            type: string
                                          fieldsType:
                                            type: string
                                          fieldsV1:
                                            type: object
                                          manager:
                                            type: string
                                          operation:
                                            type: string
                                          subresource:
                                            type: string
                                          time:
                                            format: date-time
                                            type: string
                                        type: object
                                      type: array
                                    name:
                                      type: string
                                    namespace:
                                      type: string
                                    ownerReferences:
                                      items:
                                        properties:
                                          apiVersion:
                                            type: string
                                          blockOwnerDeletion:
                                            type: boolean
                                          controller:
                                            type: boolean
                                          kind:
                                            type: string
                                          name:
                                            type: string
                                          uid:
                                            type: string
                                        required:
                                        - apiVersion
                                        - kind
                                        - name
                                        - uid
                                        type: object
                                      type: array
                                    resourceVersion:
                                      type: string
                                    selfLink:
                                      type: string
                                    uid:
                                      type: string
                                  type: object
                                spec:
                                  properties:
                                    accessModes:
                                      items:
                                        type: string
                                      type: array
                                    dataSource:
                                      properties:
                                        apiGroup:
                                          type: string
                                        kind:
                                          type: string
                                        name:
                                          type: string
                                      required:
                                      - kind
                                      - name
                                      type: object
                                    dataSourceRef:
                                      properties:
                                        apiGroup:
                                          type: string
                                        kind:
                                          type: string
                                        name:
                                          type: string
                                        namespace:
                                          type: string
                                      required:
                                      - kind
                                      - name
                                      type: object
                                    resources:
                                      properties:
                                        limits:
                                          additionalProperties:
                                            x-kubernetes-int-or-string: true
                                          type: object
                                        requests:
                                          additionalProperties:
                                            x-kubernetes-int-or-string: true
                                          type: object
                                      type: object
                                    selector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    storageClassName:
                                      type: string
                                    volumeAttributesClassName:
                                      type: string
                                    volumeMode:
                                      type: string
                                    volumeName:
                                      type: string
                                  type: object
                              required:
                              - spec
                              type: object
                          type: object
                        fc:
                          properties:
                            fsType:
                              type: string
                            lun:
                              format: int32
                              type: integer
                            readOnly:
                              type: boolean
                            targetWWNs:
                              items:
                                type: string
                              type: array
                            wwids:
                              items:
                                type: string
                              type: array
                          type: object
                        flexVolume:
                          properties:
                            driver:
                              type: string
                            fsType:
                              type: string
                            options:
                              additionalProperties:
                                type: string
                              type: object
                            readOnly:
                              type: boolean
                            secretRef:
                              properties:
                                name:
                                  type: string
                              required:
                              - name
                              type: object
                          required:
                          - driver
                          type: object
                        flocker:
                          properties:
                            datasetName:
                              type: string
                            datasetUUID:
                              type: string
                          type: object
                        gcePersistentDisk:
                          properties:
                            fsType:
                              type: string
                            partition:
                              format: int32
                              type: integer
                            pdName:
                              type: string
                            readOnly:
                              type: boolean
                          required:
                          - pdName
                          type: object
                        gitRepo:
                          properties:
                            directory:
                              type: string
                            repository:
                              type: string
                            revision:
                              type: string
                          required:
                          - repository
                          type: object
                        glusterfs:
                          properties:
                            endpoints:
                              type: string
                            path:
                              type: string
                            readOnly:
                              type: boolean
                          required:
                          - endpoints
                          - path
                          type: object
                        hostPath:
                          properties:
                            path:
                              type: string
                            type:
                              type: string
                          required:
                          - path
                          type: object
                        image:
                          properties:
                            pullPolicy:
                              type: string
                            reference:
                              type: string
                          type: object
                        iscsi:
                          properties:
                            chapAuthDiscovery:
                              type: boolean
                            chapAuthSession:
                              type: boolean
                            fsType:
                              type: string
                            initiatorName:
                              type: string
                            iqn:
                              type: string
                            iscsiInterface:
                              type: string
                            lun:
                              format: int32
                              type: integer
                            portals:
                              items:
                                type: string
                              type: array
                            readOnly:
                              type: boolean
                            secretRef:
                              properties:
                                name:
                                  type: string
                              required:
                              - name
                              type: object
                            targetPortal:
                              type: string
                          required:
                          - iqn
                          - lun
                          - targetPortal
                          type: object
                        name:
                          type: string
                        nfs:
                          properties:
                            path:
                              type: string
                            readOnly:
                              type: boolean
                            server:
                              type: string
                          required:
                          - path
                          - server
                          type: object
                        persistentVolumeClaim:
                          properties:
                            claimName:
                              type: string
                            readOnly:
                              type: boolean
                          required:
                          - claimName
                          type: object
                        photonPersistentDisk:
                          properties:
                            fsType:
                              type: string
                            pdID:
                              type: string
                          required:
                          - pdID
                          type: object
                        portworxVolume:
                          properties:
                            fsType:
                              type: string
                            readOnly:
                              type: boolean
                            volumeID:
                              type: string
                          required:
                          - volumeID
                          type: object
                        projected:
                          properties:
                            defaultMode:
                              format: int32
                              type: integer
                            sources:
                              items:
                                properties:
                                  clusterTrustBundle:
                                    properties:
                                      labelSelector:
                                        properties:
                                          matchExpressions:
                                            items:
                                              properties:
                                                key:
                                                  type: string
                                                operator:
                                                  type: string
                                                values:
                                                  items:
                                                    type: string
                                                  type: array
                                              required:
                                              - key
                                              - operator
                                              type: object
                                            type: array
                                          matchLabels:
                                            additionalProperties:
                                              type: string
                                            type: object
                                        type: object
                                      name:
                                        type: string
                                      optional:
                                        type: boolean
                                      path:
                                        type: string
                                      signerName:
                                        type: string
                                    required:
                                    - path
                                    type: object
                                  configMap:
                                    properties:
                                      items:
                                        items:
                                          properties:
                                            key:
                                              type: string
                                            mode:
                                              format: int32
                                              type: integer
                                            path:
                                              type: string
                                          required:
                                          - key
                                          - path
                                          type: object
                                        type: array
                                      name:
                                        type: string
                                      optional:
                                        type: boolean
                                    required:
                                    - name
                                    type: object
                                  downwardAPI:
                                    properties:
                                      items:
                                        items:
                                          properties:
                                            fieldRef:
                                              properties:
                                                apiVersion:
                                                  type: string
                                                fieldPath:
                                                  type: string
                                              required:
                                              - fieldPath
                                              type: object
                                            mode:
                                              format: int32
                                              type: integer
                                            path:
                                              type: string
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
                                          required:
                                          - path
                                          type: object
                                        type: array
                                    type: object
                                  podCertificate:
                                    properties:
                                      certificateChainPath:
                                        type: string
                                      credentialBundlePath:
                                        type: string
                                      keyPath:
                                        type: string
                                      keyType:
                                        type: string
                                      maxExpirationSeconds:
                                        format: int32
                                        type: integer
                                      signerName:
                                        type: string
                                    required:
                                    - keyType
                                    - signerName
                                    type: object
                                  secret:
                                    properties:
                                      items:
                                        items:
                                          properties:
                                            key:
                                              type: string
                                            mode:
                                              format: int32
                                              type: integer
                                            path:
                                              type: string
                                          required:
                                          - key
                                          - path
                                          type: object
                                        type: array
                                      name:
                                        type: string
                                      optional:
                                        type: boolean
                                    required:
                                    - name
                                    type: object
                                  serviceAccountToken:
                                    properties:
                                      audience:
                                        type: string
                                      expirationSeconds:
                                        format: int64
                                        type: integer
                                      path:
                                        type: string
                                    required:
                                    - path
                                    type: object
                                type: object
                              type: array
                          type: object
                        quobyte:
                          properties:
                            group:
                              type: string
                            readOnly:
                              type: boolean
                            registry:
                              type: string
                            tenant:
                              type: string
                            user:
                              type: string
                            volume:
                              type: string
                          required:
                          - registry
                          - volume
                          type: object
                        rbd:
                          properties:
                            fsType:
                              type: string
                            image:
                              type: string
                            keyring:
                              type: string
                            monitors:
                              items:
                                type: string
                              type: array
                            pool:
                              type: string
                            readOnly:
                              type: boolean
                            secretRef:
                              properties:
                                name:
                                  type: string
                              required:
                              - name
                              type: object
                            user:
                              type: string
                          required:
                          - image
                          - monitors
                          type: object
                        scaleIO:
                          properties:
                            fsType:
                              type: string
                            gateway:
                              type: string
                            protectionDomain:
                              type: string
                            readOnly:
                              type: boolean
                            secretRef:
                              properties:
                                name:
                                  type: string
                              required:
                              - name
                              type: object
                            sslEnabled:
                              type: boolean
                            storageMode:
                              type: string
                            storagePool:
                              type: string
                            system:
                              type: string
                            volumeName:
                              type: string
                          required:
                          - gateway
                          - secretRef
                          - system
                          type: object
                        secret:
                          properties:
                            defaultMode:
                              format: int32
                              type: integer
                            items:
                              items:
                                properties:
                                  key:
                                    type: string
                                  mode:
                                    format: int32
                                    type: integer
                                  path:
                                    type: string
                                required:
                                - key
                                - path
                                type: object
                              type: array
                            optional:
                              type: boolean
                            secretName:
                              type: string
                          type: object
                        storageos:
                          properties:
                            fsType:
                              type: string
                            readOnly:
                              type: boolean
                            secretRef:
                              properties:
                                name:
                                  type: string
                              required:
                              - name
                              type: object
                            volumeName:
                              type: string
                            volumeNamespace:
                              type: string
                          type: object
                        vsphereVolume:
                          properties:
                            fsType:
                              type: string
                            storagePolicyID:
                              type: string
                            storagePolicyName:
                              type: string
                            volumePath:
                              type: string
                          required:
                          - volumePath
                          type: object
                      required:
                      - name
                      type: object
                    maxItems: 16
                    type: array
                    x-kubernetes-list-type: atomic
                type: object
                x-kubernetes-validations:
                - fieldPath: .labels
                  message: 'labels that begin with dynamo-k8s.io/ or app.kubernetes.io/ are reserved for the operator: choose other names'
                  rule: '!has(self.labels) || self.labels.all(k, !k.startsWith(''dynamo-k8s.io/'') && !k.startsWith(''app.kubernetes.io/''))'
                - fieldPath: .annotations
                  message: 'annotations that begin with dynamo-k8s.io/ are reserved for the operator: choose other names'
                  rule: '!has(self.annotations) || self.annotations.all(k, !k.startsWith(''dynamo-k8s.io/''))'
                - fieldPath: .env
                  message: 'POD_NAME and variables that begin with DYNAMO_NODE_ are reserved for the operator: write the node''s settings into spec.config'
                  rule: '!has(self.env) || self.env.all(e, e.name != ''POD_NAME'' && !e.name.startsWith(''DYNAMO_NODE_''))'
                - fieldPath: .containers
                  message: 'the container called node is reserved for the operator: give yours another name'
                  rule: '!has(self.containers) || self.containers.all(c, c.name != ''node'')'
                - fieldPath: .volumes
                  message: 'the volumes data, config, trust, signer, tls, tokens, dynamodb-keys and dynamodb-tls are reserved for the operator: give yours another name'
                  rule: '!has(self.volumes) || self.volumes.all(v, !(v.name in [''data'', ''config'', ''trust'', ''signer'', ''tls'', ''tokens'', ''dynamodb-keys'', ''dynamodb-tls'']))'
              region:
                description: |-
                  Makes the cluster a region of global tables. The operator then runs the replicator, which sends their writes to
                  the other regions.
                properties:
                  links:
                    description: |-
                      The other regions, up to four. Each of them needs a link back. Changing them restarts the replicator, and no
                      node.
                    items:
                      description: The way to another region.
                      properties:
                        endpoint:
                          description: |-
                            The clients' port of that cluster, as host:port. Several are separated by commas. The host has to be among its
                            tls.extraNames, unless the Secret has a `server-name`.
                          maxLength: 1024
                          pattern: ^[^\s,/]+:[0-9]+(,[^\s,/]+:[0-9]+)*$
                          type: string
                        name:
                          description: That cluster's region.name.
                          maxLength: 32
                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                          type: string
                        plaintext:
                          description: Whether that cluster has tls.mode `Plaintext`. The items then travel unencrypted.
                          type: boolean
                        secretName:
                          description: |-
                            The Secret in this namespace with that cluster's `ca.crt`, and with a `tls.crt` and `tls.key` or a `token` of
                            the role `link`. The replicator loads changes without a restart.
                          maxLength: 253
                          pattern: ^[a-z0-9][-a-z0-9.]*$
                          type: string
                      required:
                      - endpoint
                      - name
                      type: object
                      x-kubernetes-validations:
                      - fieldPath: .secretName
                        message: 'a link needs either credentials or plaintext: set secretName, or plaintext: true if that cluster has no TLS'
                        rule: has(self.secretName) != (has(self.plaintext) && self.plaintext)
                    maxItems: 4
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  name:
                    description: |-
                      The region's name, such as eu-west-1: up to 32 characters a-z, 0-9 and -. It cannot change while a table has
                      other regions.
                    maxLength: 32
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                    type: string
                  replicator:
                    default:
                      timeoutSeconds: 86400
                    description: The settings of the replicator's pod. It has the role `restore`, and timeoutSeconds has no effect.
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
                          description: EnvVar represents an environment variable present in a Container.
                          properties:
                            name:
                              description: Name of the environment variable. May consist of any printable ASCII characters except '='.
                              type: string
                            value:
                              description: 'Variable references $(VAR_NAME) are expanded using the previously defined environment variables in the container and any service environment variables. If a variable cannot be resolved, the reference in the input string will be unchanged. Double $$ are reduced to a single $, which allows for escaping the $(VAR_NAME) syntax: i.e. "$$(VAR_NAME)" will produce the string literal "$(VAR_NAME)". Escaped references will never be expanded, regardless of whether the variable exists or not. Defaults to "".'
                              type: string
                            valueFrom:
                              description: Source for the environment variable's value. Cannot be used if value is not empty.
                              properties:
                                configMapKeyRef:
                                  description: Selects a key of a ConfigMap.
                                  properties:
                                    key:
                                      description: The key to select.
                                      type: string
                                    name:
                                      description: 'Name of the referent. This field is effectively required, but due to backwards compatibility is allowed to be empty. Instances of this type with an empty value here are almost certainly wrong. More info: https://kubernetes.io/docs/concepts/overview/working-with-objects/names/#names'
                                      type: string
                                    optional:
                                      description: Specify whether the ConfigMap or its key must be defined
                                      type: boolean
                                  required:
                                  - key
                                  - name
                                  type: object
                                fieldRef:
                                  description: 'Selects a field of the pod: supports metadata.name, metadata.namespace, `metadata.labels[''<KEY>'']`, `metadata.annotations[''<KEY>'']`, spec.nodeName, spec.serviceAccountName, status.hostIP, status.podIP, status.podIPs.'
                                  properties:
                                    apiVersion:
                                      description: Version of the schema the FieldPath is written in terms of, defaults to "v1".
                                      type: string
                                    fieldPath:
                                      description: Path of the field to select in the specified API version.
                                      type: string
                                  required:
                                  - fieldPath
                                  type: object
                                fileKeyRef:
                                  description: FileKeyRef selects a key of the env file. Requires the EnvFiles feature gate to be enabled.
                                  properties:
                                    key:
                                      description: The key within the env file. An invalid key will prevent the pod from starting. The keys defined within a source may consist of any printable ASCII characters except '='. During Alpha stage of the EnvFiles feature gate, the key size is limited to 128 characters.
                                      type: string
                                    optional:
                                      description: |-
                                        Specify whether the file or its key must be defined. If the file or key does not exist, then the env var is not published. If optional is set to true and the specified key does not exist, the environment variable will not be set in the Pod's containers.

                                        If optional is set to false and the specified key does not exist, an error will be returned during Pod creation.
                                      type: boolean
                                    path:
                                      description: The path within the volume from which to select the file. Must be relative and may not contain the '..' path or start with '..'.
                                      type: string
                                    volumeName:
                                      description: The name of the volume mount containing the env file.
                                      type: string
                                  required:
                                  - key
                                  - path
                                  - volumeName
                                  type: object
                                resourceFieldRef:
                                  description: 'Selects a resource of the container: only resources limits and requests (limits.cpu, limits.memory, limits.ephemeral-storage, requests.cpu, requests.memory and requests.ephemeral-storage) are currently supported.'
                                  properties:
                                    containerName:
                                      description: 'Container name: required for volumes, optional for env vars'
                                      type: string
                                    divisor:
                                      description: Specifies the output format of the exposed resources, defaults to "1"
                                      x-kubernetes-int-or-string: true
                                    resource:
                                      description: 'Required: resource to select'
                                      type: string
                                  required:
                                  - resource
                                  type: object
                                secretKeyRef:
                                  description: Selects a key of a secret in the pod's namespace
                                  properties:
                                    key:
                                      description: The key of the secret to select from.  Must be a valid secret key.
                                      type: string
                                    name:
                                      description: 'Name of the referent. This field is effectively required, but due to backwards compatibility is allowed to be empty. Instances of this type with an empty value here are almost certainly wrong. More info: https://kubernetes.io/docs/concepts/overview/working-with-objects/names/#names'
                                      type: string
                                    optional:
                                      description: Specify whether the Secret or its key must be defined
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
                          description: EnvFromSource represents the source of a set of ConfigMaps or Secrets
                          properties:
                            configMapRef:
                              description: The ConfigMap to select from
                              properties:
                                name:
                                  description: 'Name of the referent. This field is effectively required, but due to backwards compatibility is allowed to be empty. Instances of this type with an empty value here are almost certainly wrong. More info: https://kubernetes.io/docs/concepts/overview/working-with-objects/names/#names'
                                  type: string
                                optional:
                                  description: Specify whether the ConfigMap must be defined
                                  type: boolean
                              required:
                              - name
                              type: object
                            prefix:
                              description: Optional text to prepend to the name of each environment variable. May consist of any printable ASCII characters except '='.
                              type: string
                            secretRef:
                              description: The Secret to select from
                              properties:
                                name:
                                  description: 'Name of the referent. This field is effectively required, but due to backwards compatibility is allowed to be empty. Instances of this type with an empty value here are almost certainly wrong. More info: https://kubernetes.io/docs/concepts/overview/working-with-objects/names/#names'
                                  type: string
                                optional:
                                  description: Specify whether the Secret must be defined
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
                  standby:
                    description: Whether a second replicator stands by, on another machine if there is one. Default true.
                    type: boolean
                required:
                - name
                type: object
                x-kubernetes-validations:
                - fieldPath: .name
                  message: 'each region needs a name of its own, and `local` is reserved: rename the region or its link'
                  rule: self.name != 'local' && (!has(self.links) || self.links.all(l, l.name != self.name && l.name != 'local'))
              replaceAfterSeconds:
                default: 600
                description: |-
                  How many seconds the operator waits before it gives up a volume whose machine is gone for good. The node is then
                  filled again on another machine. A machine is gone for good if its Kubernetes node is deleted or tainted as out
                  of service. 0 to 604800 (a week), default 600. The operator never gives up a machine that is only not ready.
                maximum: 604800.0
                minimum: 0.0
                type: integer
              replicas:
                description: |-
                  The number of nodes in the whole cluster, spread evenly over the zones. 1 to 1000 and at least
                  replication.factor. If you raise it, the new nodes join once they run. If you lower it, nodes hand over their
                  data before they are removed. `kubectl scale` and autoscalers change it. If you leave it out or remove it, the
                  operator fills in the cluster's present size, or 3 for a new cluster.
                maximum: 1000.0
                minimum: 1.0
                type: integer
              replication:
                default:
                  factor: 3
                  sloppy: true
                description: How many nodes keep each key, and how many of them a read and a write wait for.
                properties:
                  factor:
                    default: 3
                    description: |-
                      N: how many nodes keep each key, in as many zones as there are. 1 to 16, default 3. Fixed when the cluster is
                      created.
                    maximum: 16.0
                    minimum: 1.0
                    type: integer
                  r:
                    description: |-
                      R: how many replicas a read waits for, in the buckets of this resource that do not set r. 1 to factor, default a
                      majority of factor. The built-in bucket `default` always uses a majority.
                    maximum: 16.0
                    minimum: 1.0
                    type: integer
                  sloppy:
                    default: true
                    description: |-
                      Whether another node may stand in for a replica that does not answer, in the buckets that do not set sloppy. If
                      true (the default), any nodes that are up can serve reads and writes. If false, only the key's own replicas
                      count. A read then sees every acknowledged write if r + w is more than factor, and requests fail when too few
                      replicas answer.
                    type: boolean
                  w:
                    description: |-
                      W: how many replicas a write waits for, in the buckets of this resource that do not set w. 1 to factor, default
                      a majority of factor. The built-in bucket `default` always uses a majority.
                    maximum: 16.0
                    minimum: 1.0
                    type: integer
                type: object
                x-kubernetes-validations:
                - fieldPath: .r
                  message: 'replication.r is more than replication.factor, and a read cannot wait for more replicas than there are: choose 1 to replication.factor, or leave it out for a majority'
                  rule: '!has(self.r) || self.r <= self.factor'
                - fieldPath: .w
                  message: 'replication.w is more than replication.factor, and a write cannot wait for more replicas than there are: choose 1 to replication.factor, or leave it out for a majority'
                  rule: '!has(self.w) || self.w <= self.factor'
              resources:
                description: |-
                  The CPU and memory of each node's container. Default: no requests and no limits. A node fits its threads and
                  caches to its limits. Changing it starts a rolling restart.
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
              serviceMonitor:
                default: false
                description: |-
                  Whether a ServiceMonitor tells the Prometheus operator to collect the nodes' metrics. Default false. It has no
                  effect if the Prometheus operator is not installed. Prometheus shows the certificate in the Secret
                  CLUSTER-metrics, which the operator issues with tls.mode `OperatorCA`. With tls.clientAuth `Token` it shows the
                  token `metrics` instead, which must have no line end.
                type: boolean
              serviceMonitorLabels:
                additionalProperties:
                  type: string
                description: 'The labels of the ServiceMonitor by which your Prometheus selects it, such as `release: prometheus`.'
                maxProperties: 64
                type: object
              slo:
                default:
                  p99Ms: 50
                description: The latency target for client requests. Background work slows down to meet it.
                properties:
                  p99Ms:
                    default: 50
                    description: |-
                      The target for the 99th percentile of request latency, in milliseconds. 1 to 60000, default 50. Transfers and
                      comparisons slow down while latency is above it. Changing it restarts the nodes.
                    maximum: 60000.0
                    minimum: 1.0
                    type: integer
                type: object
              storage:
                default:
                  reclaim:
                    onDelete: Retain
                    onScaleDown: Delete
                  size: 10Gi
                description: The volume that each node keeps its data on.
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    description: |-
                      Annotations of the volume claims. Existing claims follow a change. Set those that a provisioner needs when you
                      create the cluster: an annotation that you add later reaches a new claim only a moment after its creation.
                    maxProperties: 64
                    type: object
                  labels:
                    additionalProperties:
                      maxLength: 63
                      pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                      type: string
                    description: Labels of the volume claims, beside the operator's own. Existing claims follow a change, and no node restarts.
                    maxProperties: 64
                    type: object
                  maxSize:
                    description: |-
                      The size up to which volumes grow by themselves, such as 500Gi. A zone's volumes grow by half when one of them
                      has less than a quarter free, beside the space that its node keeps. A node whose volume is larger moves to a
                      smaller one. Default: volumes do not grow by themselves.
                    maxLength: 20
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: 'a volume''s size must be a number with a unit, 512Mi or more: write it like 20Gi'
                      rule: isQuantity(self) && quantity(self).compareTo(quantity('512Mi')) >= 0
                  reclaim:
                    default:
                      onDelete: Retain
                      onScaleDown: Delete
                    description: What happens to volumes that are no longer needed.
                    properties:
                      onDelete:
                        default: Retain
                        description: |-
                          What happens to the volumes when this resource is deleted: `Retain` (the default) or `Delete`. A new cluster of
                          the same name reuses retained volumes.
                        enum:
                        - Retain
                        - Delete
                        type: string
                      onScaleDown:
                        default: Delete
                        description: |-
                          What happens to the volume of a node that has left the cluster: `Delete` (the default) or `Retain`. A node
                          leaves only after it has confirmed that other nodes have all its data. The data on its volume is never used
                          again.
                        enum:
                        - Retain
                        - Delete
                        type: string
                    type: object
                  size:
                    default: 10Gi
                    description: |-
                      The size of each node's volume, such as 20Gi. At least 512Mi, default 10Gi. You can raise it if the storage
                      class allows expansion. The volumes then grow while the nodes serve. To lower it, also set maxSize. A node with
                      a full volume refuses writes until it has grown, and still serves reads.
                    maxLength: 20
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: 'a volume''s size must be a number with a unit, 512Mi or more: write it like 20Gi'
                      rule: isQuantity(self) && quantity(self).compareTo(quantity('512Mi')) >= 0
                  storageClassName:
                    description: |-
                      The storage class of the volumes. A node whose volume has another class moves to a new volume. Default: new
                      volumes get the default class of the Kubernetes cluster, and no node moves.
                    maxLength: 253
                    minLength: 1
                    type: string
                type: object
                x-kubernetes-validations:
                - fieldPath: .labels
                  message: 'labels that begin with dynamo-k8s.io/ or app.kubernetes.io/ are reserved for the operator: choose other names'
                  rule: '!has(self.labels) || self.labels.all(k, !k.startsWith(''dynamo-k8s.io/'') && !k.startsWith(''app.kubernetes.io/''))'
                - fieldPath: .annotations
                  message: 'annotations that begin with dynamo-k8s.io/ are reserved for the operator: choose other names'
                  rule: '!has(self.annotations) || self.annotations.all(k, !k.startsWith(''dynamo-k8s.io/''))'
              tls:
                default:
                  caDays: 3650
                  certificateDays: 90
                  clientAuth: Certificate
                  mode: OperatorCA
                description: Encryption and authentication.
                properties:
                  caDays:
                    default: 3650
                    description: |-
                      With mode `OperatorCA`: how many days the certificate authority is valid. The operator replaces it after two
                      thirds of that time, in steps and without a restart. 4 to 36500, at least twice certificateDays, default 3650.
                    maximum: 36500.0
                    minimum: 4.0
                    type: integer
                  certificateDays:
                    default: 90
                    description: |-
                      With mode `OperatorCA`: how many days a node's certificate is valid. It is renewed after two thirds of that
                      time, without a restart. 2 to 3650, default 90. With the default, nodes can still restart after the operator has
                      been down for 30 days.
                    maximum: 3650.0
                    minimum: 2.0
                    type: integer
                  clientAuth:
                    default: Certificate
                    description: |-
                      How clients authenticate. `Certificate` (the default): with a certificate from the authority that the nodes
                      trust. `Token`: with a token from tokensSecretName, or with a certificate. `None`, the default of release 0.5,
                      needs clients.anonymous. Changing it restarts the nodes.
                    enum:
                    - None
                    - Certificate
                    - Token
                    type: string
                  clients:
                    description: |-
                      With mode `OperatorCA`: clients that get a certificate, up to 64. The operator writes the certificate, its key,
                      the nodes' authorities and the endpoint into the Secret CLUSTER-client-NAME. It renews the certificate after two
                      thirds of certificateDays. If you remove a client, the operator deletes its Secret. Copies of the certificate
                      stay valid until they expire. Two clients need no entry: `default` with the role `client`, and `kubectl` with
                      the role `admin`, for the plugin.
                    items:
                      description: A client that gets a certificate.
                      properties:
                        name:
                          description: 'Its name, which is part of its Secret''s: 1 to 63 characters a-z, 0-9 and -, no - at either end.'
                          maxLength: 63
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                          type: string
                        role:
                          default: client
                          description: |-
                            What it may do. `client` (the default): read and write. `admin`: make buckets and change the ring, too.
                            `backup`: read, list keys, export and back up. `restore`: that, and also write, import and restore. `link`:
                            speak for another region, about the tables that are replicated. `metrics`: read metrics only.
                          enum:
                          - client
                          - admin
                          - backup
                          - restore
                          - link
                          - metrics
                          type: string
                      required:
                      - name
                      type: object
                    maxItems: 64
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  extraNames:
                    description: |-
                      With mode `OperatorCA`: further host names and IP addresses for the nodes' certificates, up to 32, such as those
                      of a load balancer. Nodes get new certificates within three minutes, without a restart.
                    items:
                      maxLength: 253
                      pattern: ^((\*\.)?[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*|[0-9a-f]*:[0-9a-f:]+)$
                      type: string
                    maxItems: 32
                    type: array
                  mode:
                    default: OperatorCA
                    description: |-
                      Where certificates come from. `OperatorCA` (the default): the operator runs a certificate authority for this
                      cluster, and issues and renews a certificate for each node. `Secret`: from a Secret that you manage, for example
                      with cert-manager. `Plaintext`: there is no TLS and there are no credentials, so it needs clients.anonymous. A
                      cluster cannot change between plaintext and the other modes.
                    enum:
                    - OperatorCA
                    - Secret
                    - Plaintext
                    type: string
                  secretName:
                    description: |-
                      With mode `Secret`: the Secret in this namespace with the `tls.crt`, `tls.key` and `ca.crt` that all nodes
                      share. The certificate needs the URI of status.tls.nodesUri among its names, and must allow server and client
                      authentication. Nodes load changes of the Secret without a restart.
                    maxLength: 253
                    minLength: 1
                    type: string
                  tokensSecretName:
                    description: |-
                      With clientAuth `Token`: the Secret in this namespace that holds the tokens, one a line. Its keys name the
                      rights, and each is optional: `read`, `client` (read and write), `list` (read and list keys), `backup` (also
                      export and back up), `restore` (also write and restore), `admin` (everything), `link` (another region) and
                      `metrics` (read metrics only). A key may also name the tokens' owner, as in `client.shop`. You can add and
                      remove tokens without a restart.
                    maxLength: 253
                    minLength: 1
                    type: string
                type: object
                x-kubernetes-validations:
                - fieldPath: .secretName
                  message: 'tls.mode Secret takes certificates from a Secret: name it in tls.secretName'
                  rule: self.mode != 'Secret' || has(self.secretName)
                - fieldPath: .secretName
                  message: 'tls.secretName is used with tls.mode Secret only: set the mode, or leave tls.secretName out'
                  rule: self.mode == 'Secret' || !has(self.secretName)
                - fieldPath: .clientAuth
                  message: 'tls.clientAuth Token needs TLS, because plaintext exposes tokens: choose another tls.mode, or leave tls.clientAuth out'
                  rule: self.mode != 'Plaintext' || self.clientAuth != 'Token'
                - fieldPath: .tokensSecretName
                  message: 'tls.clientAuth Token takes tokens from a Secret: name it in tls.tokensSecretName'
                  rule: self.clientAuth != 'Token' || has(self.tokensSecretName)
                - fieldPath: .tokensSecretName
                  message: 'tls.tokensSecretName is used with tls.clientAuth Token only: set that, or leave tls.tokensSecretName out'
                  rule: self.clientAuth == 'Token' || !has(self.tokensSecretName)
                - fieldPath: .caDays
                  message: 'the certificate authority has to outlive what it signs: set tls.caDays to at least twice tls.certificateDays'
                  rule: self.caDays >= 2 * self.certificateDays
                - fieldPath: .clients
                  message: 'the operator signs client certificates with tls.mode OperatorCA only: leave tls.clients out, and get client certificates from the authority that signs for your nodes'
                  rule: '!has(self.clients) || self.mode == ''OperatorCA'''
                - fieldPath: .extraNames
                  message: 'the operator adds names to certificates with tls.mode OperatorCA only: leave tls.extraNames out, and put the names into your own certificate'
                  rule: '!has(self.extraNames) || size(self.extraNames) == 0 || self.mode == ''OperatorCA'''
              version:
                description: |-
                  The release that the nodes run, 0.5.0 or later. Default: the operator's release when the cluster is created.
                  Upgrading the operator does not upgrade the nodes. Changing it starts a rolling restart.
                maxLength: 128
                minLength: 1
                pattern: ^[A-Za-z0-9_][A-Za-z0-9_.-]*$
                type: string
              zones:
                description: |-
                  The zones that the nodes are spread over, up to 16. Default: the values of the label topology.kubernetes.io/zone
                  on the Kubernetes nodes when the cluster is created. If you remove a zone, its nodes hand over their data and
                  are then removed.
                items:
                  description: |-
                    A zone is a group of nodes that may fail together, so a key's replicas are in different zones. Each zone has a
                    StatefulSet.
                  properties:
                    name:
                      description: |-
                        The zone's name, which is part of its pods' names: 1 to 23 characters a-z, 0-9 and -, no - at either end.
                        Renaming a zone replaces it: the old zone's nodes leave, and the new zone's nodes join.
                      maxLength: 23
                      minLength: 1
                      type: string
                    nodeLabelValue:
                      description: |-
                        The zone's pods run only on Kubernetes nodes whose label `topology.kubernetes.io/zone` has this value. Default:
                        the zone's name. If it is empty, they run on any Kubernetes node, which simulates zones for development. Fixed
                        once the zone exists, because volumes cannot move.
                      maxLength: 63
                      type: string
                    storage:
                      description: Volumes of this zone that differ from the cluster's.
                      properties:
                        size:
                          description: 'The size of the volumes in this zone; default: storage.size. To lower it, also set storage.maxSize.'
                          maxLength: 20
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: 'a volume''s size must be a number with a unit, 512Mi or more: write it like 20Gi'
                            rule: isQuantity(self) && quantity(self).compareTo(quantity('512Mi')) >= 0
                        storageClassName:
                          description: 'The storage class of the volumes in this zone; default: storage.storageClassName. Changing it moves the nodes.'
                          maxLength: 253
                          minLength: 1
                          type: string
                      type: object
                    weight:
                      default: 1
                      description: |-
                        The relative load of each node in this zone. A node with weight 2 holds twice as much as a node with weight 1.
                        The range is 1 to 1000, default 1. Changing it moves data until the load matches the weights.
                      maximum: 1000.0
                      minimum: 1.0
                      type: integer
                  required:
                  - name
                  type: object
                  x-kubernetes-validations:
                  - fieldPath: .name
                    message: 'a zone''s name is part of its pods'' names: use the characters a-z, 0-9 and -, with no - at either end. Put the zone label of the Kubernetes nodes into nodeLabelValue'
                    rule: self.name.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
                maxItems: 16
                minItems: 1
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
            type: object
            x-kubernetes-validations:
            - fieldPath: .replicas
              message: 'replicas is less than replication.factor, but each copy of a key needs its own node: set replicas to replication.factor or more (a new cluster of one node needs replication.factor: 1)'
              rule: 'self.replication.factor <= (has(self.replicas) ? self.replicas : 3)'
            - fieldPath: .replicas
              message: 'replicas is more than partitions, but each node needs a partition: lower replicas, or create a cluster with more partitions, because their number cannot change'
              rule: '(has(self.replicas) ? self.replicas : 3) <= self.partitions'
            - fieldPath: .zones
              message: 'there are more zones than replicas, but each zone needs a node: raise replicas, or list fewer zones'
              rule: '!has(self.zones) || size(self.zones) <= (has(self.replicas) ? self.replicas : 3)'
            - fieldPath: .zones
              message: 'two zones select the same Kubernetes nodes, so a key''s replicas would fail together: give each zone a nodeLabelValue of its own'
              rule: '!has(self.zones) || self.zones.all(z, has(z.nodeLabelValue) && z.nodeLabelValue == '''' || self.zones.exists_one(o, (has(o.nodeLabelValue) ? o.nodeLabelValue : o.name) == (has(z.nodeLabelValue) ? z.nodeLabelValue : z.name)))'
            - fieldPath: .zones
              message: 'a zone''s volumes cannot move to other Kubernetes nodes: set its nodeLabelValue back. To move the data, add a zone with another name and the new nodeLabelValue, and remove this zone'
              reason: FieldValueForbidden
              rule: '!has(self.zones) || !has(oldSelf.zones) || self.zones.all(z, oldSelf.zones.all(o, o.name != z.name || (has(z.nodeLabelValue) ? z.nodeLabelValue : z.name) == (has(o.nodeLabelValue) ? o.nodeLabelValue : o.name)))'
            - fieldPath: .replication.factor
              message: 'replication.factor is fixed when the cluster is created: set it back. For another factor, create another cluster and copy the data'
              reason: FieldValueForbidden
              rule: self.replication.factor == oldSelf.replication.factor
            - fieldPath: .partitions
              message: 'partitions must be a power of two: use 256, or 1024 if the cluster may grow past 64 nodes'
              rule: self.partitions in [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024, 2048, 4096, 8192, 16384, 32768, 65536]
            - fieldPath: .partitions
              message: 'partitions is fixed when the cluster is created: set it back. For more partitions, create another cluster and copy the data'
              reason: FieldValueForbidden
              rule: self.partitions == oldSelf.partitions
            - fieldPath: .image
              message: 'image and version are both set: use either image to name a whole image, or version to choose only its release'
              rule: '!has(self.image) || !has(self.version)'
            - fieldPath: .version
              message: 'nodes of release 0.5 would not start with dynamodb.account: set version to 0.6.0 or later, or leave it out'
              rule: '!has(self.dynamodb) || !has(self.dynamodb.account) || !has(self.version) || !self.version.startsWith(''0.5.'')'
            - fieldPath: .config
              message: 'config has a key that the operator sets: leave out cluster.*, node.* and storage.engine. Use spec.tls instead of tls.*, spec.durability instead of storage.durability, spec.slo.p99Ms instead of background.p99_target_ms, and spec.dynamodb for the port, keys and certificate of the DynamoDB API'
              rule: '!has(self.config) || self.config.all(k, !k.startsWith(''cluster.'') && !k.startsWith(''node.'') && !k.startsWith(''tls.'') && !(k in [''storage.engine'', ''storage.durability'', ''background.p99_target_ms'', ''dynamodb.listen'', ''dynamodb.auth'', ''dynamodb.keys_dir'', ''dynamodb.certificate_file'', ''dynamodb.key_file'']))'
            - fieldPath: .storage.maxSize
              message: 'storage.maxSize is less than storage.size or a zone''s size, and no volume may exceed it: raise storage.maxSize, or lower that size'
              rule: '!has(self.storage.maxSize) || !isQuantity(self.storage.maxSize) || !isQuantity(self.storage.size) || (quantity(self.storage.size).compareTo(quantity(self.storage.maxSize)) <= 0 && (!has(self.zones) || self.zones.all(z, !has(z.storage) || !has(z.storage.size) || quantity(z.storage.size).compareTo(quantity(self.storage.maxSize)) <= 0)))'
            - fieldPath: .tls.mode
              message: 'tls.mode cannot change to or from Plaintext, because nodes with and without TLS cannot talk to each other during a rolling restart: set tls.mode back, or create another cluster with the mode that you want and copy the data'
              reason: FieldValueForbidden
              rule: (self.tls.mode == 'Plaintext') == (oldSelf.tls.mode == 'Plaintext')
            - fieldPath: .clients.anonymous
              message: 'with tls.mode Plaintext or tls.clientAuth None, each client that reaches the cluster can read and write without credentials: use TLS with tls.clientAuth Certificate, or ask for that with clients.anonymous: true'
              optionalOldSelf: true
              reason: FieldValueForbidden
              rule: '(self.tls.mode != ''Plaintext'' && self.tls.clientAuth != ''None'') || (has(self.clients.anonymous) ? self.clients.anonymous : oldSelf.hasValue() && oldSelf.value().tls.clientAuth == ''None'' && !has(oldSelf.value().clients.anonymous))'
            - fieldPath: .clients.anonymous
              message: 'tls.clientAuth would change from None to Certificate, its default, which cuts off all clients without credentials: set clients.anonymous to false if they all have some, or to true to go on admitting them'
              reason: FieldValueForbidden
              rule: oldSelf.tls.clientAuth != 'None' || self.tls.clientAuth != 'Certificate' || has(self.clients.anonymous)
            - fieldPath: .clients.serviceType
              message: 'clients outside Kubernetes could read and write without credentials: close the cluster with clients.anonymous: false and tls.clientAuth Certificate, or leave clients.serviceType out'
              optionalOldSelf: true
              reason: FieldValueForbidden
              rule: self.clients.serviceType == 'ClusterIP' || !(self.tls.clientAuth == 'None' || (has(self.clients.anonymous) && self.clients.anonymous)) || (oldSelf.hasValue() && oldSelf.value().clients.serviceType == self.clients.serviceType && (oldSelf.value().tls.clientAuth == 'None' || (has(oldSelf.value().clients.anonymous) && oldSelf.value().clients.anonymous)))
            - fieldPath: .dynamodb.service
              message: 'items would leave Kubernetes unencrypted: set dynamodb.certificateSecretName, or give dynamodb.service the type ClusterIP'
              optionalOldSelf: true
              reason: FieldValueForbidden
              rule: self.tls.mode != 'Plaintext' || !has(self.dynamodb) || has(self.dynamodb.certificateSecretName) || !has(self.dynamodb.service) || self.dynamodb.service.type == 'ClusterIP' || (oldSelf.hasValue() && has(oldSelf.value().dynamodb) && has(oldSelf.value().dynamodb.service) && !has(oldSelf.value().dynamodb.certificateSecretName) && oldSelf.value().dynamodb.service.type == self.dynamodb.service.type)
            - fieldPath: .buckets
              message: 'a bucket''s r is more than replication.factor, and a read cannot wait for more replicas than there are: choose 1 to replication.factor'
              rule: '!has(self.buckets) || self.buckets.all(b, !has(b.r) || b.r <= self.replication.factor)'
            - fieldPath: .buckets
              message: 'a bucket''s w is more than replication.factor, and a write cannot wait for more replicas than there are: choose 1 to replication.factor'
              rule: '!has(self.buckets) || self.buckets.all(b, !has(b.w) || b.w <= self.replication.factor)'
            - fieldPath: .buckets
              message: 'a bucket''s settings cannot change: set its mode, r, w and sloppy back, or create a bucket with another name. To change replication.r, w or sloppy for new buckets, write the current values into each existing bucket'
              reason: FieldValueForbidden
              rule: '!has(self.buckets) || !has(oldSelf.buckets) || self.buckets.all(b, oldSelf.buckets.all(o, b.name != o.name || (b.mode == o.mode && (has(b.r) ? b.r : has(self.replication.r) ? self.replication.r : self.replication.factor / 2 + 1) == (has(o.r) ? o.r : has(oldSelf.replication.r) ? oldSelf.replication.r : oldSelf.replication.factor / 2 + 1) && (has(b.w) ? b.w : has(self.replication.w) ? self.replication.w : self.replication.factor / 2 + 1) == (has(o.w) ? o.w : has(oldSelf.replication.w) ? oldSelf.replication.w : oldSelf.replication.factor / 2 + 1) && (has(b.sloppy) ? b.sloppy : self.replication.sloppy) == (has(o.sloppy) ? o.sloppy : oldSelf.replication.sloppy))))'
          status:
            default:
              observedGeneration: -1
            description: |-
              The observed state of the cluster. Only the operator writes it. The operator can rebuild all of it, except that a
              cluster of release 0.5 was never closed.
            properties:
              access:
                description: Who may use a cluster.
                enum:
                - Closed
                - Anonymous
                - Open
                - Undecided
                type: string
              balance:
                description: The load of the most loaded node divided by the mean, such as 1.04. A perfect balance is 1.00.
                maxLength: 16
                type: string
              buckets:
                description: The names of the spec's buckets that exist.
                items:
                  type: string
                maxItems: 64
                type: array
                x-kubernetes-list-type: set
              clusterName:
                description: The cluster name that the nodes use. It keeps the nodes and disks of two clusters apart.
                maxLength: 253
                type: string
              conditions:
                description: |-
                  `Ready`: the cluster is as its spec says, and all its nodes serve unless it hibernates. Otherwise it is
                  `Reconciling`, or `Stalled` if it has needed a person for some minutes.
                  `Available`: every key can be read and written. `Progressing`: something is being changed. `Degraded`: something
                  needs a person, and the message says what to do. `RingSettled`: no change of the ring is under way. `DataSafe`:
                  every key is on all its replicas, no hints wait, no disk is being filled and no loss is reported.
                  `Restored`, only with spec.bootstrap: the backup is restored, or an optional restore found none.
                  `Healthy`, only while it is false: a node is sick or a link is bad, and the message has the evidence.
                  `Closed`, only while it is false: the cluster has the open defaults of release 0.5.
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
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              image:
                description: The image that all nodes run. During an upgrade, it is the previous image.
                maxLength: 512
                type: string
              nodes:
                description: The nodes.
                items:
                  description: A node, as the other nodes and Kubernetes see it.
                  properties:
                    disk:
                      default: Ok
                      description: '`Ok`, `Full` (the node refuses writes and still serves reads) or `Failing`.'
                      enum:
                      - Ok
                      - Full
                      - Failing
                      type: string
                    diskUsedPercent:
                      description: How full its volume is, in steps of five percent.
                      maximum: 100.0
                      minimum: 0.0
                      type: integer
                    hintsAbout:
                      default: 0
                      description: How many hints it holds for other nodes, rounded up to a power of ten. 0 when there are none.
                      maximum: 9007199254740991.0
                      minimum: 0.0
                      type: integer
                    id:
                      description: Its id in the ring, a UUID derived from the names of the cluster and the node. A new disk does not change it.
                      maxLength: 36
                      type: string
                    image:
                      description: The image that its pod runs.
                      maxLength: 512
                      type: string
                    incarnation:
                      description: The incarnation of its disk. This number never decreases.
                      maximum: 9007199254740991.0
                      minimum: 0.0
                      type: integer
                    kubernetesNode:
                      description: The Kubernetes node that its pod is on.
                      maxLength: 253
                      type: string
                    name:
                      description: The name of the node and of its pod.
                      maxLength: 63
                      type: string
                    receiving:
                      default: 0
                      description: Copies of partitions that it is receiving.
                      minimum: 0.0
                      type: integer
                    state:
                      description: '`Starting`, `Joining`, `Serving`, `Suspect` (some nodes do not reach it), `Down`, `Leaving` or `Left`.'
                      enum:
                      - Starting
                      - Joining
                      - Serving
                      - Suspect
                      - Down
                      - Leaving
                      - Left
                      type: string
                    tokens:
                      default: 0
                      description: How many tokens it has in the ring, one for each partition that it owns.
                      minimum: 0.0
                      type: integer
                    zone:
                      description: Its zone.
                      maxLength: 63
                      type: string
                  required:
                  - name
                  - state
                  - zone
                  type: object
                maxItems: 2000
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              observedGeneration:
                description: |-
                  The generation of the spec that this status describes. If it is lower than metadata.generation, the operator has
                  not seen the latest change yet. It is -1 until the operator has looked at the cluster.
                format: int64
                type: integer
              operator:
                description: |-
                  The operator installation that manages this cluster: its namespace and the name of its Lease. Other
                  installations leave the cluster alone.
                maxLength: 512
                type: string
              plan:
                description: What the operator does next, and what it waits for.
                properties:
                  steps:
                    description: The first 32 steps, in order.
                    items:
                      description: A step.
                      properties:
                        state:
                          description: '`UnderWay`, `Blocked` (waitsFor says why) or `Later`.'
                          enum:
                          - UnderWay
                          - Blocked
                          - Later
                          type: string
                        waitsFor:
                          description: What it waits for, a sentence each, up to 8.
                          items:
                            maxLength: 512
                            type: string
                          maxItems: 8
                          type: array
                        what:
                          description: What is done, such as "join shop-a-1, shop-b-1".
                          maxLength: 512
                          type: string
                      required:
                      - state
                      - what
                      type: object
                    maxItems: 32
                    type: array
                type: object
              possibleLoss:
                description: Set while the nodes report that acknowledged writes may be lost. Accept it with spec.maintenance.acceptLoss.
                properties:
                  id:
                    description: Its name. It changes when another disk is lost.
                    maxLength: 64
                    type: string
                  message:
                    description: Which disks were lost, and what follows from that.
                    maxLength: 1024
                    type: string
                  noticedAt:
                    description: When the nodes noticed it. Later writes are not affected.
                    format: date-time
                    type: string
                  partitions:
                    description: In how many partitions acknowledged writes may be missing. With 0, only the ring has lost its majority.
                    minimum: 0.0
                    type: integer
                required:
                - id
                - message
                - noticedAt
                - partitions
                type: object
              readyReplicas:
                default: 0
                description: How many of the nodes serve.
                minimum: 0.0
                type: integer
              reason:
                description: 'The state in one word: "settled", or the reason of the condition or wait that summary describes.'
                maxLength: 64
                type: string
              region:
                description: The region for which the operator runs a replicator. `kubectl dynamo region status` shows its links.
                type: string
              replicas:
                default: 0
                description: The number of node pods.
                minimum: 0.0
                type: integer
              restore:
                description: The backup that spec.bootstrap restored.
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
              ring:
                description: The ring.
                properties:
                  change:
                    description: The change that is under way.
                    properties:
                      cancelled:
                        default: false
                        description: Whether it is being taken back.
                        type: boolean
                      steps:
                        description: How many steps it has.
                        minimum: 0.0
                        type: integer
                      stepsDone:
                        description: How many of them are done.
                        minimum: 0.0
                        type: integer
                      waitsFor:
                        description: Up to 8 sentences that say what blocks the change.
                        items:
                          maxLength: 512
                          type: string
                        maxItems: 8
                        type: array
                      what:
                        description: What changes, such as "shop-a-1 joins".
                        maxLength: 1024
                        type: string
                    required:
                    - steps
                    - stepsDone
                    - what
                    type: object
                  epoch:
                    description: 'Its epoch: how often its owners have changed.'
                    maximum: 9007199254740991.0
                    minimum: 0.0
                    type: integer
                  members:
                    description: How many members it has.
                    minimum: 0.0
                    type: integer
                required:
                - epoch
                - members
                type: object
              selector:
                description: The label selector of the node pods, for autoscalers.
                maxLength: 512
                type: string
              summary:
                description: What the operator does and waits for, in one line. It is "settled" when there is nothing to do.
                maxLength: 256
                type: string
              template:
                description: |-
                  The name of the pod template. It changes with the image, the configuration, and anything else that restarts the
                  nodes.
                maxLength: 64
                type: string
              tls:
                description: Certificates.
                properties:
                  authorities:
                    description: 'The authorities that nodes trust: one, or two during a rotation.'
                    items:
                      description: A certificate authority.
                      properties:
                        endsAt:
                          description: When it expires.
                          format: date-time
                          type: string
                        fingerprint:
                          description: The SHA-256 of its certificate, in hexadecimal.
                          maxLength: 64
                          type: string
                      required:
                      - endsAt
                      - fingerprint
                      type: object
                    maxItems: 2
                    type: array
                    x-kubernetes-list-map-keys:
                    - fingerprint
                    x-kubernetes-list-type: map
                  behind:
                    description: Nodes that have not loaded what the phase needs, up to 32.
                    items:
                      maxLength: 63
                      type: string
                    maxItems: 32
                    type: array
                  certificatesEndAt:
                    description: The earliest time at which a node's certificate expires.
                    format: date-time
                    type: string
                  nodesUri:
                    description: 'With tls.mode `Secret`: the URI that the nodes'' shared certificate must have among its names.'
                    maxLength: 512
                    type: string
                  phase:
                    description: |-
                      `Settled`, or the phase of a change of the authority. `Trusting`: nodes add the new authority to those they
                      trust. `Issuing`: nodes get certificates from it. `Retiring`: nodes stop trusting the old one. A phase ends when
                      every node has confirmed that it has loaded the new files.
                    enum:
                    - Settled
                    - Trusting
                    - Issuing
                    - Retiring
                    type: string
                required:
                - phase
                type: object
              version:
                description: The release that all nodes run. During an upgrade, it is the previous release.
                maxLength: 128
                type: string
              volumeSize:
                description: The size that all volumes have reached. You may set storage.size back to it while volumes grow or fail to grow.
                maxLength: 20
                type: string
              zones:
                description: The zones, as listed or as found when the cluster was created.
                items:
                  description: A zone.
                  properties:
                    name:
                      description: Its name.
                      maxLength: 63
                      type: string
                    nodeLabelValue:
                      description: The value of the label topology.kubernetes.io/zone on its Kubernetes nodes.
                      maxLength: 63
                      type: string
                    readyReplicas:
                      description: How many of them serve.
                      minimum: 0.0
                      type: integer
                    replicas:
                      description: How many nodes are wanted in it.
                      minimum: 0.0
                      type: integer
                  required:
                  - name
                  - nodeLabelValue
                  - readyReplicas
                  - replicas
                  type: object
                maxItems: 32
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
            type: object
        type: object
        x-kubernetes-validations:
        - message: 'metadata.name is part of the names of Services and pods: use up to 28 characters a-z, 0-9 and -, begin with a letter, and do not end with -'
          rule: size(self.metadata.name) <= 28 && self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
        - message: 'metadata.name ends with -nodes, so it could clash with the headless Service of another cluster: choose another name'
          rule: '!self.metadata.name.endsWith(''-nodes'')'
        - fieldPath: .spec.storage.size
          message: 'a volume cannot shrink: set storage.size to at least status.volumeSize, the size that all volumes have. To move the nodes to smaller volumes, also set storage.maxSize to the new size'
          reason: FieldValueForbidden
          rule: has(self.spec.storage.maxSize) || quantity(self.spec.storage.size).compareTo(quantity(oldSelf.spec.storage.size)) >= 0 || (has(self.status) && has(self.status.volumeSize) && quantity(self.spec.storage.size).compareTo(quantity(self.status.volumeSize)) >= 0)
        - fieldPath: .spec.zones
          message: 'the volumes of a zone cannot shrink: set its storage.size to at least status.volumeSize, the size that all volumes have. To move the nodes to smaller volumes, also set storage.maxSize. If spec.zones was not set before, first list the existing zones in a separate edit'
          reason: FieldValueForbidden
          rule: 'has(self.spec.storage.maxSize) || (has(self.spec.zones) ? (has(oldSelf.spec.zones) ? self.spec.zones.all(z, oldSelf.spec.zones.all(o, o.name != z.name || quantity(has(z.storage) && has(z.storage.size) ? z.storage.size : self.spec.storage.size).compareTo(quantity(has(o.storage) && has(o.storage.size) ? o.storage.size : oldSelf.spec.storage.size)) >= 0)) : self.spec.zones.all(z, quantity(has(z.storage) && has(z.storage.size) ? z.storage.size : self.spec.storage.size).compareTo(quantity(oldSelf.spec.storage.size)) >= 0)) : (!has(oldSelf.spec.zones) || oldSelf.spec.zones.all(o, quantity(self.spec.storage.size).compareTo(quantity(has(o.storage) && has(o.storage.size) ? o.storage.size : oldSelf.spec.storage.size)) >= 0))) || (has(self.status) && has(self.status.volumeSize) && (has(self.spec.zones) ? self.spec.zones.all(z, quantity(has(z.storage) && has(z.storage.size) ? z.storage.size : self.spec.storage.size).compareTo(quantity(self.status.volumeSize)) >= 0) : quantity(self.spec.storage.size).compareTo(quantity(self.status.volumeSize)) >= 0))'
        - fieldPath: .spec.bootstrap
          message: 'bootstrap fills only a new cluster: create another DynamoCluster with it, or restore into this one with dynamo backup restore'
          reason: FieldValueForbidden
          rule: '!has(self.spec.bootstrap) || has(oldSelf.spec.bootstrap) || (has(self.status) && has(self.status.conditions) && self.status.conditions.exists(c, c.reason == ''RestoreIncomplete''))'
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.replicas
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
    helm.sh/resource-policy: keep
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
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
    helm.sh/resource-policy: keep
  name: dynamobackupschedules.dynamo-k8s.io
spec:
  group: dynamo-k8s.io
  names:
    categories:
    - dynamo
    kind: DynamoBackupSchedule
    plural: dynamobackupschedules
    shortNames:
    - dbs
    singular: dynamobackupschedule
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster
      name: Cluster
      type: string
    - jsonPath: .spec.schedule
      name: Schedule
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Status
      type: string
    - jsonPath: .status.conditions[?(@.type=="BackedUp")].reason
      name: Backup
      type: string
    - jsonPath: .status.lastBackup.startedAt
      name: Last good
      type: date
    - jsonPath: .status.conditions[?(@.type=="DrillPassed")].reason
      name: Drill
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .spec.timeZone
      name: Time zone
      priority: 1
      type: string
    - jsonPath: .status.nextScheduleTime
      name: Next
      priority: 1
      type: string
    - jsonPath: .status.conditions[?(@.type=="Archiving")].reason
      name: Archive
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Backups of a DynamoCluster at fixed times. Deleting this resource deletes no backup data.
        properties:
          spec:
            description: When to back up what, and where. An edit applies to the backups that have not started.
            properties:
              archive:
                description: |-
                  Runs an archiver, so that DynamoDB tables can be restored to any second. `{}` switches it on for all tables.
                  Removing the field switches recovery off for all tables, and keeps what is stored.
                properties:
                  allTables:
                    default: true
                    description: If false, it archives only the tables that ask for it with UpdateContinuousBackups.
                    type: boolean
                  keep:
                    default: 35d
                    description: How far back a table can be restored, such as 36h, 7d or 8w. A table that asks has its own period.
                    maxLength: 5
                    pattern: ^[1-9][0-9]*[hdw]$
                    type: string
                type: object
              buckets:
                description: The buckets to back up. Without buckets and tables, the backups have everything.
                items:
                  maxLength: 64
                  minLength: 1
                  type: string
                maxItems: 256
                type: array
              cluster:
                description: The name of a DynamoCluster in this namespace. It cannot change.
                maxLength: 28
                pattern: ^[a-z]([-a-z0-9]*[a-z0-9])?$
                type: string
              coverage:
                default: Quorum
                description: Which nodes have to answer, as in a DynamoBackup.
                enum:
                - Quorum
                - AllNodes
                - BestEffort
                type: string
              destination:
                description: Where the backups go. Give each schedule a place of its own.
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
              drill:
                description: |-
                  Restores the newest backup, or the archive's latest time, into a temporary cluster, verifies it, and deletes
                  that cluster. The operator's chart must list this namespace in drills.namespaces.
                properties:
                  replicas:
                    default: 1
                    description: The number of nodes of the temporary cluster. It keeps one copy of each key.
                    maximum: 64.0
                    minimum: 1.0
                    type: integer
                  resources:
                    description: 'The CPU and memory of each node. Default: those of the backed-up cluster.'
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
                  schedule:
                    description: When drills start, in the same form as the schedule of backups.
                    maxLength: 256
                    type: string
                    x-kubernetes-validations:
                    - message: 'a schedule has five fields (minute, hour, day, month, weekday) and no seconds: write it like ''30 2 * * *'', or use @hourly, @daily, @weekly or @monthly'
                      rule: self.matches('^ *(@(hourly|daily|weekly|monthly|yearly)|[^ ]+( +[^ ]+){4}) *$')
                  storageClassName:
                    description: |-
                      The storage class of the volumes. Default: that of the backed-up cluster. A class with the reclaim policy Retain
                      leaves a PersistentVolume behind after each drill.
                    maxLength: 253
                    minLength: 1
                    type: string
                  storageSize:
                    description: 'The size of each node''s volume. Default: enough for one copy of all that fits into the backed-up cluster.'
                    maxLength: 20
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: 'a volume''s size must be a number with a unit, 512Mi or more: write it like 20Gi'
                      rule: isQuantity(self) && quantity(self).compareTo(quantity('512Mi')) >= 0
                  timeoutSeconds:
                    default: 21600
                    description: After how many seconds without progress a drill fails and its cluster is deleted. The default is six hours.
                    maximum: 2592000.0
                    minimum: 10.0
                    type: integer
                required:
                - schedule
                type: object
              historyLimit:
                default: 3
                description: |-
                  How many completed DynamoBackup objects stay in Kubernetes, and how many failed ones. It does not affect the
                  backups in the destination.
                maximum: 100.0
                minimum: 1.0
                type: integer
              immediate:
                default: false
                description: Whether the first backup starts at once, and the first drill right after it.
                type: boolean
              job:
                default:
                  timeoutSeconds: 86400
                description: The settings of the Jobs.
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
              pause:
                default: false
                description: If true, no backup and no drill starts. Those that have begun continue, and so does the archiver.
                type: boolean
              retention:
                description: |-
                  Which backups stay in the destination. Only a complete backup removes older ones. Default: all stay. With
                  a drill, at least the last two stay.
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
              schedule:
                description: |-
                  When backups start, in cron's five fields (minute, hour, day, month, weekday), such as `30 2 * * *`. `@hourly`,
                  `@daily`, `@weekly` and `@monthly` work, too. One backup makes up for all times that were missed.
                maxLength: 256
                type: string
                x-kubernetes-validations:
                - message: 'a schedule has five fields (minute, hour, day, month, weekday) and no seconds: write it like ''30 2 * * *'', or use @hourly, @daily, @weekly or @monthly'
                  rule: self.matches('^ *(@(hourly|daily|weekly|monthly|yearly)|[^ ]+( +[^ ]+){4}) *$')
              tables:
                description: The DynamoDB tables to back up.
                items:
                  maxLength: 255
                  minLength: 1
                  type: string
                maxItems: 256
                type: array
              timeZone:
                default: UTC
                description: The IANA time zone of schedule and drill.schedule, such as Europe/Berlin.
                maxLength: 64
                minLength: 1
                type: string
            required:
            - cluster
            - destination
            - schedule
            type: object
            x-kubernetes-validations:
            - fieldPath: .cluster
              message: 'the cluster of a schedule cannot change: create another DynamoBackupSchedule'
              reason: FieldValueForbidden
              rule: self.cluster == oldSelf.cluster
          status:
            default:
              observedGeneration: -1
            description: The state of the schedule.
            properties:
              conditions:
                description: |-
                  `Ready`: the schedule starts backups, or is paused. `BackedUp`: the last backup that ended is complete.
                  `DrillPassed`: the last drill restored and verified a backup. `Archiving`: the archiver runs. `Reconciling` or
                  `Stalled`: backups, drills or the archiver can't start.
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
              drillCluster:
                description: The name of the temporary DynamoCluster, while a drill runs.
                type: string
              lastBackup:
                description: The last complete backup.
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
              lastDrill:
                description: The last drill that ended.
                properties:
                  finishedAt:
                    description: When the drill ended.
                    format: date-time
                    type: string
                  message:
                    description: What was restored, or why the drill failed.
                    type: string
                  passed:
                    description: Whether the backup was restored and verified.
                    type: boolean
                  restore:
                    description: The backup's id and the figures of its restore, if that succeeded.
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
                  scheduledAt:
                    description: The time for which the drill was scheduled.
                    format: date-time
                    type: string
                required:
                - finishedAt
                - message
                - passed
                - scheduledAt
                type: object
              lastPassedDrillTime:
                description: When a drill last passed.
                format: date-time
                type: string
              lastScheduleTime:
                description: The last scheduled time for which a backup was created.
                format: date-time
                type: string
              nextScheduleTime:
                description: When the next backup is due.
                format: date-time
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
        - message: 'the name of a DynamoBackupSchedule is part of its backups'' names: use up to 40 characters'
          rule: size(self.metadata.name) <= 40
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
    helm.sh/resource-policy: keep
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
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
    helm.sh/resource-policy: keep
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
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
    helm.sh/resource-policy: keep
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
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
    helm.sh/resource-policy: keep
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
{{- end }}
