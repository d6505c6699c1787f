openapi: 3.1.0
info:
  title: Dynamo buckets
  version: "1"
  description: >-
    Reads and writes the keys of buckets. Every node serves this on its clients' port. Each answer has the header
    `Dynamo-Request-Id`, which the node logs if the request for a key was slow.
  license: {name: Apache-2.0, identifier: Apache-2.0}
servers:
  - url: http://localhost:7400
    description: The first node of `dynamo local`
security: [{}, {token: []}, {certificate: []}]

paths:
  /v1/openapi.json:
    get:
      operationId: DescribeApi
      summary: This description
      responses:
        "200":
          description: An OpenAPI document
          content: {application/json: {schema: {type: object, additionalProperties: true}}}
        default: {$ref: '#/components/responses/Error'}

  /v1/buckets:
    get:
      operationId: ListBuckets
      summary: Lists the buckets
      responses:
        "200":
          description: All buckets, by name
          content: {application/json: {schema: {$ref: '#/components/schemas/Buckets'}}}
        default: {$ref: '#/components/responses/Error'}

  /v1/buckets/{bucket}:
    parameters:
      - $ref: '#/components/parameters/bucket'
    get:
      operationId: DescribeBucket
      summary: Shows a bucket's settings
      responses:
        "200":
          description: The bucket
          content: {application/json: {schema: {$ref: '#/components/schemas/Bucket'}}}
        default: {$ref: '#/components/responses/Error'}

  /v1/buckets/{bucket}/keys:
    parameters:
      - $ref: '#/components/parameters/bucket'
    get:
      operationId: ListKeys
      summary: Lists keys in an arbitrary but fixed order. With TLS, it needs the role `list`
      parameters:
        - $ref: '#/components/parameters/prefix'
        - $ref: '#/components/parameters/cursor'
      responses:
        "200":
          description: A page. It may be empty although more follow
          content: {application/json: {schema: {$ref: '#/components/schemas/Keys'}}}
        default: {$ref: '#/components/responses/Error'}

  /v1/buckets/{bucket}/keys/{key}:
    parameters:
      - $ref: '#/components/parameters/bucket'
      - $ref: '#/components/parameters/key'
    get:
      operationId: GetKey
      summary: Reads a key
      parameters:
        - $ref: '#/components/parameters/r'
      responses:
        "200":
          description: The key. A set, map or counter that does not exist is empty, or 0
          content: {application/json: {schema: {$ref: '#/components/schemas/Found'}}}
        "404":
          description: The key has no values, or there is no such bucket
          content:
            application/json:
              schema: {oneOf: [{$ref: '#/components/schemas/Found'}, {$ref: '#/components/schemas/Error'}]}
        default: {$ref: '#/components/responses/Error'}
    put:
      operationId: PutKey
      summary: Writes a value that replaces what the context covers. Not for sets, maps and counters
      parameters:
        - $ref: '#/components/parameters/w'
        - $ref: '#/components/parameters/context'
      requestBody:
        description: The value's bytes. The content type is not stored
        content: {application/octet-stream: {schema: {type: string, format: binary}}}
      responses:
        "200":
          description: W replicas have it
          content: {application/json: {schema: {$ref: '#/components/schemas/Written'}}}
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: UpdateKey
      summary: Changes a set, a map or a counter
      parameters:
        - $ref: '#/components/parameters/r'
        - $ref: '#/components/parameters/w'
        - $ref: '#/components/parameters/context'
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/Update'}}}
      responses:
        "200":
          description: W replicas have it
          content: {application/json: {schema: {type: object}}}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: DeleteKey
      summary: Deletes what the context covers. Only a bucket that keeps siblings needs one
      parameters:
        - $ref: '#/components/parameters/r'
        - $ref: '#/components/parameters/w'
        - $ref: '#/components/parameters/context'
      responses:
        "200":
          description: W replicas have the deletion
          content: {application/json: {schema: {$ref: '#/components/schemas/Deleted'}}}
        default: {$ref: '#/components/responses/Error'}

components:
  securitySchemes:
    token: {type: http, scheme: bearer}
    certificate: {type: mutualTLS}

  parameters:
    bucket: {name: bucket, in: path, required: true, schema: {type: string, pattern: "^[A-Za-z0-9_.-]{1,64}$"}}
    key: {name: key, in: path, required: true, description: "Any bytes, percent-encoded", schema: {type: string}}
    prefix: {name: prefix, in: query, description: Only keys that begin with these bytes, schema: {type: string}}
    cursor: {name: cursor, in: query, description: From the page before, schema: {type: string}}
    r:
      name: r
      in: query
      description: The replicas that a read waits for. A removal without a context reads first
      schema: {type: integer, minimum: 1}
    w: {name: w, in: query, description: The replicas that a write waits for, schema: {type: integer, minimum: 1}}
    context: {name: Dynamo-Context, in: header, description: From a get of this key, schema: {type: string}}

  responses:
    Error:
      description: After the status 500 a write may have happened. After any other one, nothing was written
      content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}

  schemas:
    Bytes:
      description: A string if the bytes are UTF-8
      oneOf:
        - type: string
        - {type: object, required: [base64], properties: {base64: {type: string}}}
    Input:
      description: A whole number stands for its digits
      oneOf: [{$ref: '#/components/schemas/Bytes'}, {type: integer}]
    Bucket:
      type: object
      required: [name, mode, r, w, strict]
      properties:
        name: {type: string}
        mode: {type: string, enum: [siblings, last-write-wins, table, set, map, counter]}
        r: {type: [integer, "null"], description: Null stands for a majority}
        w: {type: [integer, "null"], description: Null stands for a majority}
        strict: {type: boolean}
    Buckets:
      type: object
      required: [buckets]
      properties:
        buckets: {type: array, items: {$ref: '#/components/schemas/Bucket'}}
    Keys:
      type: object
      required: [keys, cursor]
      properties:
        keys: {type: array, items: {$ref: '#/components/schemas/Bytes'}}
        cursor: {type: [string, "null"], description: Null on the last page. It is valid at every node}
    Found:
      description: It has one of `values`, `set`, `map` and `counter`, by the bucket's mode
      type: object
      required: [key, bucket, context]
      properties:
        key: {$ref: '#/components/schemas/Bytes'}
        bucket: {type: string}
        values: {type: array, description: Several are siblings, items: {$ref: '#/components/schemas/Bytes'}}
        set: {type: array, items: {$ref: '#/components/schemas/Bytes'}}
        map: {type: object, additionalProperties: {$ref: '#/components/schemas/Bytes'}}
        counter: {type: string, description: A whole number}
        context: {type: string}
    Update:
      description: "`clear` and `remove` come first, and take only what the context covers"
      type: object
      additionalProperties: false
      properties:
        add: {type: array, description: For a set, items: {$ref: '#/components/schemas/Input'}}
        put: {type: object, description: For a map, additionalProperties: {$ref: '#/components/schemas/Input'}}
        remove: {type: array, description: For a set or a map, items: {$ref: '#/components/schemas/Input'}}
        increment: {type: [integer, string], description: For a counter. It has to fit 64 bits with a sign}
        clear: {type: boolean, description: Removes everything}
        context: {type: [string, "null"], description: "Without one, the node reads the key before it removes"}
    Written:
      type: object
      required: [context, siblings]
      properties:
        context: {type: string}
        siblings: {type: integer, description: "Above 1, the key has concurrent values"}
    Deleted:
      type: object
      properties:
        context: {type: string, description: "Not for sets, maps and counters"}
    Error:
      type: object
      required: [code, message]
      properties:
        code:
          type: string
          enum: [INVALID_ARGUMENT, UNKNOWN_BUCKET, BAD_CONTEXT, NOT_ENOUGH_REPLICAS, DISK_FULL, OVERLOADED,
                 TOO_MANY_SIBLINGS, NOT_READY, BUCKET_CONFLICT, COORDINATOR_LOST, INTERNAL, MAY_BE_WRITTEN,
                 NOT_ALLOWED, OTHER_CLUSTER]
        message: {type: string, description: "What failed, what happened to the data, and what to do"}
